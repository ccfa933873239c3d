"""The manager's control loop, and the reconcile functions for a cluster and for a restore.

Makes no decisions; `core.reconcile` does. Start with `loop`, then `reconcile`.
"""
