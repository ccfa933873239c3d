"""Sample documents and the expected objects of their runs (`tests/data/manifests`, `restore-manifests`).

`python -m tests.adapters.kubernetes.manifests.expected` regenerates the expected files. Review them before
you commit them.
"""

from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import yaml
from msgspec.structs import replace
from tests.core.admission.lists import EVERYTHING

from bao_backup.adapters.kubernetes.api.job_options import JobOptions
from bao_backup.adapters.kubernetes.manifests import RunObjects, restore_objects, run_objects, task_objects
from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.catalog.names import (
    Task,
    backup_key,
    cluster_prefix,
    restore_run_name,
    run_name,
    short_id,
    task_run_name,
)
from bao_backup.core.documents.cluster import OpenBaoCluster, parse_cluster
from bao_backup.core.documents.maintenance import DrillServer, DrillUnseal, RestoreTestSpec
from bao_backup.core.documents.restore import OpenBaoRestore, parse_restore
from bao_backup.core.documents.status import StartRun
from bao_backup.core.documents.target import SecretName

FOLDER = Path(__file__).parents[3] / "data" / "manifests"
RESTORES = FOLDER.with_name("restore-manifests")
SLOT = datetime(2026, 11, 22, 2, 0, tzinfo=UTC)
OPTIONS = JobOptions(image="registry.example.com/bao-backup:0.1.0", allowlist=EVERYTHING)

#: The manager's options for each case, by the name of the case's files.
CASES: dict[str, JobOptions] = {
    "managed": OPTIONS,
    "role": OPTIONS,
    "ambient": OPTIONS,
    "service": JobOptions(
        image="bao-backup:test",
        image_pull_policy="Never",
        image_pull_secrets=("registry",),
        allowlist=EVERYTHING,
    ),
    "azure": OPTIONS,
    "everything": OPTIONS,
    "copies": OPTIONS,
    "openshift": replace(OPTIONS, openshift=True, audience="openshift"),
}
#: The manager's options for each restore case.
RESTORE_CASES: dict[str, JobOptions] = {
    "own": OPTIONS,
    "other": OPTIONS,
    "empty": OPTIONS,
    "bare": replace(OPTIONS, openshift=True),
    "volume": OPTIONS,
}
#: Cases of a manual backup whose first choice of name was taken.
MANUAL = {"role"}
#: Cases of a task other than a backup.
TASKS = {"copies": Task.COPY}


def run_of(document: OpenBaoCluster, trigger: Trigger = Trigger.SCHEDULED, number: int = 1) -> StartRun:
    """Return a run for `SLOT`, with the name and key that the core would give it."""
    backup = document.spec.backup
    assert backup is not None
    names = document.metadata
    prefix = cluster_prefix(backup.target.path_prefix, names.namespace, names.name)
    return StartRun(
        name=run_name(names.name, SLOT, number),
        key=backup_key(prefix, SLOT, short_id(document.identity, SLOT, number)),
        slot=SLOT,
        trigger=trigger,
        number=number,
    )


def document_of(case: str) -> OpenBaoCluster:
    """Return a case's document. As on Kubernetes, unknown fields are ignored."""
    return parse_cluster(yaml.safe_load((FOLDER / f"{case}.document.yaml").read_text()), strict=False)


def objects_of(case: str) -> RunObjects:
    """Build the run's objects for a case's document."""
    document = document_of(case)
    if case in TASKS:
        return task_objects(document, task_run_name(TASKS[case], document.metadata.name, SLOT), CASES[case])
    run = run_of(document, Trigger.MANUAL, 2) if case in MANUAL else run_of(document)
    return run_objects(document, run, CASES[case])


def drill_job(options: JobOptions = OPTIONS) -> dict[str, Any]:
    """Build the Job of a drill with unseal keys for the `managed` case."""
    document = document_of("managed")
    server = DrillServer(image="openbao/openbao:2.7.2")
    unseal = DrillUnseal(secret_ref=SecretName(name="drill-keys"))
    assert document.spec.backup is not None
    backup = replace(
        document.spec.backup, restore_test=RestoreTestSpec(schedule="@daily", server=server, unseal=unseal)
    )
    document = replace(document, spec=replace(document.spec, backup=backup))
    return task_objects(document, task_run_name(Task.DRILL, "prod", SLOT), options).job


def restore_of(case: str) -> tuple[OpenBaoRestore, OpenBaoCluster]:
    """Return the restore and the cluster of a restore case."""
    cluster, restore = yaml.safe_load_all((RESTORES / f"{case}.documents.yaml").read_text())
    return parse_restore(restore, strict=False), parse_cluster(cluster, strict=False)


def objects_of_restore(case: str) -> RunObjects:
    """Build the run's objects for a restore case."""
    restore, cluster = restore_of(case)
    return restore_objects(restore, cluster, restore_run_name(restore.metadata.name), RESTORE_CASES[case])


def made(objects: RunObjects) -> list[dict[str, Any]]:
    """Return the objects that the run has, in the order in which they are created."""
    return [each for each in objects if each is not None]


def expected(case: str, folder: Path = FOLDER) -> list[dict[str, Any]]:
    """Return the objects in a case's file of expected objects."""
    return list(yaml.safe_load_all((folder / f"{case}.objects.yaml").read_text()))


def main() -> None:
    """Write all expected files."""
    for case in CASES:
        _write(FOLDER / f"{case}.objects.yaml", objects_of(case))
    for case in RESTORE_CASES:
        _write(RESTORES / f"{case}.objects.yaml", objects_of_restore(case))


def _write(file: Path, objects: RunObjects) -> None:
    file.write_text(yaml.safe_dump_all(made(objects), sort_keys=False, width=1_000_000))


if __name__ == "__main__":
    main()
