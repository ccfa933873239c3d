"""The public Python API: one cluster's backups in a target, and what can be done with them.

    catalogue = open_catalogue("s3://backups/team-a", "default/vault")
    catalogue.verify("latest")

`__all__` lists everything that is public, and CHANGELOG.md announces each change of it. All other modules of
this package are private: they change without notice. docs/python.md has examples.

Nothing here prints, asks, or handles signals. Every failure raises a BaoBackupError, with the reason and the
exit code of the command line.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

from bao_backup.adapters.local.restore_lock import RestoreLocks, RestoreTarget
from bao_backup.adapters.new_file import check_new_file, new_file
from bao_backup.api.operation import OnProgress, Progress, operation
from bao_backup.core.catalog.backups import StoredBackup, Trigger
from bao_backup.core.catalog.listing import catalogue
from bao_backup.core.catalog.names import cluster_prefix
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.check.report import CheckLine, CheckReport, LineState
from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.documents.signing import TrustedKey
from bao_backup.core.documents.target_url import parse_target_url
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.restore.proposal import CompletedRestore, Proposal
from bao_backup.core.restore.settings import BackupChoice, BackupLocation, RestoreSettings
from bao_backup.core.run.outcome import Result
from bao_backup.core.run.settings import RunSettings
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.core.server.connection import parse_address
from bao_backup.core.snapshot.contents import Contents
from bao_backup.core.storage.settings import CredentialFiles
from bao_backup.executor.backup import Ports, execute_backup
from bao_backup.executor.check import prepare_check
from bao_backup.executor.restore import RestorePorts, execute_restore
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.catalog.download import download
from bao_backup.flows.catalog.find import find_backup
from bao_backup.flows.catalog.read import read_receipt
from bao_backup.flows.catalog.verify import VerifiedBackup, VerifyFlow, VerifyVerdict
from bao_backup.flows.run_context import RunContext
from bao_backup.managers.folders import default_state
from bao_backup.wiring import read_trusted_keys, store_of_location, trusted_keys_of

__all__ = [
    "BaoBackupError",
    "Catalogue",
    "CheckLine",
    "CheckReport",
    "CompletedRestore",
    "Contents",
    "LineState",
    "Progress",
    "Proposal",
    "Receipt",
    "Result",
    "Server",
    "StoredBackup",
    "VerifiedBackup",
    "VerifyVerdict",
    "open_catalogue",
]


@dataclass(frozen=True)
class Server:
    """The servers of one cluster, and the token to log in with."""

    #: URLs, such as "https://vault-0.example:8200".
    addresses: tuple[str, ...]
    #: The file with the token. None: the variable BAO_TOKEN has it.
    token_file: Path | None = None
    #: The CA to trust, in PEM. None: the system's.
    ca_file: Path | None = None
    #: The name in the certificates. "": the host of the address.
    server_name: str = ""
    #: The files with a client certificate and its key, in PEM, for servers that demand one.
    client_certificate: tuple[Path, Path] | None = None


class Catalogue:
    """One cluster's backups in a target. Use `open_catalogue` to get one.

    Each operation is independent of the others, so threads may share a catalogue.
    """

    def __init__(
        self,
        namespace: str,
        name: str,
        location: BackupLocation,
        environment: Mapping[str, str],
        trusted: tuple[TrustedKey, ...],
    ) -> None:
        self._namespace = namespace
        self._name = name
        self._location = location
        self._environment = environment
        self._trusted_keys = trusted
        self._trusted = trusted_keys_of(trusted)
        self._store = store_of_location(location, environment)

    @property
    def location(self) -> str:
        """The cluster's folder in the target, such as "s3://backups/team-a/default/vault"."""
        return f"{self._store.location}/{self._location.prefix}"

    @property
    def warnings(self) -> tuple[str, ...]:
        """Warnings about the target, such as plain HTTP."""
        return self._location.target.warnings

    # --- what is there -------------------------------------------------------------------------

    def backups(self) -> tuple[StoredBackup, ...]:
        """All backups of the cluster, newest first, from one LIST."""
        return catalogue(self._store.list(self._location.prefix), self._location.prefix)

    def find(self, key: str = "latest", *, progress: OnProgress | None = None) -> StoredBackup:
        """The backup that `key` names: a full key, a part of one, or "latest" for the newest good backup."""
        with operation(progress) as context:
            return self._find(key, context)

    def receipt(self, key: str = "latest") -> Receipt:
        """What was stored, and what is inside it. Fails for a backup without a receipt."""
        return read_receipt(self._store, self.find(key).key)

    # --- what reads a backup -------------------------------------------------------------------

    def verify(self, key: str = "latest", *, progress: OnProgress | None = None) -> VerifiedBackup:
        """Read a backup again, and compare it with its checksums and receipt. Writes a missing receipt."""
        with operation(progress) as context:
            flow = VerifyFlow(self._namespace, self._name, self._store, context)
            found = self._find(key, context)
            return flow.verify(found.key, damaged=found.damaged)

    def download(
        self, key: str, file: Path, *, overwrite: bool = False, progress: OnProgress | None = None
    ) -> Contents:
        """Download a backup into a file, which appears only after the whole backup is verified."""
        check_new_file(file, overwrite=overwrite, option="overwrite=True")
        with operation(progress) as context:
            found = self._find(key, context)
            with new_file(file, overwrite=overwrite) as (out, _):
                return download(self._store, found.key, out.write, context)

    # --- what needs the server -----------------------------------------------------------------

    def back_up(self, server: Server, *, progress: OnProgress | None = None) -> Result:
        """Back up the cluster now. Only a complete backup becomes visible in the target."""
        settings = RunSettings(
            namespace=self._namespace,
            name=self._name,
            trigger=Trigger.MANUAL,
            bao=_settings_of(server),
            target=self._location.target,
            credentials=self._location.credentials,
            trusted_keys=self._trusted_keys,
        )
        with operation(progress, settings.deadline_seconds) as context:
            result, error = execute_backup(settings, context, self._environment, Ports())
            if error is not None:
                raise error
            return result

    def check(self, server: Server | None = None, *, progress: OnProgress | None = None) -> CheckReport:
        """Test whether backups will work: server, login, store, rights and clocks.

        What fails is a line of the report, and no exception. Without a server, only the target is tested.
        """
        bao = None if server is None else _settings_of(server)
        prepared = prepare_check(self._namespace, self._name, self._location, bao)
        with operation(progress) as context:
            return prepared.flow(context, self._environment).run()

    def restore(
        self,
        key: str,
        server: Server,
        *,
        confirm: Callable[[Proposal], bool],
        force: bool = False,
        safety_backup: bool = True,
        progress: OnProgress | None = None,
    ) -> CompletedRestore:
        """Restore a backup into a cluster. Everything in that cluster is overwritten.

        Args:
            key: a full key, a part of it, or "latest".
            server: the cluster that is overwritten.
            confirm: gets the verified backup and what it would overwrite. Unless it returns True, nothing is
                changed.
            force: accept a snapshot of other unseal keys or of a newer version.
            safety_backup: back up first what is overwritten.
            progress: receives the progress.

        Raises BaoBackupError. With exit code 9, it is not known whether the server took the snapshot: do not
        send it again, but use `bao-backup restore --find-out`.
        """
        bao = _settings_of(server)
        locks = RestoreLocks(
            default_state(),
            RestoreTarget(self._namespace, self._name, bao.connection.addresses, by_name=False),
        )
        locks.check()

        def agree(proposal: Proposal, _: Cancellation) -> None:
            if confirm(proposal) is not True:
                doing = f"restore {self._namespace}/{self._name}"
                raise ConfigurationError(doing, "confirm did not return True", hint="nothing was changed")

        with operation(progress) as context:
            settings = RestoreSettings(
                namespace=self._namespace,
                name=self._name,
                bao=bao,
                choice=BackupChoice(key=self._find(key, context).key),
                source=self._location,
                force=force,
                safety=self._location if safety_backup else None,
                trusted_keys=self._trusted_keys,
            )
            context.cancellation.limit(settings.deadline_seconds)
            ended = execute_restore(
                settings,
                context,
                self._environment,
                agree,
                lambda: locks.hold(datetime.now(UTC)),
                RestorePorts(),
            )
            if ended.restored is None:
                assert ended.error is not None  # noqa: S101 - it has one of the two
                raise ended.error
            return ended.restored

    def _find(self, key: str, context: RunContext) -> StoredBackup:
        prefix = self._location.prefix
        return find_backup(self._store, prefix, self.backups(), key, self._trusted, context.reporter)


def open_catalogue(
    target: str,
    cluster: str,
    *,
    credentials: Path | Mapping[str, str] | None = None,
    trusted_keys: Sequence[Path] = (),
) -> Catalogue:
    """Open the backups of one cluster. The target gets no request yet.

    Args:
        target: a URL as for `--target`: "s3://BUCKET/PREFIX", "file:///FOLDER".
        cluster: "NAMESPACE/NAME".
        credentials: a folder with one file for each credential; or the credentials themselves by name, such
            as AWS_ACCESS_KEY_ID. None: the environment has them.
        trusted_keys: files with public keys in PEM. With any key here, only backups that one of them signed
            count as "latest", and only those are restored.

    Raises BaoBackupError for a target or credentials that cannot work.
    """
    namespace, _, name = cluster.rpartition("/")
    parsed = parse_target_url(target)
    location = BackupLocation(
        target=parsed,
        credentials=CredentialFiles(
            folder=str(credentials.absolute()) if isinstance(credentials, Path) else ""
        ),
        prefix=cluster_prefix(parsed.path_prefix, namespace or "default", name),
    )
    environment = credentials if isinstance(credentials, Mapping) else os.environ
    return Catalogue(namespace or "default", name, location, environment, read_trusted_keys(trusted_keys))


def _settings_of(server: Server) -> ServerAccess:
    """The server's settings. Raises ConfigurationError for a wrong address."""
    for address in server.addresses:
        parse_address(address)
    auth = Auth(
        method=AuthMethod.TOKEN, file="" if server.token_file is None else str(server.token_file.absolute())
    )
    certificate, key = [str(file.absolute()) for file in server.client_certificate or ()] or ["", ""]
    return ServerAccess(
        connection=ConnectionSpec(
            addresses=server.addresses,
            ca_file="" if server.ca_file is None else str(server.ca_file.absolute()),
            server_name=server.server_name,
            client_cert_file=certificate,
            client_key_file=key,
        ),
        auth=auth,
        token_variable="BAO_TOKEN" if server.token_file is None else "",
        login_source="BAO_TOKEN" if server.token_file is None else "Server.token_file",
    )
