"""The flows of the `secrets` commands: read, list, compare, trace and restore the items in backups.

Nothing here deletes, and no name or value reaches the disk unencrypted. Start with `get` for reading, and
with `bulk_restore` for writing to a running server.
"""
