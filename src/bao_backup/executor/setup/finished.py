"""Describes a finished set-up, and finds the options that cannot mean it."""

from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.documents.target import Target
from bao_backup.core.documents.target_url import format_target_url
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.setup import layout
from bao_backup.core.setup.addresses import missing_from
from bao_backup.executor.setup.cluster import find_leader_address
from bao_backup.executor.setup.documents import read_clusters
from bao_backup.executor.setup.host import find_other_service
from bao_backup.host.paths import exists


class FinishedSetup(NamedTuple):
    """What the host's document names."""

    #: NAMESPACE/NAME
    clusters: Sequence[str]
    addresses: Sequence[str]
    targets: Sequence[Target]
    secondary_targets: Sequence[Target]


def is_finished(document: Path) -> bool:
    """Whether this existing document belongs to a production set-up."""
    return exists(document.parent / layout.DRILL_IDENTITY_FILE)


def read_finished(document: Path) -> FinishedSetup:
    """Read the host's document, which may have been edited since. Raises ConfigurationError."""
    clusters = read_clusters(document)
    connections = filter(None, (cluster.spec.connection for cluster in clusters.values()))
    backups = list(filter(None, (cluster.spec.backup for cluster in clusters.values())))
    return FinishedSetup(
        list(clusters),
        [address for connection in connections for address in connection.addresses],
        [backup.target for backup in backups],
        [backup.for_target(other.name).target for backup in backups for other in backup.secondaries],
    )


def find_other_servers(setup: FinishedSetup, given: ConnectionSpec) -> tuple[str, ...]:
    """Return the given addresses that are not known to lead to the set-up's servers.

    A load balancer or a second name is told by its leader's address. A copy would share the cluster ID.
    """
    unlisted = missing_from(setup.addresses, given.addresses)
    try:
        is_alias = unlisted and not missing_from(setup.addresses, (find_leader_address(given),))
    except BaoBackupError:
        return unlisted
    return () if is_alias else unlisted


def is_taken_on_host(folder: Path, name: str, target: Target) -> bool:
    """Whether the host's service is known to back up into this target under this name, for another folder."""
    served = find_other_service(folder)
    for document in served.glob("*.yaml") if served else ():
        with suppress(BaoBackupError):  # not every file there is a document, or readable
            setup = read_finished(document)
            if name in setup.clusters and format_target_url(target) in map(format_target_url, setup.targets):
                return True
    return False
