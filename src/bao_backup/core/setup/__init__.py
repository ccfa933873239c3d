"""What a production set-up consists of: its document, logins, scripts and pages.

Nothing here reads or writes a file. Start with `layout`.
"""
