"""Turns a document into the settings of a run on this machine, where Secrets are folders."""

from collections.abc import Callable, Mapping
from typing import NamedTuple

from msgspec.structs import replace

from bao_backup.core.catalog.names import Task
from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.errors.configuration import DocumentError, Problem
from bao_backup.core.resolve.run import (
    local_secret_files,
    missing_fields,
    run_settings,
    with_copies,
    with_copy_destination,
    with_drills,
    with_expected_retention,
    with_prune_folder,
    with_verify_objective,
)
from bao_backup.core.restore.settings import BackupLocation
from bao_backup.core.run.settings import RunSettings
from bao_backup.core.run.tasks import document_for_run
from bao_backup.core.schedule.cron import Schedule
from bao_backup.core.storage.settings import CredentialFiles


def settings_from_document(document: OpenBaoCluster, secrets: str) -> RunSettings:
    """Return the settings of a local run for this cluster.

    Args:
        document: a document with `spec.backup` and `spec.connection`.
        secrets: the folder with one folder for each Secret, which has one file for each key.

    Raises DocumentError, which names the missing fields.
    """
    if document.spec.connection is None:
        expected = "expected this field, which says where the servers are"
        problems = [Problem("spec.connection", expected), *missing_fields(document)]
        name = f"{document.metadata.namespace}/{document.metadata.name}"
        raise DocumentError(f"read the document {name}", problems)
    files = local_secret_files(document, secrets)
    settings = with_verify_objective(run_settings(document, files), document)
    settings = with_expected_retention(with_prune_folder(settings, document, secrets), document)
    return with_copies(with_drills(settings, document, files), document, files)


class CopyRun(NamedTuple):
    """The settings and the schedule of the run that copies backups into one secondary target."""

    settings: RunSettings
    #: None: after every backup.
    schedule: Schedule | None
    #: Set only for `spec.backup.copy`, to provide its `maxAge`.
    spec: BackupSpec | None


class SlotRuns(NamedTuple):
    """The backup and copy runs that one `backup` command may perform without a manager, by target name."""

    #: The primary target, then the fallback targets.
    backups: Mapping[str, RunSettings]
    copies: Mapping[str, CopyRun]
    #: Where the fallback targets keep their backups: they are sources of copies, too.
    fallbacks: Mapping[str, BackupLocation]

    @property
    def deadline_seconds(self) -> float:
        """The time limit of each run."""
        return self.backups[PRIMARY].deadline_seconds


def plan_slot_runs(
    document: OpenBaoCluster, secrets: str, adjust: Callable[[RunSettings], RunSettings]
) -> SlotRuns:
    """Build the runs for each target, and apply `adjust` to their settings. Raises DocumentError."""

    def settings_for(task: Task | None, target: str) -> RunSettings:
        return adjust(settings_from_document(document_for_run(task, document, target), secrets))

    primary = settings_for(None, "")
    backup = document.spec.backup
    assert backup is not None  # noqa: S101 - otherwise `settings_for` would have raised
    backups = {PRIMARY: primary}
    for name in backup.fallback_names:
        backups[name] = replace(settings_for(None, name), fallback=name)
    copies = {
        secondary.name: CopyRun(
            settings=settings_for(Task.COPY, secondary.name),
            schedule=Schedule.parse(secondary.schedule, backup.time_zone) if secondary.schedule else None,
            spec=None if secondary in backup.secondary_targets else backup,
        )
        for secondary in backup.secondaries
    }
    return SlotRuns(backups, copies, fallback_locations(backup, primary.prefix, secrets))


def fallback_locations(backup: BackupSpec, prefix: str, secrets: str) -> dict[str, BackupLocation]:
    """Return the location of the cluster's folder, `prefix`, in each fallback target, by target name."""
    locations = {}
    for name in backup.fallback_names:
        target = backup.for_target(name).target
        folder = f"{secrets}/{target.credentials_secret}" if target.credentials_secret else ""
        locations[name] = BackupLocation(
            target=target, credentials=CredentialFiles(folder=folder), prefix=prefix
        )
    return locations


def settings_for_copy(settings: RunSettings, backup: BackupSpec, name: str, secrets: str) -> RunSettings:
    """Return the settings with the named target as the copy destination. Raises ConfigurationError."""
    return with_copy_destination(
        settings, backup, name, f"{secrets}/{backup.for_target(name).target.credentials_secret}"
    )
