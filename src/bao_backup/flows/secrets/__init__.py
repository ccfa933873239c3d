"""Restores single items of a backup into a running server: plans first, then writes.

Nothing here deletes, and no name or value reaches the disk unencrypted. Start with `many`.
"""
