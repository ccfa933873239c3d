"""Where the safety backup of an OpenBaoRestore is, and the document that restores it."""

from __future__ import annotations

from bao_backup.core.catalog.names import is_encrypted
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.secondary import PRIMARY
from bao_backup.core.reconcile.restore.commands import list_safety_backups_command
from bao_backup.core.reconcile.restore.observed import ObservedRestore

#: The start of the instructions for a document. `restore --kubernetes` prints a command in their place.
TO_GO_BACK = ": to go back, "
BY_FILE = "download it, and restore the file at a terminal: no trusted key signed it, so a Job refuses it"


def safety_target_name(observed: ObservedRestore, reported: str = "") -> str:
    """The name of the cluster's target for the safety backup. Empty if that goes to `spec.source.target`.

    `reported` is the fallback target that took it, as the run says.
    """
    named = observed.document.spec.source.target_name if observed.document else ""
    return reported or named or ("" if _uses_source_target(observed) else PRIMARY)


def describe_way_back(observed: ObservedRestore) -> str:
    """Where the safety backup is, and how to restore it. All but the source stays: login, force, identity."""
    spec = observed.document.spec if observed.document else None
    key, target = observed.status.safety_backup_key, observed.status.safety_backup_target
    place = f"the old data is at {key}{_in_target(target)}{TO_GO_BACK}"
    if observed.cluster_document is not None and refuses_safety_backup(observed.cluster_document):
        return place + BY_FILE
    source = f"key: {key}"
    if target not in {"", PRIMARY} or (spec and spec.source.target_name):
        source += f", targetName: {target}"
    changes = f"spec.source: {{{source}}}"
    if _uses_source_target(observed):
        changes += " and the same spec.source.target"
    if is_encrypted(key) and not (spec and spec.identity_secret):
        changes += ", and with spec.identitySecretRef to decrypt it"
    return f"{place}create this OpenBaoRestore under another name, with {changes}"


def refuses_safety_backup(cluster: OpenBaoCluster) -> bool:
    """Whether its restores take only signed backups, and have no key to sign their safety backup."""
    backup = cluster.spec.backup
    return backup is not None and bool(backup.trusted_keys) and backup.signing is None


def describe_search(observed: ObservedRestore) -> str:
    """How to find the safety backup of a run that did not report it."""
    where = _in_target(safety_target_name(observed))
    return f"{list_safety_backups_command(observed)} shows the safety backup{where}, if there is one"


def _in_target(name: str) -> str:
    return "" if name in {"", PRIMARY} else f" in the target {name}"


def _uses_source_target(observed: ObservedRestore) -> bool:
    cluster = observed.cluster_document
    return cluster is not None and cluster.spec.backup is None
