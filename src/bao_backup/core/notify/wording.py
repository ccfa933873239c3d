"""The sentence that a message about a finding begins with."""

from __future__ import annotations

from bao_backup.core.health.finding import Code, is_damage
from bao_backup.core.health.remedies import cause_of

_SENTENCES: dict[str, str] = {
    Code.MANAGER_DOWN: "No manager is running, so no backup can start",
    Code.WRITES_REFUSED: "The manager cannot save its state, so no backup can start",
    Code.DOCUMENTS_UNREADABLE: "The manager cannot read its documents",
    Code.NO_DOCUMENTS: "The manager has no cluster to back up",
    Code.DOCUMENT_REMOVED: "{} is no longer backed up",
    Code.INVALID_DOCUMENT: "The document of {} is not valid",
    Code.NOT_CONFIGURED: "No backups are configured for {}",
    Code.LOGIN_MISSING: "No backup of {} can start without a login",
    Code.BACKUP_OVERDUE: "The backup of {} is overdue",
    Code.BACKUP_ARCHIVED: "The newest backup of {} is archived, so a restore must wait until it is retrieved",
    Code.BACKUP_FAILING: "Backups of {} are failing",
    Code.CREDENTIAL_EXPIRING: "A credential for the backups of {} is expiring",
    Code.BACKUPS_MISSING: "The earlier backups of {} were deleted outside bao-backup",
    Code.CLUSTER_FORKED: "The backup history of {} has forked",
    Code.INVENTORY_DROPPED: "A backup of {} contains far less data than the previous one",
    Code.SUSPENDED: "Backups of {} are suspended",
    Code.KEYS_NOT_PROVEN: "The last tested unseal keys might not open the newest backup of {}",
    Code.CHECK_FAILED: "The configuration check of {} failed",
    Code.RETENTION_FAILED: "Old backups of {} cannot be deleted",
    Code.SCRUB_FAILED: "The stored backups of {} could not be verified",
    Code.SCRUB_OVERDUE: "The stored backups of {} were not verified in time",
    Code.VERIFY_FAILED: "A stored backup of {} could not be verified",
    Code.DRILL_FAILED: "The restore drill of {} failed",
    Code.DRILL_OVERDUE: "The restore drill of {} is overdue",
    Code.COPY_FAILED: "The backups of {} could not be copied",
    Code.COPY_OVERDUE: "Copying the backups of {} is overdue",
    Code.PRUNE_FAILED: "Old backups of {} cannot be deleted",
    Code.PRUNE_OVERDUE: "Old backups of {} were not deleted in time",
    Code.PROBABLE_MISTAKE: "The document of {} probably has a mistake",
    Code.STATE_LOST: "The manager's state was deleted",
    Code.STALE_STANDBYS: "{} is restored, but its standbys still use the old policies and mounts",
    Code.RECEIVER_FAILING: "Notifications might not be delivered",
    Code.RECEIVER_UNKNOWN: "A document names a receiver that does not exist",
}
#: The subject of these is a secondary target, or empty.
_OF_TARGETS = frozenset(
    {
        Code.BACKUPS_MISSING,
        Code.CLUSTER_FORKED,
        Code.INVENTORY_DROPPED,
        Code.RETENTION_FAILED,
        Code.VERIFY_FAILED,
        Code.DRILL_FAILED,
        *(Code(f"{work}{end}") for work in ("Copy", "Scrub", "Prune") for end in ("Failed", "Overdue")),
    }
)


def lead_sentence(code: str, reason: str, cluster: str, subject: str = "") -> str:
    """What is wrong and why, without keys, addresses and codes. Empty: the finding's own message will do."""
    is_copy, where = code == Code.COPY_FAILED, ""
    if subject and code in _OF_TARGETS:
        where = f" to the target {subject}" if is_copy else f" in the target {subject}"
    if is_damage(code, reason):
        return f"A stored backup of {cluster} is damaged{', and was not copied' * is_copy}{where}."
    if code not in _SENTENCES:
        return ""
    return ": ".join(filter(None, (_SENTENCES[code].format(cluster) + where, cause_of(reason)))) + "."
