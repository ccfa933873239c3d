"""Facts that a store reports about itself: versioning, locks, expiry and encryption."""

from __future__ import annotations

from enum import StrEnum

from bao_backup.core.text import count_in_words
from bao_backup.core.values import Value


class UnknownFact(StrEnum):
    """The reason why a fact is unknown."""

    #: The identity has no right to read it.
    NOT_PERMITTED = "NotPermitted"
    #: The store does not have this feature, or does not report it.
    NOT_OFFERED = "NotOffered"


#: A lifecycle rule may be limited to objects with this tag and value. `pin` changes the value.
EXPIRY_TAG, EXPIRES, PINNED = "bao-backup-expires", "true", "pinned"


class SparedPins(StrEnum):
    """The pinned backups that `pin` exempts from a rule."""

    NONE = "None"
    #: By a hold of the store, which has no end.
    ENDLESS = "Endless"
    #: By the value of `EXPIRY_TAG`.
    ALL = "All"


class ExpiryRule(Value, frozen=True, kw_only=True):
    """A rule of the store that deletes or archives objects, or deletes unfinished uploads."""

    id: str = ""
    #: The key prefix of the objects. Empty: all objects.
    prefix: str = ""
    days: int
    #: Whether the rule only applies to some tags, sizes or classes.
    conditional: bool = False
    #: It acts by this date, whatever the age of the objects. `days` is 0 then.
    date: str = ""
    #: The archive class that it moves objects to. Empty: it deletes them.
    archive: str = ""
    spares: SparedPins = SparedPins.NONE

    def concerns(self, beginning: str) -> bool:
        """Whether the rule may concern objects with this prefix."""
        return beginning.startswith(self.prefix) or self.prefix.startswith(beginning)

    @property
    def words(self) -> str:
        """The rule, for people."""
        named = f"the rule {self.id}" if self.id else "a rule"
        objects = "some objects" if self.conditional else "objects"
        does = f"moves {objects} to {self.archive}" if self.archive else f"removes {objects}"
        when = f"starting on {self.date}" if self.date else f"after {count_in_words(self.days, 'day')}"
        return f"{named} {does} {when}"


class StoreFacts(Value, frozen=True, kw_only=True):
    """The present facts of one bucket, container or folder."""

    #: Whether deleted and replaced objects stay as old versions.
    versioning: bool | UnknownFact = UnknownFact.NOT_OFFERED
    #: Whether objects can be locked.
    lock: bool | UnknownFact = UnknownFact.NOT_OFFERED
    #: The default lock of new objects, as text. Empty: none.
    lock_default: str = ""
    #: For stores that hide a locked object in place of deleting it: whether this one is known to lock, and
    #: whether it denied reading the lock of an object that was just written.
    locks_expected: bool = False
    locks_unreadable: bool = False
    #: The rules that delete or archive current objects.
    lifecycle: tuple[ExpiryRule, ...] | UnknownFact = UnknownFact.NOT_OFFERED
    #: The rules that delete unfinished uploads.
    abandoned: tuple[ExpiryRule, ...] | UnknownFact = UnknownFact.NOT_OFFERED
    #: The default encryption of new objects, as text. Empty: none.
    encryption: str | UnknownFact = UnknownFact.NOT_OFFERED
    #: Free bytes. None: unknown.
    free: int | None = None
    #: Owner and mode of a folder, as text.
    access: str = ""
