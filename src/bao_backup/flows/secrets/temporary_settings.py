"""Enables the temporary settings of mounts before the writes that need them, and reverts them afterwards."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass

from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.keys import SecretNotWrittenError
from bao_backup.flows.cancellation import Cancellation
from bao_backup.ports.secrets import TemporarySetting


@dataclass
class _Progress:
    setting: TemporarySetting
    #: The planned writes that it covers and that are still to be done.
    unwritten: int = 0
    last_stage: int = 0
    applied: bool = False
    finished: bool = False


class TemporarySettings:
    """The temporary settings of one restore, and the progress of the writes that they cover."""

    def __init__(
        self, settings: Sequence[TemporarySetting], cancellation: Cancellation, warn: Callable[[str], None]
    ) -> None:
        self._progress = [_Progress(setting) for setting in settings]
        self._cancellation = cancellation
        self._report = warn
        self._stage = 0
        #: A warning for each setting that could not be reverted.
        self._revert_failures: list[str] = []

    def expect_write(self, path: str, stage: int) -> None:
        """Register a planned write with each temporary setting that covers its path."""
        for progress in self._progress_for_path(path):
            progress.unwritten += 1
            progress.last_stage = max(stage, progress.last_stage)

    def plan(self) -> list[str]:
        """Return the warnings for the plan, once all its writes are counted. Writes nothing."""
        return [text for progress in self._progress for text in progress.setting.plan(progress.unwritten)]

    @contextmanager
    def writing(self) -> Iterator[None]:
        """Prepare the settings on entry, and revert them on exit, even after an error or a cancellation.

        Raises SecretNotWrittenError if one could not be reverted and nothing else has failed.
        """
        try:
            for progress in self._progress:
                progress.setting.prepare()
            yield
        finally:
            for progress in self._progress:
                self._finish(progress)
        if self._revert_failures:
            raise SecretNotWrittenError("reset a temporary setting", self._revert_failures[0])

    def begin_stage(self, stage: int) -> None:
        """Revert the settings that are no longer needed, and enable those that this stage needs."""
        self._cancellation.raise_if_cancelled()
        self._stage = stage
        for progress in self._progress:
            if progress.applied and stage > progress.last_stage:
                self._finish(progress)
        self._apply_due()

    def complete_write(self, path: str) -> None:
        """Mark a planned write as done for each temporary setting that covers its path.

        The write may have enabled a mount, so also enable the settings that were waiting for their mount.
        """
        for progress in self._progress_for_path(path):
            progress.unwritten -= 1
        self._apply_due()

    def _apply_due(self) -> None:
        """Enable each setting that has pending writes, covers the current stage, and whose mount exists."""
        for progress in self._progress:
            setting = progress.setting
            due = progress.unwritten and setting.first_stage <= self._stage <= progress.last_stage
            if due and not progress.applied and setting.is_mounted:
                progress.applied = True
                self._warn(setting.apply())

    def _progress_for_path(self, path: str) -> Iterator[_Progress]:
        return (progress for progress in self._progress if path.startswith(progress.setting.path_prefix))

    def _finish(self, progress: _Progress) -> None:
        """Revert a temporary setting, and warn if it stays enabled. A second call does nothing.

        A setting that blocks clients is deliberately left enabled if some of the writes that it covers are
        not done.
        """
        if progress.finished:
            return
        progress.finished = True
        setting = progress.setting
        if setting.blocks_clients and progress.unwritten:
            self._warn(setting.leftover_warning("the restore is incomplete"))
            return
        try:
            why = setting.revert()
        except BaoBackupError as error:  # it must not hide the error that has ended the writes
            why = error.why
        if why and (warning := setting.leftover_warning(why)):
            self._revert_failures.append(warning)
            self._warn(warning)

    def _warn(self, text: str) -> None:
        if text:
            self._report(text)
