"""Reads the parts of a cluster's document that a restore needs. Errors in other parts do not block it."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress

from bao_backup.core.documents.cluster import OpenBaoCluster, parse_cluster
from bao_backup.core.documents.restore import OpenBaoRestore
from bao_backup.core.documents.secondary import COPY
from bao_backup.core.errors.configuration import DocumentError
from bao_backup.core.resolve.restore_job import restore_problems

#: What a restore may take from `spec.backup`: where the backup is or the safety backup goes, where its Job
#: can run, whose signatures count, and who signs the safety backup.
_TAKEN = ("target", "jobTemplate", "signing", "trustedKeys")
#: Replaces the schedule, which `spec.backup` requires, but no restore needs.
_ANY_SCHEDULE = "@daily"


def read_for_restore(document: Mapping[str, object], restore: OpenBaoRestore) -> OpenBaoCluster:
    """The cluster's document, with no more of `spec.backup` than this restore needs.

    Args:
        document: the decoded document of the cluster. It may be invalid.
        restore: a restore into this cluster.

    Raises:
        DocumentError: the parts that the restore needs have problems. The error lists all of them.
    """
    source = restore.spec.source
    if source.target is None and not source.target_name:
        with suppress(
            DocumentError
        ):  # `spec.backup.copy` may have the backup, but must not block the restore
            return _read(document, restore, with_copy=True)
    return _read(document, restore, with_copy=source.target_name == COPY)


def _read(document: Mapping[str, object], restore: OpenBaoRestore, *, with_copy: bool) -> OpenBaoCluster:
    cluster = parse_cluster(_reduced(document, restore, with_copy=with_copy), strict=False)
    problems = restore_problems(restore, cluster)
    if problems:
        raise DocumentError(f"restore into {cluster.metadata.namespace}/{cluster.metadata.name}", problems)
    return cluster


def needs_backup_settings(restore: OpenBaoRestore) -> bool:
    """Whether the restore needs any part of its cluster's `spec.backup`."""
    spec = restore.spec
    return spec.source.target is None or spec.takes_safety_backup or spec.job_template is None


def _reduced(
    document: Mapping[str, object], restore: OpenBaoRestore, *, with_copy: bool
) -> Mapping[str, object]:
    spec = document.get("spec")
    backup = spec.get("backup") if isinstance(spec, Mapping) else None
    if not isinstance(spec, Mapping) or backup is None:
        return document
    reduced = {name: value for name, value in spec.items() if name != "backup"}
    # Trusted keys count for every restore, whatever else it takes.
    trusts = isinstance(backup, Mapping) and bool(backup.get("trustedKeys"))
    if trusts or needs_backup_settings(restore):
        taken = {}
        if isinstance(backup, Mapping):
            # It may name another target, and a fallback may have the newest backup.
            others = ("secondaryTargets",) if restore.spec.source.target is None else ()
            copy = (COPY,) if with_copy else ()
            taken = {name: backup[name] for name in (*_TAKEN, *others, *copy) if name in backup}
        reduced["backup"] = {"schedule": _ANY_SCHEDULE, **taken}
    return {**document, "spec": reduced}
