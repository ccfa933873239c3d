"""The result that `prove` writes beside a backup.

It is the predicate of the attestation `opened`. Versions before attestations wrote it as the whole object. It
contains no key, no share, no value and no name of a secret.
"""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from bao_backup.core.bounds import decode_json
from bao_backup.core.catalog.names import folder_of, moved_to
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.snapshot.contents import Area
from bao_backup.core.text import count_in_words
from bao_backup.core.values import Moment, Value

OPENED_VERSION = 1


class OpenedRecords(Value, frozen=True, kw_only=True, omit_defaults=False):
    """The numbers of records that the keys decrypted, and of all others."""

    #: Decrypted with the given keys.
    opened: int
    #: Stored as plain text by design.
    plain: int
    #: In sealable namespaces whose keys were not given.
    closed: int
    #: In the barrier's form, and their authentication fails.
    unreadable: int
    #: Their numbers by area, without names.
    unreadable_areas: tuple[Area, ...] = ()
    #: The number of sealable namespaces that were not opened.
    closed_namespaces: int = 0
    #: Neither decrypted nor known to be plain. They are no damage.
    not_checked: int = 0
    #: Their numbers by the beginning of their storage paths.
    not_checked_areas: tuple[Area, ...] = ()
    #: Those of them that Vault Enterprise has wrapped with the seal.
    seal_wrapped: int = 0

    @property
    def not_checked_names(self) -> str:
        """The records that were not checked, such as "core/new, logical/<uuid> (12)"."""
        areas = self.not_checked_areas
        return ", ".join(each.name + (f" ({each.entries:,})" if each.entries > 1 else "") for each in areas)

    @property
    def warnings(self) -> list[str]:
        """One sentence for each kind of record that nothing is known about."""
        found = []
        if self.not_checked:
            count = count_in_words(self.not_checked, "record")
            form = "unknown or seal-wrapped" if self.seal_wrapped else "unknown"
            found.append(f"not checked: {count} of {form} form: {self.not_checked_names}")
        if self.closed:
            count = count_in_words(self.closed, "record")
            where = count_in_words(self.closed_namespaces, "sealed namespace")
            found.append(f"not checked: {count} of {where}; --namespace-keys opens them")
        return found


class KeyCheck(Value, frozen=True, kw_only=True, omit_defaults=False):
    """Which of the given unseal keys belong to a seal. Positions count from 1, in the given order."""

    #: Empty for the root namespace, otherwise such as "team/".
    namespace: str = ""
    #: The number of keys that the seal has.
    shares: int
    right: tuple[int, ...]
    wrong: tuple[int, ...] = ()
    #: Copies of a right key at an earlier position.
    repeated: tuple[int, ...] = ()

    @property
    def faults(self) -> str:
        """The wrong and the repeated keys in words. Empty if there are none."""
        found = ((self.wrong, "wrong"), (self.repeated, "repeated"))
        return "; ".join(describe_keys(positions, state) for positions, state in found if positions)

    def describe(self) -> str:
        """The result for every key of the seal."""
        missing = self.shares - len(self.right)
        unchecked = f"not checked: {missing} of the seal's {self.shares}" if missing > 0 else ""
        return "; ".join(filter(None, (describe_keys(self.right, "right"), self.faults, unchecked)))


def describe_keys(positions: Sequence[int], state: str) -> str:
    """Such as "keys 4 and 5 are wrong"."""
    *first, last = map(str, positions)
    return f"keys {', '.join(first)} and {last} are {state}" if first else f"key {last} is {state}"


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


def decode_opened(body: bytes, key: str) -> OpenedBackup:
    """Read the record of an earlier version, without an envelope. Raises VerificationError."""
    doing, hint = f"read the opened record of {key}", "delete the record, and run bao-backup prove again"
    try:
        opened = decode_json(body, OpenedBackup)
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError) as error:
        raise VerificationError(doing, f"invalid record: {error}", hint=hint) from None
    if opened.opened != OPENED_VERSION or moved_to(folder_of(key), opened.key) != key:
        raise VerificationError(
            doing, "the record has another version, or belongs to another backup", hint=hint
        )
    return opened
