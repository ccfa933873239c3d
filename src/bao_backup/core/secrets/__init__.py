"""Parses the items in a backup, compares them, and decides what `secrets restore` writes.

Nothing here reads a store or calls a server, and nothing prints a value. Start with `item` and `plan`.
"""
