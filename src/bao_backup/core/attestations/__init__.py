"""The formats of attestations: small, optionally signed files that record what happened to a backup.

Nothing here does I/O: `flows.attestations` reads and writes them. Start with `statement`, which has the
in-toto Statement and its envelope. `predicates` and `opened` define the content of each kind, and `history`
the records that preserve attestations after their deletion.
"""
