"""bao-backup: backs up OpenBao and HashiCorp Vault clusters, and proves every backup.

`core` decides, `flows` say what happens in order, `adapters` translate for one vendor each. `cli`,
`managers` and `executor` are where people and machines come in; `wiring` puts the parts together.
Nothing runs on import.

Programs that use this package import `bao_backup.api`. Everything else is private.
"""

__version__ = "0.3.0"
