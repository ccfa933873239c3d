"""Restore drills and `browse`: the choice of server, what to check in a backup, and the result.

Pure decisions and values: nothing here starts a process. Start with `result`.
"""
