"""Which target an OpenBaoRestore reads, and which one takes its safety backup."""

from __future__ import annotations

from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.restore import OpenBaoRestore
from bao_backup.core.documents.secondary import PRIMARY
from bao_backup.core.documents.target import Target


def source_target(restore: OpenBaoRestore, cluster: OpenBaoCluster, supplier: str = "") -> Target | None:
    """The target with the backup: the restore's own, or else that of the cluster's backups.

    `supplier` names the cluster's target in which the run found the backup.
    """
    return restore.spec.source.target or _target_of_cluster(restore, cluster, supplier)


def safety_target(restore: OpenBaoRestore, cluster: OpenBaoCluster, holder: str = "") -> Target | None:
    """The target for the safety backup: that of the cluster's backups, or else the source. May be None.

    `holder` names the cluster's target that took it, as the run reported.
    """
    if not restore.spec.takes_safety_backup:
        return None
    return _target_of_cluster(restore, cluster, holder) or restore.spec.source.target


def _target_of_cluster(restore: OpenBaoRestore, cluster: OpenBaoCluster, name: str = "") -> Target | None:
    backup, name = cluster.spec.backup, name or restore.spec.source.target_name or PRIMARY
    return backup.at(name).target if backup and name in backup.target_names else None
