"""The HTTP client for OpenBao and Vault: leader discovery, login, snapshots and restores.

No token goes to a host that is not configured or allowed: redirects are never followed. No namespace header
is sent, since `sys/storage/raft` belongs to the root namespace alone. Start with `cluster`. The `secrets`
package restores individual secrets.
"""

from bao_backup.adapters.openbao.cluster import HttpBao

__all__ = ["HttpBao"]
