"""Builds adapters from settings, and passes them to flows."""

from __future__ import annotations

import os
import signal
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from datetime import datetime
from pathlib import Path
from types import FrameType
from typing import TYPE_CHECKING

from msgspec.structs import replace

from bao_backup.adapters.storage import expiries_of_credentials, login_in_words, open_store
from bao_backup.adapters.system import SystemClock, read_secret_folder, require_credentials
from bao_backup.core.attestations.statement import PublicKey, SigningKey
from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.documents.signing import TrustedKey
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.restore.settings import BackupLocation, OwnBackups, RestoreSettings
from bao_backup.core.run.settings import RunSettings
from bao_backup.core.schedule.credential_expiry import Credential, Expiry, expiry_of
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.core.storage.settings import CredentialFiles
from bao_backup.flows.cancellation import Cancellation
from bao_backup.ports import Bao, Store
from bao_backup.signals import acknowledge_interrupt
from bao_backup.user_input import read_text

if TYPE_CHECKING:  # only drills and restores load them
    from bao_backup.core.drill.server_choice import Release
    from bao_backup.ports.drill import IsolatedServer, ServerSetup
    from bao_backup.ports.new_servers import NewServers


def store_of(settings: RunSettings, environment: Mapping[str, str] | None = None) -> Store:
    """Open the run's store, with credentials from the settings' folder, or else from the environment."""
    return _open(settings.target, settings.credentials, environment)


def store_of_location(location: BackupLocation, environment: Mapping[str, str] | None = None) -> Store:
    """Open the store of a restore's source or safety backup."""
    return _open(location.target, location.credentials, environment)


def credentials_for_commands(files: CredentialFiles) -> str:
    """The value of --credentials in printed commands. Empty in a pod, whose mounts nobody else can read."""
    return "" if "KUBERNETES_SERVICE_HOST" in os.environ else files.folder


def login_of_location(location: BackupLocation, environment: Mapping[str, str] | None = None) -> str:
    """The identity that opens the store of this location, for people. Raises ConfigurationError."""
    folder = location.credentials.folder
    if folder:
        return f"{login_in_words(location.target, require_credentials(folder))}, from {folder}"
    return login_in_words(location.target, os.environ if environment is None else environment)


def expiries_of_location(
    target: Target, files: CredentialFiles, environment: Mapping[str, str] | None = None
) -> tuple[Expiry, ...]:
    """When a store's credentials end. Nothing for unusable ones: opening the store reports those."""
    try:
        given = read_secret_folder(files.folder) if files.folder else environment
        return expiries_of_credentials(target, os.environ if given is None else given)
    except ConfigurationError:
        return ()


def expiry_of_signing_key(settings: RunSettings, signing_key: SigningKey | None) -> tuple[Expiry, ...]:
    """When `spec.backup.trustedKeys` stops trusting the run's own key. Raises ConfigurationError."""
    if signing_key is None:
        return ()
    named = zip(settings.trusted_keys, trusted_keys_of(settings.trusted_keys), strict=True)
    ends = [trusted.not_after for trusted, key in named if key.key_id == signing_key.key_id]
    limited = [end for end in ends if end is not None]
    return expiry_of(Credential.SIGNING_KEY, max(limited, default=None) if limited == ends else None)


def _open(target: Target, files: CredentialFiles, environment: Mapping[str, str] | None) -> Store:
    role_token = {"AWS_WEB_IDENTITY_TOKEN_FILE": files.role_token} if files.role_token else {}

    def read() -> Mapping[str, str]:
        return {**read_secret_folder(files.folder), **role_token}

    if files.folder:
        return open_store(target, {**require_credentials(files.folder), **role_token}, read)
    return open_store(target, {**(os.environ if environment is None else environment), **role_token})


def signing_key_of(settings: RunSettings | RestoreSettings | OwnBackups) -> SigningKey | None:
    """The key that signs the run's backup, or None. Raises ConfigurationError."""
    if not settings.signing_key:
        return None
    from bao_backup.adapters.keys.ed25519 import read_signing_key

    return read_signing_key(Path(settings.signing_key))


def run_keys_of(settings: RunSettings, now: datetime) -> tuple[SigningKey | None, tuple[PublicKey, ...]]:
    """The key that signs the run's backup, and the public keys whose backups count.

    Raises ConfigurationError, also if the run's own backup would not count: nobody could restore it.
    """
    signing_key, trusted = signing_key_of(settings), trusted_keys_of(settings.trusted_keys)
    if signing_key is None or not trusted:
        return signing_key, trusted
    own = [key for key in trusted if key.key_id == signing_key.key_id]
    if not any(key.is_valid_at(now) for key in own):
        why = "is not trusted at this time" if own else "is not among spec.backup.trustedKeys"
        raise ConfigurationError(
            f"sign with {settings.signing_key}",
            f"the key {signing_key.key_id} {why}, so the backup would not count",
            hint="add its public key to trustedKeys, valid from now on, or sign with a trusted key",
        )
    return signing_key, trusted


def trusted_keys_of(keys: Sequence[TrustedKey]) -> tuple[PublicKey, ...]:
    """The public keys that may sign backups. Raises ConfigurationError."""
    if not keys:
        return ()
    from bao_backup.adapters.keys.ed25519 import read_public_key

    return tuple(
        read_public_key(key.public_key, f"spec.backup.trustedKeys[{number}]", key.not_before, key.not_after)
        for number, key in enumerate(keys)
    )


def read_trusted_keys(files: Sequence[Path]) -> tuple[TrustedKey, ...]:
    """The public keys in these files, as a document names them. Raises ConfigurationError."""
    if not files:
        return ()
    from bao_backup.adapters.keys.ed25519 import read_public_key

    keys = []
    for file in files:
        pem = read_text(file, f"read the trusted key {file}")
        keys.append(TrustedKey(public_key=read_public_key(pem.strip(), str(file)).encoded))
    return tuple(keys)


def identities_in(paths: Sequence[str | Path]) -> tuple[object, ...]:
    """The private keys in these files and folders, which decrypt backups. Raises ConfigurationError."""
    if not paths:
        return ()
    from bao_backup.adapters.keys.identities import read_identities

    return read_identities([Path(path) for path in paths])


def bao_of(settings: RunSettings) -> Bao:
    """The connection to the cluster's servers."""
    return connect(settings.bao)


def connect(settings: ServerAccess) -> Bao:
    """The connection to these servers. The token's file may also be its folder."""
    from bao_backup.adapters.openbao import HttpBao

    def prove_identity(auth: Auth) -> Mapping[str, str]:
        from bao_backup import cloud_auth

        return cloud_auth.prove_identity(auth)

    auth = settings.auth
    # `isdir` is also False if the folder is not readable.
    if auth.method is AuthMethod.TOKEN and auth.file and os.path.isdir(auth.file):
        auth = replace(auth, file=str(Path(auth.file) / "token"))
    return HttpBao(replace(settings, auth=auth), prove_identity=prove_identity)


def connect_to_new(settings: ServerAccess) -> NewServers:
    """The connection to servers that are not initialised. It uses no login."""
    from bao_backup.adapters.openbao.new_servers import HttpNewServers

    return HttpNewServers(settings)


def open_drill_server(program: Path | None, backup: Release) -> tuple[IsolatedServer, ServerSetup]:
    """An isolated server for a drill, from this program or one on the PATH.

    Raises DrillServerMissingError if none fits a backup of this release, NotIsolatedError.
    """
    from bao_backup.adapters.drill.isolated_server import NamespacedServer
    from bao_backup.adapters.drill.programs import find_program
    from bao_backup.adapters.openbao.setup import HttpServerSetup

    server = NamespacedServer(find_program(program, backup))
    return server, HttpServerSetup(server.address)


@contextmanager
def stopped_by_signals(*, last: bool = False) -> Iterator[Cancellation]:
    """A Cancellation that SIGTERM and SIGINT trigger.

    A second SIGINT ends the program at once. After the `last` run of a process, signals are ignored.
    """
    stop = Cancellation(SystemClock())

    def cancel_run(number: int, _frame: FrameType | None) -> None:
        if number == signal.SIGINT:
            acknowledge_interrupt()
            signal.signal(signal.SIGINT, signal.SIG_DFL)
        stop.cancel(f"ended by {signal.Signals(number).name}", by_person=number == signal.SIGINT)

    before = {number: signal.signal(number, cancel_run) for number in (signal.SIGTERM, signal.SIGINT)}
    try:
        signal.pthread_sigmask(signal.SIG_UNBLOCK, {signal.SIGTERM})  # see `cli.main.run`
        yield stop
    finally:
        for number, handler in before.items():
            signal.signal(number, signal.SIG_IGN if last else handler)
