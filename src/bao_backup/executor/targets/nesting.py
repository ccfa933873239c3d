"""Detects a document whose target is a cluster's folder. It only warns: scheduled backups must go on."""

from bao_backup.core.run.settings import RunSettings
from bao_backup.host.blocking import call_with_timeout
from bao_backup.ports import Store


def describe_nesting(store: Store, settings: RunSettings) -> str:
    """Return a warning if the run's target is really a cluster's folder, and "" otherwise.

    Sends a request only if the target's path ends in the run's namespace and one more segment.
    """
    target = settings.target
    parts = [part for part in f"{target.path}/{target.path_prefix}".split("/") if part]
    if parts[-2:-1] != [settings.namespace]:
        return ""
    # Few runs get here, and the others should not load these modules.
    from bao_backup.executor.targets.enclosing import PROBE_TIMEOUT_SECONDS, find_enclosing_target
    from bao_backup.executor.targets.selected import OpenTarget

    opened = OpenTarget(store, target, settings.credentials)
    try:
        enclosing = call_with_timeout(PROBE_TIMEOUT_SECONDS, lambda: find_enclosing_target(opened))
    except TimeoutError:
        return ""
    if enclosing is None or not (enclosing.is_cluster and enclosing.confirmed):
        return ""
    cluster = enclosing.clusters[0]
    return (
        f"the target {opened.location} is the folder of the cluster {cluster}, so new backups are "
        f"nested inside it, apart from the existing ones; remove {cluster} from the end of its path"
    )
