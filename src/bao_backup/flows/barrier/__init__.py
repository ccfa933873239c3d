"""Decrypts stored backups with their keys: unseals them, opens every record, and reseals them.

Backups are read as streams, several times if necessary, so that memory does not grow with the snapshot. No
plaintext is ever stored or logged. Start with `unseal`. `flows.secrets` reads individual secrets on top of
it.
"""
