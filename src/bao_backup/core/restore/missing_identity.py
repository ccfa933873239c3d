"""Predicts, without reading the target, whether a restore's Job will lack an identity."""

from bao_backup.core.catalog.names import BACKUP_SUFFIXES, is_encrypted
from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.restore import RestoreSpec
from bao_backup.core.documents.secondary_targets import PRIMARY

MISSING_IDENTITY_WARNING = (
    "the backup appears to be encrypted, and the Job has no identity to decrypt it; "
    "add --identity-secret with the name of a Secret in the cluster's namespace that holds one"
)


def lacks_identity(restore: RestoreSpec, backup: BackupSpec | None, last_key: str | None) -> bool:
    """Whether the restore names no identity, although its backup is probably encrypted.

    A full key tells by its suffix. Otherwise, the target's recipients are the best guess. `last_key` is that
    of the manager's last backup. The identity of drills does not count, because a restore does not get it.
    """
    if restore.identity_secret:
        return False
    source = restore.source
    target = source.target_name or PRIMARY
    if source.key.endswith(BACKUP_SUFFIXES):
        return is_encrypted(source.key)
    if source.latest and target == PRIMARY and last_key:
        return is_encrypted(last_key)
    return backup is not None and bool(backup.for_target(target).target.recipients)
