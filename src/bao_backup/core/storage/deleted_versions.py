"""Decides whether a bucket still holds the data of the backups that were deleted from it."""

from bao_backup.core.storage.facts import StoreFacts

_REMEDY = "to erase a backup, remove its old versions with the store's own tools"


def describe_deleted_versions(location: str, facts: StoreFacts, *, has_versions: bool) -> str | None:
    """Say that the bucket keeps deleted backups, or may keep them. None if it is known not to.

    `has_versions` means that the store gave the backups version IDs. Such versions outlast a deletion even
    after versioning was suspended.
    """
    if facts.versioning is True:
        return f"{location} is versioned, so it keeps deleted backups as old versions; {_REMEDY}"
    if facts.versioning is False and not (has_versions or facts.soft_deletes_by_default):
        return None
    return f"{location} may keep deleted backups, as old versions or by soft delete; {_REMEDY}"
