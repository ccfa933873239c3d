"""Builds adapters from settings, and passes them to flows."""

import os
import signal
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from datetime import datetime
from pathlib import Path
from types import FrameType
from typing import TYPE_CHECKING

from msgspec.structs import replace

from bao_backup.adapters.storage import describe_login, find_credential_expiries, open_store
from bao_backup.adapters.system import SystemClock, read_secret_folder, require_credentials
from bao_backup.core.attestations.statement import PublicKey, SigningKey
from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.documents.signing import TrustedKey
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.restore.settings import BackupLocation, OwnBackups, RestoreSettings
from bao_backup.core.run.settings import RunSettings
from bao_backup.core.schedule.credential_expiry import Credential, Expiry, build_expiry
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.core.storage.settings import CredentialFiles
from bao_backup.flows.cancellation import Cancellation
from bao_backup.host.pod import is_in_pod
from bao_backup.host.signals import acknowledge_interrupt
from bao_backup.ports import Bao, Store
from bao_backup.user_input import read_text

if TYPE_CHECKING:  # only drills and restores load them
    from bao_backup.core.drill.server_choice import Release
    from bao_backup.ports.drill import IsolatedServer, ServerSetup
    from bao_backup.ports.new_servers import NewServers


def open_run_store(settings: RunSettings, environment: Mapping[str, str] | None = None) -> Store:
    """Open the run's store, with credentials from the settings' folder, or else from the environment."""
    return _open_with_credentials(settings.target, settings.credentials, environment)


def open_store_at(location: BackupLocation, environment: Mapping[str, str] | None = None) -> Store:
    """Open the store at a backup location, such as a restore's source or a secondary target."""
    return _open_with_credentials(location.target, location.credentials, environment)


def credentials_for_commands(files: CredentialFiles) -> str:
    """Return the value of --credentials for commands that are printed for the user.

    In a pod this is "", because the user cannot reach the pod's mounted Secrets.
    """
    return "" if is_in_pod() else files.folder


def describe_store_login(location: BackupLocation, environment: Mapping[str, str] | None = None) -> str:
    """Describe the identity that is used to access the location's store. Raises ConfigurationError."""
    folder = location.credentials.folder
    if folder:
        return f"{describe_login(location.target, require_credentials(folder))}, from {folder}"
    return describe_login(location.target, os.environ if environment is None else environment)


def store_credential_expiries(
    target: Target, files: CredentialFiles, environment: Mapping[str, str] | None = None
) -> tuple[Expiry, ...]:
    """Return when a store's credentials expire. Empty for invalid ones: opening the store reports those."""
    try:
        credentials = read_secret_folder(files.folder) if files.folder else environment
        return find_credential_expiries(target, os.environ if credentials is None else credentials)
    except ConfigurationError:
        return ()


def signing_key_expiries(settings: RunSettings, signing_key: SigningKey | None) -> tuple[Expiry, ...]:
    """Return when `spec.backup.trustedKeys` stops trusting the signing key. Raises ConfigurationError."""
    if signing_key is None:
        return ()
    pairs = zip(settings.trusted_keys, parse_trusted_keys(settings.trusted_keys), strict=True)
    expiries = [trusted.not_after for trusted, key in pairs if key.key_id == signing_key.key_id]
    finite = [expiry for expiry in expiries if expiry is not None]
    # One entry without `notAfter` keeps the key trusted forever.
    last_expiry = max(finite, default=None) if finite == expiries else None
    return build_expiry(Credential.SIGNING_KEY, last_expiry)


def _open_with_credentials(
    target: Target, files: CredentialFiles, environment: Mapping[str, str] | None
) -> Store:
    role_token = {"AWS_WEB_IDENTITY_TOKEN_FILE": files.role_token} if files.role_token else {}

    def reload_credentials() -> Mapping[str, str]:
        return {**read_secret_folder(files.folder), **role_token}

    if files.folder:
        return open_store(target, {**require_credentials(files.folder), **role_token}, reload_credentials)
    return open_store(target, {**(os.environ if environment is None else environment), **role_token})


def load_signing_key(settings: RunSettings | RestoreSettings | OwnBackups) -> SigningKey | None:
    """Load the key that signs the run's backup, if there is one. Raises ConfigurationError."""
    if not settings.signing_key:
        return None
    from bao_backup.adapters.keys.ed25519 import read_signing_key

    return read_signing_key(Path(settings.signing_key))


def load_run_keys(settings: RunSettings, now: datetime) -> tuple[SigningKey | None, tuple[PublicKey, ...]]:
    """Load the run's signing key and its trusted public keys.

    Raises ConfigurationError if a key cannot be loaded. It also does so if there are trusted keys and the
    signing key is not a currently valid one of them, since nobody could restore the backups that it signs.
    """
    signing_key = load_signing_key(settings)
    trusted = parse_trusted_keys(settings.trusted_keys)
    if signing_key is None or not trusted:
        return signing_key, trusted
    matching = [key for key in trusted if key.key_id == signing_key.key_id]
    if not any(key.is_valid_at(now) for key in matching):
        why = "is not trusted at this time" if matching else "is not among spec.backup.trustedKeys"
        raise ConfigurationError(
            f"sign with {settings.signing_key}",
            f"the key {signing_key.key_id} {why}, so the backup would not count",
            hint="add its public key to trustedKeys, valid from now on, or sign with a trusted key",
        )
    return signing_key, trusted


def parse_trusted_keys(keys: Sequence[TrustedKey]) -> tuple[PublicKey, ...]:
    """Parse a document's trusted keys into public keys. Raises ConfigurationError."""
    if not keys:
        return ()
    from bao_backup.adapters.keys.ed25519 import read_public_key

    return tuple(
        read_public_key(key.public_key, f"spec.backup.trustedKeys[{number}]", key.not_before, key.not_after)
        for number, key in enumerate(keys)
    )


def read_trusted_keys(files: Sequence[Path]) -> tuple[TrustedKey, ...]:
    """Read public key files into the form of `spec.backup.trustedKeys`. Raises ConfigurationError."""
    if not files:
        return ()
    from bao_backup.adapters.keys.ed25519 import read_public_key

    keys = []
    for file in files:
        pem = read_text(file, f"read the trusted key {file}")
        keys.append(TrustedKey(public_key=read_public_key(pem.strip(), str(file)).encoded))
    return tuple(keys)


def load_identities(paths: Sequence[str | Path]) -> tuple[object, ...]:
    """Load the private keys that decrypt backups from files and folders. Raises ConfigurationError."""
    if not paths:
        return ()
    from bao_backup.adapters.keys.identities import read_identities

    return read_identities([Path(path) for path in paths])


def connect_for_run(settings: RunSettings) -> Bao:
    """Create the client for the run's servers."""
    return connect(settings.bao)


def connect(settings: ServerAccess) -> Bao:
    """Create the client for these servers. The token's path may also be a folder with a `token` file."""
    from bao_backup.adapters.openbao import HttpBao

    def prove_identity(auth: Auth) -> Mapping[str, str]:
        from bao_backup import cloud_auth

        return cloud_auth.prove_identity(auth)

    auth = settings.auth
    # `isdir` is also False if the folder is not readable.
    if auth.method is AuthMethod.TOKEN and auth.file and os.path.isdir(auth.file):
        auth = replace(auth, file=str(Path(auth.file) / "token"))
    return HttpBao(replace(settings, auth=auth), prove_identity=prove_identity)


def connect_to_new_servers(settings: ServerAccess) -> NewServers:
    """Create the client for uninitialised servers. It does not log in."""
    from bao_backup.adapters.openbao.new_servers import HttpNewServers

    return HttpNewServers(settings)


def open_drill_server(program: Path | None, backup: Release) -> tuple[IsolatedServer, ServerSetup]:
    """Create an isolated drill server from this binary, or from one on the PATH.

    Raises DrillServerMissingError if no binary fits the backup's release, or NotIsolatedError.
    """
    from bao_backup.adapters.drill.isolated_server import NamespacedServer
    from bao_backup.adapters.drill.programs import find_program
    from bao_backup.adapters.openbao.drill_setup import HttpServerSetup

    server = NamespacedServer(find_program(program, backup))
    return server, HttpServerSetup(server.address)


@contextmanager
def cancel_on_signals(*, exits_after: bool = False) -> Iterator[Cancellation]:
    """Yield a Cancellation that SIGTERM and SIGINT trigger.

    A second SIGINT kills the process immediately. With `exits_after`, for the last run of a process, both
    signals are ignored afterwards.
    """
    cancellation = Cancellation(SystemClock())

    def cancel_run(number: int, _frame: FrameType | None) -> None:
        if number == signal.SIGINT:
            acknowledge_interrupt()
            signal.signal(signal.SIGINT, signal.SIG_DFL)
        cancellation.cancel(f"ended by {signal.Signals(number).name}", by_user=number == signal.SIGINT)

    previous_handlers = {
        number: signal.signal(number, cancel_run) for number in (signal.SIGTERM, signal.SIGINT)
    }
    try:
        signal.pthread_sigmask(signal.SIG_UNBLOCK, {signal.SIGTERM})  # see `cli.main.run`
        yield cancellation
    finally:
        for number, handler in previous_handlers.items():
            signal.signal(number, signal.SIG_IGN if exits_after else handler)
