"""The result that `prove` stores next to a backup.

It is the predicate of the attestation `opened`. Versions before attestations wrote it as the whole object. It
contains no key, no share, no value and no name of a secret.
"""

from collections.abc import Sequence

import msgspec

from bao_backup.core.bounds import decode_json
from bao_backup.core.catalog.names import folder_of, relocate_key
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.formatting import format_count
from bao_backup.core.snapshot.contents import Area
from bao_backup.core.values import Moment, Value

OPENED_VERSION = 1


class OpenedRecords(Value, frozen=True, kw_only=True, omit_defaults=False):
    """Counts of a backup's records, by whether the keys decrypted them."""

    #: Decrypted with the given keys.
    opened: int
    #: Stored as plain text by design.
    plain: int
    #: In sealable namespaces whose keys were not given.
    closed: int
    #: In the barrier's format, but failing authentication.
    unreadable: int
    #: The counts of unreadable records by area, without their names.
    unreadable_areas: tuple[Area, ...] = ()
    #: The number of sealable namespaces that were not opened.
    closed_namespaces: int = 0
    #: Neither decrypted nor known to be plain. They do not count as damage.
    not_checked: int = 0
    #: The counts of unchecked records by storage path prefix.
    not_checked_areas: tuple[Area, ...] = ()
    #: How many of the unchecked records Vault Enterprise has wrapped with the seal.
    seal_wrapped: int = 0

    @property
    def not_checked_names(self) -> str:
        """The areas with unchecked records, such as "core/new, logical/<uuid> (12)"."""
        areas = self.not_checked_areas
        return ", ".join(area.name + (f" ({area.entries:,})" if area.entries > 1 else "") for area in areas)

    @property
    def warnings(self) -> list[str]:
        """One warning for each category of records that were not checked."""
        warnings = []
        if self.not_checked:
            count = format_count(self.not_checked, "record")
            form = "unknown or seal-wrapped" if self.seal_wrapped else "unknown"
            warnings.append(f"not checked: {count} of {form} form: {self.not_checked_names}")
        if self.closed:
            count = format_count(self.closed, "record")
            namespaces = format_count(self.closed_namespaces, "sealed namespace")
            warnings.append(f"not checked: {count} of {namespaces}; --namespace-keys opens them")
        return warnings


class KeyCheck(Value, frozen=True, kw_only=True, omit_defaults=False):
    """Which of the given unseal keys belong to a seal. Positions count from 1, in the given order."""

    #: Empty for the root namespace, otherwise such as "team/".
    namespace: str = ""
    #: The number of keys that the seal has.
    shares: int
    right: tuple[int, ...]
    wrong: tuple[int, ...] = ()
    #: Duplicates of a correct key at an earlier position.
    repeated: tuple[int, ...] = ()

    @property
    def faults(self) -> str:
        """A description of the wrong and the repeated keys. Empty if there are none."""
        groups = ((self.wrong, "wrong"), (self.repeated, "repeated"))
        return "; ".join(describe_keys(positions, state) for positions, state in groups if positions)

    def describe(self) -> str:
        """Describe which of the seal's keys are right, wrong, repeated or unchecked."""
        missing = self.shares - len(self.right)
        unchecked = f"not checked: {missing} of the seal's {self.shares}" if missing > 0 else ""
        return "; ".join(filter(None, (describe_keys(self.right, "right"), self.faults, unchecked)))


def describe_keys(positions: Sequence[int], state: str) -> str:
    """Format key positions with their state, such as "keys 4 and 5 are wrong"."""
    *leading, last = map(str, positions)
    return f"keys {', '.join(leading)} and {last} are {state}" if leading else f"key {last} is {state}"


class OpenedBackup(Value, frozen=True, kw_only=True, omit_defaults=False):
    """The keys that opened a backup, the time, and the result for its records."""

    opened: int = OPENED_VERSION
    key: str
    size: int
    sha256: str
    time: Moment
    #: Backups of the same generation open with the same keys: SHA-256 of the stored seal blob.
    key_generation: str
    #: The seal's type: "shamir", "static", "transit", ...
    seal: str = ""
    records: OpenedRecords
    #: The result for each given key, by position. One entry for each seal that has several keys.
    keys: tuple[KeyCheck, ...] = ()
    tool: str

    @property
    def succeeded(self) -> bool:
        """Whether no record failed its authentication."""
        return not self.records.unreadable


def decode_legacy_opened(body: bytes, key: str) -> OpenedBackup:
    """Decode a legacy `opened` record, which has no envelope. Raises VerificationError."""
    doing = f"read the opened record of {key}"
    hint = "delete the record, and run bao-backup prove again"
    try:
        opened = decode_json(body, OpenedBackup)
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError) as error:
        raise VerificationError(doing, f"invalid record: {error}", hint=hint) from None
    if opened.opened != OPENED_VERSION or relocate_key(folder_of(key), opened.key) != key:
        raise VerificationError(
            doing, "the record has another version, or belongs to another backup", hint=hint
        )
    return opened
