"""Turns a document into the settings of a run on this machine, where Secrets are folders."""

from __future__ import annotations

from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.errors.configuration import DocumentError, Problem
from bao_backup.core.resolve.run import (
    files_on_this_machine,
    missing_fields,
    run_settings,
    with_copies,
    with_drills,
    with_reading_goal,
)
from bao_backup.core.run.settings import RunSettings


def settings_from_document(document: OpenBaoCluster, secrets: str) -> RunSettings:
    """The settings of a run for this cluster.

    Args:
        document: a document with `spec.backup` and `spec.connection`.
        secrets: the folder with one folder for each Secret, which has one file for each key.

    Raises DocumentError, which names the missing fields.
    """
    if document.spec.connection is None:
        expected = "expected it, since nobody else says where the servers are"
        problems = [Problem("spec.connection", expected), *missing_fields(document)]
        name = f"{document.metadata.namespace}/{document.metadata.name}"
        raise DocumentError(f"read the document {name}", problems)
    files = files_on_this_machine(document, secrets)
    settings = with_reading_goal(run_settings(document, files), document)
    return with_copies(with_drills(settings, document, files), document, files)
