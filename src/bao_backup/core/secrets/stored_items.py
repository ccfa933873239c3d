"""Converts stored secrets and policies to items, and parses the configuration of KV engines."""

from datetime import datetime
from typing import Any

from bao_backup.core.formatting import format_count
from bao_backup.core.secrets.fields import UnknownFieldsError, unknown_format_item
from bao_backup.core.secrets.item import Item
from bao_backup.core.secrets.kv import SecretMetadata, VersionState
from bao_backup.core.secrets.policies import check_policy
from bao_backup.core.snapshot.protobuf import NotProtobufError, bytes_field, number_field, read_message

_NO_VALUE_REASON = "the backup has no readable value"


def secret_item(
    name: str, fields: dict[str, Any] | None, metadata: SecretMetadata | None, taken: datetime
) -> Item:
    """Return the item for the current version of a secret, as of the time the backup was `taken`.

    `skip_if_expired` handles versions that expired later.
    """
    state = metadata.find_version(0) if metadata else None
    if metadata and not metadata.current:
        return Item(name, absent_reason="the backup has only its metadata")
    if state and (state.destroyed or state.is_deleted(taken)):
        return Item(name, absent_reason=f"version {state.version} was {state.describe(taken)} in the backup")
    if fields is None:
        return Item(name, absent_reason=_NO_VALUE_REASON, unreadable=True)
    return version_item(name, fields, metadata, state)


def version_item(
    name: str, fields: dict[str, Any], metadata: SecretMetadata | None, state: VersionState | None
) -> Item:
    """Return the item that restores one version of a secret, even if that version was deleted."""
    settings = metadata.settings if metadata else {}
    versions = metadata.versions if metadata else ()
    note = "only OpenBao supports metadata_cas_required" if "metadata_cas_required" in settings else ""
    versions_note = ""
    if other_versions := sum(version != state and not version.destroyed for version in versions):
        count = format_count(other_versions, "other version")
        versions_note = f"{count} not restored: see secrets get --version"
    created = state.created_time if state else ""
    deletion_time = state.deletion_time if state else ""
    # An unknown field may be bookkeeping that every secret has, so it must not block restoring the values.
    unknown = str(UnknownFieldsError(metadata.unknown)) if metadata and metadata.unknown else ""
    return Item(
        name,
        fields,
        settings,
        created,
        deletion_time,
        note=note,
        unknown=unknown,
        detail=versions_note,
    )


def parse_engine_config(plaintext: bytes) -> dict[str, Any] | None:
    """Parse a versioned engine's decrypted configuration into the API's format, or return None."""
    try:
        fields = read_message(plaintext)
        seconds = number_field(read_message(bytes_field(fields, 3)), 1)
    except NotProtobufError:
        return None
    hours = f"{seconds // 3600}h" if seconds >= 3600 else ""
    minutes = f"{seconds // 60 % 60}m" if seconds >= 60 else ""
    return {
        "max_versions": number_field(fields, 1),
        "cas_required": bool(number_field(fields, 2)),
        # A negative duration disables automatic deletion. It is stored in two's complement.
        "delete_version_after": "-1s" if seconds >> 63 else f"{hours}{minutes}{seconds % 60}s",
        "metadata_cas_required": bool(number_field(fields, 400)),
    }


def check_engine_config(plaintext: bytes) -> None:
    """Raise UnknownFieldsError if a configuration has fields that `parse_engine_config` ignores."""
    if unknown := read_message(plaintext).keys() - {1, 2, 3, 400}:
        raise UnknownFieldsError([f"field {number}" for number in unknown])


def format_engine_settings(plaintext: bytes) -> str:
    """Format the non-default settings of an engine's configuration as `bao write` arguments."""
    settings = (parse_engine_config(plaintext) or {}).items()
    return " ".join(f"{name}={str(value).lower()}" for name, value in settings if value and value != "0s")


def policy_item(name: str, fields: dict[str, Any] | None, now: datetime) -> Item:
    """Return the item for a policy. An expired one is not restored, since its grants were meant to end."""
    if fields is None:
        return Item(name, absent_reason=_NO_VALUE_REASON, unreadable=True)
    if "expiration" in fields and datetime.fromisoformat(fields["expiration"]) <= now:
        return Item(name, absent_reason=f"expired at {fields['expiration']}")
    try:
        check_policy(fields)
    except UnknownFieldsError as error:
        return unknown_format_item(name, error)
    options = sorted(fields.keys() - {"policy"})
    note = f"only OpenBao supports {', '.join(options)}" if options else ""
    if "expiration" in fields:
        note += f": the policy expires at {fields['expiration']} in OpenBao, and never in Vault"
    return Item(name, fields, note=note)
