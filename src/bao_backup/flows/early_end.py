"""Finds out why a server ended a snapshot before its end."""

from __future__ import annotations

from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.server import SealUnavailableError, SnapshotError
from bao_backup.core.errors.verification import ArchiveTruncatedError
from bao_backup.core.server.nodes import Leader
from bao_backup.ports import Bao


def explain_early_end(error: ArchiveTruncatedError, bao: Bao, leader: Leader) -> BaoBackupError:
    """The error for an archive that ended early, though the server closed the stream as if it were whole.

    A server with an automatic seal does so when the key service does not encrypt the checksums at the end. It
    neither answers with an error nor logs one (seen on OpenBao 2.6.2 and 2.7.2).
    """
    try:
        seal = bao.seal(leader)
    except SnapshotError:
        return error
    if not seal.automatic:
        return error
    why = f"{error.why}, and the server's seal ({seal.type}) is needed at that point to encrypt the checksums"
    return SealUnavailableError(f"read the snapshot of {leader.address}", why)
