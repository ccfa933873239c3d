"""The commands that a person runs after a restore whose outcome is in doubt, complete enough to paste."""

from __future__ import annotations

import shlex
from datetime import UTC

from bao_backup.core.catalog.names import is_encrypted
from bao_backup.core.documents.restore_targets import safety_target, source_target
from bao_backup.core.documents.target import Target
from bao_backup.core.documents.target_url import format_target_url
from bao_backup.core.reconcile.restore.observed import ObservedRestore
from bao_backup.core.restore.outcome import FIND_OUT

#: What `restore --find-out` needs: it runs at a terminal, and cannot use the Job's Secrets.
FIND_OUT_NEEDS = "a shell with BAO_ADDR, a token and access to the target"
#: Precedes the command, which ends the message. `restore --kubernetes` prints it on a line of its own.
TO_FIND_OUT = f"; to find out, run in {FIND_OUT_NEEDS}: "


def find_out_command(observed: ObservedRestore) -> str:
    """The command that compares the server with the backup. Empty if the documents name no target."""
    document, cluster, status = observed.document, observed.cluster_document, observed.status
    if document is None or cluster is None:
        return ""
    if (target := source_target(document, cluster, status.snapshot_target)) is None:
        return ""
    source = document.spec.source
    if key := status.snapshot_key or source.key:
        which = ["--key", key]
    else:  # by now, the latest backup may be one of the data that is in doubt
        moment = min(filter(None, (source.before, status.start_time or observed.created)))
        which = ["--before", moment.astimezone(UTC).isoformat().replace("+00:00", "Z")]
    keys = [key]
    # The command reads both backups from one target.
    if status.safety_backup_key and safety_target(document, cluster, status.safety_backup_target) == target:
        which += ["--former", status.safety_backup_key]
        keys.append(status.safety_backup_key)
    if document.spec.identity_secret or any(map(is_encrypted, keys)):
        which += ["--identity", "FILE"]
    return f"{FIND_OUT} {shlex.join([*_place(observed, target), *which])}"


def list_safety_backups_command(observed: ObservedRestore) -> str:
    """The command that lists the safety backups."""
    document, cluster = observed.document, observed.cluster_document
    target = safety_target(document, cluster) if document and cluster else None
    place = _place(observed, target) if target else []
    return shlex.join(["bao-backup", "list", "--class", "pre-restore", *place])


def _place(observed: ObservedRestore, target: Target) -> list[str]:
    cluster = observed.document.spec.cluster if observed.document else ""
    return ["--target", format_target_url(target), "--cluster", f"{observed.namespace}/{cluster}"]
