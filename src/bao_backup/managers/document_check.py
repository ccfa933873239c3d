"""Validates documents for the embedded manager. Sends no request, and needs neither Secrets nor state."""

from collections.abc import Callable
from functools import partial
from pathlib import Path

from bao_backup.adapters.local.documents import ClusterDocuments
from bao_backup.core.documents.cluster import CLUSTER_KIND, OpenBaoCluster
from bao_backup.core.errors.configuration import ConfigurationError, DocumentError, Problem
from bao_backup.core.resolve.local import settings_from_document
from bao_backup.managers.watched_files import WatchedFiles
from bao_backup.wiring import connect_for_run


def check_runnable(document: OpenBaoCluster, secrets: str) -> None:
    """Raise ConfigurationError if the document lacks a field that a run needs, or has an invalid address."""
    connect_for_run(settings_from_document(document, secrets))


def validate_files(config: Path, secrets: str, warn: Callable[[str], None]) -> int:
    """Load the documents as the manager does, and return the number of clusters.

    Raises ConfigurationError if there is no cluster, or the manager would report a finding about a document's
    fields. `warn` gets what the manager would only log.
    """
    found = WatchedFiles(config, warn).poll_changes()
    assert found is not None  # noqa: S101 - the first poll always reads the files
    for warning in found.warnings:
        warn(warning)
    clusters = ClusterDocuments(partial(_check_without_mistakes, secrets=secrets), previous={})
    clusters.replace(found.contents, found.errors, found.locate)
    problems = [Problem("file", message) for message in clusters.file_problems]
    for entry in clusters.entries.values():
        problems += entry.problems
    if problems:
        raise DocumentError(f"use {config}", problems)
    if not clusters.entries:
        hint = f"add a document of kind {CLUSTER_KIND}"
        raise ConfigurationError(f"use {config}", "it has no cluster", hint=hint)
    return len(clusters.entries)


def _check_without_mistakes(document: OpenBaoCluster, secrets: str) -> None:
    """Like `check_runnable`, but also refuse probable mistakes, such as a misplaced `encryption`."""
    if document.warnings:
        raise DocumentError("validate the document", document.warnings)
    check_runnable(document, secrets)
