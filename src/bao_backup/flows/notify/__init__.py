"""Sends the notifications that are due according to `core.notify`, for a manager or a run from cron.

Sending never blocks a backup. Start with `dispatcher`.
"""
