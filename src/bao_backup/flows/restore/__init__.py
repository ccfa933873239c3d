"""Restores one backup into one cluster, in two steps, so that the user can confirm between them.

Never sends a snapshot twice, and never names a vendor. Start with `run`; the other modules are its steps.
"""
