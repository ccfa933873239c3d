"""Delivers messages: the webhook, the ping, and all other services through apprise.

No URL of a receiver reaches an error or a log. Start with `receivers.py`.
"""
