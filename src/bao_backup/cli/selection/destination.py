"""Opens the target that the URL of --into names."""

from pathlib import Path

from bao_backup.cli.selection.cluster import ClusterSelection, load_document
from bao_backup.cli.selection.encryption import with_environment_recipients
from bao_backup.cli.selection.target import OpenTarget, SelectedBackups, open_target
from bao_backup.cli.selection.target_root import resolve_target_root
from bao_backup.executor.targets.destination import resolve_destination


def open_destination(
    source: ClusterSelection, origin: SelectedBackups, url: str, credentials: Path | None = None
) -> OpenTarget:
    """Open the target at `url` as the destination for backups from `origin`.

    Its encryption recipients are those of --encrypt-to. Without that option, it inherits them from the
    origin's target or the document's targets (see `resolve_destination`).
    """
    recipients = with_environment_recipients(source).recipients
    cluster = f"{origin.namespace}/{origin.name}"
    selection = ClusterSelection(cluster=cluster, target=url, credentials=credentials, recipients=recipients)
    into = open_target(resolve_target_root(selection, writes=True))
    spec = origin.spec
    if spec is not None and source.config is not None:
        # The selection may hold only one of the document's targets.
        spec = load_document(source.config, source.cluster, source.secrets)[1]
    return resolve_destination(origin, into, spec)
