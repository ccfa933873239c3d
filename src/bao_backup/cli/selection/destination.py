"""Opens the target that --into names, and tells it which settings ask for encryption."""

import os
from dataclasses import replace
from pathlib import Path

from bao_backup.cli.selection.cluster import ClusterSelection, load_document, open_document
from bao_backup.cli.selection.encryption import plaintext_rule_for_url, with_environment_recipients
from bao_backup.cli.selection.target import OpenTarget, SelectedBackups, open_target
from bao_backup.cli.selection.target_root import resolve_target_root
from bao_backup.core.documents.encryption_requests import find_variable_request, unmet_requests
from bao_backup.executor.targets.destination import resolve_destination


def open_destination(
    command: str, source: ClusterSelection, origin: SelectedBackups, url: str, credentials: Path | None = None
) -> OpenTarget:
    """Open the target at `url` as the destination to which `command` writes backups from `origin`.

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
    into = replace(into, plaintext=plaintext_rule_for_url(command))
    return with_encryption_requests(resolve_destination(origin, into, spec), source)


def with_encryption_requests(destination: OpenTarget, source: ClusterSelection) -> OpenTarget:
    """Return the destination with the variables and the document's fields that ask in vain to encrypt it."""
    problems = find_variable_request(os.environ)
    if source.config is not None and source.target is None:
        with open_document(source.config, source.cluster) as document:
            problems += document.warnings
    return replace(destination, encryption_requests=unmet_requests(destination.target, problems))
