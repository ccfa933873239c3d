"""Restores many items: plans all writes, checks the token's capabilities for them, then writes.

Items are streamed through a thread pool, in bounded memory and as fast as the server allows. A restore saves
no state: after any interruption, the next plan contains what is left to do.
"""

from collections import Counter, deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from itertools import batched, groupby

import msgspec

from bao_backup.core import shell
from bao_backup.core.barrier.aes_gcm import AesGcm
from bao_backup.core.errors.base import BaoBackupError, printable
from bao_backup.core.errors.keys import SecretNotWrittenError
from bao_backup.core.errors.restore import SecretWriteUnknownError
from bao_backup.core.formatting import format_count
from bao_backup.core.secrets.fields import UPGRADE_HINT
from bao_backup.core.secrets.item import EXPIRED_WARNING, Item, skip_if_expired
from bao_backup.core.secrets.plan import (
    CONFLICT_REASON,
    Action,
    Comparison,
    Failures,
    Incomplete,
    Presence,
    Step,
    decide_action,
)
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.secrets.single_restore import write_unless_changed
from bao_backup.flows.secrets.spill import Repeatable, Sorter
from bao_backup.flows.secrets.temporary_settings import TemporarySettings
from bao_backup.flows.storage.read import CONCURRENCY
from bao_backup.ports.secrets import Destination, TemporarySetting

#: The number of capabilities that are checked in one request.
_CAPABILITY_BATCH_SIZE = 500
#: The maximum number of missing capabilities that an error lists.
_MAX_LISTED_CAPABILITIES = 3
#: The maximum length of each list of unwritten items in the result. Each item is also logged.
_MAX_LISTED_ITEMS = 1000
#: Seconds between two progress messages.
_PROGRESS_INTERVAL = 5.0
_RETRY_HINT = "rerun the command to continue; nothing is written twice"
_UNKNOWN_FIELDS_WARNING = (
    f"fields that this version does not support are not restored (see the notes in the plan); {UPGRADE_HINT}"
)
_NOT_ALIVE_WARNING = (
    "what is not alive in the backup is not restored (see the notes in the plan); to restore a deleted "
    "secret, give its own path, without --recursive, or use secrets history to find an older backup"
)
_OVERWRITE_HINT = "to restore the backup's value, give its own path with --overwrite"


class _Row(msgspec.Struct, array_like=True):
    """The plan's entry for one item of the backup."""

    action: Action
    note: str = ""
    #: See `Item`.
    detail: str = ""
    group: str = ""


_WRITE_DECODER = msgspec.json.Decoder(tuple[Item, Comparison], float_hook=msgspec.Raw)
_ROW_DECODER = msgspec.json.Decoder(_Row)


class BulkRestore:
    """One restore of many items.

    Attributes:
        path: the folder's path on the server.
        backup_argument: names the backup in a printed command.
        counts: the number of steps in the plan for each action.
        destructive: the number of planned writes that destroy data on the server, or may do so.
        kept: the number of changed items that are never overwritten.
        incomplete: why items may be missing from the backup. If set, `write` fails after its writes.
        unsafe: the first path that grants, or would grant, more than in the backup, with the reason. If
            set, `write` fails after its writes.
        written: the number of items written so far.
        refused: the first items whose write failed, each with the reason as its note.
        held_back: the first items that were not attempted, because a dependency was not restored.
        warnings: warnings about the restore as a whole.
        earlier_warnings: the warnings that were shown while the backup was read.
        replaceable: the paths of the first items that are not compared, but can be overwritten by name.
    """

    def __init__(self, destination: Destination, aes: AesGcm, context: RunContext) -> None:
        self._destination = destination
        self.path = destination.path("")
        self.backup_argument = "BACKUP"
        self._context = context
        #: Name -> its row. Each name on the server is added as well, with an empty row.
        self._rows = Sorter(aes)
        #: Stage and name -> the item and its comparison, for each planned write.
        self._writes = Sorter(aes)
        self._last_progress_time = context.clock.monotonic()
        self._refused_count = 0
        self.counts: dict[Action, int] = dict.fromkeys(Action, 0)
        self.destructive = 0
        self.incomplete = ""
        self.kept = 0
        self._failures = Failures()
        self._temporary = TemporarySettings((), context.cancellation, self._warn_immediately)
        self._held_back_count = 0
        #: The first item that should replace the server's, but cannot, with the reason.
        self._first_not_replaced = ""
        self.unsafe = ""
        #: The first item that is skipped because of an unsupported field, with the reason.
        self._first_unsupported = ""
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
        """Compare each item with the server, and decide its action.

        Args:
            items: the items from the backup.
            overwrite: whether to overwrite items that differ on the server.
            whole_folder: also list the items that only the server has, and skip expired ones.
            only: if set, the only name that may be overwritten. Case is ignored.
            force: see `decide_action`.
            temporary: the mount settings to enable during the writes.
        """
        compared = 0
        self._temporary = TemporarySettings(temporary, self._context.cancellation, self._warn_immediately)

        def add_to_plan(item: Item, comparison: Comparison | None) -> None:
            nonlocal compared
            replaces = overwrite and only.lower() in ("", item.name.lower())
            action = decide_action(item, comparison, overwrite=replaces, force=force)
            name = item.name.encode()
            notes = (
                [item.absent_reason] if comparison is None else self._collect_notes(item, comparison, action)
            )
            row = _Row(action, _join_notes(*notes), item.detail if action.writes else "", item.group)
            self._rows.add(name, msgspec.json.encode(row))
            if item.unreadable or item.left_out:
                self._failures.add(item, self._destination.path(item.name))
                if item.absent_reason.endswith(UPGRADE_HINT) and not self._first_unsupported:
                    self._first_unsupported = f"{self._destination.path(item.name)}: {item.absent_reason}"
            elif action.writes:
                self._writes.add(b"%04d%b" % (item.stage, name), msgspec.json.encode((item, comparison)))
                self._temporary.expect_write(self._destination.path(item.name), item.stage)
            elif action is Action.NOT_ALIVE and item.deletion_time:
                self._add_warnings(EXPIRED_WARNING)
            elif comparison is not None and comparison.presence is Presence.KEPT:
                self.kept += 1
                if (replaces or comparison.displaced) and not self._first_not_replaced:
                    self._first_not_replaced = f"{self._destination.path(item.name)}: {comparison.note}"
            compared += 1
            self._report_progress(f"{compared:,} compared with the server")

        if whole_folder:
            now = self._context.clock.now()
            items = (skip_if_expired(item, now) for item in items)
        compare = self._destination.compare
        cancellation = self._context.cancellation
        run_in_parallel(
            lambda item: None if item.absent_reason else compare(item), items, add_to_plan, cancellation
        )
        if whole_folder:
            for name in self._destination.names():
                cancellation.raise_if_cancelled()
                self._rows.add(name.encode(), b"")
        self._add_warnings(*self._temporary.plan())
        self.counts |= Counter(row.action for _, row in self._iter_rows())
        self._warn_about_skipped_items()

    @property
    def steps(self) -> Iterable[Step]:
        """The plan, sorted by path. It can be iterated many times, also after a cancellation."""
        path = self._destination.path
        return Repeatable(
            lambda: (
                Step(action=row.action, path=path(name), note=_join_notes(row.note, row.detail))
                for name, row in self._iter_rows()
            )
        )

    def brief_steps(self) -> Iterator[Step]:
        """Yield the plan for people: without details and repeated notes, and last a step for each group."""
        groups = Counter[tuple[str, Action]]()
        previous_note = None
        for name, row in self._iter_rows():
            if row.group:
                groups[row.group, row.action] += 1
                continue
            note = "as above" if row.note == previous_note else row.note
            previous_note = row.note or None
            yield Step(action=row.action, path=self._destination.path(name), note=note)
        for (group, action), count in sorted(groups.items()):
            yield Step(action=action, path=group, note=f"{count:,} in all; --verbose lists them")

    def check_capabilities(self) -> None:
        """Raise SecretNotWrittenError if the token is missing a capability for any planned write."""
        required = (
            capability
            for write in self._iter_writes()
            for capability in self._destination.required_capabilities(*write)
        )
        examples: list[str] = []
        missing_count = 0
        for batch in batched(required, _CAPABILITY_BATCH_SIZE, strict=False):
            self._context.cancellation.raise_if_cancelled()
            missing = self._destination.missing_capabilities([*dict.fromkeys(batch)])
            examples += map(str, missing[: _MAX_LISTED_CAPABILITIES - len(examples)])
            missing_count += len(missing)
        if missing_count:
            more = f", and {missing_count - len(examples):,} more" if missing_count > len(examples) else ""
            hint = f"nothing was written; {SecretNotWrittenError.denied_hint}"
            raise SecretNotWrittenError(
                "start the restore", f"the token lacks {', '.join(examples)}{more}", hint=hint
            )

    def write(self) -> None:
        """Execute the plan. An item that the server rejects stops only the items that depend on it.

        Raises SecretNotWrittenError at the end if an item that was alive in the backup is left out.
        """
        try:
            with self._temporary.writing():
                for stage, planned in groupby(self._iter_writes(), lambda write: write[0].stage):
                    self._temporary.begin_stage(stage)
                    writes = (write for write in planned if not self._hold_back_if_blocked(*write))
                    run_in_parallel(self._write_item, writes, self._record_write, self._context.cancellation)
        except BaoBackupError as error:
            hint = f"{self._progress_summary}; {_RETRY_HINT}"
            raise type(error)(error.doing, error.why, hint=hint) from None
        doing = f"restore {self.path}"
        if self._refused_count:
            first = self.refused[0]
            further_count = self._refused_count - 1
            why = f"{first.path}: {first.note}" + (
                f"; {further_count:,} more were not written" if further_count else ""
            )
            if self._held_back_count:
                why += f"; {format_count(self._held_back_count, 'dependent item')} held back"
            raise SecretNotWrittenError(
                doing, why, hint=f"{self._progress_summary}; --dry-run shows what is left"
            )
        if self.unsafe:
            raise SecretNotWrittenError(doing, self.unsafe, hint=self._progress_summary)
        if self._first_unsupported:
            raise SecretNotWrittenError(doing, self._first_unsupported, hint=self._progress_summary)
        if unreadable := self.counts[Action.UNREADABLE]:
            why = f"the backup has no readable value for {format_count(unreadable, 'item')}"
            raise SecretNotWrittenError(
                doing, why, hint=f"{self._progress_summary}; try another backup for the rest"
            )
        if self._first_not_replaced:
            raise SecretNotWrittenError(doing, self._first_not_replaced, hint=self._progress_summary)
        if left_out := self.counts[Action.LEFT_OUT]:
            why = f"the plan leaves out {format_count(left_out, 'item')} (see its notes)"
            browse = f"bao-backup browse {shell.operands(self.backup_argument)}"
            raise SecretNotWrittenError(doing, why, hint=f"{self._progress_summary}; {browse} shows the rest")
        if self.incomplete:
            raise SecretNotWrittenError(
                doing, self.incomplete, hint=f"{self._progress_summary}; try the previous backup"
            )

    def _collect_notes(self, item: Item, comparison: Comparison, action: Action) -> list[str]:
        """Return the notes for an item's row, and update the plan's warnings and counters."""
        notes = [comparison.note, item.unknown]
        if item.unknown:
            self._add_warnings(_UNKNOWN_FIELDS_WARNING)
        if action.writes:
            notes += [comparison.loss, comparison.warning, item.note]
            if comparison.loss:
                self.destructive += 1
            self._add_warnings(item.plan_warning, comparison.plan_warning)
        elif action is Action.NOT_COMPARED and comparison.replaceable:
            notes.append(_OVERWRITE_HINT)
            if len(self.replaceable) < _MAX_LISTED_ITEMS:
                self.replaceable.append(self._destination.path(item.name))
        elif action is Action.LEFT_OUT:
            notes.append(item.withheld)
            self.unsafe = self.unsafe or f"{self._destination.path(item.name)}: {item.withheld}"
        return notes

    @property
    def _progress_summary(self) -> str:
        return f"{self.written:,} of {self.to_write:,} were written"

    def _add_warnings(self, *warnings: str) -> None:
        self.warnings += [text for text in dict.fromkeys(warnings) if text and text not in self.warnings]

    def _warn_about_skipped_items(self) -> None:
        if self.counts[Action.NOT_ALIVE] and not self.to_write:
            self._add_warnings(_NOT_ALIVE_WARNING)
        if self.counts[Action.UNREADABLE] or self.counts[Action.LEFT_OUT]:
            self._warn_about_blocked_writes()

    def _warn_about_blocked_writes(self) -> None:
        """Warn about each unrestorable item that is certain to hold back planned writes."""
        causes = Counter(self._failures.find_blocker(item) for item, _ in self._iter_writes())
        del causes[""]
        for cause, count in causes.most_common(_MAX_LISTED_ITEMS):
            self._add_warnings(
                f"{cause} is not restored, which holds back {format_count(count, 'write')} of this plan"
            )

    def _warn_immediately(self, text: str) -> None:
        self._add_warnings(text)
        self._context.reporter.report(f"warning: {printable(text)}")

    def _hold_back_if_blocked(self, item: Item, comparison: Comparison) -> bool:
        """If a dependency of the item was not restored, record the item as held back and return True."""
        if not (cause := self._failures.find_blocker(item)):
            return False
        path = self._destination.path(item.name)
        note = f"it depends on {cause}, which is not restored"
        self._failures.add(item, path, cause)
        self._held_back_count += 1
        if self._held_back_count <= _MAX_LISTED_ITEMS:
            self._context.reporter.report(printable(f"warning: {path} is held back: {note}"))
            self.held_back.append(_unwritten_step(comparison, path, note))
        return True

    def _write_item(self, write: tuple[Item, Comparison]) -> str:
        """Write one item. Return why it was not restored, or "". Errors that affect all items are raised."""
        try:
            return write_unless_changed(self._destination, *write)
        except SecretNotWrittenError as error:
            # Check whether the error concerns only this item, as when a policy denies one parameter or path.
            # If reading fails too, as with a sealed server or an expired token, abort the restore.
            try:
                self._destination.compare(write[0])
            except SecretNotWrittenError:
                raise error from None
            return error.why

    def _record_write(self, write: tuple[Item, Comparison], failure: str) -> None:
        """Record the outcome of one write. `failure` is empty if it succeeded."""
        is_partial = isinstance(failure, Incomplete)
        if failure:
            item, comparison = write
            path = self._destination.path(item.name)
            if not is_partial:
                self._failures.add(item, path)
            outcome = "is only partly restored" if is_partial else "is not restored"
            self._context.reporter.report(f"warning: {printable(path)} {outcome}: {failure}")
            self._refused_count += 1
            if self._refused_count <= _MAX_LISTED_ITEMS:
                self.refused.append(_unwritten_step(comparison, path, str(failure)))
        else:
            self.written += 1
        if not failure or is_partial or failure.startswith(CONFLICT_REASON):
            self._temporary.complete_write(self._destination.path(write[0].name))
        self._report_progress(self._progress_summary)

    def _iter_rows(self) -> Iterator[tuple[str, _Row]]:
        """Yield (name, row) for each item in the backup or on the server, sorted by name."""
        for name, pairs in groupby(self._rows, key=lambda pair: pair[0]):
            _, row = next(pairs)  # the backup's rows were added first
            yield name.decode(), _ROW_DECODER.decode(row) if row else _Row(Action.ONLY_ON_SERVER)

    def _iter_writes(self) -> Iterator[tuple[Item, Comparison]]:
        return (_WRITE_DECODER.decode(value) for _, value in self._writes)

    def _report_progress(self, message: str) -> None:
        if (now := self._context.clock.monotonic()) - self._last_progress_time >= _PROGRESS_INTERVAL:
            self._last_progress_time = now
            self._context.reporter.report(message)


def _join_notes(*notes: str) -> str:
    return "; ".join(filter(None, notes))


def _unwritten_step(comparison: Comparison, path: str, why: str) -> Step:
    action = Action.CREATE if comparison.presence is Presence.MISSING else Action.OVERWRITE
    return Step(action=action, path=path, note=why)


def create_backoff(context: RunContext) -> Callable[[float, str], None]:
    """Return a cancellable sleep function for rate limits, which reports each distinct reason once."""
    reported: set[str] = set()

    def back_off(seconds: float, why: str) -> None:
        if why not in reported:
            reported.add(why)
            context.reporter.report(f"{why}: slowing down")
        context.cancellation.wait(seconds)

    return back_off


def run_in_parallel[T, R](
    work: Callable[[T], R], tasks: Iterable[T], on_result: Callable[[T, R], None], cancellation: Cancellation
) -> None:
    """Run `work` on each task in a thread pool. The calling thread passes results to `on_result` in order.

    After an error or a cancellation, no new task starts. Running tasks finish and their results are
    delivered; then the error is raised.
    """
    pending: deque[tuple[T, Future[tuple[R] | None]]] = deque()
    errors: list[BaseException] = []

    def attempt(task: T) -> tuple[R] | None:
        """Run one task. Return its result in a 1-tuple, or None if it failed or was skipped."""
        try:
            cancellation.raise_if_cancelled()
            return None if errors else (work(task),)
        except Exception as error:  # noqa: BLE001 - the calling thread raises it
            errors.append(error)
            return None

    def drain(max_pending: int) -> None:
        while len(pending) > max_pending:
            task, future = pending.popleft()
            if (result := future.result()) is not None:
                on_result(task, result[0])

    with ThreadPoolExecutor(CONCURRENCY) as pool:
        try:
            for task in tasks:
                if errors:
                    break
                pending.append((task, pool.submit(attempt, task)))
                drain(2 * CONCURRENCY)
            drain(0)
        except BaseException as error:
            errors.append(error)
            raise
    if errors:
        # Prefer the error of a write with an unknown outcome: the user must learn that it may have happened.
        raise next((failure for failure in errors if isinstance(failure, SecretWriteUnknownError)), errors[0])
