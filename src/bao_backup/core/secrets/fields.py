"""Fields that only one side knows: the backup's product, the server's, or this program.

Such a field is no obstacle while it is unset. One that is set is named, and never dropped silently.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any, TypeVar

import msgspec

from bao_backup.core.secrets.item import Item, same_value

T = TypeVar("T", bound=msgspec.Struct)

UPGRADE = "upgrade bao-backup"
#: Go's texts for a duration and a time that nobody has set.
_ZEROS = ("0s", "0001-01-01T00:00:00Z")


class UnknownFieldsError(ValueError):
    """A record has settings that this program cannot restore. The message names them, without values."""

    def __init__(self, names: Collection[str]) -> None:
        super().__init__(f"this version does not support its value of {', '.join(sorted(names))}; {UPGRADE}")


def is_set(value: Any) -> bool:
    """Whether a value from JSON is anything but Go's zero value."""
    return bool(value) and value not in _ZEROS


def differing_fields(
    backup: Mapping[str, Any], server: Mapping[str, Any], defaults: Mapping[str, Any]
) -> list[str]:
    """The sorted names of the backup's fields that the server has otherwise.

    A field that the server lacks is equal if it is empty, or has its value in `defaults`.
    """

    def differs(name: str, value: Any) -> bool:
        if name not in server:
            return is_set(value) and not same_value(value, defaults.get(name))
        return (is_set(value) or is_set(server[name])) and not same_value(value, server[name])

    return sorted(name for name, value in backup.items() if differs(name, value))


def split_hidden(
    backup: Mapping[str, Any], server: Mapping[str, Any], hidden: Collection[str]
) -> tuple[dict[str, Any], list[str]]:
    """The backup's fields that can be compared, and the sorted names of the set ones that cannot.

    A server may leave out each `hidden` field. If that is a map, it may leave out single keys instead.
    """
    visible, unseen = dict(backup), []
    for name in backup.keys() & hidden:
        ours, theirs = backup[name], server.get(name)
        if name not in server:
            del visible[name]
            unseen += [name] if is_set(ours) else []
        elif isinstance(ours, dict) and isinstance(theirs, dict) and theirs:
            visible[name] = {key: value for key, value in ours.items() if key in theirs}
            unseen += [f"{name}.{key}" for key, value in ours.items() if key not in theirs and is_set(value)]
    return visible, sorted(unseen)


def check_known(
    record: Mapping[str, Any], known: Collection[str], defaults: Mapping[str, Any] | None = None
) -> None:
    """Raise UnknownFieldsError if a field that is not `known` is set, and not to its value in `defaults`."""
    if names := differing_fields(unknown_fields(record, known), {}, defaults or {}):
        raise UnknownFieldsError(names)


def unknown_fields(record: Mapping[str, Any], known: Collection[str]) -> dict[str, Any]:
    """The fields that are set, and not `known`."""
    return {name: value for name, value in record.items() if name not in known and _holds_value(value)}


def decode_record(record: bytes | Mapping[str, Any], form: type[T]) -> T:
    """Decode a JSON record, or a part of one. Raises UnknownFieldsError, and msgspec.DecodeError."""
    fields = msgspec.json.decode(record, type=dict[str, Any]) if isinstance(record, bytes) else record
    check_known(fields, form.__struct_encode_fields__)
    return msgspec.convert(fields, form, str_keys=True)


def unknown_form(name: str, error: Exception | None = None) -> Item:
    """The item for a record that is not understood. Only an UnknownFieldsError is quoted."""
    why = str(error) if isinstance(error, UnknownFieldsError) else "its record has an unknown format"
    return Item(name, absent=why, unreadable=True)


def _holds_value(value: Any) -> bool:
    """Go stores an unset structure with all its fields."""
    return any(map(_holds_value, value.values())) if isinstance(value, dict) else is_set(value)
