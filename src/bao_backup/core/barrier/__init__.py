"""Decrypts a snapshot with the keys of its cluster: seal, root key, keyring, records and mount tables.

All functions are pure. AES-GCM is passed in (`aes_gcm`); only Shamir's interpolation is implemented here.
Printed objects and errors never contain a key, a share or a value. Start with `keyring`; the whole chain from
shares to a value is in docs/how-to/opening-a-backup.md. `core.secrets` interprets the decrypted secrets.
"""
