"""Handles fields that the backup's product, the server's product and bao-backup do not all know.

Such a field is ignored while it is unset. If it is set, it is reported and never dropped silently.
"""

from collections.abc import Collection, Mapping
from typing import Any

import msgspec

from bao_backup.core.secrets.item import Item, same_value

UPGRADE_HINT = "upgrade bao-backup"
#: How Go formats a zero duration and a zero time.
_GO_ZERO_STRINGS = ("0s", "0001-01-01T00:00:00Z")


class UnknownFieldsError(ValueError):
    """A record has settings that this program cannot restore. The message names them, without values."""

    def __init__(self, names: Collection[str]) -> None:
        super().__init__(
            f"this version does not support its value of {', '.join(sorted(names))}; {UPGRADE_HINT}"
        )


def is_set(value: Any) -> bool:
    """Return whether a value from JSON is anything but Go's zero value."""
    return bool(value) and value not in _GO_ZERO_STRINGS


def differing_fields(
    backup: Mapping[str, Any], server: Mapping[str, Any], defaults: Mapping[str, Any]
) -> list[str]:
    """Return the sorted names of the backup's fields that have a different value on the server.

    A field that the server does not have counts as equal if it is unset or matches `defaults`.
    """

    def differs(name: str, value: Any) -> bool:
        if name not in server:
            return is_set(value) and not same_value(value, defaults.get(name))
        return (is_set(value) or is_set(server[name])) and not same_value(value, server[name])

    return sorted(name for name, value in backup.items() if differs(name, value))


def split_hidden_fields(
    backup: Mapping[str, Any], server: Mapping[str, Any], hidden: Collection[str]
) -> tuple[dict[str, Any], list[str]]:
    """Split the backup's fields into those that can be compared and those that the server does not return.

    `hidden` names the fields that a server may omit from its response, such as a password. If such a field is
    a map, the server may omit single keys instead.

    Return the comparable fields, and the sorted names of the omitted fields that have a value in the backup.
    An omitted key of a map is named "field.key".
    """
    visible = dict(backup)
    omitted = []
    for name in backup.keys() & hidden:
        backup_value = backup[name]
        server_value = server.get(name)
        if name not in server:
            del visible[name]
            if is_set(backup_value):
                omitted.append(name)
        elif isinstance(backup_value, dict) and isinstance(server_value, dict) and server_value:
            visible[name] = {key: value for key, value in backup_value.items() if key in server_value}
            for key, value in backup_value.items():
                if key not in server_value and is_set(value):
                    omitted.append(f"{name}.{key}")
    return visible, sorted(omitted)


def reject_unknown_fields(
    record: Mapping[str, Any], known_names: Collection[str], defaults: Mapping[str, Any] | None = None
) -> None:
    """Raise UnknownFieldsError if a field outside `known_names` is set to a non-default value."""
    if names := differing_fields(unknown_fields(record, known_names), {}, defaults or {}):
        raise UnknownFieldsError(names)


def unknown_fields(record: Mapping[str, Any], known_names: Collection[str]) -> dict[str, Any]:
    """Return the fields that are set and are not in `known_names`."""
    return {name: value for name, value in record.items() if name not in known_names and _holds_value(value)}


def decode_record[T: msgspec.Struct](record: bytes | Mapping[str, Any], struct_type: type[T]) -> T:
    """Decode a JSON record, or part of one. Raises UnknownFieldsError or msgspec.DecodeError."""
    fields = msgspec.json.decode(record, type=dict[str, Any]) if isinstance(record, bytes) else record
    reject_unknown_fields(fields, struct_type.__struct_encode_fields__)
    return msgspec.convert(fields, struct_type, str_keys=True)


def unknown_format_item(name: str, error: Exception | None = None) -> Item:
    """Return an item that is marked as unreadable, for a record that cannot be parsed.

    If `error` is an UnknownFieldsError, its message becomes the item's reason, since it contains no values.
    Any other error gives a generic reason.
    """
    why = str(error) if isinstance(error, UnknownFieldsError) else "its record has an unknown format"
    return Item(name, absent_reason=why, unreadable=True)


def _holds_value(value: Any) -> bool:
    """Like `is_set`, but recurse into maps, because Go stores an unset struct with all its fields."""
    return any(map(_holds_value, value.values())) if isinstance(value, dict) else is_set(value)
