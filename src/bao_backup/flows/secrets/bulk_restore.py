"""Restores many items: a plan of all, then the rights for all, then the writes.

A restore keeps no state. After any interruption, the next plan holds what is left.

Works on a stream of items with several threads, in bounded memory and as fast as the server allows.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from itertools import groupby, islice
from typing import TypeVar

import msgspec

from bao_backup.core.barrier.aes_gcm import AesGcm
from bao_backup.core.errors.base import BaoBackupError, printable
from bao_backup.core.errors.keys import SecretNotWrittenError
from bao_backup.core.errors.restore import SecretWriteUnknownError
from bao_backup.core.secrets.fields import UPGRADE
from bao_backup.core.secrets.item import EXPIRED, Item, in_folder
from bao_backup.core.secrets.plan import CONFLICT, Action, Failures, Found, Incomplete, Presence, Step, decide
from bao_backup.core.text import count_in_words
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.secrets.single_restore import write_unless_changed
from bao_backup.flows.secrets.spill import Repeatable, Sorter
from bao_backup.flows.secrets.temporary_settings import TemporarySettings
from bao_backup.flows.storage.read import CONCURRENCY
from bao_backup.ports.secrets import Destination, TemporarySetting

#: Rights in one question to the server.
_RIGHTS_AT_ONCE = 500
#: Rights that an error names.
_NAMED = 3
#: Items that are not written and that the result names. Each is reported, too.
_KEPT = 1000
#: Seconds between two messages on the progress.
_REPORT_EVERY = 5.0
_AGAIN = "rerun the command to continue; nothing is written twice"
_UNKNOWN = (
    f"fields that this version does not support are not restored (see the notes in the plan); {UPGRADE}"
)
_OVERWRITE_ALONE = "to restore the backup's value, give its own path with --overwrite"

T = TypeVar("T")
R = TypeVar("R")


class _Row(msgspec.Struct, array_like=True):
    """A name of the backup in the plan."""

    action: Action
    note: str


_WRITE = msgspec.json.Decoder(tuple[Item, Found], float_hook=msgspec.Raw)
_ROW = msgspec.json.Decoder(_Row)


class ManyRestore:
    """One restore of many items.

    Attributes:
        path: of the folder at the server.
        counts: how many steps of the plan have each action.
        destructive: how many writes of the plan destroy something at the server.
        kept: how many changed items are never overwritten.
        incomplete: why the backup may lack items, if that is known. Then `write` fails after its writes.
        unsafe: the first path that grants more than in the backup, or would, with the reason. Likewise.
        written: the number of items that are written so far.
        refused: the first items that were to be written and are not, each with the reason as its note.
        held_back: likewise, those that were not tried, because they depend on one that is not restored.
        warnings: what the writes mean for the whole restore.
        earlier_warnings: those that were shown while the backup was read.
        replaceable: the paths of the first items that are not compared, and can be overwritten alone.
    """

    def __init__(self, destination: Destination, aes: AesGcm, context: RunContext) -> None:
        self._destination = destination
        self.path = destination.path("")
        self._context = context
        #: Name -> its row. A name that the server has is there once more, without a row.
        self._rows = Sorter(aes)
        #: Stage and name -> the item and what was found, for those that are written.
        self._writes = Sorter(aes)
        self._reported = context.clock.monotonic()
        self._refusals = 0
        self.counts: dict[Action, int] = dict.fromkeys(Action, 0)
        self.destructive = 0
        self.incomplete = ""
        self.kept = 0
        self._failures = Failures()
        self._temporary = TemporarySettings((), context.cancellation, self._warn_at_once)
        self._held = 0
        #: The first item that was to be overwritten, and never is.
        self._not_replaced = ""
        self.unsafe = ""
        #: The first item with a field that this program does not know, which is not written for that.
        self._too_new = ""
        self.written = 0
        self.refused: list[Step] = []
        self.held_back: list[Step] = []
        self.warnings: list[str] = []
        self.earlier_warnings: list[str] = []
        self.replaceable: list[str] = []

    @property
    def to_write(self) -> int:
        """The number of items that the plan writes."""
        return sum(count for action, count in self.counts.items() if action.writes)

    def plan(
        self,
        items: Iterable[Item],
        *,
        overwrite: bool,
        whole_folder: bool = True,
        only: str = "",
        force: bool = False,
        temporary: Sequence[TemporarySetting] = (),
    ) -> None:
        """Compare each item with the server. `whole_folder`: also find what only the server has.

        With `only`, no other item than that of this name, in any case, is overwritten. `force`: see `decide`.
        `temporary`: the settings that the mounts have only during the writes.
        """
        compared = 0
        self._temporary = TemporarySettings(temporary, self._context.cancellation, self._warn_at_once)

        def take(item: Item, found: Found | None) -> None:
            nonlocal compared
            replaces = overwrite and only.lower() in ("", item.name.lower())
            action, name = decide(item, found, overwrite=replaces, force=force), item.name.encode()
            notes = [item.absent] if found is None else self._take_notes(item, found, action)
            self._rows.add(name, msgspec.json.encode(_Row(action, "; ".join(filter(None, notes)))))
            if item.unreadable or item.left_out:
                self._failures.add(item, self._destination.path(item.name))
                if item.absent.endswith(UPGRADE) and not self._too_new:
                    self._too_new = f"{self._destination.path(item.name)}: {item.absent}"
            elif action.writes:
                self._writes.add(b"%04d%b" % (item.stage, name), msgspec.json.encode((item, found)))
                self._temporary.expect(self._destination.path(item.name), item.stage)
            elif action is Action.NOT_ALIVE and item.ends:
                self._warn(EXPIRED)
            elif found is not None and found.presence is Presence.KEPT:
                self.kept += 1
                if (replaces or found.displaced) and not self._not_replaced:
                    self._not_replaced = f"{self._destination.path(item.name)}: {found.note}"
            compared += 1
            self._report(f"{compared:,} compared with the server")

        if whole_folder:
            now = self._context.clock.now()
            items = (in_folder(item, now) for item in items)
        look, cancellation = self._destination.look, self._context.cancellation
        in_parallel(lambda item: None if item.absent else look(item), items, take, cancellation)
        for name in self._destination.names() if whole_folder else ():
            cancellation.raise_if_cancelled()
            self._rows.add(name.encode(), b"")
        self._warn(*self._temporary.plan())
        self.counts |= Counter(row.action for _, row in self._each_row())
        if self.counts[Action.UNREADABLE] or self.counts[Action.LEFT_OUT]:
            self._warn_of_dependents()

    @property
    def steps(self) -> Iterable[Step]:
        """The plan, sorted by path. It can be iterated many times, also after a cancellation."""
        path = self._destination.path
        return Repeatable(
            lambda: (
                Step(action=row.action, path=path(name), note=row.note) for name, row in self._each_row()
            )
        )

    def check_rights(self) -> None:
        """Raise SecretNotWrittenError if the token lacks a right for any write of the plan."""
        needed = (right for write in self._each_write() for right in self._destination.rights(*write))
        named, count = list[str](), 0
        while rights := [*dict.fromkeys(islice(needed, _RIGHTS_AT_ONCE))]:
            self._context.cancellation.raise_if_cancelled()
            lacking = self._destination.lacking(rights)
            named += map(str, lacking[: _NAMED - len(named)])
            count += len(lacking)
        if count:
            more = f", and {count - len(named):,} more" if count > len(named) else ""
            hint = "nothing was written; bao-backup secrets restore --help lists all required permissions"
            raise SecretNotWrittenError(
                "start the restore", f"the token lacks {', '.join(named)}{more}", hint=hint
            )

    def write(self) -> None:
        """Carry out the plan. An item that the server refuses stops only those that depend on it.

        Raises SecretNotWrittenError at the end if an item that was alive in the backup is left out.
        """
        try:
            with self._temporary.writing():
                for stage, planned in groupby(self._each_write(), lambda write: write[0].stage):
                    self._temporary.begin_stage(stage)
                    writes = (write for write in planned if not self._hold_back(*write))
                    in_parallel(self._write, writes, self._count, self._context.cancellation)
        except BaoBackupError as error:
            hint = f"{self._done}; {_AGAIN}"
            raise type(error)(error.doing, error.why, hint=hint) from None
        doing = f"restore {self.path}"
        if self._refusals:
            first, others = self.refused[0], self._refusals - 1
            why = f"{first.path}: {first.note}" + (f"; {others:,} more were not written" if others else "")
            if self._held:
                why += f"; {count_in_words(self._held, 'dependent item')} held back"
            raise SecretNotWrittenError(doing, why, hint=f"{self._done}; --dry-run shows what is left")
        if self.unsafe:
            raise SecretNotWrittenError(doing, self.unsafe, hint=self._done)
        if self._too_new:
            raise SecretNotWrittenError(doing, self._too_new, hint=self._done)
        if unreadable := self.counts[Action.UNREADABLE]:
            why = f"the backup has no readable value for {count_in_words(unreadable, 'item')}"
            raise SecretNotWrittenError(doing, why, hint=f"{self._done}; try another backup for the rest")
        if self._not_replaced:
            raise SecretNotWrittenError(doing, self._not_replaced, hint=self._done)
        if left_out := self.counts[Action.LEFT_OUT]:
            why = f"the plan leaves out {count_in_words(left_out, 'item')} (see its notes)"
            raise SecretNotWrittenError(doing, why, hint=f"{self._done}; bao-backup browse shows the rest")
        if self.incomplete:
            raise SecretNotWrittenError(doing, self.incomplete, hint=f"{self._done}; try the previous backup")

    def _take_notes(self, item: Item, found: Found, action: Action) -> list[str]:
        """The notes for an item's row. Also records what they mean for the whole plan."""
        notes = [found.note, item.unknown]
        self._warn(item.unknown and _UNKNOWN)
        if action.writes:
            notes += [found.loss, found.warning, item.note]
            self.destructive += bool(found.loss)
            self._warn(item.plan_warning, found.plan_warning)
        elif action is Action.NOT_COMPARED and found.replaceable:
            notes.append(_OVERWRITE_ALONE)
            if len(self.replaceable) < _KEPT:
                self.replaceable.append(self._destination.path(item.name))
        elif action is Action.LEFT_OUT:
            notes.append(item.withheld)
            self.unsafe = self.unsafe or f"{self._destination.path(item.name)}: {item.withheld}"
        return notes

    @property
    def _done(self) -> str:
        return f"{self.written:,} of {self.to_write:,} were written"

    def _warn(self, *warnings: str) -> None:
        self.warnings += [text for text in dict.fromkeys(warnings) if text and text not in self.warnings]

    def _warn_of_dependents(self) -> None:
        """Name the causes for which writes of the plan are certain to be held back."""
        causes = Counter(self._failures.holding_back(item) for item, _ in self._each_write())
        del causes[""]
        for cause, count in causes.most_common(_KEPT):
            self._warn(
                f"{cause} is not restored, which holds back {count_in_words(count, 'write')} of this plan"
            )

    def _warn_at_once(self, text: str) -> None:
        self._warn(text)
        self._context.reporter.report(f"warning: {printable(text)}")

    def _hold_back(self, item: Item, found: Found) -> bool:
        """Returns whether the item depends on one that is not restored, and then lists it."""
        if not (cause := self._failures.holding_back(item)):
            return False
        path, note = self._destination.path(item.name), f"it depends on {cause}, which is not restored"
        self._failures.add(item, path, cause)
        self._held += 1
        if self._held <= _KEPT:
            self._context.reporter.report(printable(f"warning: {path} is held back: {note}"))
            self.held_back.append(_unwritten(found, path, note))
        return True

    def _write(self, write: tuple[Item, Found]) -> str:
        try:
            return write_unless_changed(self._destination, *write)
        except SecretNotWrittenError as error:
            # A policy may deny one parameter or path. A seal or an expired token fails this read, too.
            try:
                self._destination.look(write[0])
            except SecretNotWrittenError:
                raise error from None
            return error.why

    def _count(self, write: tuple[Item, Found], refusal: str) -> None:
        in_part = isinstance(refusal, Incomplete)
        if refusal:
            item, found = write
            path = self._destination.path(item.name)
            if not in_part:
                self._failures.add(item, path)
            outcome = "is only partly restored" if in_part else "is not restored"
            self._context.reporter.report(f"warning: {printable(path)} {outcome}: {refusal}")
            self._refusals += 1
            if self._refusals <= _KEPT:
                self.refused.append(_unwritten(found, path, str(refusal)))
        else:
            self.written += 1
        if not refusal or in_part or refusal.startswith(CONFLICT):
            self._temporary.count_done(self._destination.path(write[0].name))
        self._report(self._done)

    def _each_row(self) -> Iterator[tuple[str, _Row]]:
        for name, pairs in groupby(self._rows, key=lambda pair: pair[0]):
            _, row = next(pairs)  # the backup's rows were added first
            yield name.decode(), _ROW.decode(row) if row else _Row(Action.ONLY_ON_SERVER, "")

    def _each_write(self) -> Iterator[tuple[Item, Found]]:
        return (_WRITE.decode(value) for _, value in self._writes)

    def _report(self, message: str) -> None:
        if (now := self._context.clock.monotonic()) - self._reported >= _REPORT_EVERY:
            self._reported = now
            self._context.reporter.report(message)


def _unwritten(found: Found, path: str, why: str) -> Step:
    action = Action.CREATE if found.presence is Presence.MISSING else Action.OVERWRITE
    return Step(action=action, path=path, note=why)


def pause_of(context: RunContext) -> Callable[[float, str], None]:
    """Waits for a rate limit until the run is cancelled. It reports each reason once."""
    told: set[str] = set()

    def pause(seconds: float, why: str) -> None:
        if why not in told:
            told.add(why)
            context.reporter.report(f"{why}: slowing down")
        context.cancellation.wait(seconds)

    return pause


def in_parallel(
    work: Callable[[T], R], tasks: Iterable[T], take: Callable[[T, R], None], cancellation: Cancellation
) -> None:
    """Do the work for each task. The calling thread gives each result to `take`, in order.

    After an error or a cancellation no task begins. Those under way end and are taken; then it is raised.
    """
    pending: deque[tuple[T, Future[tuple[R] | None]]] = deque()
    errors: list[BaseException] = []

    def attempt(task: T) -> tuple[R] | None:
        try:
            cancellation.raise_if_cancelled()
            return None if errors else (work(task),)
        except Exception as error:  # noqa: BLE001 - the calling thread raises it
            errors.append(error)
            return None

    def take_until(left: int) -> None:
        while len(pending) > left:
            task, future = pending.popleft()
            if (result := future.result()) is not None:
                take(task, result[0])

    with ThreadPoolExecutor(CONCURRENCY) as pool:
        try:
            for task in tasks:
                if errors:
                    break
                pending.append((task, pool.submit(attempt, task)))
                take_until(2 * CONCURRENCY)
            take_until(0)
        except BaseException as error:
            errors.append(error)
            raise
    if errors:
        # No other error may hide that a write may have happened.
        raise next((each for each in errors if isinstance(each, SecretWriteUnknownError)), errors[0])
