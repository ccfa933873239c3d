"""bao-backup: backs up OpenBao and HashiCorp Vault clusters, and verifies every backup.

`core` makes the decisions, `flows` sequence the steps against the protocols in `ports`, and `adapters`
implement those for one vendor each. `cli`, `managers` and `executor` are the entry points, and `wiring`
connects the parts. Nothing runs on import.

Programs that use this package import `bao_backup.api`. Everything else is private.
"""

__version__ = "0.12.0"
