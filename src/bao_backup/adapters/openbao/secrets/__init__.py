"""Writes single items of a backup into a running server: secrets, policies, roles, keys and mounts.

Nothing here deletes, and no error message contains a secret.
Start with `destinations` and `engine_parts`.
"""
