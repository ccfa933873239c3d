"""OpenBao and Vault over HTTP: find the leader, log in, read a snapshot.

No token goes to a host that is not configured or allowed: redirects are never followed. No namespace header
is sent, since `sys/storage/raft` belongs to the root namespace alone.
"""

from bao_backup.adapters.openbao.cluster import HttpBao

__all__ = ["HttpBao"]
