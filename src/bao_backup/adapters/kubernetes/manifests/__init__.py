"""Builds the manifests of a run (Job, ServiceAccount, NetworkPolicy) from documents.

All functions are pure and never call the API server; tests compare the results with YAML. Start with
`run_objects` below, then `work`.
"""

from typing import NamedTuple

from msgspec.structs import replace

from bao_backup.adapters.kubernetes.api.job_options import JobOptions
from bao_backup.adapters.kubernetes.manifests.job import build_job, build_service_account
from bao_backup.adapters.kubernetes.manifests.metadata import Manifest
from bao_backup.adapters.kubernetes.manifests.network_policy import build_network_policy
from bao_backup.adapters.kubernetes.manifests.work import (
    JobWork,
    build_backup_work,
    build_restore_work,
    build_task_work,
    without_unused_volumes,
)
from bao_backup.core.admission.violations import cluster_violations, restore_violations
from bao_backup.core.catalog.names import Task, task_of_run
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.restore import OpenBaoRestore
from bao_backup.core.documents.status import StartRun
from bao_backup.core.errors.configuration import DocumentError, Problem
from bao_backup.core.resolve.job import (
    UNMOUNTED_SECRETS,
    job_settings,
    settings_for_check_job,
    settings_for_copy_job,
    settings_for_drill_job,
)
from bao_backup.core.resolve.restore_job import restore_settings_from_documents
from bao_backup.core.resolve.run import with_expected_retention, with_prune_folder, with_verify_objective
from bao_backup.core.run.tasks import document_for_run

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

    The ServiceAccount and the NetworkPolicy are shared by the cluster's runs, so they are built from the
    whole document. The Job is built for the run's own target.

    Raises a DocumentError that names each field that prevents a run on Kubernetes.
    """
    _raise_for_violations(document, cluster_violations(document, options.allowlist))
    settings = job_settings(document, run, audience=options.audience)
    shared = _build_objects(build_backup_work(document, run, settings), options)
    target_document = document_for_run(None, document, run.target)
    work = build_backup_work(
        target_document, run, job_settings(target_document, run, audience=options.audience)
    )
    return shared._replace(job=build_job(without_unused_volumes(work, document), options))


def task_objects(
    document: OpenBaoCluster,
    name: str,
    options: JobOptions,
    earlier: str = "",
    target: str = "",
    source: str = "",
    cluster_id: str = "",
) -> RunObjects:
    """Build the manifests for a task, such as a check: those of a backup, with a different command.

    `earlier`, `target`, `source` and `cluster_id` are as in `StartTask`. Raises a DocumentError that names
    each field that prevents a run on Kubernetes.
    """
    _raise_for_violations(document, cluster_violations(document, options.allowlist))
    task = task_of_run(name)
    # A backup may run concurrently, so the shared ServiceAccount and NetworkPolicy are always a backup's.
    shared = _build_objects(
        build_task_work(document, name, settings_for_check_job(document, audience=options.audience)), options
    )
    task_document = document_for_run(task, document, target, source)
    settings = settings_for_check_job(task_document, audience=options.audience, earlier=earlier)
    if task is Task.CHECK:
        settings = with_prune_folder(settings, task_document, UNMOUNTED_SECRETS)
    if task is Task.DRILL:
        settings = settings_for_drill_job(task_document, settings)
    if task is Task.SCRUB:
        settings = with_expected_retention(with_verify_objective(settings, task_document), task_document)
    if task is Task.COPY:
        settings = settings_for_copy_job(task_document, settings, source)
    work = build_task_work(task_document, name, replace(settings, cluster_id=cluster_id))
    return shared._replace(job=build_job(without_unused_volumes(work, document), options))


def restore_objects(
    restore: OpenBaoRestore, cluster: OpenBaoCluster, name: str, options: JobOptions
) -> RunObjects:
    """Build the manifests for a restore, deterministically.

    Raises a DocumentError that names each field that prevents a restore on Kubernetes.
    """
    _raise_for_violations(restore, restore_violations(restore, options.allowlist))
    _raise_for_violations(cluster, cluster_violations(cluster, options.allowlist))
    settings = restore_settings_from_documents(restore, cluster, audience=options.audience)
    return _build_objects(
        without_unused_volumes(build_restore_work(restore, cluster, name, settings), cluster), options
    )


def _raise_for_violations(document: OpenBaoCluster | OpenBaoRestore, violations: tuple[Problem, ...]) -> None:
    """Raise DocumentError if the document violates the installer's allowlist."""
    if violations:
        name = f"{document.metadata.namespace}/{document.metadata.name}"
        raise DocumentError(f"create a Job from the document {name}", violations)


def _build_objects(work: JobWork, options: JobOptions) -> RunObjects:
    return RunObjects(
        service_account=build_service_account(work),
        network_policy=build_network_policy(work, options) if options.network_policy else None,
        job=build_job(work, options),
    )
