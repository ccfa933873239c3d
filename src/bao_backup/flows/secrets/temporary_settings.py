"""Turns on the temporary settings of mounts before the writes that need them, and puts them back."""

from __future__ import annotations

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
    ended: bool = False


class TemporarySettings:
    """The temporary settings of one restore, and how far the writes that they cover have come."""

    def __init__(
        self, settings: Sequence[TemporarySetting], cancellation: Cancellation, warn: Callable[[str], None]
    ) -> None:
        self._all = [_Progress(setting) for setting in settings]
        self._cancellation, self._report = cancellation, warn
        self._stage = 0
        #: Those that should have been put back, and are not.
        self._stuck: list[str] = []

    def expect(self, path: str, stage: int) -> None:
        """Count a write of the plan."""
        for progress in self._covering(path):
            progress.unwritten += 1
            progress.last_stage = max(stage, progress.last_stage)

    def plan(self) -> list[str]:
        """The warnings for the plan, once all its writes are counted. Writes nothing."""
        return [text for progress in self._all for text in progress.setting.plan(progress.unwritten)]

    @contextmanager
    def writing(self) -> Iterator[None]:
        """Put the settings back at the end, also after an error or a cancellation.

        Raises SecretNotWrittenError if one could not be put back and nothing else has failed.
        """
        try:
            for progress in self._all:
                progress.setting.prepare()
            yield
        finally:
            for progress in self._all:
                self._end(progress)
        if self._stuck:
            raise SecretNotWrittenError("reset a temporary setting", self._stuck[0])

    def begin_stage(self, stage: int) -> None:
        """Turn on and put back what is due before the writes of this stage."""
        self._cancellation.raise_if_cancelled()
        self._stage = stage
        for progress in self._all:
            if progress.applied and stage > progress.last_stage:
                self._end(progress)
        self._apply_due()

    def count_done(self, path: str) -> None:
        """Count a write that need not be tried again. If it has enabled a mount, protect that at once."""
        for progress in self._covering(path):
            progress.unwritten -= 1
        self._apply_due()

    def _apply_due(self) -> None:
        for progress in self._all:
            setting = progress.setting
            due = progress.unwritten and setting.first_stage <= self._stage <= progress.last_stage
            if due and not progress.applied and setting.is_mounted:
                progress.applied = True
                self._warn(setting.apply())

    def _covering(self, path: str) -> Iterator[_Progress]:
        return (progress for progress in self._all if path.startswith(progress.setting.covers))

    def _end(self, progress: _Progress) -> None:
        if progress.ended:
            return
        progress.ended, setting = True, progress.setting
        if setting.protects and progress.unwritten:
            self._warn(setting.describe_left("the restore is incomplete"))
            return
        try:
            why = setting.revert()
        except BaoBackupError as error:  # it must not hide the error that has ended the writes
            why = error.why
        if why and (text := setting.describe_left(why)):
            self._stuck.append(text)
            self._warn(text)

    def _warn(self, text: str) -> None:
        if text:
            self._report(text)
