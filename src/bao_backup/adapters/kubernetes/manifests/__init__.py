"""Builds the manifests of a run (Job, ServiceAccount, NetworkPolicy) from documents.

All functions are pure and never call the API server; tests compare the results with YAML. Start with
`run_objects` below, then `work`.
"""

from __future__ import annotations

from typing import NamedTuple

from bao_backup.adapters.kubernetes.api.options import JobOptions
from bao_backup.adapters.kubernetes.manifests.job import job, service_account
from bao_backup.adapters.kubernetes.manifests.metadata import Manifest
from bao_backup.adapters.kubernetes.manifests.network_policy import network_policy
from bao_backup.adapters.kubernetes.manifests.work import (
    JobWork,
    without_other_disks,
    work_of_backup,
    work_of_restore,
    work_of_task,
)
from bao_backup.core.admission.violations import cluster_violations, restore_violations
from bao_backup.core.catalog.names import Task, task_of_run
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.restore import OpenBaoRestore
from bao_backup.core.documents.status import StartRun
from bao_backup.core.errors.configuration import DocumentError, Problem
from bao_backup.core.resolve.job import check_settings, copy_settings, drill_settings, job_settings
from bao_backup.core.resolve.restore_job import restore_settings_from_documents
from bao_backup.core.resolve.run import with_reading_goal
from bao_backup.core.run.tasks import document_for

__all__ = ["Manifest", "RunObjects", "restore_objects", "run_objects", "task_objects"]


class RunObjects(NamedTuple):
    """The objects of a run, in the order of their creation."""

    #: None if `jobTemplate` names an existing one.
    service_account: Manifest | None
    #: None if policies are switched off.
    network_policy: Manifest | None
    job: Manifest


def run_objects(document: OpenBaoCluster, run: StartRun, options: JobOptions) -> RunObjects:
    """Build the manifests for a backup, deterministically.

    Raises a DocumentError that names each field that prevents a run on Kubernetes.
    """
    _admit(document, cluster_violations(document, options.allowlist))
    settings = job_settings(document, run, audience=options.audience)
    shared = _objects(work_of_backup(document, run, settings), options)
    target_document = document_for(None, document, run.target)
    work = work_of_backup(target_document, run, job_settings(target_document, run, audience=options.audience))
    return shared._replace(job=job(without_other_disks(work, document), options))


def task_objects(
    document: OpenBaoCluster,
    name: str,
    options: JobOptions,
    earlier: str = "",
    target: str = "",
    source: str = "",
) -> RunObjects:
    """Build the manifests for a task, such as a check: those of a backup, with a different command.

    `earlier`, `target` and `source` are as in `StartTask`. Raises a DocumentError that names each field that
    prevents a run on Kubernetes.
    """
    _admit(document, cluster_violations(document, options.allowlist))
    task = task_of_run(name)
    # A backup may run concurrently, so the shared ServiceAccount and NetworkPolicy are always a backup's.
    shared = _objects(
        work_of_task(document, name, check_settings(document, audience=options.audience)), options
    )
    task_document = document_for(task, document, target, source)
    settings = check_settings(task_document, audience=options.audience, earlier=earlier)
    if task is Task.DRILL:
        settings = drill_settings(task_document, settings)
    if task is Task.SCRUB:
        settings = with_reading_goal(settings, task_document)
    if task is Task.COPY:
        settings = copy_settings(task_document, settings, source)
    work = work_of_task(task_document, name, settings)
    return shared._replace(job=job(without_other_disks(work, document), options))


def restore_objects(
    restore: OpenBaoRestore, cluster: OpenBaoCluster, name: str, options: JobOptions
) -> RunObjects:
    """Build the manifests for a restore, deterministically.

    Raises a DocumentError that names each field that prevents a restore on Kubernetes.
    """
    _admit(restore, restore_violations(restore, options.allowlist))
    _admit(cluster, cluster_violations(cluster, options.allowlist))
    settings = restore_settings_from_documents(restore, cluster, audience=options.audience)
    return _objects(without_other_disks(work_of_restore(restore, cluster, name, settings), cluster), options)


def _admit(document: OpenBaoCluster | OpenBaoRestore, violations: tuple[Problem, ...]) -> None:
    """Raise DocumentError if the document violates the installer's allowlist."""
    if violations:
        name = f"{document.metadata.namespace}/{document.metadata.name}"
        raise DocumentError(f"create a Job from the document {name}", violations)


def _objects(work: JobWork, options: JobOptions) -> RunObjects:
    return RunObjects(
        service_account=service_account(work),
        network_policy=network_policy(work, options) if options.network_policy else None,
        job=job(work, options),
    )
