"""Holds, which keep retention from deleting backups, and their releases, with the user and the reason.

A hold is released by deleting its pin or mark, so write permission alone cannot release one. An `accepted` or
`unpinned` attestation records that deletion, and makes `copy` repeat it in a secondary target.

A store's lifecycle rules do not know about holds. `rule_deletes_before` and `can_exempt_pin` decide whether
such a rule may endanger a pinned backup.
"""

from collections.abc import Iterable, Sequence
from datetime import datetime, timedelta
from enum import StrEnum

from bao_backup.core import shell
from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.catalog.backups import FOREVER, StoredBackup
from bao_backup.core.catalog.listing import age_sort_key
from bao_backup.core.catalog.names import attestation_key, parse_attestation_keys
from bao_backup.core.formatting import format_time
from bao_backup.core.snapshot.inventory_diff import AreaChange
from bao_backup.core.storage.facts import EXPIRY_TAG, EXPIRY_TAG_EXPIRES, ExpiryRule, SparedPins
from bao_backup.core.values import Moment, Value

#: The kind in a pin's key. A pin is plain JSON, not an attestation.
PINNED = "pinned"
#: The kinds of marks on a backup that does not continue those before it.
MARK_KINDS = frozenset[str]({AttestationKind.SHRUNK, AttestationKind.FORKED})
#: Maps the kind of a release to the kinds of marks that it clears.
MARKS_BY_RELEASE: dict[str, frozenset[str]] = {
    AttestationKind.ACCEPTED: MARK_KINDS,
    AttestationKind.UNPINNED: frozenset({PINNED}),
}
#: How long a release outlives its backup: for the next copy, and for a yearly report.
RELEASE_RETENTION = timedelta(days=400)


class Pin(Value, frozen=True, kw_only=True, omit_defaults=False):
    """The content of a pin. Its expiry is in its key."""

    pinned: int = 1
    key: str = ""
    time: Moment | None = None
    by: str = ""
    reason: str = ""
    #: Whether `restore` or `accept` set it, without being asked to.
    automatic: bool = False


class ClearedMark(Value, frozen=True, kw_only=True):
    """A deleted pin or mark. The digest distinguishes it from a later one with the same key."""

    key: str
    sha256: str
    #: A human-readable summary of the pin or mark.
    said: str
    #: As in the mark, so that another target recognises its own mark of the same event. Empty for a pin.
    previous: str = ""
    areas: tuple[AreaChange, ...] = ()


class ReleasedBackup(Value, frozen=True, kw_only=True, omit_defaults=False):
    """The predicate of `accepted` and `unpinned`."""

    time: Moment
    by: str
    reason: str
    marks: tuple[ClearedMark, ...]
    tool: str


class HoldKind(StrEnum):
    """Why retention keeps a backup that its rules may drop."""

    PINNED = "pinned"
    #: It also holds all older backups.
    SHRUNK = "shrunk"
    #: It holds all backups of the cluster.
    FORKED = "forked"
    DAMAGED = "damaged"
    #: It has a companion object of a kind unknown to this version.
    UNKNOWN = "unknown"
    #: No policy applies to its class.
    CLASS = "class"


class Hold(Value, frozen=True, kw_only=True, omit_defaults=False):
    """One reason why retention keeps a backup."""

    kind: HoldKind
    backup: str
    time: Moment | None = None
    #: The expiry of a pin.
    until: datetime | None = None
    #: Who pinned it (self-reported).
    by: str = ""
    reason: str = ""

    @property
    def description(self) -> str:
        """The hold's expiry, author, time and reason, as text."""
        if self.until is None:
            expiry = ""
        elif self.until == FOREVER:
            expiry = "forever"
        else:
            expiry = f"until {format_time(self.until)}"
        return _format_attribution(expiry, self.by, self.time, self.reason)


class Release(Value, frozen=True, kw_only=True, omit_defaults=False):
    """A record that a user accepted or unpinned a backup."""

    kind: AttestationKind
    backup: str
    time: Moment
    by: str
    reason: str
    #: Summaries of the deleted marks.
    ended: tuple[str, ...]
    #: The id of the trusted key that signed it. Empty: none did, or none was given.
    signed_by: str = ""

    @property
    def description(self) -> str:
        """The release's author, time and reason, and the marks that it cleared, as text."""
        signed = f"; signed by {self.signed_by}" if self.signed_by else ""
        return (
            f"{_format_attribution('', self.by, self.time, self.reason)} "
            f"(was {'; '.join(self.ended)}){signed}"
        )


def pin_keys(attestations: Iterable[str]) -> list[str]:
    """Return the keys of the pins among the keys of a backup's attestations."""
    return [attestation_key(*name) for name in parse_attestation_keys(attestations, {PINNED})]


def is_pin_or_mark(key: str) -> bool:
    """Whether the key is that of a pin or a mark, which is deleted while its backup stays."""
    return bool(parse_attestation_keys([key], {PINNED, AttestationKind.DAMAGED, *MARK_KINDS}))


def marked_backups(backups: Iterable[StoredBackup], now: datetime) -> list[StoredBackup]:
    """Return the backups with a mark in force. Backups dated in the future are ignored."""
    return [backup for backup in backups if backup.marked and backup.taken <= now]


def is_held_by(marked: StoredBackup, backup: StoredBackup) -> bool:
    """Whether the marks on the backup `marked` keep retention from deleting `backup`.

    A `forked` mark protects all backups, since it is unknown which side of the fork the later ones belong to.
    A `shrunk` mark protects the marked backup and all earlier ones, since only earlier ones have the lost
    data. A retried run may take its snapshot long after its slot, so any slot before the mark's own time also
    counts as earlier.
    """
    if marked.forked or age_sort_key(backup) <= age_sort_key(marked):
        return True
    return any(backup.taken < mark.moment for mark in parse_attestation_keys(marked.attestations, MARK_KINDS))


def describe_mark(marked: StoredBackup) -> str:
    """Describe a marked backup from the listing alone: "NAME has shrunk" or "NAME has forked"."""
    return f"{marked.key.rpartition('/')[2]} has {'forked' if marked.forked else 'shrunk'}"


def _format_attribution(prefix: str, by: str, time: datetime | None, reason: str) -> str:
    """Format "PREFIX, by USER, at TIME: REASON", omitting the empty parts."""
    author = f"by {by}" if by else ""
    when = f"at {format_time(time)}" if time else ""
    head = ", ".join(filter(None, (prefix, author, when)))
    return ": ".join(filter(None, (head, reason)))


def rule_deletes_before(rule: ExpiryRule, backup: StoredBackup, until: datetime) -> bool:
    """Whether the lifecycle rule would delete the backup before `until`, if nothing exempts it.

    The rule's tags and unknown conditions are assumed to match.
    """
    has_name = backup.key.startswith(rule.prefix) and backup.key.endswith(rule.suffixes)
    has_size = rule.larger_than < backup.size < rule.smaller_than
    if rule.archive or not (has_name and has_size):
        return False
    expires_earlier = (until - backup.modified) / timedelta(days=1) > rule.days
    if rule.created_before:
        return expires_earlier and backup.modified.isoformat() < rule.created_before
    return expires_earlier and rule.date < until.isoformat()


def pin_exemption_hint(target_option: Sequence[str] = ()) -> str:
    """Say how to exempt pinned backups from a lifecycle rule.

    `target_option` selects the rule's target. Without it, the printed rule would go to the primary's bucket.
    """
    command = shell.join(("bao-backup", "policy", "lifecycle", *target_option))
    return (
        f'on S3 and Azure, set the tag {EXPIRY_TAG}: "{EXPIRY_TAG_EXPIRES}" in the target\'s tags, remove '
        f"the rule, and then add that of {command}; on Google Cloud, pin without --until, unless the bucket "
        "has a hierarchical namespace; or only remove the rule, or download the backup"
    )


def can_exempt_pin(rule: ExpiryRule, until: datetime) -> bool:
    """Whether `pin` can exempt a backup from the lifecycle rule until the given time."""
    return rule.spares is SparedPins.ALL or (rule.spares is SparedPins.ENDLESS and until == FOREVER)
