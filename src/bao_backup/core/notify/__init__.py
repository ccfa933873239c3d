"""Notifications: which receivers to notify, when, and with what message.

Nothing is sent here, and `core.health` defines the findings. Start with `ledger`.
"""
