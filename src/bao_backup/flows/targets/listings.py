"""Lists a cluster's targets concurrently, and waits only for those that a lookup needs."""

import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager
from functools import partial
from typing import NamedTuple

from bao_backup.core import shell
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.documents.backup_url import matches_target
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.storage import BucketNotFoundError
from bao_backup.flows.attestations.history import find_emptying_discard
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.long_wait import report_long_wait
from bao_backup.flows.transfer.fail_fast import open_fail_fast_store
from bao_backup.flows.verify.source import DamageRecorder
from bao_backup.host.blocking import BackgroundCall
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
    authoritative: bool
    recorder: DamageRecorder | None = None


class ListedTarget(NamedTuple):
    """A target that responded, with its listing."""

    name: str
    store: Store
    #: The newest first.
    backups: tuple[StoredBackup, ...]
    authoritative: bool
    recorder: DamageRecorder


class TargetListings:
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
        self.authoritative = [target.name for target in targets if target.authoritative]
        self.copy_only = [target.name for target in targets if not target.authoritative]
        #: All target names, in order of preference.
        self.names = [*self.authoritative, *self.copy_only]
        #: The errors of unavailable targets, by name. Filled only as their results are requested.
        self.errors: dict[str, BaoBackupError] = {}
        self.settings = {target.name: target.settings for target in targets}
        self._listed: dict[str, ListedTarget] = {}
        self._started = time.monotonic()
        self._calls = {
            target.name: BackgroundCall(partial(self._list, target, tiers=tiers)) for target in targets
        }

    def matching_names(self, text: str, names: Iterable[str]) -> list[str]:
        """Return those of the target `names` in which to search for the backup that the user calls `text`.

        If `text` is a backup's URL, targets in other stores are ruled out.
        """
        return [name for name in names if matches_target(text, self.prefix, self.settings[name])]

    def wait_for(self, names: Sequence[str]) -> list[ListedTarget]:
        """Wait for these targets, however long they take, and return those that respond, in order."""
        return sorted(self.as_completed(names), key=lambda target: names.index(target.name))

    def as_completed(self, names: Iterable[str]) -> Iterator[ListedTarget]:
        """Wait for the listings of these targets, and yield each one that succeeds.

        During the first `GRACE_SECONDS`, they are yielded in the order of `names`. After that, a finished
        listing no longer waits for a slower one before it.
        """
        pending = list(names)
        while pending:
            name = self._wait_for_next(pending)
            pending.remove(name)
            if target := self._result_or_warn(name):
                yield target

    def wait_briefly(self, names: Sequence[str], seconds: float = GRACE_SECONDS) -> list[ListedTarget]:
        """Return the targets among `names` that respond within `seconds` of the start of the listings."""
        while (slow := self.pending(names)) and self._in_grace_period(seconds):
            with self._report_waiting_for(slow):
                while not self._calls[slow[0]].wait() and self._in_grace_period(seconds):
                    self.context.cancellation.check_while_waiting()
        ended = [name for name in names if self._calls[name].wait(0)]
        return [target for name in ended if (target := self._result_or_warn(name))]

    def wait_or_warn(self, names: Sequence[str], seconds: float) -> None:
        """Wait like `wait_briefly`, and warn of each target that has not responded by then.

        Its listing goes on, so it can still serve as a failover.
        """
        self.wait_briefly(names, seconds)
        for name in self.pending(names):
            self._warn_unavailable(name, f"it did not list the backups within {seconds:g} s")

    def reject_empty(self, targets: Iterable[ListedTarget]) -> Iterator[ListedTarget]:
        """Yield the targets that have backups, or that `discard` emptied. The others count as unavailable.

        An empty mount point looks like a new target, so it does not prove that a copy or a pin is gone.
        """
        for target in targets:
            if target.backups or find_emptying_discard(target.store, self.prefix):
                yield target
            else:
                fill = f"bao-backup copy --into {shell.quote(target.name)}"
                error = self.errors[target.name] = BucketNotFoundError(
                    f"find any backup in {target.store.location}/{self.prefix}",
                    "the target is empty, so it is new, or its disk is not mounted",
                    hint=f"mount it, and repeat the command; only if it is new, fill it with {fill}",
                )
                self._warn_unavailable(target.name, error.summary)

    def pending(self, names: Iterable[str]) -> list[str]:
        """Return the names of the targets that have neither responded nor failed yet."""
        return [name for name in names if not self._calls[name].wait(0)]

    def _list(self, target: NamedTarget, *, tiers: bool) -> None:
        store = open_fail_fast_store(target.open, target.settings)
        objects = store.list_tiers(self.prefix) if tiers else store.list(self.prefix)
        backups = build_catalog(objects, self.prefix)
        recorder = target.recorder or DamageRecorder(target.settings)
        self._listed[target.name] = ListedTarget(target.name, store, backups, target.authoritative, recorder)

    def _in_grace_period(self, seconds: float = GRACE_SECONDS) -> bool:
        return time.monotonic() < self._started + seconds

    def _report_waiting_for(self, names: Sequence[str]) -> AbstractContextManager[None]:
        def describe() -> str:
            slow = self.pending(names) or names
            return f"the target{'s' if len(slow) > 1 else ''} {', '.join(slow)} to list the backups"

        return report_long_wait(self.context.reporter, describe)

    def _wait_for_next(self, names: Sequence[str]) -> str:
        """Wait until a listing has finished or failed, and return its target's name.

        During the grace period, only `names[0]` qualifies. After it, any of `names` does.
        """
        first = names[0]
        if self._calls[first].wait(0):
            return first
        with self._report_waiting_for(names):
            while not self._calls[first].wait():
                self.context.cancellation.check_while_waiting()
                ended = [name for name in names if self._calls[name].wait(0)]
                if ended and not self._in_grace_period():
                    return ended[0]
        return first

    def _result_or_warn(self, name: str) -> ListedTarget | None:
        """Return a finished listing. If it failed, save the error, warn, and return None."""
        try:
            self._calls[name].raise_if_failed()
        except BaoBackupError as error:
            self.errors[name] = error
            self._warn_unavailable(name, error.summary)
        return self._listed.get(name)

    def _warn_unavailable(self, name: str, why: str) -> None:
        self.warn(f"the target {name} is unavailable: {why}")
