"""Writes single items of a backup into a running server: secrets and policies.

Nothing here deletes, and no error quotes the server, which may repeat a secret. Start with `destinations`.
"""
