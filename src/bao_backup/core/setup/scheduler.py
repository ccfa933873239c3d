"""Builds the systemd unit and the crontab that run bao-backup on schedule."""

import posixpath
import shlex
from collections.abc import Iterable, Mapping, Sequence
from string import Template
from typing import NamedTuple

from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.setup.layout import PROXY_VARIABLES

#: The default of systemd. Cron's lacks /usr/local/bin.
_SYSTEM_PATH = ("/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin")
_DEFAULT_TARGET_FOLDER = "/var/backups/bao"
#: By ProtectHome and PrivateTmp.
_HIDDEN_FOLDERS = ("/home/", "/root/", "/run/user/", "/tmp/", "/var/tmp/")  # noqa: S108 - only compared

_UNIT = Template("""\
[Unit]
Description=Backups of OpenBao and Vault
Documentation=man:systemd.exec(5)
Wants=network-online.target
After=network-online.target time-sync.target

[Service]
# `systemctl start` returns when the documents are read, and fails if they cannot be.
Type=notify
TimeoutStartSec=300
ExecStart=$command$environment
# A fixed user rather than DynamicUser=: runs may outlive a crash of the manager, and must keep it.
User=bao-backup
Group=bao-backup
# Passed on as $$STATE_DIRECTORY: the manager's state and the folders of its runs.
StateDirectory=bao-backup
StateDirectoryMode=0700
# Secrets may also come encrypted. In documents they are then files, as
# auth: {method: token, file: /run/credentials/bao-backup.service/bao-token}
#LoadCredentialEncrypted=bao-token:/etc/bao-backup/bao-token.cred

# Only the manager gets the signal: it lets runs end by themselves, then asks them to abort. `mixed`
# and `control-group` would kill runs in mid-upload, also when only the manager has crashed.
KillMode=process
# More than --grace and the 20 s that runs have to abort.
TimeoutStopSec=360
# A crashed manager is back within seconds, finds its runs and goes on. Wrong usage (1) is not cured by it.
Restart=on-failure
RestartSec=2
RestartPreventExitStatus=1

# Where targets of provider `file` are; nothing else of the file system can be written to.
ReadWritePaths=$writable
ProtectSystem=strict
ProtectHome=true
PrivateTmp=true
PrivateDevices=true
ProtectClock=true
ProtectControlGroups=true
ProtectHostname=true
ProtectKernelLogs=true
ProtectKernelModules=true
ProtectKernelTunables=true
ProtectProc=invisible
ProcSubset=pid
NoNewPrivileges=true
# Vault's packages give their program this capability, and Linux refuses to run it unless the bounding set
# has it. NoNewPrivileges keeps the program from gaining it.
CapabilityBoundingSet=CAP_IPC_LOCK
AmbientCapabilities=
RestrictAddressFamilies=AF_INET AF_INET6 AF_UNIX
# A drill's server gets a network of its own, and its folder as its root directory. Without drills:
# RestrictNamespaces=true, and no chroot.
RestrictNamespaces=user net
RestrictRealtime=true
RestrictSUIDSGID=true
LockPersonality=true
MemoryDenyWriteExecute=true
RemoveIPC=true
SystemCallArchitectures=native
SystemCallFilter=@system-service
SystemCallFilter=~@privileged
SystemCallFilter=chroot
SystemCallErrorNumber=EPERM
UMask=0077

[Install]
WantedBy=multi-user.target
""")


class JobEnvironment(NamedTuple):
    """What the jobs need besides their scheduler's own variables."""

    #: Further folders for PATH.
    path: Sequence[str] = ()
    #: Further variables, as NAME=VALUE. They are public.
    variables: Sequence[str] = ()
    #: Whether they need the file with the proxy's variables, which may be secret. It need not exist.
    needs_proxy: bool = False


_PLAIN = JobEnvironment()


def systemd_unit(
    program: Sequence[str], config: str, *, writable: Sequence[str] = (), environment: JobEnvironment = _PLAIN
) -> str:
    """Return the unit that runs `serve`. Raises ConfigurationError for a path with a control character.

    Args:
        program: the absolute command of bao-backup.
        config: the absolute path of the documents. Their Secrets are in `secrets` beside them.
        writable: the folders of file targets. They must exist when the service starts.
        environment: the variables of the service.
    """
    executable, *arguments = program
    arguments += ["serve", "--config", config, "--grace", "300"]
    # systemd expands variables only in a command's arguments.
    command = [executable, *(argument.replace("$", "$$") for argument in arguments)]
    folders = dict.fromkeys([_DEFAULT_TARGET_FOLDER, *writable])
    path = [_path_variable(environment.path)] if environment.path else []
    assignments = (*path, *environment.variables)
    settings = [f"\nEnvironment={_quote_for_systemd(assignment)}" for assignment in assignments]
    # Always, since the package's unit is made without a set-up. This setting knows no quotes.
    file = _require_printable(_proxy_file(config)).replace("%", "%%")
    settings.append(f"\nEnvironmentFile=-{file}")
    return _UNIT.substitute(
        command=_join_for_systemd(command),
        environment="".join(settings),
        # With "-", the service starts without the folder, and can report that it is missing.
        writable=_join_for_systemd(f"-{folder}" for folder in folders),
    )


def crontab(
    program: Sequence[str],
    config: str,
    jobs: Mapping[str, str],
    *,
    notify_folder: str | None,
    environment: JobEnvironment = _PLAIN,
    user: str | None = None,
) -> str:
    """Return a crontab with a line for each job. Raises ConfigurationError as `systemd_unit` does.

    Its variables stand on each command: on a line of their own, they would also apply to other jobs.

    Args:
        program: the absolute command of bao-backup.
        config: the absolute path of the documents.
        jobs: the five cron fields of each command, such as "backup".
        notify_folder: the absolute path of the receivers.
        environment: the variables of the jobs.
        user: who runs the jobs, for a file in /etc/cron.d. None for a user's own crontab.
    """
    notify = ["--notify-file", notify_folder] if notify_folder else []
    user_field = [user] if user else []
    assignments = (_path_variable(environment.path), *environment.variables)
    variables = (assignment.partition("=") for assignment in assignments)
    prefix = [f"{name}={_quote_for_cron(value)}" for name, _, value in variables]
    if environment.needs_proxy:
        file = _quote_for_cron(_proxy_file(config))
        prefix.insert(0, f"set -a; [ -e {file} ] && . {file};")
    lines = []
    for job, schedule in jobs.items():
        command = [*program, job, "--config", config, *notify, "--silent"]
        lines.append(" ".join([schedule, *user_field, *prefix, *map(_quote_for_cron, command)]))
    return "\n".join(lines) + "\n"


def is_hidden_from_service(path: str) -> bool:
    """Whether the unit's sandbox hides this absolute path. Symbolic links are not followed."""
    return f"{posixpath.normpath(path)}/".startswith(_HIDDEN_FOLDERS)


def _proxy_file(config: str) -> str:
    return posixpath.join(posixpath.dirname(config), PROXY_VARIABLES)


def _path_variable(folders: Sequence[str]) -> str:
    return "PATH=" + ":".join(dict.fromkeys([*_SYSTEM_PATH, *folders]))


def _join_for_systemd(words: Iterable[str]) -> str:
    return " ".join(map(_quote_for_systemd, words))


def _quote_for_systemd(word: str) -> str:
    """Quote one word of a setting: systemd.syntax(7), and "Specifiers" in systemd.unit(5)."""
    escaped = _require_printable(word).replace("\\", "\\\\").replace('"', '\\"').replace("%", "%%")
    is_plain = shlex.quote(word) == word
    return escaped if is_plain else f'"{escaped}"'


def _quote_for_cron(word: str) -> str:
    """Quote one word for /bin/sh, which may lack the `$'...'` of `core.shell`, and then for cron."""
    quoted = shlex.quote(_require_printable(word))
    # Cron ends the command at a bare %. The empty quotes keep a backslash from escaping what follows it.
    return quoted.replace("\\", "\\''").replace("%", "\\%")


def _require_printable(text: str) -> str:
    """Return the text, unless it could break its line."""
    if not text.isprintable():
        raise ConfigurationError(
            f"use {text!r} in a systemd unit or a crontab",
            "it contains an unprintable character",
            hint="choose another path",
        )
    return text
