"""Access to the operating system: the clock, credential files and systemd."""

import os
import time
from collections.abc import Mapping
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path

from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.storage.credential_files import parse_credentials
from bao_backup.core.storage.settings import KNOWN_CREDENTIALS, find_credentials
from bao_backup.user_input import read_text, unreadable_file_error


class SystemClock:
    """The `Clock` port, backed by the system clock."""

    def now(self) -> datetime:
        return datetime.now(UTC)

    def monotonic(self) -> float:
        return time.monotonic()


def read_secret_folder(folder: str) -> Mapping[str, str]:
    """Read the storage credentials from a mounted Secret's folder, and return their values by name.

    Only files that are named after a known credential are read. `folder` may also be a single credentials
    file. Raises a ConfigurationError that names the folder or file, never a value.
    """
    path = Path(folder)
    doing = f"read the credentials in {folder}"
    if os.path.exists(path) and not os.path.isdir(path):
        return _read_credentials_file(path, doing)
    try:
        names = sorted(KNOWN_CREDENTIALS & {file.name for file in path.iterdir()})
    except OSError as error:
        hint = "create the folder with one file for each key, such as accessKeyId and secretAccessKey"
        raise unreadable_file_error(folder, doing, error, hint=hint) from error
    return {name: read_text(path / name, f"read {name} in {folder}", strict=True) for name in names}


def _read_credentials_file(path: Path, doing: str) -> Mapping[str, str]:
    values = parse_credentials(read_text(path, doing), os.environ.get("AWS_PROFILE", "").strip(), doing)
    # Without keys, the machine's identity would be used silently.
    if not find_credentials(values).keys() - {"region", "caCert"}:
        hint = "use lines such as AWS_ACCESS_KEY_ID=..., or an AWS credentials file that contains keys"
        raise ConfigurationError(doing, "the file contains no storage credentials", hint=hint)
    return values


def require_credentials(folder: str) -> Mapping[str, str]:
    """Read storage credentials like `read_secret_folder`, but fail if there are none.

    Otherwise the machine's identity would be used silently. The ConfigurationError lists the folder's files.
    """
    values = read_secret_folder(folder)
    if any(value.strip() for value in values.values()):
        return values
    file_names = sorted(file.name for file in Path(folder).iterdir() if not file.name.startswith("."))
    if values:
        why = f"these files are empty: {', '.join(values)}"
    elif file_names:
        why = f"no recognized credentials were found, only {', '.join(file_names[:10])}"
    else:
        why = "the folder is empty"
    hint = f"use these key names: {', '.join(sorted(KNOWN_CREDENTIALS))}"
    raise ConfigurationError(f"read the credentials in {folder}", why, hint=hint)


def notify_systemd_ready() -> None:
    """Notify systemd that the service is ready (sd_notify(3)). Does nothing without systemd."""
    if address := os.environ.pop("NOTIFY_SOCKET", ""):
        import socket  # noqa: PLC0415 - only the service needs it

        # Ignore errors: without a listener, nothing is waiting for the notification.
        with suppress(OSError), socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as channel:
            channel.sendto(b"READY=1", "\0" + address[1:] if address.startswith("@") else address)
