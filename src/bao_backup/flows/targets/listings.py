"""Lists a cluster's targets concurrently, and waits only for those that a lookup needs."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager
from functools import partial
from typing import NamedTuple

from bao_backup.blocking import Call
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import catalogue
from bao_backup.core.documents.backup_url import fits_target
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.long_wait import announcing_wait
from bao_backup.flows.transfer.fail_fast import open_impatiently
from bao_backup.flows.verify.source import Recorder
from bao_backup.ports import Store

#: How long to wait for a target that the result does not depend on, from the start of the listings.
GRACE_SECONDS = 1.5


class NamedTarget(NamedTuple):
    """One of a cluster's targets, before it is opened."""

    name: str
    settings: Target
    open: Callable[[], Store]
    #: Whether it is the primary target or a fallback. Only these authoritative targets decide what `latest`
    #: is.
    decides: bool
    recorder: Recorder | None = None


class ListedTarget(NamedTuple):
    """A target that responded, with its listing."""

    name: str
    store: Store
    #: The newest first.
    backups: tuple[StoredBackup, ...]
    decides: bool
    recorder: Recorder


class Targets:
    """A cluster's targets, each listed once. One that does not respond is reported and skipped.

    Args:
        targets: the targets, the primary one first.
        prefix: the cluster's folder.
        context: the run's context.
        tiers: whether the listings should show which backups are archived.
        warn: receives the warnings. Default: the context's reporter.
    """

    def __init__(
        self,
        targets: Sequence[NamedTarget],
        prefix: str,
        context: RunContext,
        *,
        tiers: bool = False,
        warn: Callable[[str], None] | None = None,
    ) -> None:
        self.prefix = prefix
        self.context = context
        self.warn = warn or (lambda warning: context.reporter.report(f"warning: {warning}"))
        self.deciding = [target.name for target in targets if target.decides]
        self.others = [target.name for target in targets if not target.decides]
        #: All target names, in order of preference.
        self.names = [*self.deciding, *self.others]
        #: The errors of unavailable targets, by name. Filled only as their results are requested.
        self.silent: dict[str, BaoBackupError] = {}
        self._settings = {target.name: target.settings for target in targets}
        self._listed: dict[str, ListedTarget] = {}
        self._started = time.monotonic()
        self._calls = {target.name: Call(partial(self._list, target, tiers=tiers)) for target in targets}

    def fitting(self, text: str, names: Iterable[str]) -> list[str]:
        """Filter `names` to the targets that the backup name `text` may mean.

        A URL rules out other stores.
        """
        return [name for name in names if fits_target(text, self.prefix, self._settings[name])]

    def wait_for(self, names: Sequence[str]) -> list[ListedTarget]:
        """Wait for these targets, however long they take, and return those that respond, in order."""
        return sorted(self.as_they_answer(names), key=lambda target: names.index(target.name))

    def as_they_answer(self, names: Iterable[str]) -> Iterator[ListedTarget]:
        """Yield the targets that respond, in order.

        After the grace period, faster ones overtake a slow one.
        """
        pending = list(names)
        while pending:
            name = self._next_to_answer(pending)
            pending.remove(name)
            if target := self._answer_of(name):
                yield target

    def within_grace(self, names: Sequence[str], seconds: float = GRACE_SECONDS) -> list[ListedTarget]:
        """Return the targets among `names` that respond within `seconds` of the start of the listings."""
        while (slow := self.pending(names)) and self._grace_left(seconds):
            with self._announcing(slow):
                while not self._calls[slow[0]].has_ended() and self._grace_left(seconds):
                    self.context.cancellation.raise_if_cancelled()
        ended = [name for name in names if self._calls[name].has_ended(0)]
        return [target for name in ended if (target := self._answer_of(name))]

    def pending(self, names: Iterable[str]) -> list[str]:
        """Return the names of the targets that have neither responded nor failed yet."""
        return [name for name in names if not self._calls[name].has_ended(0)]

    def _list(self, target: NamedTarget, *, tiers: bool) -> None:
        store = open_impatiently(target.open, target.settings)
        objects = store.list_tiers(self.prefix) if tiers else store.list(self.prefix)
        backups = catalogue(objects, self.prefix)
        recorder = target.recorder or Recorder(target.settings)
        self._listed[target.name] = ListedTarget(target.name, store, backups, target.decides, recorder)

    def _grace_left(self, seconds: float = GRACE_SECONDS) -> bool:
        return time.monotonic() < self._started + seconds

    def _announcing(self, names: Sequence[str]) -> AbstractContextManager[None]:
        def describe() -> str:
            slow = self.pending(names) or names
            return f"the target{'s' if len(slow) > 1 else ''} {', '.join(slow)} to list the backups"

        return announcing_wait(self.context.reporter, describe)

    def _next_to_answer(self, names: Sequence[str]) -> str:
        """Wait for the first of these targets, or after the grace period for any, and return its name."""
        first = names[0]
        if self._calls[first].has_ended(0):
            return first
        with self._announcing(names):
            while not self._calls[first].has_ended():
                self.context.cancellation.raise_if_cancelled()
                ended = [name for name in names if self._calls[name].has_ended(0)]
                if ended and not self._grace_left():
                    return ended[0]
        return first

    def _answer_of(self, name: str) -> ListedTarget | None:
        """Return a finished listing. If it failed, save the error, warn, and return None."""
        try:
            self._calls[name].raise_its_error()
        except BaoBackupError as error:
            self.silent[name] = error
            self.warn(f"the target {name} is unavailable: {error.summary}")
        return self._listed.get(name)
