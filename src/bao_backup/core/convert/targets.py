"""Builds `spec.backup.target` from the settings of a storage. Each tool has its own names for them."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import timedelta
from typing import Any, NamedTuple

from bao_backup.core.convert.conversion import FILL_IN, TARGET, Conversion, SecretValue, secret_value
from bao_backup.core.convert.settings import Settings
from bao_backup.core.schedule.duration import format_duration
from bao_backup.core.storage.providers import Provider

_SECONDARY = "spec.backup.secondaryTargets"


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
    conversion: Conversion, settings: Settings, names: TargetNames, secret: str
) -> dict[str, Any]:
    """A bucket or container, and the Secret `secret` with its credentials."""
    target: dict[str, Any] = {
        "provider": names.provider.value,
        "bucket": required(conversion, settings, names.texts["bucket"], f"{TARGET}.bucket"),
    }
    no_tls = bool(names.no_tls) and settings.flag(names.no_tls)
    for field, name in names.texts.items():
        # Without its endpoint, a document would send the backups to the provider's public service.
        text = conversion.plain(settings, name, f"{TARGET}.{field}", needed=field in ("bucket", "endpoint"))
        if field == "endpoint" and text:
            text = with_scheme(text, no_tls=no_tls)
        if field == "pathPrefix":
            text = text.strip("/")
        if text:
            _set(target, field, text)
    for field, (name, value) in names.switches.items():
        if settings.flag(name):
            _set(target, field, value)
    return {**target, **_credentials(conversion, settings, names.credentials, secret)}


def _set(target: dict[str, Any], field: str, value: object) -> None:
    part, _, own = field.rpartition(".")
    (target.setdefault(part, {}) if part else target)[own] = value


def folder_target(conversion: Conversion, settings: Settings, path: str) -> dict[str, Any]:
    """A folder. Its path must be absolute."""
    folder = required(conversion, settings, path, f"{TARGET}.path")
    if folder != FILL_IN and not folder.startswith("/"):
        why = (
            f"{settings.place(path)}: the path is not absolute: {folder} was relative to the tool's working "
            "directory"
        )
        folder = conversion.fill_in(why, f"{TARGET}.path")
    return {"provider": Provider.FILE.value, "path": folder.rstrip("/") or "/"}


def unknown_target(conversion: Conversion, why: str) -> dict[str, Any]:
    """A target that a person must choose."""
    return {"provider": Provider.S3.value, "bucket": conversion.fill_in(why, f"{TARGET}.bucket")}


def required(conversion: Conversion, settings: Settings, name: str, field: str) -> str:
    """A setting that a field needs. FILL_IN, with a note, if it is not known."""
    text = conversion.plain(settings, name, field, needed=True)
    return text or conversion.fill_in(f"{settings.place(name)}: the setting is missing", field)


def with_scheme(endpoint: str, *, no_tls: bool = False) -> str:
    """The endpoint as a URL. Without a scheme, it is HTTPS unless TLS is switched off."""
    if "://" in endpoint or endpoint == FILL_IN:
        return endpoint
    return f"{'http' if no_tls else 'https'}://{endpoint}"


def _credentials(
    conversion: Conversion, settings: Settings, names: Mapping[str, str], secret: str
) -> dict[str, Any]:
    """The reference to the Secret with the credentials. Empty if the tool used the machine's own identity."""
    given = {key: settings.text(name) for key, name in names.items()}
    if not any(given.values()):
        return {}
    # A key without its other half: the tool does not print secrets.
    values = {key: secret_value(text) for key, text in given.items() if text}
    if "accessKeyId" in values:
        values.setdefault("secretAccessKey", SecretValue())
    return {"credentialsSecretRef": conversion.secret(secret, values)}


def join_storages(conversion: Conversion, name: str, periods: Mapping[str, int]) -> None:
    """Make one document of those of an agent's storages. The most frequent one is the primary target.

    Args:
        conversion: has one document for each storage, and no other.
        name: of the cluster.
        periods: the seconds between the backups of each storage, in the order of the documents.
    """
    if len(periods) < 2:
        return
    documents = dict(zip(periods, conversion.documents, strict=True))
    first, *others = sorted(periods, key=periods.__getitem__)
    fields = {kind: f"{_SECONDARY}[{number}].target" for number, kind in enumerate(others)} | {first: TARGET}
    for at, mark in enumerate(conversion.marks):
        if mark.document is not None:
            field = fields[list(periods)[mark.document]]
            message, place = mark.message.replace(TARGET, field), mark.field.replace(TARGET, field)
            conversion.marks[at] = mark._replace(message=message, field=place, document=0)
    conversion.documents = [documents[first]]
    documents[first]["metadata"]["name"] = name
    backup = documents[first]["spec"]["backup"]
    backup["secondaryTargets"] = []
    for kind in others:
        own = documents[kind]["spec"]["backup"]
        if (prefix := own["target"].pop("pathPrefix", "")) != backup["target"].get("pathPrefix", ""):
            why = f"copies keep their keys, so they use the prefix of {first} instead of {prefix or 'none'}"
            conversion.note(f"{fields[kind]}: {why}", fields[kind], 0)
        entry = {"name": kind, "fallback": True, "target": own["target"]}
        if periods[kind] != periods[first]:
            entry["schedule"] = own["schedule"]
        if count := own.get("retention", {}).get("maxCount"):
            # It gets every backup of the primary target, so a count would reach less far back.
            reach = {"maxAge": format_duration(timedelta(seconds=count * periods[kind]))}
            entry["retention"] = reach if "schedule" in entry else own["retention"]
        backup["secondaryTargets"].append(entry)
    what = f"{first} is the primary target; the others get a copy of each backup, and take over if it fails"
    conversion.note(f"{_SECONDARY}: {what}; a fallback is trusted like the primary target", _SECONDARY, 0)
