"""The root of all errors, and the errors that may end any run."""

from __future__ import annotations

from typing import ClassVar, Self

#: How the message of every error begins.
CANNOT = "cannot "


class BaoBackupError(Exception):
    """Base class of all errors of this program.

    Args:
        doing: what was tried and on what, to follow "cannot", e.g. "upload s3://bucket/key".
        why: the cause, in a few words.
        hint: what to do next, where the type's own hint is too general.
        details: for `--verbose` only; may have several lines, never a secret.
    """

    exit_code: ClassVar[int] = 8
    reason: ClassVar[str] = "InternalError"
    default_hint: ClassVar[str] = "run the command again with --verbose, and report the output as a bug"
    #: Whether a retry may soon succeed.
    transient: ClassVar[bool] = False

    def __init__(self, doing: str, why: str, *, hint: str | None = None, details: str = "") -> None:
        self.doing = one_line(doing)
        self.why = one_line(why)
        self.hint = one_line(hint if hint is not None else self.default_hint)
        self.details = details
        super().__init__(self.summary)

    @property
    def headline(self) -> str:
        """What failed: "cannot upload s3://bucket/key"."""
        return CANNOT + self.doing

    @property
    def causes(self) -> tuple[str, ...]:
        """Why it failed, for a line each."""
        return (self.why,)

    @property
    def summary(self) -> str:
        """What failed and why, without the hint."""
        return f"{self.headline}: {self.why}"

    @property
    def message(self) -> str:
        """The whole error on one line: what failed, on what, why, what to do next."""
        return f"{self.summary}; {self.hint}" if self.hint else self.summary


def one_line(text: str) -> str:
    """Fold white space, line ends and control characters, so that a message stays one line."""
    return " ".join(printable(text).split())


def printable(text: str) -> str:
    """Replace line ends, control characters and marks that turn the direction of a text by spaces."""
    return text if text.isprintable() else "".join(c if c.isprintable() else " " for c in text)


class InterruptedRunError(BaoBackupError):
    """A signal ended the run. No partial backup is visible."""

    exit_code = 7
    reason = "Interrupted"
    default_hint = "run the command again; no partial backup was stored"


class DeadlineError(InterruptedRunError):
    """The run's own deadline passed."""

    reason = "DeadlineExceeded"
    default_hint = "raise spec.backup.activeDeadlineSeconds, or find out what is slow"


class InternalError(BaoBackupError):
    """A defect of this program, or of the machine under it."""

    @classmethod
    def unforeseen(cls, doing: str, error: BaseException) -> Self:
        """Wrap an unexpected exception. Repeat only the system's text: other texts may hold secrets."""
        cause = f": {error.strerror.lower()}" if isinstance(error, OSError) and error.strerror else ""
        wrapped = cls(doing, f"unexpected {type(error).__name__}{cause}")
        wrapped.__cause__ = error
        return wrapped


def error_type_of(reason: str) -> type[BaoBackupError]:
    """The most general type with this reason. InternalError for an unknown one."""
    types = [*BaoBackupError.__subclasses__()]
    while types:
        kind = types.pop()
        if kind.reason == reason:
            return kind
        types += kind.__subclasses__()
    return InternalError
