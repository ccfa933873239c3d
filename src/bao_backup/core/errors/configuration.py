"""Errors of the configuration, a document or the command line."""

from collections.abc import Sequence

import msgspec

from bao_backup.core.errors.base import BaoBackupError, one_line


class ConfigurationError(BaoBackupError):
    """The configuration, a document or the command line is wrong. No run was started."""

    exit_code = 1
    reason = "InvalidConfiguration"
    default_hint = "correct the configuration and try again"


class Problem(msgspec.Struct, frozen=True):
    """A problem in one field of a document."""

    #: "spec.backup.target.partSize"
    path: str
    #: "expected a whole number from 5242880 to 5368709120"; never the value itself
    expected: str


class DocumentError(ConfigurationError):
    """A document has invalid fields. `problems` lists all of them."""

    reason = "InvalidDocument"
    default_hint = "correct the document"

    def __init__(self, doing: str, problems: Sequence[Problem], *, hint: str | None = None) -> None:
        self.problems = tuple(problems)
        super().__init__(doing, "; ".join(self.causes), hint=hint)

    @property
    def causes(self) -> tuple[str, ...]:
        """One message for each invalid field."""
        return tuple(one_line(f"{problem.path}: {problem.expected}") for problem in self.problems)


class AnotherManagerError(ConfigurationError):
    """Another manager is using the state directory."""

    reason = "AnotherManager"
    default_hint = "stop the other manager, or give this one its own state directory"


class NotificationError(ConfigurationError):
    """A receiver did not accept a message. The error names the receiver, and never its URL."""

    reason = "NotificationFailed"
    default_hint = "check the receiver and its URL, then run bao-backup notify test"


class NotASnapshotError(ConfigurationError):
    """The data comes from another program, or has an unknown format. There is no sign of damage."""

    reason = "NotASnapshot"
    default_hint = "use a Raft snapshot of OpenBao or Vault"


class SnapshotPackedError(NotASnapshotError):
    """The data was compressed, encrypted or encoded. A whole snapshot may be inside."""

    reason = "SnapshotPacked"
    default_hint = "unpack the file, and use the snapshot inside"
