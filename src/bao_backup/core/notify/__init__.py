"""Notifications: who is told, what is due, and the words of a message.

Nothing is sent here, and no finding is made up: `core.health` has the rules. Start with `ledger.py`.
"""
