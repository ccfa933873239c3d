"""Tells from a document whether the OpenBao operator has stopped the work on its cluster."""

from __future__ import annotations

from collections.abc import Mapping

from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.groups import annotation_key
from bao_backup.core.reconcile.backup.observed import Blocked

#: The annotation that stays after a restore until an administrator has accepted its outcome.
RESTORE_HOLD = "restore-hold"


def restore_hold(document: OpenBaoCluster | None) -> Blocked | None:
    """The hold after a restore. It stops everything: the server may have the wrong data."""
    key = annotation_key(document.metadata.annotations, RESTORE_HOLD) if document else ""
    if not key:
        return None
    message = f"the annotation {key} is set: an administrator must release the cluster after a restore"
    return Blocked(reason="RestoreHold", message=message)


def operation_in_status(document: OpenBaoCluster | None, *, of: str = "") -> Blocked | None:
    """The operation that the status shows. `of` follows the field's name in the message."""
    if document is None:
        return None
    status = document.status
    halt = status.break_glass if isinstance(status.break_glass, Mapping) else {}
    acknowledged = bool(halt.get("nonce")) and halt["nonce"] == document.spec.break_glass_ack
    if halt.get("active") is True and not acknowledged:
        message = f"status.breakGlass{of} is active: follow its steps, and set spec.breakGlassAck"
        return Blocked(reason="BreakGlass", message=message)
    if status.upgrade is not None:
        message = f"status.upgrade{of} is set: an upgrade is in progress"
        return Blocked(reason="UpgradeInProgress", message=message)
    if (phase := status.blue_green_text("phase")) not in {"", "Idle"}:
        message = f"status.blueGreen.phase{of} is {phase[:40]}: an upgrade is in progress"
        return Blocked(reason="UpgradeInProgress", message=message)
    if status.restore is not None:
        message = f"status.restore{of} is set: a restore is in progress"
        return Blocked(reason="RestoreInProgress", message=message)
    return None
