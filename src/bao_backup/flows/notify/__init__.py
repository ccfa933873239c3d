"""Sends the messages that `core.notify` finds due: for a manager, and for one run from cron.

No backup ever waits for it. Start with `dispatcher.py`.
"""
