"""Decides what `secrets restore` writes: single items of a backup, against what a running server has.

Nothing here reads a backup or calls a server, and nothing prints a value. Start with `plan`.
"""
