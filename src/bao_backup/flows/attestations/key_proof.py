"""Determines whether the keys that last opened a backup also open others. After a rekey they do not."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from bao_backup.core.attestations.opened import OpenedBackup, decode_opened
from bao_backup.core.attestations.statement import MAXIMUM_ATTESTATION_SIZE, AttestationKind, PublicKey
from bao_backup.core.catalog.backups import KeysProof, KeysState, StoredBackup
from bao_backup.core.catalog.names import AttestationName, attestation_key
from bao_backup.core.errors.storage import ObjectArchivedError, ObjectNotFoundError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.flows.attestations.statements import Statement, read_statement
from bao_backup.flows.storage.read import DECODING, Readable, read_small


def find_last_opening(
    store: Readable, backups: Iterable[StoredBackup], trusted: Sequence[PublicKey] = ()
) -> OpenedBackup | None:
    """Return the newest result of `prove` on these backups. None if there is none, or if it is archived.

    With `trusted` keys, only signed results count.
    """
    openings = sorted(((moment, backup.key) for backup in backups for moment in backup.opened), reverse=True)
    for moment, key in openings:
        try:
            name = AttestationName(key, AttestationKind.OPENED, moment)
            return read_opening(store, name, trusted).predicate
        except ObjectNotFoundError:
            continue  # somebody else has just deleted the backup
        except ObjectArchivedError:
            return None  # an older result would be outdated
        except VerificationError:
            if not trusted:
                raise
    return None


def read_opening(
    store: Readable, name: AttestationName, trusted: Sequence[PublicKey]
) -> Statement[OpenedBackup]:
    """Read the `opened` attestation of a backup, or the unsigned record of earlier versions.

    Raises the same errors as `read_attestation`.
    """
    try:
        return read_statement(store, name, OpenedBackup, trusted)
    except VerificationError:
        if trusted:
            raise
        body = read_small(store, attestation_key(*name), MAXIMUM_ATTESTATION_SIZE)
        with DECODING:
            opened = decode_opened(body, name.backup)
        return Statement(opened.sha256, opened, ())


def judge_keys(last: OpenedBackup | None, key_generation: str) -> KeysProof | None:
    """Decide whether the keys of the last `prove` open a backup of this key generation. None if unknown."""
    if last is None or not key_generation:
        return None
    if not last.succeeded:
        state = KeysState.UNREADABLE
    elif last.key_generation == key_generation:
        state = KeysState.COVERED
    else:
        state = KeysState.REKEYED
    return KeysProof(state=state, time=last.time, key=last.key)
