"""Accepts a loss or a fork in every target that has marked it."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from datetime import datetime
from typing import NamedTuple

from bao_backup.core.catalog.attestation import AttestationKind, SigningKey
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.continuity import is_explained
from bao_backup.core.catalog.names import plain_key
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import StorageError
from bao_backup.flows.catalog.holds.accepted import breaks_of
from bao_backup.flows.catalog.holds.release import release
from bao_backup.ports import Store


class MarkedBackup(NamedTuple):
    """A backup with a mark in one target."""

    target: str
    store: Store
    backup: StoredBackup

    @property
    def name(self) -> str:
        """The last part of its key."""
        return self.backup.key.rpartition("/")[2]


class Accepted(NamedTuple):
    """What `accept` did."""

    ended: list[MarkedBackup]
    #: The marks that still stand: of other events, or in targets that refused.
    left: list[MarkedBackup]
    warnings: list[str]


def accept_everywhere(
    targets: Mapping[str, tuple[Store, Sequence[StoredBackup]]],
    key: str,
    percent: int,
    *,
    by: str,
    reason: str,
    now: datetime,
    signing_key: SigningKey | None,
    pruner_of: Callable[[str], Callable[[], Store] | None],
) -> Accepted:
    """End the marks on the backup `key`, and those that the same event left on other backups.

    `targets` has the store and the backups of each target, the primary one first. `pruner_of` gives the
    `pruner` of `release` for a target. Raises ConfigurationError if no target has marked that backup, and
    StorageError if the first one that has refuses.
    """
    marked = [
        MarkedBackup(target, store, backup)
        for target, (store, backups) in targets.items()
        for backup in backups
        if backup.marked
    ]
    named = [entry for entry in marked if plain_key(entry.backup.key) == plain_key(key)]
    if not named:
        hint = f"marked: {', '.join(names_of(marked))}" if marked else "no backup is marked"
        raise ConfigurationError(f"accept {key}", "the backup is not marked as shrunk or forked", hint=hint)
    events = [found for entry in named for found in breaks_of(entry.store, entry.backup)]
    done = Accepted([], [], [])
    for entry in (*named, *(entry for entry in marked if entry not in named)):
        try:
            if entry not in named and not all(
                is_explained(found, events, percent) for found in breaks_of(entry.store, entry.backup)
            ):
                done.left.append(entry)
                continue
            kind = AttestationKind.ACCEPTED
            warning = release(
                entry.store,
                entry.backup,
                kind,
                by=by,
                reason=reason,
                now=now,
                signing_key=signing_key,
                pruner=pruner_of(entry.target),
            )
        except StorageError as error:
            if not done.ended:
                raise
            done.left.append(entry)
            done.warnings.append(
                f"{entry.name} is still marked in the target {entry.target}: {error.why}; "
                "run accept again with credentials that can delete the mark there"
            )
        else:
            done.ended.append(entry)
            done.warnings.extend(filter(None, [warning]))
    return done


def names_of(marked: Sequence[MarkedBackup]) -> list[str]:
    """Each backup once, by its name in the first target that has marked it."""
    names: dict[str, str] = {}
    for entry in marked:
        names.setdefault(plain_key(entry.backup.key), entry.name)
    return list(names.values())
