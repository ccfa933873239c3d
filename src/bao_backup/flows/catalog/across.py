"""Finds a backup among a cluster's targets.

Whoever can forge `latest` becomes root after a restore. So only the primary and the fallback targets decide
what that is. Another target stands in for a damaged copy, and only with the same digest.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import datetime
from functools import partial
from typing import NamedTuple

from bao_backup.blocking import Call
from bao_backup.core.catalog.attestation import PublicKey
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import catalogue
from bao_backup.core.catalog.names import plain_key
from bao_backup.core.catalog.selection import find_backups
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.storage import ObjectNotFoundError
from bao_backup.core.errors.verification import DecryptedDiffersError, VerificationError
from bao_backup.flows.catalog.damage import damage_inside
from bao_backup.flows.catalog.find import find_newest
from bao_backup.flows.catalog.read import read_receipt
from bao_backup.flows.catalog.source import SnapshotSource
from bao_backup.flows.run_context import RunContext
from bao_backup.ports import Store


class ListedTarget(NamedTuple):
    """A target that answered."""

    name: str
    store: Store
    #: The newest first.
    backups: tuple[StoredBackup, ...]
    #: Whether it is the primary target or a fallback.
    decides: bool


class Found(NamedTuple):
    """A backup, and the target to read it from."""

    target: ListedTarget
    backup: StoredBackup
    #: Whether the target has a newer copy, of a damaged backup, that is no stand-in for it.
    passed_over: bool = False

    @property
    def needs_its_key(self) -> bool:
        """Whether `latest`, asked of this target alone, may choose a backup that does not count."""
        return self.passed_over or not self.target.decides


class Targets:
    """A cluster's targets, each listed once. One that does not answer is reported, and left out.

    Args:
        openers: by name, the primary target first.
        deciding: the names of the primary and the fallback targets.
        prefix: the cluster's folder.
        trusted: with any key here, only a backup that one of them signed is the newest.
        context: of the run.
        tiers: whether listings tell which backups are archived.
    """

    def __init__(
        self,
        openers: Mapping[str, Callable[[], Store]],
        deciding: Sequence[str],
        prefix: str,
        trusted: Sequence[PublicKey],
        context: RunContext,
        *,
        tiers: bool = False,
    ) -> None:
        self._trusted, self._context = trusted, context
        listed: dict[str, ListedTarget] = {}

        def list_one(name: str) -> None:
            store = openers[name]()
            objects = store.list_tiers(prefix) if tiers else store.list(prefix)
            listed[name] = ListedTarget(name, store, catalogue(objects, prefix), name in deciding)

        #: Why each of the others did not answer.
        self.silent: dict[str, BaoBackupError] = {}
        for name, call in {name: Call(partial(list_one, name)) for name in openers}.items():
            while not call.has_ended():
                context.cancellation.raise_if_cancelled()
            try:
                call.raise_its_error()
            except BaoBackupError as error:
                self.silent[name] = error
                context.reporter.report(
                    f"warning: the target {name} did not answer: {error.doing}: {error.why}"
                )
        self.answered = sorted(
            (listed[name] for name in openers if name in listed), key=lambda t: not t.decides
        )
        #: Those among them that may have a newer backup than any that is known.
        self.silent_deciding = [name for name in deciding if name in self.silent]

    def newest(self, before: datetime | None = None, *, stand_in: bool = True) -> Found | None:
        """The newest good backup of the deciding targets, or the newest until a time."""
        deciding = [each for each in self.answered if each.decides]
        found = [hit for each in deciding if (hit := self._newest_that_counts(each, before))]
        best = max(found, key=lambda hit: hit.backup.taken, default=None)
        damaged = [Found(each, backup) for each in deciding for backup in each.backups if backup.damaged]
        for broken in sorted(damaged if stand_in else (), key=lambda hit: hit.backup.taken, reverse=True):
            if best is not None and broken.backup.taken <= best.backup.taken:
                break
            for copy in self._stand_ins(broken):
                if self._newest_of(copy.target, (copy.backup,), before):
                    return self._standing_in(copy, broken)
        return best

    def named(self, text: str, *, stand_in: bool = True) -> Found | None:
        """The backup of this name, in the first target that has it. None if several or none match there."""
        for target in self.answered:
            if matches := find_backups(target.backups, text):
                first = Found(target, matches[0])
                copy = next(self._stand_ins(first), None) if stand_in and first.backup.damaged else None
                return self._standing_in(copy, first) if copy and len(matches) == 1 else first
        return None

    def each_once(self) -> Iterator[Found]:
        """Each backup, in the first target that has it with a receipt, or a stand-in for a damaged one."""
        chosen: dict[str, Found] = {}
        for target in self.answered:
            for backup in target.backups:
                first = chosen.setdefault(plain_key(backup.key), Found(target, backup)).backup
                if backup.good and not first.good and not first.damaged:
                    chosen[plain_key(backup.key)] = Found(target, backup)
        for hit in chosen.values():
            copy = next(self._stand_ins(hit), None) if hit.backup.damaged else None
            yield self._standing_in(copy, hit) if copy else hit

    def _newest_that_counts(self, target: ListedTarget, before: datetime | None) -> Found | None:
        """A fallback's copy of a backup must be that backup, too."""
        left = list(target.backups)
        while (hit := self._newest_of(target, left, before)) and self._is_contradicted(hit):
            left = [each for each in left if each.key != hit.backup.key]
        return hit and hit._replace(passed_over=len(left) < len(target.backups))

    def _newest_of(
        self, target: ListedTarget, backups: Sequence[StoredBackup], before: datetime | None
    ) -> Found | None:
        left = [each for each in backups if before is None or each.taken <= before]
        while newest := find_newest(target.store, left, self._trusted, self._context.clock.now())[0]:
            # A run may wait for a leader, so its data may be newer than its name.
            if (
                before is None
                or newest.archived
                or (read_receipt(target.store, newest.key).taken or before) <= before
            ):
                return Found(target, newest)
            left = [each for each in left if each.key != newest.key]
        return None

    def _is_contradicted(self, hit: Found) -> bool:
        """Whether an earlier target has a damaged backup of this key, and this one is no stand-in for it."""
        for target in self.answered[: self.answered.index(hit.target)]:
            for backup in target.backups:
                if plain_key(backup.key) == plain_key(hit.backup.key) and backup.damaged:
                    return hit not in self._stand_ins(Found(target, backup))
        return False

    def _stand_ins(self, broken: Found) -> Iterator[Found]:
        """The good copies with its digest. Damage that keys or a server found is in each of them."""
        store, key = broken.target.store, broken.backup.key
        try:
            receipt = read_receipt(store, key)
            inside = damage_inside(SnapshotSource(store, store.head(key), self._context, receipt))
        except (VerificationError, ObjectNotFoundError):
            return  # nothing says which digest is the right one
        if inside and inside.reason != DecryptedDiffersError.reason:
            return
        for target in self.answered:
            for copy in (
                each for each in target.backups if plain_key(each.key) == plain_key(key) and each.good
            ):
                with suppress(VerificationError, ObjectNotFoundError):
                    theirs = read_receipt(target.store, copy.key)
                    if theirs.plain == receipt.plain and not (inside and theirs.stored == receipt.stored):
                        yield Found(target, copy)

    def _standing_in(self, copy: Found, broken: Found) -> Found:
        where = f"in the target {broken.target.name}; {copy.target.name} has a copy with its digest"
        self._context.reporter.report(f"warning: {broken.backup.key} is damaged {where}")
        return copy
