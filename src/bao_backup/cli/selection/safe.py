"""Finds out whether the safe of a command's cluster is outdated."""

from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING

from bao_backup.cli.selection.cluster import ClusterSelection, resolve_secrets_folder
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.host.blocking import SMALL_FILE_TIMEOUT, call_with_timeout

if TYPE_CHECKING:
    from bao_backup.core.health.finding import Finding


def check_safe(source: ClusterSelection, cluster: str | None) -> tuple[Finding, ...] | None:
    """Return the findings about the safe of NAMESPACE/NAME, or None without a document that can be reread."""
    if source.config is None or cluster is None:
        return None
    from bao_backup.executor.setup.record import find_outdated_safes

    find = partial(find_outdated_safes, source.config, resolve_secrets_folder(source.config, source.secrets))
    with suppress(ConfigurationError, TimeoutError):
        finding = call_with_timeout(SMALL_FILE_TIMEOUT, find).get(cluster)
        return (finding,) if finding else ()
    return None
