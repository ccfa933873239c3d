"""What holds retention back, and who ended that: with the person and the reason.

A hold ends when its mark is deleted, so that the right to write alone ends none. The statement `accepted` or
`unpinned` is the trace of that deletion, and tells `copy` to repeat it in a second target.

Decides whether a store's lifecycle rule deletes a pinned backup.
"""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime, timedelta
from enum import StrEnum

from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.catalog.backups import FOREVER, StoredBackup
from bao_backup.core.catalog.listing import age_order
from bao_backup.core.catalog.names import named_statements
from bao_backup.core.snapshot.inventory_change import AreaChange
from bao_backup.core.storage.facts import EXPIRES, EXPIRY_TAG, ExpiryRule, SparedPins
from bao_backup.core.text import time_in_words
from bao_backup.core.values import Moment, Value

#: The kind in the name of a pin. A pin is plain JSON, and no attestation.
PINNED = "pinned"
#: The kinds of marks on a backup that does not continue those before it.
MARKS = frozenset[str]({AttestationKind.SHRUNK, AttestationKind.FORKED})
#: The kind of a release -> the kinds of the marks that it ends.
RELEASES: dict[str, frozenset[str]] = {
    AttestationKind.ACCEPTED: MARKS,
    AttestationKind.UNPINNED: frozenset({PINNED}),
}
#: A release outlives its backup so long: for the next copy, and for a yearly report.
RELEASE_LASTS = timedelta(days=400)

#: How a rule can spare pinned backups.
SPARE_PINS = (
    f'on S3 and Azure, set the tag {EXPIRY_TAG}: "{EXPIRES}" in the target\'s tags, and use the rule of '
    "bao-backup policy lifecycle; on Google Cloud, pin without --until; or download the backup"
)


class Pin(Value, frozen=True, kw_only=True, omit_defaults=False):
    """The content of a pin. Its end is in its name."""

    pinned: int = 1
    key: str = ""
    time: Moment | None = None
    by: str = ""
    reason: str = ""


class EndedMark(Value, frozen=True, kw_only=True):
    """A pin or a mark that somebody deleted. The digest tells it from a later one of the same name."""

    key: str
    sha256: str
    #: What it said, for people.
    said: str
    #: As in the mark, so that another target recognises its own mark of the same event. Empty for a pin.
    previous: str = ""
    areas: tuple[AreaChange, ...] = ()


class ReleasedBackup(Value, frozen=True, kw_only=True, omit_defaults=False):
    """The predicate of `accepted` and `unpinned`."""

    time: Moment
    by: str
    reason: str
    marks: tuple[EndedMark, ...]
    tool: str


class HoldKind(StrEnum):
    """Why retention keeps a backup that its rules may drop."""

    PINNED = "pinned"
    #: It also holds all older backups.
    SHRUNK = "shrunk"
    #: It holds all backups of the cluster.
    FORKED = "forked"
    DAMAGED = "damaged"
    #: An object beside it is of a kind that this version does not know.
    UNKNOWN = "unknown"
    #: No policy applies to its class.
    CLASS = "class"


class Hold(Value, frozen=True, kw_only=True, omit_defaults=False):
    """One reason why retention keeps a backup."""

    kind: HoldKind
    backup: str
    time: Moment | None = None
    #: The end of a pin.
    until: datetime | None = None
    #: Who pinned it, by their own account.
    by: str = ""
    reason: str = ""

    @property
    def words(self) -> str:
        """Until when, who, since when and why."""
        end = "forever" if self.until == FOREVER else self.until and f"until {time_in_words(self.until)}"
        return _sentence(end or "", self.by, self.time, self.reason)


class Release(Value, frozen=True, kw_only=True, omit_defaults=False):
    """That a person accepted or unpinned a backup."""

    kind: AttestationKind
    backup: str
    time: Moment
    by: str
    reason: str
    #: What the deleted marks said.
    ended: tuple[str, ...]
    #: The id of the trusted key that signed it. Empty: none did, or none was given.
    signed_by: str = ""

    @property
    def words(self) -> str:
        """Who, when, why, and what it ended."""
        signed = f"; signed by {self.signed_by}" if self.signed_by else ""
        return f"{_sentence('', self.by, self.time, self.reason)} (was {'; '.join(self.ended)}){signed}"


def marked_backups(backups: Iterable[StoredBackup], now: datetime) -> list[StoredBackup]:
    """The backups whose marks are in force. The future never counts."""
    return [backup for backup in backups if backup.marked and backup.taken <= now]


def is_held_by(marked: StoredBackup, backup: StoredBackup) -> bool:
    """Whether the marks of one backup keep another one, or that backup itself.

    After a fork, nobody knows which side the later backups are of. After a loss, only earlier backups have
    the data. A retried slot may be later than its name, so the time of the mark counts, too.
    """
    if marked.forked or age_order(backup) <= age_order(marked):
        return True
    return any(backup.taken < mark.moment for mark in named_statements(marked.attestations, MARKS))


def describe_mark(marked: StoredBackup) -> str:
    """What a listing tells of a marked backup: its name, and "has shrunk" or "has forked"."""
    return f"{marked.key.rpartition('/')[2]} has {'forked' if marked.forked else 'shrunk'}"


def _sentence(first: str, by: str, time: datetime | None, reason: str) -> str:
    head = ", ".join(filter(None, (first, by and f"by {by}", f"at {time_in_words(time)}" if time else "")))
    return ": ".join(filter(None, (head, reason)))


def expires(rule: ExpiryRule, backup: StoredBackup, until: datetime) -> bool:
    """Whether the rule would delete the backup before `until`, if nothing exempts it."""
    in_time = (until - backup.modified) / timedelta(days=1) > rule.days
    return not rule.archive and backup.key.startswith(rule.prefix) and in_time


def spares(rule: ExpiryRule, until: datetime) -> bool:
    """Whether `pin` can exempt a backup from the rule until then."""
    return rule.spares is SparedPins.ALL or (rule.spares is SparedPins.ENDLESS and until == FOREVER)
