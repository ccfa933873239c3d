"""The content of the production document, and of the safe's document for restores."""

from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime
from typing import Any

from bao_backup.core.documents.cluster import API_VERSION, CLUSTER_KIND
from bao_backup.core.setup import layout

Fields = dict[str, Any]

_PRUNE = {"schedule": "0 4 * * *"}
_SCRUB = {"schedule": "0 5 * * *"}
_DRILL = {"schedule": "0 6 * * 0", "server": {}}
#: Other ways to name a login, which would conflict with `auth`.
_LOGIN_SHORTHANDS = ("jwtAuthRole", "tokenSecretRef")


def new_document(metadata: Mapping[str, Any], spec: Mapping[str, Any]) -> Fields:
    """Return a cluster's document with these fields."""
    return {"apiVersion": API_VERSION, "kind": CLUSTER_KIND, "metadata": metadata, "spec": spec}


def production_document(
    base: Fields, connection: Fields, recipients: Sequence[str], *, has_keys: bool, can_drill: bool
) -> Fields:
    """Complete a document with all that belongs to one host: addresses, Secrets and recipients.

    `base` has the user's answers, or is the safe's document. Its other fields stay, above all the retention.
    """
    backup = _without(base["spec"]["backup"], *_LOGIN_SHORTHANDS)
    target = _without(backup["target"], "credentialsSecretRef")
    prune = backup.pop("prune", _PRUNE)
    drill = backup.pop("restoreTest", _DRILL)
    backup["auth"] = _approle(layout.LOGIN)
    if has_keys:
        target["credentialsSecretRef"] = {"name": layout.STORE}
        if retention_of(backup):
            backup["prune"] = {**prune, "credentialsSecretRef": {"name": layout.STORE_PRUNE}}
    backup["target"] = target | {"encryption": {"recipients": list(recipients)}}
    backup.setdefault("scrub", _SCRUB)
    if can_drill:
        backup["restoreTest"] = {**drill, "identitySecretRef": {"name": layout.DRILL_IDENTITY}}
    others = _without(base["spec"], "connection", "backup")
    return new_document(base["metadata"], {"connection": connection, "backup": backup, **others})


def restore_document(production: Fields, recipient: str) -> Fields:
    """Return the document that the safe's page uses. Only a fallback may need a Secret that the safe lacks.

    It has no retention, so it deletes nothing. Safety backups are encrypted only to the safe's `recipient`,
    since the drill identity may have been lost with its host.
    """
    spec = production["spec"]
    target = _without(spec["backup"]["target"], "credentialsSecretRef")
    backup = {
        "schedule": spec["backup"]["schedule"],
        "auth": _approle(layout.RESTORE_LOGIN),
        "target": target | {"encryption": {"recipients": [recipient]}},
    }
    if fallbacks := list(_fallbacks(spec["backup"])):
        backup["secondaryTargets"] = fallbacks
    if trusted_keys := spec["backup"].get("trustedKeys"):
        # `trustedKeys` is invalid without `signing`. A restore works without the private key that it names.
        backup |= {"signing": spec["backup"]["signing"], "trustedKeys": trusted_keys}
    return new_document(production["metadata"], {"connection": spec["connection"], "backup": backup})


def _fallbacks(backup: Fields) -> Iterator[Fields]:
    """Yield the fallback targets for the safe, since one of them may have the only copy of the last backup.

    One that shares the primary target's Secret gets the same credentials from the shell.
    """
    for secondary in backup.get("secondaryTargets") or ():
        if secondary.get("fallback"):
            target = _without(secondary["target"], "encryption")
            if target.get("credentialsSecretRef") == backup["target"].get("credentialsSecretRef"):
                target = _without(target, "credentialsSecretRef")
            yield {"name": secondary["name"], "fallback": True, "target": target}


def retention_of(backup: Fields) -> Fields:
    """Return the retention under either of its names. It is empty if all backups are kept."""
    retention: Fields = backup.get("retention") or backup.get("retentionPolicy", {})
    return retention


def sparing_earlier_backups(backup: Mapping[str, Any], now: datetime) -> Fields:
    """Return the fields of a new `spec.backup` with a retention that keeps every backup from before `now`."""
    if not backup.get("retention"):
        return dict(backup)
    keep_before = f"{now.astimezone(UTC):%Y-%m-%dT%H:%M:%SZ}"
    return {**backup, "retention": backup["retention"] | {"keepBefore": keep_before}}


def with_storage_account(document: Fields, account: str) -> Fields:
    """Return the document with this storage account in its Azure target."""
    backup = document["spec"]["backup"]
    target = backup["target"] | {"azure": {"storageAccount": account}}
    return document | {"spec": document["spec"] | {"backup": backup | {"target": target}}}


def cron_jobs(backup: Fields) -> dict[str, str]:
    """Return the schedule of each command that the document schedules."""
    parts = {
        "backup": backup,
        "prune": backup.get("prune", {}),
        "scrub": backup["scrub"],
        "drill": backup.get("restoreTest", {}),
    }
    return {command: part["schedule"] for command, part in parts.items() if "schedule" in part}


def _approle(secret: str) -> Fields:
    return {"method": "approle", "secretRef": {"name": secret}}


def _without(fields: Fields, *names: str) -> Fields:
    return {name: value for name, value in fields.items() if name not in names}
