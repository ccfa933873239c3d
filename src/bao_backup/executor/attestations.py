"""Stores the result of a check as an attestation next to the backup."""

from bao_backup.core.attestations.statement import AttestationKind, Predicate
from bao_backup.core.catalog.unmanaged import is_backup_key
from bao_backup.core.catalog.unsigned import is_signed
from bao_backup.core.errors.storage import ObjectExistsError, StorageError
from bao_backup.executor.targets.selected import SelectedBackups
from bao_backup.flows.attestations.statements import attest
from bao_backup.flows.verify.source import SnapshotSource, may_record

UNSIGNED_WARNING = (
    "the result is not signed, so it is ignored while trustedKeys is set: "
    "run the command with --config, where the signing key is"
)


def record_attestation(
    selected: SelectedBackups,
    source: SnapshotSource,
    kind: AttestationKind,
    sha256: str,
    predicate: Predicate,
) -> list[str]:
    """Write an attestation for the backup, unless it may be another tool's.

    Returns warnings, such as that the write failed or is unsigned.
    """
    key = source.stored.key
    if not is_backup_key(key):
        return []
    signing_key = selected.signing_key
    warnings = []
    try:
        if not may_record(source):
            return []
        attest(selected.store, kind, key, sha256, predicate, signing_key)
    except ObjectExistsError:
        return []  # an attestation from the same second exists
    except StorageError as error:
        warnings.append(f"the result was not recorded next to the backup: {error.message}")
    # With --target, only the listing shows that this cluster's backups are signed.
    expects_signature = selected.trusted or any(map(is_signed, selected.listed or ()))
    if expects_signature and signing_key is None:
        warnings.append(UNSIGNED_WARNING)
    return warnings
