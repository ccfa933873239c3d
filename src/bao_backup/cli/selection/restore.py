"""Builds the settings of a restore from options, and from a document if there is one."""

import dataclasses
import os
from datetime import UTC, datetime, timedelta
from pathlib import Path

from msgspec.structs import replace

from bao_backup.cli.printed_commands import standby_hint
from bao_backup.cli.selection.cluster import (
    ClusterSelection,
    open_document,
    resolve_secrets_folder,
    split_cluster_name,
)
from bao_backup.cli.selection.encryption import reject_encrypt_to, with_environment_recipients
from bao_backup.cli.selection.server_options import (
    ServerOptions,
    client_certificate_files,
    select_connection,
    select_server,
)
from bao_backup.cli.selection.stored_file import key_of_file
from bao_backup.cli.selection.target import OpenTarget, open_target, readable_signing_file, select_backups
from bao_backup.cli.selection.target_root import resolve_target_root
from bao_backup.core import shell
from bao_backup.core.catalog.name_matching import parse_backup_path, qualify_key
from bao_backup.core.catalog.names import cluster_prefix, folder_of, parse_key
from bao_backup.core.catalog.selection import parse_moment
from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.backup_url import matches_target, other_store_error
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.documents.target import Target
from bao_backup.core.documents.target_url import format_target_url, parse_target_url
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import ObjectNotFoundError
from bao_backup.core.resolve.local import settings_for_copy, settings_from_document
from bao_backup.core.resolve.overrides import override_server
from bao_backup.core.restore.backup_choice import normalize_latest_key
from bao_backup.core.restore.settings import (
    DEFAULT_DEADLINE,
    BackupChoice,
    BackupLocation,
    OtherSource,
    OwnBackups,
    RestoreSettings,
    fallback_locations,
)
from bao_backup.core.run.settings import RunSettings
from bao_backup.core.run.tasks import document_for_target
from bao_backup.core.schedule.duration import parse_duration
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.core.server.connection import parse_address
from bao_backup.host.file_names import absolute_or_empty
from bao_backup.terminal.confirm import is_terminal
from bao_backup.wiring import read_trusted_keys

DOING = "restore a backup"
#: The name of the cluster if neither a document nor a store has one.
UNNAMED_CLUSTER = "default/unnamed"
#: The name of the token's source in error messages.
_TOKEN_FILE_OPTION = "--token-file"  # noqa: S105 - the name of an option
#: The same bounds as `spec.activeDeadlineSeconds` of an OpenBaoRestore.
MIN_DEADLINE = timedelta(seconds=10)
MAX_DEADLINE = timedelta(days=7)


@dataclasses.dataclass(frozen=True)
class RestoreChoice:
    """The backup, the servers and the options of a restore, from the command line."""

    key: str = ""
    latest: bool = False
    before: str = ""
    file: Path | None = None
    #: URLs of the servers, instead of those in the document.
    to: tuple[str, ...] = ()
    ca_file: Path | None = None
    server_name: str = ""
    allow_insecure: bool = False
    token_file: Path | None = None
    #: The environment variable with the token, if there is no token file.
    token_variable: str = ""
    #: The program that prints the token, if neither a file nor a variable has it.
    token_helper: str = ""
    force: bool = False
    accept_other_keys: bool = False
    follow_leader: bool = False
    safety: bool = True
    #: A Go duration, such as "12h". Empty: the default.
    deadline: str = ""
    sha256: str = ""
    version: str = ""
    cluster_id: str = ""
    #: On Kubernetes: the Secret with the identities.
    identity_secret: str = ""
    #: Whether the servers are new, and the restore initialises one.
    initialize: bool = False
    #: With `initialize`: the files and folders with the backup's unseal keys, or "-".
    unseal_keys: tuple[str, ...] = ()


def build_restore_settings(source: ClusterSelection, choice: RestoreChoice) -> RestoreSettings:
    """Build the settings of the restore.

    Raises ConfigurationError for options that are incomplete or contradict each other, and the errors of
    the store if the cluster must be found in a target.
    """
    check_choice(choice)
    if choice.identity_secret:
        raise ConfigurationError(DOING, "--identity-secret needs --kubernetes", hint="give --identity FILE")
    if source.trusted_keys and choice.file is not None:
        hint = "give the file's digest with --expect-sha256 instead"
        raise ConfigurationError(
            DOING, "--trusted-key needs a stored backup: a file has no signature", hint=hint
        )
    if source.config is not None and not is_without_document(source):
        reject_encrypt_to(source)
        settings = _settings_with_document(source, source.config, choice)
    else:
        settings = _settings_without_document(with_environment_recipients(source), choice)
    return replace(settings, identities=tuple(map(str, source.identity_files)), initialize=choice.initialize)


def is_without_document(source: ClusterSelection) -> bool:
    """Whether the restore is configured by options alone, without a cluster document.

    A document that is named only by BAO_BACKUP_CONFIG, and not by --config, is ignored if --target is given.
    """
    return source.config is None or (source.target is not None and not source.config_is_explicit)


def with_resolved_target(source: ClusterSelection, settings: RestoreSettings) -> ClusterSelection:
    """Return `source` with the path prefix that the restore really uses, which printed commands need."""
    if source.target is None or settings.source is None:
        return source
    target = settings.source.target
    if target.path_prefix == parse_target_url(source.target).path_prefix:
        return source
    return dataclasses.replace(source, target=format_target_url(target))


def with_server_from_environment(
    source: ClusterSelection, choice: RestoreChoice, *, no_login_hint: str = ""
) -> RestoreChoice:
    """Return `choice` with the server and token that the `bao` command would use in this shell.

    If the restore uses a document, `choice` is returned unchanged. `bao-backup backup` follows the same rule.

    Raises ConfigurationError for an invalid address or a missing token. In the latter case, `no_login_hint`
    is added to the hint.
    """
    if not is_without_document(source):
        return choice
    options = ServerOptions(choice.to, choice.ca_file, choice.server_name, choice.token_file)
    if choice.initialize:  # it needs no login
        return _with_connection(choice, select_connection(options, os.environ))
    selected = select_server(options, os.environ, Path.home(), no_login_hint=no_login_hint)
    if selected is None:
        return choice
    server = selected.settings
    return dataclasses.replace(
        _with_connection(choice, server.connection),
        token_file=Path(server.auth.file) if server.auth.file else None,
        token_variable=server.token_variable,
        token_helper=server.token_helper,
    )


def _with_connection(choice: RestoreChoice, connection: ConnectionSpec) -> RestoreChoice:
    return dataclasses.replace(
        choice,
        to=connection.addresses,
        ca_file=Path(connection.ca_file) if connection.ca_file else None,
        server_name=connection.server_name,
    )


def check_choice(choice: RestoreChoice) -> None:
    """Raise ConfigurationError unless exactly one backup is selected and the addresses are valid."""
    selectors = {
        "--key": choice.key,
        "--latest": choice.latest,
        "--before": choice.before,
        "--from": choice.file,
    }
    names = [name for name, value in selectors.items() if value]
    if len(names) != 1:
        actual = f"{' and '.join(names)} are given" if names else "none is given"
        why = f"exactly one of --key, --latest, --before and --from must select the backup, and {actual}"
        raise ConfigurationError(DOING, why, hint="give one of them, or only an ID, a file or latest")
    for address in choice.to:
        parse_address(address)
    parse_restore_deadline(choice)
    _check_init_options(choice)


def check_can_confirm(*, yes: bool, dry_run: bool) -> None:
    """Raise ConfigurationError if the restore needs a confirmation that nobody can give."""
    if not (yes or dry_run or is_terminal()):
        hint = "confirm with --yes, or see what would happen with --dry-run"
        raise ConfigurationError(DOING, "there is no terminal to ask for confirmation", hint=hint)


def _check_init_options(choice: RestoreChoice) -> None:
    if choice.unseal_keys and not choice.initialize:
        hint = "add --init if the servers are new; otherwise omit --unseal-keys"
        raise ConfigurationError(DOING, "--unseal-keys needs --init", hint=hint)
    running_server_options = {
        "--token-file": choice.token_file,
        "--accept-other-keys": choice.accept_other_keys,
        "--follow-leader": choice.follow_leader,
    }
    if choice.initialize and (names := [name for name, value in running_server_options.items() if value]):
        why = f"--init is for new servers, which have no login, keys or leader, and {names[0]} is given"
        raise ConfigurationError(DOING, why, hint=f"omit {names[0]}")


def parse_restore_deadline(choice: RestoreChoice) -> timedelta:
    """Return the restore's time limit, from --deadline or the default. Raises ConfigurationError."""
    if not choice.deadline:
        return timedelta(seconds=DEFAULT_DEADLINE)
    deadline = parse_duration(choice.deadline)
    if not MIN_DEADLINE <= deadline <= MAX_DEADLINE:
        why = f"--deadline {choice.deadline} is not between 10s and 168h"
        raise ConfigurationError(DOING, why, hint="give a duration in this range")
    return deadline


def resolve_restore_key(typed: str, target: Target, prefix: str, spec: BackupSpec | None) -> str:
    """Convert the backup name that the user typed to a key in `target`.

    Raises ConfigurationError for a URL in another store. If one of the targets in `spec` matches that URL,
    the error suggests it.
    """
    if matches_target(typed, prefix, target):
        return qualify_key(prefix, typed)
    targets = {name: spec.for_target(name).target for name in spec.target_names} if spec else {}
    matching = [name for name, other in targets.items() if matches_target(typed, prefix, other)]
    hint = f"give --target-name {shell.quote(matching[0])}" if matching else ""
    raise other_store_error(typed, prefix, target, hint)


def _backup_choice(
    choice: RestoreChoice, location: BackupLocation | None, spec: BackupSpec | None = None
) -> BackupChoice:
    prefix = "" if location is None else location.prefix
    before = parse_moment(choice.before, datetime.now(UTC)) if choice.before else None
    key = ""
    if choice.key:
        key = (
            resolve_restore_key(choice.key, location.target, prefix, spec)
            if location
            else qualify_key(prefix, choice.key)
        )
    backup_choice = BackupChoice(
        key=key,
        latest=choice.latest,
        before=before,
        file=str(choice.file) if choice.file is not None else "",
        sha256=choice.sha256.lower().removeprefix("sha256:"),
        version=choice.version,
        cluster_id=choice.cluster_id,
    )
    return normalize_latest_key(backup_choice, prefix)


def _with_stored_file(settings: RestoreSettings, *locations: BackupLocation | None) -> RestoreSettings:
    """If the file to restore is a backup in one of these locations' targets, select that copy by its key."""
    for location in filter(None, locations):
        if key := key_of_file(settings.choice.file, location.target):
            choice = replace(settings.choice, file="", key=key)
            return replace(settings, choice=choice, source=location, other_sources=())
    return settings


# --- with a document ---------------------------------------------------------------------------


def _settings_with_document(source: ClusterSelection, config: Path, choice: RestoreChoice) -> RestoreSettings:
    """Build the settings from the document's servers, login and target, unless options override them."""
    with open_document(config, source.cluster) as original:
        document = _apply_server_options(document_for_target(original, source.target_name), choice)
        secrets = resolve_secrets_folder(config, source.secrets)
        run = settings_from_document(document, secrets)
        former_addresses = _former_addresses(original, secrets, choice)
        primary = (
            settings_from_document(_apply_server_options(original, choice), secrets)
            if source.target_name
            else run
        )
    own_location = BackupLocation(target=run.target, credentials=run.credentials, prefix=run.prefix)
    primary_location = BackupLocation(
        target=primary.target, credentials=primary.credentials, prefix=primary.prefix
    )
    location = own_location
    if source.target is not None:
        if choice.file is not None:
            raise ConfigurationError(DOING, "--from and --target both name a backup", hint="omit one of them")
        selection = dataclasses.replace(source.without_config(), cluster=f"{run.namespace}/{run.name}")
        # A full key may be another cluster's, wherever the target points.
        if "/" not in choice.key:
            selection = resolve_target_root(selection)
        location = _cluster_location(open_target(selection), run.namespace, run.name)
    elif source.credentials is not None:
        hint = "give --target URL; with --config, use credentialsSecretRef in the document instead"
        raise ConfigurationError(DOING, "--credentials needs --target", hint=hint)
    uses_secondaries = location is own_location and not source.target_name
    others = _other_sources(original, primary, secrets)
    settings = RestoreSettings(
        namespace=run.namespace,
        name=run.name,
        uid=run.uid,
        bao=_restore_access(document, run, choice),
        choice=_backup_choice(choice, location, original.spec.backup),
        source=None if choice.file is not None else location,
        other_sources=_other_sources(document, run, secrets) if uses_secondaries else (),
        force=choice.force,
        accept_other_keys=choice.accept_other_keys,
        follow_leader=choice.follow_leader,
        former_addresses=former_addresses,
        safety=own_location if choice.safety else None,
        signing_key=readable_signing_file(run) if choice.safety else "",
        own=OwnBackups(
            location=primary_location,
            drop_percent=primary.inventory_drop_percent,
            signing_key=readable_signing_file(primary),
            fallbacks=fallback_locations(others),
            named=own_location if source.target_name else None,
        ),
        trusted_keys=read_trusted_keys(source.trusted_keys) or run.trusted_keys,
        schedule=_arrival_schedule(original, source.target_name) if location is own_location else None,
        deadline_seconds=parse_restore_deadline(choice).total_seconds(),
    )
    return _with_stored_file(settings, primary_location, *(other.location for other in others))


def _arrival_schedule(document: OpenBaoCluster, target_name: str | None) -> tuple[str, str] | None:
    """Return the schedule on which backups arrive in the named or the primary target, and its time zone."""
    backup = document.spec.backup
    if backup is None:
        return None
    return backup.arrival_schedule(target_name or PRIMARY, datetime.now(UTC)), backup.time_zone


def load_server_access(source: ClusterSelection, config: Path, choice: RestoreChoice) -> ServerAccess:
    """Load the document's servers and restore login, with the command-line overrides applied."""
    with open_document(config, source.cluster) as original:
        document = _apply_server_options(original, choice)
        run = settings_from_document(document, resolve_secrets_folder(config, source.secrets))
    return _restore_access(document, run, choice)


def _former_addresses(document: OpenBaoCluster, secrets: str, choice: RestoreChoice) -> tuple[str, ...]:
    """Return the document's addresses that --to replaces. Empty without --init."""
    if not (choice.initialize and choice.to) or document.spec.connection is None:
        return ()
    addresses = settings_from_document(document, secrets).bao.connection.addresses
    new_addresses = {parse_address(address).canonical for address in choice.to}
    return tuple(address for address in addresses if parse_address(address).canonical not in new_addresses)


def _other_sources(document: OpenBaoCluster, run: RunSettings, secrets: str) -> tuple[OtherSource, ...]:
    """Return the document's secondary targets as further sources of the backup."""
    backup = document.spec.backup
    if backup is None:
        return ()
    sources = []
    for secondary in backup.secondaries:
        location = settings_for_copy(run, backup, secondary.name, secrets).copies
        if location:
            sources.append(
                OtherSource(
                    name=secondary.name,
                    location=location,
                    fallback=secondary.fallback,
                    keeps_everything=secondary.retention is None,
                )
            )
    return tuple(sources)


def _apply_server_options(document: OpenBaoCluster, choice: RestoreChoice) -> OpenBaoCluster:
    """Replace the document's servers and login by those of the options."""
    overrides = ConnectionSpec(
        addresses=choice.to,
        ca_file=absolute_or_empty(choice.ca_file),
        server_name=choice.server_name,
        allow_insecure=choice.allow_insecure,
    )
    return override_server(document, overrides, absolute_or_empty(choice.token_file))


def _restore_access(document: OpenBaoCluster, run: RunSettings, choice: RestoreChoice) -> ServerAccess:
    """Return the connection and login for a restore, derived from those of the backup settings `run`.

    --token-file takes precedence. Otherwise, a JWT login uses `spec.restore.jwtAuthRole` if it is set.
    """
    role = document.spec.restore.jwt_auth_role
    access = replace(run.bao, standby_hint=standby_hint("--to")) if choice.to else run.bao
    if choice.token_file is not None:
        return replace(access, login_source=_TOKEN_FILE_OPTION)
    if role and access.auth.method is AuthMethod.JWT:
        return replace(access, auth=replace(access.auth, role=role))
    return access


# --- without a document ------------------------------------------------------------------------


def _settings_without_document(source: ClusterSelection, choice: RestoreChoice) -> RestoreSettings:
    """Build the settings from options alone: a target or a file, and the server's address."""
    missing = [] if choice.to else ["--to URL or BAO_ADDR"]
    if source.target is None and choice.file is None:
        missing = ["--config FILE, or --target URL", *missing]
    if missing:
        why = f"without a document, {' and '.join(missing)} must be given"
        raise ConfigurationError(DOING, why, hint="give the missing options, or --config FILE")
    location, namespace, name = _locate_cluster(source, choice)
    if location is None and choice.safety:
        hint = "give --target URL and --cluster NAME to store it, or --no-safety-backup to skip it"
        raise ConfigurationError(DOING, "there is no target for the safety backup", hint=hint)
    settings = RestoreSettings(
        namespace=namespace,
        name=name,
        bao=_access_from_options(choice),
        choice=_backup_choice(choice, location),
        source=None if choice.file is not None else location,
        force=choice.force,
        accept_other_keys=choice.accept_other_keys,
        follow_leader=choice.follow_leader,
        safety=location if choice.safety else None,
        trusted_keys=read_trusted_keys(source.trusted_keys),
        deadline_seconds=parse_restore_deadline(choice).total_seconds(),
    )
    return _with_stored_file(settings, location)


def _access_from_options(choice: RestoreChoice) -> ServerAccess:
    token = absolute_or_empty(choice.token_file)
    certificate, key = client_certificate_files(os.environ)
    return ServerAccess(
        connection=ConnectionSpec(
            addresses=choice.to,
            ca_file=absolute_or_empty(choice.ca_file),
            client_cert_file=certificate,
            client_key_file=key,
            server_name=choice.server_name,
            allow_insecure=choice.allow_insecure,
        ),
        auth=Auth(method=AuthMethod.TOKEN, file=token),
        token_variable=choice.token_variable,
        token_helper=choice.token_helper,
        login_source=choice.token_variable or choice.token_helper or _TOKEN_FILE_OPTION,
        standby_hint=standby_hint("--to"),
        from_shell=True,
    )


def _locate_cluster(
    source: ClusterSelection, choice: RestoreChoice
) -> tuple[BackupLocation | None, str, str]:
    """Return the cluster's folder in the target (None without a target), its namespace and its name.

    A complete key names its cluster, so the store need not be searched.
    """
    cluster = source.cluster or ""
    if source.target is None:
        if source.credentials is not None:
            raise ConfigurationError(DOING, "--credentials needs --target", hint="give --target URL")
        return None, *split_cluster_name(cluster or UNNAMED_CLUSTER)
    if "/" in choice.key.strip("/") or (choice.file is not None and cluster):
        namespace, name = split_cluster_name(
            cluster or _cluster_from_key(parse_backup_path(choice.key) or choice.key)
        )
        resolved = resolve_target_root(
            dataclasses.replace(source, cluster=f"{namespace}/{name}"), writes=True
        )
        target = open_target(resolved.without_config())
        location = _cluster_location(target, namespace, name)
        key = key_of_file(str(choice.file), target.target) if choice.file else choice.key
        return _with_prefix_of_key(location, key or "", f"{namespace}/{name}"), namespace, name
    try:
        selected = select_backups(source.without_config(), key=choice.key)
    except ObjectNotFoundError as error:
        if choice.file is None:
            raise
        hint = (
            "for the safety backup, give --cluster NAME, and a --target that no other backup tool uses; "
            f"if this target should have backups already: {error.hint}"
        )
        raise type(error)(error.doing, error.why, hint=hint, details=error.details) from error
    return (
        _cluster_location(selected.target, selected.namespace, selected.name),
        selected.namespace,
        selected.name,
    )


def _with_prefix_of_key(location: BackupLocation, key: str, cluster: str) -> BackupLocation:
    """Return the key's own folder, if the key names a longer path prefix than the target does.

    The cluster's backups are in that folder, so its safety backup belongs there, too.
    """
    folder = folder_of(key)
    path_prefix = folder.removesuffix(f"/{cluster}")
    is_below_target = f"{path_prefix}/".startswith(location.prefix.removesuffix(cluster))
    is_url_or_path = "://" in key or key.startswith("/")
    if path_prefix == folder or is_url_or_path or not is_below_target:
        return location
    return replace(location, target=replace(location.target, path_prefix=path_prefix), prefix=folder)


def _cluster_from_key(key: str) -> str:
    """Extract "namespace/name" from a complete key. Raises ConfigurationError if it has none."""
    folder = key.rpartition("/")[0]
    if parse_key(key, folder) is None or "/" not in folder:
        hint = (
            "bao-backup list --all-clusters shows the keys; or name the cluster to overwrite with --cluster"
        )
        raise ConfigurationError(DOING, f"the key {key!r} does not name a cluster", hint=hint)
    return "/".join(folder.split("/")[-2:])


def _cluster_location(target: OpenTarget, namespace: str, name: str) -> BackupLocation:
    return BackupLocation(
        target=target.target,
        credentials=target.credentials,
        prefix=cluster_prefix(target.path_prefix, namespace, name),
    )
