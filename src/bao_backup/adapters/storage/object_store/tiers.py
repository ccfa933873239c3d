"""Archive tiers and exemptions from lifecycle rules. obstore supports neither."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from datetime import datetime
from typing import Protocol
from xml.etree import ElementTree as ET

from bao_backup.core import shell
from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.catalog.names import SNAPSHOT_SUFFIX, parse_attestation_key, receipt_key, stored_key
from bao_backup.core.errors.storage import ObjectArchivedError, StorageError
from bao_backup.core.storage.facts import EXPIRY_TAG, EXPIRY_TAG_EXPIRES, EXPIRY_TAG_PINNED
from bao_backup.core.storage.objects import Stored

#: Exempts an object from lifecycle rules, as `Store.exempt`.
Exempt = Callable[[str, datetime | None], bool]


class Tiers(Protocol):
    """The archive tiers of one bucket. Both methods raise StorageError."""

    def list(self, prefix: str) -> Iterator[Stored]:
        """List the objects whose keys start with `prefix`, with their `archived` flag."""
        ...

    def thaw_command(self, key: str) -> Sequence[str]:
        """Return the provider's command that thaws an archived object, or () if it is already thawing."""
        ...


def with_thaw_command(tiers: Tiers, key: str, error: ObjectArchivedError) -> ObjectArchivedError:
    """Return a copy of `error` whose hint gives the commands that thaw the archived object `key`.

    If the object belongs to a backup, the commands cover every archived object that a restore of that backup
    needs. Each thaw takes hours, so the user should not discover the objects one at a time. If the commands
    cannot be determined, `error` is returned unchanged.
    """
    keys = {key}
    stem, suffix, tail = key.rpartition(SNAPSHOT_SUFFIX)
    if suffix:
        backup_key = stored_key(stem + suffix, encrypted=tail.startswith(".age"))
        with suppress(StorageError):  # the identity may be allowed to read, but not to list
            listed = tiers.list(backup_key)
            keys |= {
                stored.key
                for stored in listed
                if stored.archived and _is_needed_for_restore(stored.key, backup_key)
            }
    try:
        thaw_commands = [tiers.thaw_command(archived_key) for archived_key in sorted(keys)]
    except StorageError:
        return error
    commands = [shell.join(command) for command in thaw_commands if command]
    hint = "the object is being restored from the archive tier, which takes hours: try again later"
    if commands:
        hint = (
            "restore the object from the archive tier, which takes hours, and try again: "
            f"{'; '.join(commands)}"
        )
    return ObjectArchivedError(error.doing, error.why, hint=hint, details=error.details)


def _is_needed_for_restore(key: str, backup_key: str) -> bool:
    """Return whether `key` is the backup's snapshot, its receipt or a `TAKEN` attestation."""
    attestation = parse_attestation_key(key)
    return key in {backup_key, receipt_key(backup_key)} or (
        attestation is not None and attestation.kind == AttestationKind.TAKEN
    )


def parse_tags(tags: ET.Element) -> dict[str, str]:
    """Return the keys and values of all S3 or Azure tags below an element."""
    return {tag.findtext("Key", ""): tag.findtext("Value", "") for tag in tags.iter("Tag")}


def update_expiry_tag(tags: ET.Element, until: datetime | None, save: Callable[[], object]) -> bool:
    """Set `EXPIRY_TAG` in an S3 or Azure tag set, in place, to control whether lifecycle rules apply.

    If `until` is None, the tag lets the object expire. Any time marks it as pinned; the time itself is not
    stored. Calls `save` only if the value changes. Returns False if the tag is missing or has an unrecognized
    value.
    """
    wanted = EXPIRY_TAG_EXPIRES if until is None else EXPIRY_TAG_PINNED
    for tag in tags.iter("Tag"):
        value = tag.find("Value")
        if (
            tag.findtext("Key") == EXPIRY_TAG
            and value is not None
            and value.text in {EXPIRY_TAG_EXPIRES, EXPIRY_TAG_PINNED}
        ):
            if value.text != wanted:
                value.text = wanted
                save()
            return True
    return False
