"""`bao-backup init`: asks for server, login, target, schedule and retention, and writes a document.

Tests each answer immediately, and never writes a secret into the document. Start with `command`.
"""
