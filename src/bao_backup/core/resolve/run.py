"""Turns a document into the settings of a run, given the paths of its Secrets' files.

The settings reuse the document's structs, with file paths in place of Secret references.
"""

import re

from msgspec.structs import asdict, replace

from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.connection import CaSecret, ConnectionSpec
from bao_backup.core.documents.maintenance import DrillServer
from bao_backup.core.documents.secondary_targets import COPY, PRIMARY
from bao_backup.core.documents.signing import SIGNING_KEY
from bao_backup.core.errors.configuration import DocumentError, Problem
from bao_backup.core.restore.settings import BackupLocation
from bao_backup.core.run.settings import (
    DEFAULT_CA_FILE,
    DEFAULT_JWT_FILE,
    DEFAULT_TOKEN_FOLDER,
    DrillSettings,
    ExpectedRetention,
    RunSettings,
    SecondaryRules,
)
from bao_backup.core.schedule.duration import parse_duration
from bao_backup.core.server.auth_methods import AuthMethod, CredentialKind
from bao_backup.core.server.connection import CERTIFICATE_KEY, PRIVATE_KEY
from bao_backup.core.storage.settings import CredentialFiles
from bao_backup.core.values import Value
from bao_backup.core.verify.scrub import VerifyObjective

#: The port of servers in a cluster that an operator manages.
OPENBAO_PORT = 8200
#: The run's own deadline ends this many seconds before the external one.
DEADLINE_MARGIN_SECONDS = 60


class SecretFiles(Value, frozen=True, kw_only=True):
    """The paths of a document's Secrets. A path is unused if the document does not name that Secret."""

    #: The file with the CA of the servers.
    ca: str
    #: The file with the token for the servers.
    token: str
    #: The folders of the other Secrets.
    client_certificate: str
    login: str
    storage: str
    signing: str
    unseal: str
    identity: str
    copies: str


#: The paths in a pod. They match those in the OpenBao operator's Jobs, where these have the same Secret.
POD_SECRET_FILES = SecretFiles(
    ca=DEFAULT_CA_FILE,
    token=f"{DEFAULT_TOKEN_FOLDER}/token",
    client_certificate="/etc/bao/client-tls",
    login="/etc/bao/backup/login",
    storage="/etc/bao/backup/credentials",
    signing="/etc/bao/backup/signing",
    unseal="/etc/bao/backup/unseal",
    identity="/etc/bao/backup/identity",
    copies="/etc/bao/backup/copy-credentials",
)


def local_secret_files(document: OpenBaoCluster, secrets: str) -> SecretFiles:
    """Return the Secrets' paths under `secrets`, which has one folder per Secret and one file per key."""
    connection = document.spec.connection
    backup = document.spec.backup
    login = document.login
    ca = ca_secret(document)
    certificate = connection.client_cert_secret_ref if connection else None
    signing = backup.signing if backup else None
    unseal = backup.drills.unseal if backup and backup.drills else None
    copy_target = backup.secondaries[-1].target if backup and backup.secondaries else None
    login_folder = f"{secrets}/{login.secret if login else ''}"
    return SecretFiles(
        ca=f"{secrets}/{ca.name}/{ca.key}" if ca else "",
        token=f"{login_folder}/token",
        client_certificate=f"{secrets}/{certificate.name if certificate else ''}",
        login=login_folder,
        storage=f"{secrets}/{backup.target.credentials_secret if backup else ''}",
        signing=f"{secrets}/{signing.secret_ref.name if signing else ''}",
        unseal=f"{secrets}/{unseal.secret_ref.name if unseal else ''}",
        identity=f"{secrets}/{backup.drills.identity_secret if backup and backup.drills else ''}",
        copies=f"{secrets}/{copy_target.credentials_secret if copy_target else ''}",
    )


def run_settings(document: OpenBaoCluster, files: SecretFiles, *, audience: str = "") -> RunSettings:
    """Return the settings of a run for this cluster, without a key or a slot.

    Args:
        document: a document with `spec.backup` and a login.
        files: the paths of its Secrets' files.
        audience: the default audience of the token for OpenBao.

    Raises DocumentError, which names the missing fields.
    """
    backup = document.spec.backup
    login = document.login
    if backup is None or login is None:
        name = f"{document.metadata.namespace}/{document.metadata.name}"
        raise DocumentError(f"read the document {name}", missing_fields(document))
    return RunSettings(
        namespace=document.metadata.namespace,
        name=document.metadata.name,
        uid=document.identity,
        bao=server_access(document, login, files, audience=audience),
        target=backup.target,
        credentials=CredentialFiles(folder=files.storage if backup.target.credentials_secret else ""),
        verify=backup.verify,
        retention=backup.run_policy,
        signing_key=f"{files.signing}/{SIGNING_KEY}" if backup.signing else "",
        trusted_keys=backup.trusted_keys,
        inventory_drop_percent=backup.inventory_drop_percent,
        deadline_seconds=internal_deadline(backup.active_deadline_seconds),
        has_fallback=bool(backup.fallback_names),
    )


def with_drills(
    settings: RunSettings, document: OpenBaoCluster, files: SecretFiles, binary: str = ""
) -> RunSettings:
    """Add the document's drill configuration to the settings. `binary` overrides its server binary."""
    drills = document.spec.backup.drills if document.spec.backup else None
    if drills is None or drills.server is None:
        return settings
    server = DrillServer(binary=binary or drills.server.binary)
    drill_settings = DrillSettings(**asdict(replace(drills, server=server)))
    return replace(
        settings,
        drills=drill_settings,
        unseal_folder=files.unseal if drills.unseal else "",
        identity_folder=files.identity if drills.identity_secret else "",
    )


def with_prune_folder(settings: RunSettings, document: OpenBaoCluster, secrets: str) -> RunSettings:
    """Add the folder of the `prune` Secret below `secrets`, if the document names one."""
    backup = document.spec.backup
    if backup is None or backup.prune is None:
        return settings
    return replace(settings, prune_folder=f"{secrets}/{backup.prune.credentials_secret_ref.name}")


def with_verify_objective(settings: RunSettings, document: OpenBaoCluster) -> RunSettings:
    """Add `objectives.maxVerifyAge` to the settings, if the document sets it."""
    backup = document.spec.backup
    if backup is None or backup.objectives is None or not backup.objectives.max_verify_age:
        return settings
    objective = VerifyObjective(
        max_age=parse_duration(backup.objectives.max_verify_age),
        schedule=backup.scrub.schedule if backup.scrub else "",
        time_zone=backup.time_zone,
    )
    return replace(settings, reading_goal=objective)


def with_expected_retention(settings: RunSettings, document: OpenBaoCluster) -> RunSettings:
    """Add the target's retention policy for comparisons, whichever runs apply it."""
    backup = document.spec.backup
    if backup is None or backup.policy is None:
        return settings
    expected = ExpectedRetention(policy=backup.policy, schedule=backup.schedule, time_zone=backup.time_zone)
    return replace(settings, expected_retention=expected)


def with_copies(settings: RunSettings, document: OpenBaoCluster, files: SecretFiles) -> RunSettings:
    """Return the settings with the document's last secondary target, if any, as the copy destination.

    A copy has the same object key as its original.
    """
    backup = document.spec.backup
    if backup is None or not backup.secondaries:
        return settings
    return with_copy_destination(settings, backup, backup.secondaries[-1].name, files.copies)


def with_copy_destination(
    settings: RunSettings, backup: BackupSpec, name: str, secret_folder: str
) -> RunSettings:
    """Return the settings with the target `name` as the copy destination, and with its retention rules.

    `secret_folder` holds the credentials of that target. Raises ConfigurationError if there is no such
    target.
    """
    destination = backup.for_target(name)
    credentials = CredentialFiles(folder=secret_folder if destination.target.credentials_secret else "")
    rules = SecondaryRules(
        name=name,
        policy=destination.policy,
        prunes=destination.run_policy is not None and name != PRIMARY,
        fallback=name in (PRIMARY, *backup.fallback_names),
        primary_policy=backup.policy if backup.prune and name in backup.fallback_names else None,
    )
    return replace(
        settings,
        copies=BackupLocation(target=destination.target, credentials=credentials, prefix=settings.prefix),
        secondary=None if backup.copy and name == COPY else rules,
    )


def missing_fields(document: OpenBaoCluster) -> tuple[Problem, ...]:
    """Return the fields that every run needs and that are missing from the document."""
    if document.spec.backup is None:
        return (Problem("spec.backup", "expected this field, which says where backups go"),)
    if document.login is None:
        expected = "expected a login: auth, jwtAuthRole or tokenSecretRef"
        return (Problem("spec.backup.auth", expected),)
    return ()


def server_access(
    document: OpenBaoCluster, login: Auth, files: SecretFiles, *, audience: str = ""
) -> ServerAccess:
    """Return the connection and login that a run uses. `audience` is the default token audience."""
    connection = document.spec.connection or ConnectionSpec()
    cert_file = connection.client_cert_file
    key_file = connection.client_key_file
    if connection.client_cert_secret_ref:
        cert_file = f"{files.client_certificate}/{CERTIFICATE_KEY}"
        key_file = f"{files.client_certificate}/{PRIVATE_KEY}"
    return ServerAccess(
        connection=replace(
            connection,
            addresses=server_addresses(document),
            service=None,
            ca_secret_ref=None,
            ca_file=files.ca if ca_secret(document) else connection.ca_file,
            client_cert_secret_ref=None,
            client_cert_file=cert_file,
            client_key_file=key_file,
        ),
        auth=_with_credential_path(login, files, audience),
    )


def server_addresses(document: OpenBaoCluster) -> tuple[str, ...]:
    """Return the server URLs from `spec.connection`, or else the pod URLs of a managed cluster.

    The headless Service has the cluster's name. So has the StatefulSet, until a blue-green promotion.
    """
    name = document.metadata.name
    namespace = document.metadata.namespace
    if document.spec.connection is not None:
        return connection_addresses(document.spec.connection, namespace)
    revision = document.status.blue_green_text("blueRevision")
    stateful_set = f"{name}-{revision}" if re.fullmatch("[a-z0-9-]{1,63}", revision) else name
    return tuple(
        f"https://{stateful_set}-{index}.{name}.{namespace}.svc:{OPENBAO_PORT}"
        for index in range(document.spec.replicas)
    )


def connection_addresses(connection: ConnectionSpec, namespace: str) -> tuple[str, ...]:
    """Return the connection's server URLs. `namespace` is the default for a Service that names none."""
    service = connection.service
    if service is None:
        return connection.addresses
    return (f"https://{service.name}.{service.namespace or namespace}.svc:{service.port}",)


def ca_secret(document: OpenBaoCluster) -> CaSecret | None:
    """Return the Secret with the servers' CA, or None if a file or the system's CAs are used.

    For clusters that it manages, the OpenBao operator keeps the CA in `<cluster>-tls-ca`.
    """
    if document.spec.connection is not None:
        return document.spec.connection.ca_secret_ref
    return CaSecret(name=f"{document.metadata.name}-tls-ca")


def internal_deadline(external_seconds: int) -> float:
    """Return the time limit that a run sets for itself, so that it can end before it is killed.

    `external_seconds` is the document's `activeDeadlineSeconds`. The result is a minute shorter, or a quarter
    shorter for limits below four minutes.
    """
    return external_seconds - min(DEADLINE_MARGIN_SECONDS, external_seconds / 4)


def _with_credential_path(login: Auth, files: SecretFiles, audience: str) -> Auth:
    """Return the login with the path of its credentials in place of a Secret reference."""
    if login.method.facts.credential_kind is CredentialKind.POD_TOKEN:
        return replace(login, file=login.file or DEFAULT_JWT_FILE, audience=login.audience or audience)
    if not login.secret:
        return login
    file = files.token if login.method is AuthMethod.TOKEN else files.login
    return replace(login, secret_ref=None, file=file)
