"""The root of all errors, and the errors that may end any run."""

from typing import ClassVar, Self

from bao_backup.core.errors.redaction import hide_secrets

#: The prefix of every error message.
ERROR_PREFIX = "cannot "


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
    #: The parts of a hint with several commands, to be printed one per line. Empty for other hints.
    steps: tuple[str, ...] = ()

    def __init__(self, doing: str, why: str, *, hint: str | None = None, details: str = "") -> None:
        self.doing = one_line(hide_secrets(doing))
        self.why = one_line(hide_secrets(why))
        self.hint = one_line(hide_secrets(hint if hint is not None else self.default_hint))
        self.details = details
        super().__init__(self.summary)

    def detached(self) -> Self:
        """Return a copy without traceback and cause, for an error that is kept or raised more than once.

        A traceback keeps its frames alive, with their buffers and keys, and grows with every `raise`.
        """
        copy = type(self).__new__(type(self), *self.args)
        vars(copy).update(vars(self))
        return copy

    @property
    def headline(self) -> str:
        """What failed: "cannot upload s3://bucket/key"."""
        return ERROR_PREFIX + self.doing

    @property
    def causes(self) -> tuple[str, ...]:
        """The causes of the failure, to be printed one per line."""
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
    """Collapse whitespace, line breaks and control characters, so that a message stays on one line."""
    return " ".join(printable(text).split())


def printable(text: str) -> str:
    """Replace line breaks, control characters and bidirectional marks with spaces."""
    if text.isprintable():
        return text
    return "".join(character if character.isprintable() else " " for character in text)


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
    """A bug in this program, or a fault of the machine."""

    @classmethod
    def from_exception(cls, doing: str, error: BaseException) -> Self:
        """Wrap an unexpected exception. Only `strerror` is quoted: other messages may contain secrets."""
        cause = f": {error.strerror.lower()}" if isinstance(error, OSError) and error.strerror else ""
        wrapped = cls(doing, f"unexpected {type(error).__name__}{cause}")
        wrapped.__cause__ = error
        return wrapped


class PartialSuccessError(BaoBackupError):
    """The main work is done, but something that it had to guarantee failed.

    A command prints its result before it raises this error. Its JSON output includes `result_fields`.
    """

    exit_code = 10
    reason = "PartialSuccess"
    default_hint = "the main work is done; fix the cause of this failure"

    @property
    def result_fields(self) -> dict[str, object]:
        """What failed, with the field names of a run's result."""
        return {"reason": self.reason, "message": self.message, "exitCode": self.exit_code}


def wrap_if_unexpected(doing: str, error: BaseException) -> BaoBackupError:
    """Return one of this program's errors unchanged, and any other exception as an InternalError."""
    return error if isinstance(error, BaoBackupError) else InternalError.from_exception(doing, error)


def error_type_for_reason(reason: str) -> type[BaoBackupError]:
    """Return the most general error type with this reason, or InternalError if there is none."""
    pending = [*BaoBackupError.__subclasses__()]
    while pending:
        error_type = pending.pop()
        if error_type.reason == reason:
            return error_type
        pending += error_type.__subclasses__()
    return InternalError
