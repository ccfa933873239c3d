"""The audit trail: who ran which command on what, as one JSON object per line.

Records go to syslog, like those of `sudo`, and to the file named by BAO_BACKUP_AUDIT_FILE. They never contain
a secret: `cli.audit` selects and redacts the parameters.
"""

import json
import os
import pwd
import re
import socket
import syslog
from base64 import urlsafe_b64decode
from collections.abc import Mapping
from datetime import UTC, datetime
from pathlib import Path

from bao_backup.core.errors.base import one_line
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.host.blocking import SMALL_FILE_TIMEOUT, call_with_timeout
from bao_backup.host.ownership import describe_os_error, open_file

AUDIT_FILE_VARIABLE = "BAO_BACKUP_AUDIT_FILE"
#: A pod's ServiceAccount tokens: the one that Kubernetes mounts, and the one for OpenBao.
SERVICE_ACCOUNT_TOKEN_FILES = (
    Path("/var/run/secrets/kubernetes.io/serviceaccount/token"),
    Path("/var/run/secrets/tokens/openbao-token"),
)
_MAX_VALUE_LENGTH = 1000


def current_user() -> str:
    """Return who runs this process: a ServiceAccount, "user@host", or "alice as root@host" under sudo.

    Outside a pod, root can forge this name.
    """
    for file in SERVICE_ACCOUNT_TOKEN_FILES:
        if account := _read_jwt_subject(file):
            return account
    try:
        user = pwd.getpwuid(os.getuid()).pw_name
    except KeyError:  # a container's user has no name
        user = str(os.getuid())
    sudo_user = re.sub(r"[^A-Za-z0-9._-]", "", os.environ.get("SUDO_USER", ""))
    if sudo_user:
        user = f"{sudo_user} as {user}"
    return f"{user}@{socket.gethostname()}"


def write_audit_record(command: str, parameters: Mapping[str, str | list[str]], outcome: str) -> None:
    """Record that the current user ran this command.

    Args:
        command: "secrets get".
        parameters: the command's parameters by name, without secrets.
        outcome: "started", "done", or the reason of the failure.

    Raises ConfigurationError if the file cannot be written: no command runs without its record.
    """
    sanitized = {
        name: list(map(_sanitize, value)) if isinstance(value, list) else _sanitize(value)
        for name, value in parameters.items()
    }
    record = {
        "time": datetime.now(UTC).isoformat(timespec="seconds").replace("+00:00", "Z"),
        "by": current_user(),
        "command": command,
        "outcome": outcome,
        "about": sanitized,
    }
    line = json.dumps(record)
    syslog.openlog("bao-backup", syslog.LOG_PID, syslog.LOG_AUTH)
    syslog.syslog(syslog.LOG_NOTICE, line)
    if file := os.environ.get(AUDIT_FILE_VARIABLE, ""):
        try:
            call_with_timeout(SMALL_FILE_TIMEOUT, lambda: _append(file, line))
        except OSError as error:
            why = f"{file}: {describe_os_error(error, Path(file))}"
            raise ConfigurationError(
                "write the audit trail",
                why,
                hint=(
                    f"correct {AUDIT_FILE_VARIABLE}; if the disk is full, point it to a file on another disk"
                ),
            ) from error


def _sanitize(value: str) -> str:
    return one_line(value)[:_MAX_VALUE_LENGTH]


def _append(file: str, line: str) -> None:
    # One short write in append mode: lines of several processes do not mix.
    with open(file, "ab", buffering=0, opener=open_file) as trail:
        trail.write(line.encode() + b"\n")


def _read_jwt_subject(token_file: Path) -> str:
    """Return the subject of a JWT (RFC 7519), or "" without a token. The signature is not verified."""
    try:
        _, payload, _ = token_file.read_text(encoding="utf-8").split(".")
        claims = json.loads(urlsafe_b64decode(payload + "=" * (-len(payload) % 4)))
    except OSError, ValueError:
        return ""
    return _sanitize(str(claims.get("sub", ""))) if isinstance(claims, dict) else ""
