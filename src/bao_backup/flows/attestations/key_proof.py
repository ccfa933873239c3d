"""Determines whether the keys that last opened a backup also open others. After a rekey they do not."""

from collections.abc import Iterable, Sequence

from bao_backup.core.attestations.opened import OpenedBackup, decode_legacy_opened
from bao_backup.core.attestations.statement import MAX_ATTESTATION_BYTES, AttestationKind, PublicKey
from bao_backup.core.catalog.backups import KeysProof, KeysState, StoredBackup
from bao_backup.core.catalog.names import AttestationName, attestation_key
from bao_backup.core.errors.storage import ObjectArchivedError, ObjectNotFoundError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.flows.attestations.statements import ValidAttestation, read_attestation
from bao_backup.flows.storage.read import Readable, read_small


def find_last_prove_result(
    store: Readable, backups: Iterable[StoredBackup], trusted: Sequence[PublicKey] = ()
) -> OpenedBackup | None:
    """Return the newest result of `prove` on these backups. None if there is none, or if it is archived.

    With `trusted` keys, only signed results count.
    """
    openings = sorted(((moment, backup.key) for backup in backups for moment in backup.opened), reverse=True)
    for moment, key in openings:
        try:
            name = AttestationName(key, AttestationKind.OPENED, moment)
            return read_prove_result(store, name, trusted).predicate
        except ObjectNotFoundError:
            continue  # somebody else has just deleted the backup
        except ObjectArchivedError:
            return None  # an older result would be outdated
        except VerificationError:
            if not trusted:
                raise
    return None


def read_prove_result(
    store: Readable, name: AttestationName, trusted: Sequence[PublicKey]
) -> ValidAttestation[OpenedBackup]:
    """Read the `opened` attestation of a backup, or the unsigned record of earlier versions.

    Raises the same errors as `read_attestation`.
    """
    try:
        return read_attestation(store, name, OpenedBackup, trusted)
    except VerificationError:
        if trusted:
            raise
        body = read_small(store, attestation_key(*name), MAX_ATTESTATION_BYTES)
        opened = decode_legacy_opened(body, name.backup)
        return ValidAttestation(opened.sha256, opened, ())


def evaluate_keys(last_result: OpenedBackup | None, key_generation: str) -> KeysProof | None:
    """Decide whether the keys of the last `prove` open a backup of this key generation. None if unknown."""
    if last_result is None or not key_generation:
        return None
    if not last_result.succeeded:
        state = KeysState.UNREADABLE
    elif last_result.key_generation == key_generation:
        state = KeysState.COVERED
    else:
        state = KeysState.REKEYED
    return KeysProof(state=state, time=last_result.time, key=last_result.key)
