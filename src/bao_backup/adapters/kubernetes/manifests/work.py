"""Describes the work of one Job, in the same form for backups, checks and restores."""

from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any, NamedTuple

from msgspec.structs import replace

from bao_backup.adapters.kubernetes.api import objects
from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.catalog.names import Task, task_of_run
from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.documents.backup import BackupSpec, JobTemplate
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.job_template import without_unused_mounts
from bao_backup.core.documents.restore import OpenBaoRestore
from bao_backup.core.documents.status import StartRun
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.base import InternalError
from bao_backup.core.reconcile.backup.due_run import get_slot_deadline
from bao_backup.core.reconcile.backup.run_status import retry_delay
from bao_backup.core.resolve.restore_job import restore_login, restore_template
from bao_backup.core.restore import settings as of_restore
from bao_backup.core.restore.settings import BackupLocation, RestoreSettings
from bao_backup.core.run import environment as of_backup
from bao_backup.core.run.settings import RunSettings
from bao_backup.core.run.tasks import build_task_command
from bao_backup.core.storage.settings import CredentialFiles

#: Values of the label `objects.BACKUP_TYPE`.
BACKUP_TYPES = {
    Trigger.SCHEDULED: "scheduled",
    Trigger.MANUAL: "manual",
    Trigger.PRE_UPGRADE: "pre-upgrade",
    Trigger.PRE_RESTORE: "pre-restore",
}
#: Extra time on the deadline of a task's Job, for pulling the image.
IMAGE_PULL_SECONDS = 300
_NO_SLOT = datetime(1970, 1, 1, tzinfo=UTC)


class MountedTarget(NamedTuple):
    """A target, with the credentials that the pod mounts."""

    #: Name of the volume with its credentials.
    volume: str
    target: Target
    credentials: CredentialFiles
    #: Whether the pod starts without its Secret.
    optional: bool = False


class DrillServerWork(NamedTuple):
    """The server that a drill's pod starts."""

    image: str
    #: The seccomp profile of the nodes that allows the server a network namespace of its own.
    seccomp_profile: str
    #: The container's resources; empty for the defaults.
    resources: Mapping[str, Any]
    #: The Secret with the seal's keys; empty: the server stays sealed.
    unseal_secret: str


class JobWork(NamedTuple):
    """Everything needed to build one Job and its supporting objects."""

    #: Owner of the objects, which are in its namespace.
    cluster: OpenBaoCluster
    #: `objects.BACKUP_COMPONENT` or `objects.RESTORE_COMPONENT`; also the command and the container's name.
    component: str
    #: The Job's name.
    name: str
    #: Additional labels for the Job and its pod.
    labels: Mapping[str, str]
    #: Annotations of the Job, which the manager reads. Labels are too short for long names.
    annotations: Mapping[str, str]
    #: Key of the backup's object; empty if the executor chooses it.
    key: str
    template: JobTemplate
    #: Empty: the manager's own image.
    image: str
    deadline_seconds: int
    environment: Mapping[str, str]
    bao: ServerAccess
    #: The Secret of the login. Empty if it needs none.
    login_secret: str
    targets: tuple[MountedTarget, ...]
    #: Targets of other runs with this component. They share the ServiceAccount and the NetworkPolicy.
    other_targets: tuple[Target, ...] = ()
    #: The file with the key that signs the backup, and its Secret; empty: it is not signed.
    signing_key: str = ""
    signing_secret: str = ""
    #: The program's command, with its options; empty: the component.
    command: tuple[str, ...] = ()
    #: Whether the pod gets credentials and certificates for connecting to the servers.
    connects_to_server: bool = True
    #: False if it connects without logging in, as a restore that initialises the servers does.
    logs_in: bool = True
    #: Only for drills and restores: the Secret with the identities that decrypt backups.
    identity_secret: str = ""
    #: Only for drills.
    drill: DrillServerWork | None = None

    @property
    def service_account_name(self) -> str:
        """The ServiceAccount of the pod."""
        return self.template.service_account_name or objects.service_account_name(
            self.cluster.metadata.name, self.component
        )


def build_backup_work(document: OpenBaoCluster, run: StartRun, settings: RunSettings) -> JobWork:
    """Describe the Job for a backup run. `settings` must have been built for that run."""
    backup = document.spec.backup
    if backup is None:
        raise InternalError("create the objects for a run", "the document has no spec.backup")
    if run.trigger is Trigger.SCHEDULED:
        retried_until = get_slot_deadline(document, run.slot) - retry_delay(run.number)
        settings = replace(settings, retried_until=retried_until)
    environment = of_backup.to_environment(settings)
    if settings.target.role_arn:
        environment["AWS_ROLE_ARN"] = settings.target.role_arn
        environment["AWS_WEB_IDENTITY_TOKEN_FILE"] = settings.credentials.role_token
    run_annotations = {
        objects.SLOT_ANNOTATION: _format_time(run.slot),
        objects.ATTEMPT_ANNOTATION: str(run.number),
    }
    if backup.fallback_names:
        run_annotations[objects.FALLBACK_ANNOTATION] = backup.fallback_names[0]
    return JobWork(
        cluster=document,
        component=objects.BACKUP_COMPONENT,
        name=run.name,
        labels={objects.BACKUP_TYPE: BACKUP_TYPES[run.trigger]},
        annotations=_common_annotations(document, run.key) | run_annotations,
        key=run.key,
        template=backup.job_template or JobTemplate(),
        image=backup.image,
        deadline_seconds=backup.active_deadline_seconds,
        environment=environment,
        bao=settings.bao,
        login_secret=_login_secret_name(document.login),
        targets=(MountedTarget("credentials", settings.target, settings.credentials),),
        other_targets=tuple(secondary.target for secondary in backup.secondaries),
        signing_key=settings.signing_key,
        signing_secret=backup.signing.secret_ref.name if backup.signing else "",
    )


def build_task_work(document: OpenBaoCluster, name: str, settings: RunSettings) -> JobWork:
    """Describe the Job for a task, such as a check or scrub. The run's `name` determines the task.

    The Job uses the same ServiceAccount as the cluster's backups.
    """
    task = task_of_run(name)
    backup = document.spec.backup
    if task is None or backup is None:
        raise InternalError(
            f"create the Job {name}", "the run is not a task, or the document has no spec.backup"
        )
    command = build_task_command(task, backup)
    run = StartRun(name=name, key="", slot=_NO_SLOT, trigger=Trigger.MANUAL, number=1)
    work = build_backup_work(document, run, settings)
    if settings.copies is not None:
        work = _with_copy_target(work, settings, settings.copies)
    return work._replace(
        labels={objects.BACKUP_TYPE: task.value},
        annotations=_common_annotations(document, ""),
        deadline_seconds=command.deadline_seconds + IMAGE_PULL_SECONDS,
        command=command.arguments,
        identity_secret=backup.drills.identity_secret if task is Task.DRILL and backup.drills else "",
        drill=_drill_server(backup) if task is Task.DRILL else None,
    )


def without_unused_volumes(work: JobWork, document: OpenBaoCluster) -> JobWork:
    """Remove the volumes that only other targets need, since an unavailable volume blocks the pod."""
    backup = document.spec.backup
    all_targets = [backup.target, *(secondary.target for secondary in backup.secondaries)] if backup else []
    used_targets = [mounted.target for mounted in work.targets]
    return work._replace(template=without_unused_mounts(work.template, used_targets, all_targets))


def _with_copy_target(work: JobWork, settings: RunSettings, copies: BackupLocation) -> JobWork:
    """Add a copy's second target, and remove the server access that a copy does not need.

    A copy may use two AWS roles, so they are passed in the settings rather than in `AWS_ROLE_ARN`.
    """
    return work._replace(
        environment=of_backup.to_environment(settings),
        targets=(*work.targets, MountedTarget("copy-credentials", copies.target, copies.credentials)),
        signing_key="",
        connects_to_server=False,
    )


def _drill_server(backup: BackupSpec) -> DrillServerWork | None:
    drills = backup.drills
    if drills is None or drills.server is None:
        return None
    return DrillServerWork(
        image=drills.server.image,
        seccomp_profile=drills.server.seccomp_profile,
        resources=drills.server.resources,
        unseal_secret=drills.unseal.secret_ref.name if drills.unseal else "",
    )


def build_restore_work(
    restore: OpenBaoRestore, cluster: OpenBaoCluster, name: str, settings: RestoreSettings
) -> JobWork:
    """Describe the Job `name` for a restore into `cluster`. `settings` must have been built for it.

    A restore may use two AWS roles, so they are passed in the settings rather than in `AWS_ROLE_ARN`.
    """
    locations = {"credentials": settings.source, "safety-credentials": settings.safety}
    targets = [
        MountedTarget(volume, location.target, location.credentials)
        for volume, location in locations.items()
        if location
    ]
    targets += (
        MountedTarget(
            f"fallback-{source.name}",
            source.location.target,
            source.location.credentials,
            optional=not source.fallback,
        )
        for source in settings.other_sources
        if source.is_mounted_in_job
    )
    backup = cluster.spec.backup
    restore_annotations = {
        objects.RESTORE_NAME: restore.metadata.name,
        objects.RESTORE_UID: restore.metadata.uid,
    }
    return JobWork(
        cluster=cluster,
        component=objects.RESTORE_COMPONENT,
        name=name,
        labels={},
        annotations=_common_annotations(cluster, settings.choice.key) | restore_annotations,
        key=settings.choice.key,
        template=restore_template(restore, cluster),
        image=restore.spec.image,
        deadline_seconds=restore.spec.active_deadline_seconds,
        environment=of_restore.to_environment(settings),
        bao=settings.bao,
        login_secret=_login_secret_name(restore_login(restore, cluster)),
        logs_in=not settings.initialize,
        targets=tuple(targets),
        identity_secret=restore.spec.identity_secret,
        signing_key=settings.signing_key,
        signing_secret=backup.signing.secret_ref.name if backup and backup.signing else "",
    )


def _common_annotations(cluster: OpenBaoCluster, key: str) -> dict[str, str]:
    key_annotation = {objects.KEY_ANNOTATION: key} if key else {}
    return key_annotation | {
        objects.CLUSTER_NAME: cluster.metadata.name,
        objects.CLUSTER_UID: cluster.metadata.uid,
    }


def _login_secret_name(login: Auth | None) -> str:
    return login.secret if login is not None else ""


def _format_time(moment: datetime) -> str:
    return moment.astimezone(UTC).replace(tzinfo=None).isoformat() + "Z"
