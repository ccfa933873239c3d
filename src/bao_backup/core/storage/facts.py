"""Facts that a store reports about itself: versioning, locks, expiry and encryption."""

import sys
from enum import StrEnum

from bao_backup.core.formatting import format_count
from bao_backup.core.values import Value


class UnknownFact(StrEnum):
    """The reason why a fact is unknown."""

    #: The identity has no permission to read it.
    NOT_PERMITTED = "NotPermitted"
    #: The store does not have this feature, or does not report it.
    NOT_OFFERED = "NotOffered"


#: A lifecycle rule may be limited to objects with this tag and value. `pin` changes the value.
EXPIRY_TAG = "bao-backup-expires"
EXPIRY_TAG_EXPIRES = "true"
EXPIRY_TAG_PINNED = "pinned"

NO_DEFAULT_LOCK = "s3.objectLock is set, but the bucket has no default retention, so it locks nothing"
NO_DEFAULT_LOCK_HINT = (
    "enable object lock on the bucket, and either give it a default retention or set objectLock in the target"
)


class SparedPins(StrEnum):
    """Which pinned backups `pin` can exempt from a lifecycle rule."""

    NONE = "None"
    #: Those pinned indefinitely. They get an object hold, which never expires.
    ENDLESS = "Endless"
    #: All of them, by changing the value of `EXPIRY_TAG`.
    ALL = "All"


class ExpiryRule(Value, frozen=True, kw_only=True):
    """A lifecycle rule that deletes or archives objects, or deletes unfinished uploads."""

    id: str = ""
    #: The key prefix of the objects. Empty: all objects.
    prefix: str = ""
    days: int
    #: Whether the rule only applies to some tags, sizes or classes.
    conditional: bool = False
    #: The tags that an object must have, as keys and values.
    tags: frozenset[tuple[str, str]] = frozenset()
    #: An object's size must be between these two, in bytes.
    larger_than: int = -1
    smaller_than: int = sys.maxsize
    #: An object's key must end with one of these.
    suffixes: tuple[str, ...] = ("",)
    #: The rule applies only to objects from before this date. Empty: to objects of any date.
    created_before: str = ""
    #: Whether the rule has a further condition that a listing cannot answer, such as a storage class.
    has_unknown_condition: bool = False
    #: The date on which the rule acts, regardless of an object's age. If it is set, `days` is 0.
    date: str = ""
    #: The archive class that it moves objects to. Empty: it deletes them.
    archive: str = ""
    spares: SparedPins = SparedPins.NONE

    def applies_to(self, prefix: str) -> bool:
        """Return whether the rule may apply to objects with this prefix."""
        return prefix.startswith(self.prefix) or self.prefix.startswith(prefix)

    @property
    def description(self) -> str:
        """A human-readable description of the rule."""
        subject = f"the rule {self.id}" if self.id else "a rule"
        objects = "some objects" if self.conditional else "objects"
        action = f"moves {objects} to {self.archive}" if self.archive else f"removes {objects}"
        when = f"starting on {self.date}" if self.date else f"after {format_count(self.days, 'day')}"
        return f"{subject} {action} {when}"


class StoreFacts(Value, frozen=True, kw_only=True):
    """The current configuration and state of a bucket, container or folder."""

    #: Whether deleted and replaced objects stay as old versions.
    versioning: bool | UnknownFact = UnknownFact.NOT_OFFERED
    #: Whether the provider keeps deleted objects for a while by default, even without versioning.
    soft_deletes_by_default: bool = False
    #: Whether objects can be locked.
    lock: bool | UnknownFact = UnknownFact.NOT_OFFERED
    #: The default lock of new objects, as text. Empty: none.
    lock_default: str = ""
    #: For stores that hide a locked object instead of deleting it: whether this store is known to lock
    #: objects, and whether it denied reading the lock of a newly written one.
    locks_expected: bool = False
    locks_unreadable: bool = False
    #: The rules that delete or archive current objects.
    lifecycle: tuple[ExpiryRule, ...] | UnknownFact = UnknownFact.NOT_OFFERED
    #: The rules that delete unfinished uploads.
    abandoned: tuple[ExpiryRule, ...] | UnknownFact = UnknownFact.NOT_OFFERED
    #: The key prefixes below which a rule deletes old versions. Empty if there is none, or that is unknown.
    version_expiry_prefixes: tuple[str, ...] = ()
    #: The default encryption of new objects, as text. Empty: none.
    encryption: str | UnknownFact = UnknownFact.NOT_OFFERED
    #: Free bytes. None: unknown.
    free: int | None = None
    #: Owner and mode of a folder, as text.
    access: str = ""

    @property
    def lacks_default_lock(self) -> bool:
        """Whether the store itself reports that it does not lock new objects."""
        return not (isinstance(self.lock, UnknownFact) or self.lock_default)
