"""Notices a document whose target is a cluster's folder. It only warns: scheduled backups must go on."""

from __future__ import annotations

from bao_backup.blocking import within
from bao_backup.core.run.settings import RunSettings
from bao_backup.ports import Store


def describe_nesting(store: Store, settings: RunSettings) -> str:
    """The warning, or else empty. Only a path that ends in the run's namespace and a name costs a request."""
    target = settings.target
    parts = [part for part in f"{target.path}/{target.path_prefix}".split("/") if part]
    if parts[-2:-1] != [settings.namespace]:
        return ""
    # Few runs get here, and the others should not load these modules.
    from bao_backup.executor.targets.enclosing import PROBE_SECONDS, find_enclosing
    from bao_backup.executor.targets.selected import OpenTarget

    opened = OpenTarget(store, target, settings.credentials)
    try:
        found = within(PROBE_SECONDS, lambda: find_enclosing(opened))
    except TimeoutError:
        return ""
    if found is None or not (found.is_cluster and found.confirmed):
        return ""
    return (
        f"the target {opened.location} is the folder of the cluster {found.clusters[0]}, so new backups are "
        f"nested inside it, apart from the existing ones; remove {found.clusters[0]} from the end of its path"
    )
