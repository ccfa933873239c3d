"""Keeps `secrets restore` from writing what no trusted key has signed."""

from collections.abc import Sequence
from dataclasses import replace

from bao_backup.core.attestations.statement import PublicKey
from bao_backup.core.errors.verification import UntrustedBackupError
from bao_backup.flows.attestations.signatures import require_signed_receipt
from bao_backup.flows.verify.reader import verify_whole_snapshot
from bao_backup.flows.verify.source import SnapshotSource


def require_trusted(source: SnapshotSource, trusted: Sequence[PublicKey], hint: str) -> None:
    """If there are trusted keys, raise UntrustedBackupError with `hint` unless one signed the stored backup.

    The signature covers only the receipt, so the whole snapshot is compared with that. Also raises like
    `verify_whole_snapshot`.
    """
    if not trusted:
        return
    try:
        receipt = require_signed_receipt(source.store, source.stored.key, trusted)
    except UntrustedBackupError as error:
        refusal = UntrustedBackupError(error.doing, error.why, hint=hint)
        if source.failures is not None:  # a copy in another target may have its signature
            source.failures.append(refusal)
        raise refusal from error
    verify_whole_snapshot(replace(source, receipt=receipt))
