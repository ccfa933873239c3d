"""Wires up `secrets restore` and `secrets history` for the command line and the API.

Nothing here prints or asks for confirmation. Start with `restore`.
"""
