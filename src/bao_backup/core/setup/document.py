"""The content of the production document, and of the safe's documents for restores."""

from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime
from typing import Any

import msgspec

from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.cluster import API_VERSION, CLUSTER_KIND, OpenBaoCluster, parse_cluster
from bao_backup.core.documents.secondary_targets import COPY, PRIMARY
from bao_backup.core.errors.configuration import ConfigurationError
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
    # The other targets must have the same recipients, and get them by default.
    if secondaries := backup.get("secondaryTargets"):
        backup["secondaryTargets"] = list(map(_without_recipients, secondaries))
    if copy := backup.get("copy"):
        backup["copy"] = _without_recipients(copy)
    backup.setdefault("scrub", _SCRUB)
    if can_drill:
        backup["restoreTest"] = {**drill, "identitySecretRef": {"name": layout.DRILL_IDENTITY}}
    others = _without(base["spec"], "connection", "backup")
    return new_document(base["metadata"], {"connection": connection, "backup": backup, **others})


def backup_spec(document: Fields) -> BackupSpec:
    """Parse a set-up's document, and return its `spec.backup`. Raises ConfigurationError."""
    return require_backup(parse_cluster(document, strict=True))


def require_backup(cluster: OpenBaoCluster) -> BackupSpec:
    """Return the cluster's `spec.backup`. Raises ConfigurationError if it has none."""
    if cluster.spec.backup is None:
        raise ConfigurationError(f"read the document {cluster.metadata.name}", "it has no spec.backup")
    return cluster.spec.backup


def restore_documents(production: Fields, recipient: str, now: datetime) -> dict[str, Fields]:
    """Return the documents that the safe's page uses, one for each target, by their file names.

    They have no retention, so they delete nothing. Safety backups are encrypted only to the safe's
    `recipient`, since the drill identity may have been lost with its host. Only a fallback in the primary
    target's document may need a Secret that the safe lacks.
    """
    spec = production["spec"]
    parsed = backup_spec(production)
    documents = {}
    for name, target in _targets(spec["backup"]).items():
        backup: Fields = {
            "schedule": parsed.arrival_schedule(name, now),
            "auth": _approle(layout.RESTORE_LOGIN),
            "target": _without(target, "credentialsSecretRef") | {"encryption": {"recipients": [recipient]}},
        }
        if name == PRIMARY and parsed.fallback_names:
            backup["secondaryTargets"] = list(_fallbacks(spec["backup"]))
        if trusted_keys := spec["backup"].get("trustedKeys"):
            # `trustedKeys` is invalid without `signing`. A restore needs no private key.
            backup |= {"signing": spec["backup"]["signing"], "trustedKeys": trusted_keys}
        content = new_document(production["metadata"], {"connection": spec["connection"], "backup": backup})
        documents[layout.restore_document_name(name)] = content
    return documents


def _targets(backup: Fields) -> dict[str, Fields]:
    """Return each target by its name, with the path prefix that all of them share."""
    targets = {PRIMARY: backup["target"]}
    targets |= {secondary["name"]: secondary["target"] for secondary in backup.get("secondaryTargets") or ()}
    if copy := backup.get("copy"):
        targets[COPY] = copy["target"]
    prefix = backup["target"].get("pathPrefix")
    return {name: target | {"pathPrefix": prefix} for name, target in targets.items()} if prefix else targets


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
    """Return the fields of `spec.backup` with retentions that keep every backup from before `now`."""
    spared = dict(backup)
    for name in ("retention", "retentionPolicy"):
        if retention := backup.get(name):
            earlier_limit = msgspec.convert(retention.get("keepBefore") or now, datetime)
            keep_before = max(now, earlier_limit).astimezone(UTC)
            spared[name] = retention | {"keepBefore": f"{keep_before:%Y-%m-%dT%H:%M:%SZ}"}
    if secondaries := backup.get("secondaryTargets"):
        spared["secondaryTargets"] = [sparing_earlier_backups(secondary, now) for secondary in secondaries]
    return spared


def with_backup(document: Fields, backup: Fields) -> Fields:
    """Return the document with these fields of `spec.backup`, besides its others."""
    spec = document["spec"]
    return document | {"spec": spec | {"backup": spec["backup"] | backup}}


def cron_jobs(backup: Fields) -> dict[str, str]:
    """Return the schedule of each command that the document schedules."""
    parts = {
        "backup": backup,
        "prune": backup.get("prune", {}),
        "scrub": backup["scrub"],
        "drill": backup.get("restoreTest", {}),
    }
    return {command: part["schedule"] for command, part in parts.items() if "schedule" in part}


def _without_recipients(secondary: Fields) -> Fields:
    return secondary | {"target": _without(secondary["target"], "encryption")}


def _approle(secret: str) -> Fields:
    return {"method": "approle", "secretRef": {"name": secret}}


def _without(fields: Fields, *names: str) -> Fields:
    return {name: value for name, value in fields.items() if name not in names}
