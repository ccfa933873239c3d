"""Builds `spec.backup.target` from the settings of a storage. Each tool has its own names for them."""

from collections.abc import Mapping
from datetime import timedelta
from typing import Any, NamedTuple

from bao_backup.core.convert.conversion import (
    FILL_IN,
    TARGET_FIELD,
    Conversion,
    SecretValue,
    parse_secret_value,
)
from bao_backup.core.convert.settings import Settings
from bao_backup.core.schedule.duration import format_duration
from bao_backup.core.storage.providers import Provider

_SECONDARY_TARGETS_FIELD = "spec.backup.secondaryTargets"


class TargetNames(NamedTuple):
    """The names of a tool's settings for one kind of bucket."""

    provider: Provider
    #: Field of the target, or its path, such as `s3.sse` -> the tool's setting.
    texts: Mapping[str, str]
    #: Credential -> the tool's setting.
    credentials: Mapping[str, str] = {}
    #: Field -> the tool's switch, and the field's value if it is on.
    switches: Mapping[str, tuple[str, object]] = {}
    #: The tool's switch for plain HTTP. Empty: it has none.
    no_tls: str = ""


def bucket_target(
    conversion: Conversion, settings: Settings, names: TargetNames, secret_name: str
) -> dict[str, Any]:
    """Build the target for a bucket or container, and put its credentials in the Secret `secret_name`."""
    target: dict[str, Any] = {
        "provider": names.provider.value,
        "bucket": read_required(conversion, settings, names.texts["bucket"], f"{TARGET_FIELD}.bucket"),
    }
    no_tls = bool(names.no_tls) and settings.flag(names.no_tls)
    for field, name in names.texts.items():
        # Without its endpoint, a document would send the backups to the provider's public service.
        text = conversion.read_literal(
            settings, name, f"{TARGET_FIELD}.{field}", required=field in ("bucket", "endpoint")
        )
        if field == "endpoint" and text:
            text = with_scheme(text, no_tls=no_tls)
        if field == "pathPrefix":
            text = text.strip("/")
        if text:
            _set_field(target, field, text)
    for field, (name, value) in names.switches.items():
        if settings.flag(name):
            _set_field(target, field, value)
    return {**target, **_convert_credentials(conversion, settings, names.credentials, secret_name)}


def _set_field(target: dict[str, Any], field: str, value: object) -> None:
    """Set a target's field, which may be nested one level deep, such as `s3.sse`."""
    section_name, _, name = field.rpartition(".")
    section = target.setdefault(section_name, {}) if section_name else target
    section[name] = value


def folder_target(conversion: Conversion, settings: Settings, path_setting: str) -> dict[str, Any]:
    """Build the target for a folder. A relative path becomes a placeholder."""
    folder = read_required(conversion, settings, path_setting, f"{TARGET_FIELD}.path")
    if folder != FILL_IN and not folder.startswith("/"):
        why = (
            f"{settings.full_path(path_setting)}: the path is not absolute: "
            f"{folder} was relative to the tool's working "
            "directory"
        )
        folder = conversion.fill_in(why, f"{TARGET_FIELD}.path")
    return {"provider": Provider.FILE.value, "path": folder.rstrip("/") or "/"}


def placeholder_target(conversion: Conversion, why: str) -> dict[str, Any]:
    """Build a placeholder target that the user must fill in."""
    return {"provider": Provider.S3.value, "bucket": conversion.fill_in(why, f"{TARGET_FIELD}.bucket")}


def read_required(conversion: Conversion, settings: Settings, name: str, field: str) -> str:
    """Return a setting that `field` requires, or FILL_IN with a note if its value is unknown."""
    text = conversion.read_literal(settings, name, field, required=True)
    return text or conversion.fill_in(f"{settings.full_path(name)}: the setting is missing", field)


def with_scheme(endpoint: str, *, no_tls: bool = False) -> str:
    """Return the endpoint as a URL. The default scheme is https, or http with `no_tls`."""
    if "://" in endpoint or endpoint == FILL_IN:
        return endpoint
    return f"{'http' if no_tls else 'https'}://{endpoint}"


def _convert_credentials(
    conversion: Conversion, settings: Settings, names: Mapping[str, str], secret_name: str
) -> dict[str, Any]:
    """Return the target's `credentialsSecretRef` field, or {} if the tool has no credentials configured."""
    configured = {key: settings.text(name) for key, name in names.items()}
    if not any(configured.values()):
        return {}
    values = {key: parse_secret_value(text) for key, text in configured.items() if text}
    if "accessKeyId" in values:
        # The secret key may be missing, because the tool does not print secrets.
        values.setdefault("secretAccessKey", SecretValue())
    return {"credentialsSecretRef": conversion.add_secret(secret_name, values)}


def merge_storages(conversion: Conversion, name: str, intervals: Mapping[str, int]) -> None:
    """Merge one document per storage into one, whose primary target has the shortest backup interval.

    Args:
        conversion: has exactly one document for each storage.
        name: the cluster's name.
        intervals: the seconds between the backups of each storage, in the order of the documents.
    """
    if len(intervals) < 2:
        return
    documents = dict(zip(intervals, conversion.documents, strict=True))
    primary, *secondaries = sorted(intervals, key=intervals.__getitem__)
    fields = {kind: f"{_SECONDARY_TARGETS_FIELD}[{number}].target" for number, kind in enumerate(secondaries)}
    fields[primary] = TARGET_FIELD
    # Move each document's notes to the field that its target has in the merged document.
    for index, note in enumerate(conversion.field_notes):
        if note.document is not None:
            field = fields[list(intervals)[note.document]]
            message = note.message.replace(TARGET_FIELD, field)
            note_field = note.field.replace(TARGET_FIELD, field)
            conversion.field_notes[index] = note._replace(message=message, field=note_field, document=0)
    conversion.documents = [documents[primary]]
    documents[primary]["metadata"]["name"] = name
    backup = documents[primary]["spec"]["backup"]
    backup["secondaryTargets"] = []
    for kind in secondaries:
        secondary_backup = documents[kind]["spec"]["backup"]
        prefix = secondary_backup["target"].pop("pathPrefix", "")
        if prefix != backup["target"].get("pathPrefix", ""):
            why = f"copies keep their keys, so they use the prefix of {primary} instead of {prefix or 'none'}"
            conversion.note(f"{fields[kind]}: {why}", fields[kind], 0)
        entry = {"name": kind, "fallback": True, "target": secondary_backup["target"]}
        if intervals[kind] != intervals[primary]:
            entry["schedule"] = secondary_backup["schedule"]
        if count := secondary_backup.get("retention", {}).get("maxCount"):
            # A secondary gets every backup of the primary, so the same count would cover less time.
            retention_by_age = {"maxAge": format_duration(timedelta(seconds=count * intervals[kind]))}
            entry["retention"] = retention_by_age if "schedule" in entry else secondary_backup["retention"]
        backup["secondaryTargets"].append(entry)
    summary = (
        f"{primary} is the primary target; the others get a copy of each backup, and take over if it fails"
    )
    conversion.note(
        f"{_SECONDARY_TARGETS_FIELD}: {summary}; a fallback is trusted like the primary target",
        _SECONDARY_TARGETS_FIELD,
        0,
    )
