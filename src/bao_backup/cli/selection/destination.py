"""Opens the target that the URL of --into names."""

from __future__ import annotations

from pathlib import Path

from bao_backup.cli.selection.cluster import ClusterSelection, load_document
from bao_backup.cli.selection.encryption import with_variable
from bao_backup.cli.selection.location import with_real_target
from bao_backup.cli.selection.target import OpenTarget, SelectedBackups, open_target
from bao_backup.executor.targets.destination import destination_of


def open_destination(
    source: ClusterSelection, origin: SelectedBackups, url: str, credentials: Path | None = None
) -> OpenTarget:
    """Open the target, with the recipients of --encrypt-to, or else those that it inherits."""
    recipients = with_variable(source).recipients
    cluster = f"{origin.namespace}/{origin.name}"
    selection = ClusterSelection(cluster=cluster, target=url, credentials=credentials, recipients=recipients)
    into = open_target(with_real_target(selection, writes=True))
    spec = origin.spec
    if spec is not None and source.config is not None:
        # The selection may hold only one of the document's targets.
        spec = load_document(source.config, source.cluster, source.secrets)[1]
    return destination_of(origin, into, spec)
