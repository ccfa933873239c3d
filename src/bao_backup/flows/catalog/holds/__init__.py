"""What holds retention back, and its end: pins, marks of shrunk backups, `accept` and `unpin`.

Never deletes a backup. Start with `read`.
"""
