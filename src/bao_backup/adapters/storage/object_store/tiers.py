"""Archive tiers and exemptions from lifecycle rules. The library knows neither."""

from __future__ import annotations

import shlex
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from datetime import datetime
from typing import Protocol
from xml.etree import ElementTree as ET

from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.catalog.names import SNAPSHOT_SUFFIX, parse_attestation_key, receipt_key, stored_key
from bao_backup.core.errors.storage import ObjectArchivedError, StorageError
from bao_backup.core.storage.facts import EXPIRES, EXPIRY_TAG, PINNED
from bao_backup.core.storage.objects import Stored

#: Exempts an object from lifecycle rules, as `Store.exempt`.
Exempt = Callable[[str, datetime | None], bool]


class Tiers(Protocol):
    """The archive tiers of one bucket. Both methods raise StorageError."""

    def list(self, beginning: str) -> Iterator[Stored]:
        """List the objects whose keys begin with this text, with `archived`."""
        ...

    def thaw_command(self, key: str) -> Sequence[str]:
        """The vendor's command that thaws this archived object. Empty if it is being thawed already."""
        ...


def with_thaw_command(tiers: Tiers, key: str, error: ObjectArchivedError) -> ObjectArchivedError:
    """The error, with the commands that thaw the object and all else that a restore of its backup reads.

    Each thaw takes hours, so people should not learn of the objects one after the other.
    """
    keys = {key}
    before, suffix, rest = key.rpartition(SNAPSHOT_SUFFIX)
    if suffix:
        backup = stored_key(before + suffix, encrypted=rest.startswith(".age"))
        with suppress(StorageError):  # reading by key needs no right to list
            listed = tiers.list(backup)
            keys |= {each.key for each in listed if each.archived and _is_needed(each.key, backup)}
    try:
        commands = [shlex.join(command) for each in sorted(keys) if (command := tiers.thaw_command(each))]
    except StorageError:
        return error
    hint = "the object is being restored from the archive tier, which takes hours: try again later"
    if commands:
        hint = (
            "restore the object from the archive tier, which takes hours, and try again: "
            f"{'; '.join(commands)}"
        )
    return ObjectArchivedError(error.doing, error.why, hint=hint, details=error.details)


def _is_needed(key: str, backup: str) -> bool:
    name = parse_attestation_key(key)
    return key in {backup, receipt_key(backup)} or (name is not None and name.what == AttestationKind.TAKEN)


def retag(tags: ET.Element, until: datetime | None) -> bool:
    """Set the value of `EXPIRY_TAG` in the XML of S3 or Azure. False if the object has no such tag."""
    for tag in tags.iter("Tag"):
        value = tag.find("Value")
        if tag.findtext("Key") == EXPIRY_TAG and value is not None and value.text in {EXPIRES, PINNED}:
            value.text = EXPIRES if until is None else PINNED
            return True
    return False
