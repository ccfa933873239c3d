"""Plans a production set-up from the user's answers, and carries the plan out.

No record of progress is kept. Each step keeps what exists, and the host's document is written last, so the
same command continues after any failure.
"""

import os
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from bao_backup.adapters.new_file import NewFiles
from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.notify.receivers import RECEIVERS_SECRET
from bao_backup.core.policies.request import Purpose
from bao_backup.core.setup import layout
from bao_backup.core.setup.addresses import missing_from
from bao_backup.core.setup.differences import further_secrets
from bao_backup.core.setup.document import (
    Fields,
    backup_spec,
    cron_jobs,
    production_document,
)
from bao_backup.core.setup.logins import AppRole, define_role
from bao_backup.core.setup.scheduler import JobEnvironment, crontab, systemd_unit
from bao_backup.core.setup.store_script import StoreScript, store_script
from bao_backup.executor.setup.cluster import Cluster, ServerChange, issue_login, plan_roles
from bao_backup.executor.setup.document_text import format_document
from bao_backup.executor.setup.host import find_drill_program, is_closed_to_service, own_command
from bao_backup.executor.setup.identities import ensure_identity
from bao_backup.executor.setup.record import write_record
from bao_backup.executor.setup.safe import (
    SavedSetup,
    check_cluster_of_backups,
    check_cluster_of_safe,
    read_role_prefix,
)
from bao_backup.executor.setup.safe_content import (
    SafeSource,
    ca_and_receivers,
    connection_fields,
    read_last_update,
    safe_content,
)
from bao_backup.executor.setup.store import ExistingBackups
from bao_backup.executor.setup.variables import find_ca_variables, find_proxy_variables
from bao_backup.host.ownership import describe_os_error
from bao_backup.host.paths import exists

_PUBLIC = 0o644
_STORE_SECRETS = {Purpose.BACKUP: layout.STORE, Purpose.PRUNE: layout.STORE_PRUNE}


class Layout(NamedTuple):
    """The absolute paths that the user chose."""

    document: Path
    safe: Path

    @property
    def folder(self) -> Path:
        """The folder of the host's files."""
        return self.document.parent

    @property
    def secrets(self) -> Path:
        """The folder of the host's Secrets."""
        return self.folder / layout.SECRETS


@dataclass(frozen=True)
class Offsite:
    """A secondary target that the set-up gives keys and a script."""

    name: str
    #: With the primary target's prefix.
    target: Target
    credentials: Mapping[str, str] = field(repr=False)
    #: None: the store denies access.
    existing: ExistingBackups | None


@dataclass(frozen=True)
class Answers:
    """What the user chose, tested as far as that changes nothing."""

    layout: Layout
    #: None: the safe is new.
    saved: SavedSetup | None
    cluster: Cluster
    #: NAMESPACE/NAME
    name: str
    #: A document with the name, the schedule, the target and the retention.
    base: Fields
    target: Target
    #: None: the store denies access.
    existing: ExistingBackups | None
    role_prefix: str
    #: The credentials of the store's users. Without keys there is one user, and it has none.
    users: Mapping[Purpose, Mapping[str, str]] = field(repr=False)
    offsite: Offsite | None
    receivers: Mapping[str, str] = field(repr=False)

    @property
    def targets(self) -> list[Target]:
        """All targets of the document, the primary one first."""
        backup = backup_spec(self.base)
        return [backup.for_target(name).target for name in backup.target_names]

    @property
    def new_folders(self) -> list[Path]:
        """The folder targets to create. One that a safe names and is missing may be an unmounted disk."""
        folders = [Path(target.path) for target in self.targets if target.path and self.saved is None]
        return [folder for folder in folders if not exists(folder)]

    @property
    def listings(self) -> list[ExistingBackups | None]:
        """What the primary and the offsite target have. None: that store denies access."""
        return [self.existing, self.offsite.existing] if self.offsite else [self.existing]

    @property
    def takes_over_backups(self) -> bool:
        """Whether a new set-up would share a folder with the backups of an earlier one."""
        return self.saved is None and any(existing and existing.number for existing in self.listings)


@dataclass(frozen=True)
class Plan:
    """All that `apply` will do."""

    answers: Answers
    document: Fields
    server_changes: list[ServerChange]
    #: The role of each login, by the folder of its Secret.
    logins: Mapping[Path, AppRole]
    #: The scripts that grant the stores' permissions, by their file names.
    scripts: Mapping[str, StoreScript]
    drill_program: str | None
    #: The names of the shell's proxy variables, if the jobs need them.
    proxy_variables: tuple[str, ...]
    #: The servers that the safe does not name.
    other_addresses: tuple[str, ...]
    #: The safe's recipients that new backups lose: above all, the lost host's drill identity.
    dropped_recipients: tuple[str, ...]
    #: The role for backups under the safe's prefix. A lost host may have used it instead of this host's.
    former_role: AppRole
    identities: NewFiles
    safe_files: NewFiles
    files: NewFiles

    @property
    def further_secrets(self) -> list[Path]:
        """The folders of the document's further Secrets, which the user provides."""
        return [self.answers.layout.secrets / name for name in further_secrets(self.document)]


def plan_setup(answers: Answers, now: datetime) -> Plan:
    """Build the plan, and change nothing. Raises ConfigurationError for whatever is in its way."""
    _check_same_cluster(answers)
    paths, saved = answers.layout, answers.saved
    identities = NewFiles()
    recipients = (
        ensure_identity(paths.safe / layout.SAFE_IDENTITY, identities),
        ensure_identity(paths.folder / layout.DRILL_IDENTITY_FILE, identities),
    )
    connection = answers.cluster.connection
    other_addresses = missing_from(saved.connection.addresses, connection.addresses) if saved else ()
    if saved and not other_addresses:  # a node that is down today keeps its place
        connection = replace(connection, addresses=saved.connection.addresses)
    drill_program = find_drill_program(answers.cluster.leader)
    content = production_document(
        answers.base,
        connection_fields(connection),
        recipients,
        has_keys=bool(answers.users[Purpose.BACKUP]),
        can_drill=drill_program is not None,
    )
    document = parse_cluster(content, strict=True)
    scripts = {layout.STORE_SCRIPT: store_script(document, answers.users)}
    if offsite := answers.offsite:
        users = {Purpose.COPY: offsite.credentials}
        scripts[layout.OFFSITE_SCRIPT] = store_script(document, users, offsite.name)
    logins = {paths.secrets / layout.LOGIN: define_role(document, Purpose.BACKUP, answers.role_prefix)}
    safe_files, files = NewFiles(), NewFiles()
    if saved is None:
        restore_login = paths.safe / layout.SECRETS / layout.RESTORE_LOGIN
        logins[restore_login] = define_role(document, Purpose.RESTORE, answers.role_prefix)
        identities.add(paths.safe / layout.SAFE_CLUSTER_ID, f"{answers.cluster.leader.cluster_id}\n")
        _add_safe(safe_files, answers, content, recipients[0], now)
    proxy_variables = find_proxy_variables(answers.targets, answers.receivers.values())
    environment = _job_environment(drill_program, needs_proxy=bool(proxy_variables))
    _add_host(files, answers, content, scripts, environment)
    return Plan(
        answers=answers,
        document=content,
        server_changes=plan_roles(answers.cluster.administration, list(logins.values())),
        logins=logins,
        scripts=scripts,
        drill_program=drill_program,
        proxy_variables=proxy_variables,
        other_addresses=other_addresses,
        dropped_recipients=tuple(sorted(set(saved.recipients) - set(recipients))) if saved else (),
        former_role=define_role(document, Purpose.BACKUP, read_role_prefix(paths.safe)),
        identities=identities,
        safe_files=safe_files,
        files=files,
    )


def apply(plan: Plan) -> None:
    """Carry out the plan. The first files show that both folders are writable, before the server changes."""
    answers = plan.answers
    # Not by `NewFiles`, which would share a safe beside the document with the service.
    _make_folder(answers.layout.safe, 0o700)
    for folder in answers.new_folders:
        _make_folder(folder, 0o750)
    plan.identities.write()
    for change in plan.server_changes:
        answers.cluster.administration.write(change.path, change.body)
    for folder, role in plan.logins.items():
        issue_login(answers.cluster, role, folder)
    plan.safe_files.write()
    write_record(answers.layout.safe, answers.layout.document)
    plan.files.write()


def _make_folder(folder: Path, mode: int) -> None:
    try:
        folder.mkdir(mode, parents=True, exist_ok=True)
    except OSError as error:
        hint = "run the command as root, or choose another folder"
        raise ConfigurationError(f"create {folder}", describe_os_error(error), hint=hint) from error


def _check_same_cluster(answers: Answers) -> None:
    """Refuse a server that would take another cluster's place in the safe or in the target."""
    cluster_id = answers.cluster.leader.cluster_id
    if check_cluster_of_safe(answers.layout.safe, cluster_id) and answers.saved:
        return
    check_cluster_of_backups(answers.existing, cluster_id, is_used=answers.saved is not None)


def _add_safe(files: NewFiles, answers: Answers, document: Fields, recipient: str, now: datetime) -> None:
    credentials = {PRIMARY: answers.users[Purpose.BACKUP]}
    if answers.offsite:
        credentials[answers.offsite.name] = answers.offsite.credentials
    source = SafeSource(
        name=answers.name,
        cluster=answers.cluster,
        connection=answers.cluster.connection,
        file=answers.layout.document,
        document=document,
        text=format_document(document),
        credentials=credentials,
        receivers=answers.receivers,
        recipient=recipient,
        role_prefix=answers.role_prefix,
    )
    safe = answers.layout.safe
    for name, text in safe_content(source, read_last_update(safe, now), now).items():
        files.add(safe / name, text)


def _job_environment(drill_program: str | None, *, needs_proxy: bool) -> JobEnvironment:
    """Pass on what the shell had. A CA that the service cannot read would take the system's place."""
    cas = find_ca_variables().items()
    return JobEnvironment(
        path=[os.path.dirname(drill_program)] if drill_program else [],
        variables=[f"{name}={path}" for name, path in cas if not is_closed_to_service(path)],
        needs_proxy=needs_proxy,
    )


def _add_host(
    files: NewFiles,
    answers: Answers,
    document: Fields,
    scripts: Mapping[str, StoreScript],
    environment: JobEnvironment,
) -> None:
    """Add the host's files. The document comes last, and marks the set-up as finished."""
    paths = answers.layout
    for name, text in ca_and_receivers(answers.cluster.connection, answers.receivers).items():
        files.add(paths.folder / name, text)
    for purpose, credentials in answers.users.items():
        files.add_secret(paths.secrets / _STORE_SECRETS[purpose], credentials)
    if offsite := answers.offsite:
        files.add_secret(paths.secrets / offsite.target.credentials_secret, offsite.credentials)
    files.add(paths.secrets / ".gitignore", "*\n")
    for name, script in scripts.items():
        files.add(paths.folder / name, script.text, 0o700)
    program, config = own_command(), str(paths.document)
    writable = [target.path for target in answers.targets if target.path]
    unit = systemd_unit(program, config, writable=writable, environment=environment)
    files.add(paths.folder / layout.UNIT, unit, _PUBLIC)
    receivers = str(paths.secrets / RECEIVERS_SECRET) if answers.receivers else None
    jobs = cron_jobs(document["spec"]["backup"])
    lines = crontab(program, config, jobs, notify_folder=receivers, environment=environment)
    files.add(paths.folder / layout.CRONTAB, lines, _PUBLIC)
    files.add(paths.document, format_document(document), _PUBLIC)
