"""The conditions about the document: whether it is valid, and whether its connections are protected."""

from __future__ import annotations

from bao_backup.core.documents.target import NOT_VERIFIED
from bao_backup.core.reconcile.backup.observed import Observed
from bao_backup.core.reconcile.backup.preflight import describe_problems
from bao_backup.core.reconcile.backup.round import Round

CONDITION = "DocumentValid"
STORE_VERIFIED = "StoreVerified"
SERVER_VERIFIED = "ServerVerified"


def report_document(current: Round) -> None:
    """Set the condition, with one event for each new problem or field without effect.

    While a changed document is not valid, the last valid version remains in effect.
    """
    old = current.status.condition(CONDITION)
    valid, reason, message = _judge(current.observed)
    if reason == "Valid" and old is None:
        return
    status = "True" if valid else "False"
    if reason != "Valid" and (old is None or (old.status, old.message) != (status, message)):
        current.report(reason, message, warning=True)
    current.set_condition(CONDITION, status, reason, message)


def report_valid_again(current: Round) -> None:
    """If the document was the reason why backups were not ready, update the condition."""
    ready, before = current.status.condition("BackupReady"), current.observed.status.condition(CONDITION)
    if ready is None or ready.reason != "InvalidDocument" or before is None or before.status == "True":
        return
    message = "the document is valid again; no backup has run since"
    current.set_condition("BackupReady", "Unknown", "Valid", message)


def _judge(observed: Observed) -> tuple[bool, str, str]:
    """Whether the document is valid, with reason and message."""
    if observed.problems:
        kept = "; the last valid version remains in effect" if observed.document is not None else ""
        return False, "InvalidDocument", describe_problems(observed.problems) + kept
    ignored = (*observed.document.ignored, *observed.not_allowed) if observed.document is not None else ()
    if observed.document is not None and observed.document.warnings:
        also = f"; ignored by this manager: {', '.join(ignored)}" if ignored else ""
        return (
            True,
            "ProbableMistake",
            f"the document is valid, but {describe_problems(observed.document.warnings)}{also}",
        )
    if ignored:
        return True, "FieldIgnored", f"the document is valid; ignored by this manager: {', '.join(ignored)}"
    return True, "Valid", "the document is valid"


def warn_of_connections(current: Round) -> None:
    """Set the conditions of unprotected connections to False, and remove them where they are protected.

    Nothing changes while no valid document is in force.
    """
    document = current.document
    if document is None:
        return
    backup, connection = document.spec.backup, document.spec.connection
    _show_warnings(current, STORE_VERIFIED, backup.target.warnings if backup is not None else ())
    _show_warnings(current, SERVER_VERIFIED, connection.warnings if connection is not None else ())


def _show_warnings(current: Round, condition: str, warnings: tuple[str, ...]) -> None:
    if not warnings:
        current.remove_condition(condition)
        return
    reason = "InsecureSkipVerify" if NOT_VERIFIED in warnings else "AllowInsecure"
    message = "; ".join(warnings)
    if current.status.condition(condition) is None:
        current.report(reason, message, warning=True)
    current.set_condition(condition, "False", reason, message)
