"""The files of a production set-up, as text.

Nothing here reads or writes a file. Start with `scheduler`.
"""
