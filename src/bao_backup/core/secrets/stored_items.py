"""Turns what a backup stores of a secret or a policy into an item, and decides whether it was alive."""

from __future__ import annotations

from datetime import datetime
from typing import Any

from bao_backup.core.secrets.fields import UnknownFieldsError, unknown_form
from bao_backup.core.secrets.item import Item
from bao_backup.core.secrets.kv import SecretMetadata, VersionState
from bao_backup.core.secrets.policies import check_policy
from bao_backup.core.snapshot.protobuf import NotProtobufError, bytes_field, number_field, read_message
from bao_backup.core.text import count_in_words

_NO_VALUE = "the backup has no readable value"


def secret_item(
    name: str, fields: dict[str, Any] | None, metadata: SecretMetadata | None, taken: datetime
) -> Item:
    """The current version of a secret. If it expired after the backup was `taken`, see `lifetimes`."""
    state = metadata.find(0) if metadata else None
    if metadata and not metadata.current:
        return Item(name, absent="the backup has only its metadata")
    if state and (state.destroyed or state.is_deleted(taken)):
        return Item(name, absent=f"version {state.version} was {state.describe(taken)} in the backup")
    if fields is None:
        return Item(name, absent=_NO_VALUE, unreadable=True)
    return living_item(name, fields, metadata, state)


def living_item(
    name: str, fields: dict[str, Any], metadata: SecretMetadata | None, state: VersionState | None
) -> Item:
    """A version of a secret that is to be restored, even if it was deleted."""
    settings, versions = (metadata.settings, metadata.versions) if metadata else ({}, ())
    notes = ["only OpenBao supports metadata_cas_required"] if "metadata_cas_required" in settings else []
    if others := sum(each != state and not each.destroyed for each in versions):
        notes.append(f"{count_in_words(others, 'other version')} not restored: see secrets get --version")
    created, ends = (state.created_time, state.deletion_time) if state else ("", "")
    # A new field may be bookkeeping that every secret has, so it must not keep the values out.
    unknown = str(UnknownFieldsError(metadata.unknown)) if metadata and metadata.unknown else ""
    return Item(name, fields, settings, created, ends, note="; ".join(notes), unknown=unknown)


def engine_config(text: bytes) -> dict[str, Any] | None:
    """The decrypted configuration of a versioned engine, as the API returns it. None for another form."""
    try:
        fields = read_message(text)
        seconds = number_field(read_message(bytes_field(fields, 3)), 1)
    except NotProtobufError:
        return None
    minutes = f"{seconds // 3600}h" * (seconds >= 3600) + f"{seconds // 60 % 60}m" * (seconds >= 60)
    return {
        "max_versions": number_field(fields, 1),
        "cas_required": bool(number_field(fields, 2)),
        # A negative time forbids lifetimes. It is stored in two's complement.
        "delete_version_after": "-1s" if seconds >> 63 else f"{minutes}{seconds % 60}s",
        "metadata_cas_required": bool(number_field(fields, 400)),
    }


def check_engine_config(text: bytes) -> None:
    """Raise UnknownFieldsError if a configuration that `engine_config` has read sets more than that."""
    if unknown := read_message(text).keys() - {1, 2, 3, 400}:
        raise UnknownFieldsError([f"field {number}" for number in unknown])


def engine_settings(text: bytes) -> str:
    """What is set in that configuration, as `bao write` takes it."""
    settings = (engine_config(text) or {}).items()
    return " ".join(f"{name}={str(value).lower()}" for name, value in settings if value and value != "0s")


def policy_item(name: str, fields: dict[str, Any] | None, now: datetime) -> Item:
    """A policy. One that has expired by now stays away: its rights were meant to end."""
    if fields is None:
        return Item(name, absent=_NO_VALUE, unreadable=True)
    if "expiration" in fields and datetime.fromisoformat(fields["expiration"]) <= now:
        return Item(name, absent=f"expired at {fields['expiration']}")
    try:
        check_policy(fields)
    except UnknownFieldsError as error:
        return unknown_form(name, error)
    options = sorted(fields.keys() - {"policy"})
    note = f"only OpenBao supports {', '.join(options)}" if options else ""
    if "expiration" in fields:
        note += f": the policy expires at {fields['expiration']} in OpenBao, and never in Vault"
    return Item(name, fields, note=note)
