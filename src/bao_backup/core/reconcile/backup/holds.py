"""The conditions about losses and forks that wait for `accept`. A secondary target may have its own."""

from __future__ import annotations

from bao_backup.core.catalog.continuity import advice_on_loss
from bao_backup.core.documents.secondary import PRIMARY
from bao_backup.core.reconcile.backup.round import Round
from bao_backup.core.run.outcome import Result

INVENTORY_DROPPED, CLUSTER_FORKED = "InventoryDropped", "ClusterForked"


def record_holds(current: Round, result: Result, *, by_fallback: bool) -> None:
    """Record what a backup run found. The conditions are about the primary target: a fallback ends none."""
    for type_, message in _messages(result).items():
        if message:
            _set(current, type_, type_, _where(current) + message, result)
        elif not by_fallback:
            current.remove_condition(type_)


def record_holds_of_copy(current: Round, target: str, result: Result) -> None:
    """Record the holds that a copy found in its target, unless the primary target has them, too."""
    for reason, message in _messages(result).items():
        type_ = f"{reason}-{target}"
        if message and current.status.condition(reason) is None:
            _set(current, type_, reason, f"in the target {target}, {message}", result)
        elif result.succeeded:
            current.remove_condition(type_)


def has_hold(current: Round, target: str) -> bool:
    """Whether a secondary target has a hold of its own."""
    return any(
        current.status.condition(f"{reason}-{target}") for reason in (INVENTORY_DROPPED, CLUSTER_FORKED)
    )


def forget_holds(current: Round, target: str) -> None:
    """Remove the conditions of a target that has left the document."""
    for reason in (INVENTORY_DROPPED, CLUSTER_FORKED):
        current.remove_condition(f"{reason}-{target}")


def _where(current: Round) -> str:
    """Names the target that took the last backup, if the cluster has several."""
    backup, last = (
        current.document.spec.backup if current.document else None,
        current.status.last_successful_backup,
    )
    return f"in the target {last.target or PRIMARY}, " if backup and backup.secondaries and last else ""


def _messages(result: Result) -> dict[str, str]:
    """The message of each condition. Empty if it does not hold."""
    loss = result.loss_in_words
    return {
        INVENTORY_DROPPED: f"{loss}; retention keeps all older backups; {advice_on_loss(loss)}"
        if loss
        else "",
        CLUSTER_FORKED: f"{result.forked}; retention is on hold" if result.forked else "",
    }


def _set(current: Round, type_: str, reason: str, message: str, result: Result) -> None:
    known = current.status.condition(type_)
    current.set_condition(type_, "True", reason, message, since=result.finished)
    if known is None or known.message != message:
        current.report(reason, message, warning=True)
