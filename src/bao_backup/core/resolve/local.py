"""Turns a document into the settings of a run on this machine, where Secrets are folders."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import NamedTuple

from bao_backup.core.catalog.names import Task
from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.secondary import PRIMARY
from bao_backup.core.errors.configuration import DocumentError, Problem
from bao_backup.core.resolve.run import (
    files_on_this_machine,
    missing_fields,
    run_settings,
    with_copies,
    with_copies_to,
    with_drills,
    with_reading_goal,
)
from bao_backup.core.run.settings import RunSettings
from bao_backup.core.run.tasks import document_for
from bao_backup.core.schedule.cron import Schedule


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


class CopyRun(NamedTuple):
    """The copy into one secondary target."""

    settings: RunSettings
    #: None: after every backup.
    schedule: Schedule | None
    #: Only for `spec.backup.copy`, whose `maxAge` is there.
    spec: BackupSpec | None


class SlotRuns(NamedTuple):
    """What one backup without a manager may do, by the name of the target."""

    #: The primary target, then the fallback targets.
    backups: Mapping[str, RunSettings]
    copies: Mapping[str, CopyRun]

    @property
    def deadline_seconds(self) -> float:
        """How long each of them may take."""
        return self.backups[PRIMARY].deadline_seconds


def runs_of_slot(
    document: OpenBaoCluster, secrets: str, adjust: Callable[[RunSettings], RunSettings]
) -> SlotRuns:
    """The runs for each target, with their settings adjusted. Raises as `settings_from_document`."""

    def settings(task: Task | None, target: str) -> RunSettings:
        return adjust(settings_from_document(document_for(task, document, target), secrets))

    first, backup = settings(None, ""), document.spec.backup
    assert backup is not None  # noqa: S101 - it has settings
    return SlotRuns(
        {PRIMARY: first} | {name: settings(None, name) for name in backup.fallback_names},
        {
            each.name: CopyRun(
                settings(Task.COPY, each.name),
                Schedule.parse(each.schedule, backup.time_zone) if each.schedule else None,
                None if each in backup.secondary_targets else backup,
            )
            for each in backup.secondaries
        },
    )


def settings_of_copy(settings: RunSettings, backup: BackupSpec, name: str, secrets: str) -> RunSettings:
    """The settings with this target of the document as the place for copies. Raises ConfigurationError."""
    return with_copies_to(settings, backup, name, f"{secrets}/{backup.at(name).target.credentials_secret}")
