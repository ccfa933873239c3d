"""The catalog of backups: keys, receipts, listings, and the selection of a backup.

The listing of a store is the only catalog. Nothing here does I/O, and only `names` builds and parses keys.
Start with `names`, then `receipt` and `listing`.
"""
