"""Which options of `restore` an OpenBaoRestore cannot carry, and why."""

from __future__ import annotations

from bao_backup.cli.selection.command_line import on_command_line
from bao_backup.cli.selection.restore import DOING
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.restore.terms import FIELDS

#: The options that reach the document.
_OF_DOCUMENT = {*FIELDS, "--cluster"}
#: The options of the command itself.
_OF_COMMAND = {"--kubernetes", "--kubeconfig", "--context", "--yes", "--dry-run", "--output", "--verbose"}

_CONNECTION = "the Job uses spec.connection of the OpenBaoCluster", "change the connection there"
_LOCAL_FILE = "the Job cannot read local files"
_DOCUMENT = (
    "the Job uses the OpenBaoCluster on Kubernetes, and its Secrets",
    "name the cluster with --cluster",
)
_TARGET = (
    "the Job gets a target's credentials from a Secret",
    "name a target of the cluster with --target-name, or apply an OpenBaoRestore with spec.source.target",
)
#: Why each other option is refused, and what to do instead.
REFUSED = {
    "--config": _DOCUMENT,
    "--secrets": _DOCUMENT,
    "--target": _TARGET,
    "--credentials": _TARGET,
    "--to": _CONNECTION,
    "--ca-file": _CONNECTION,
    "--server-name": _CONNECTION,
    "--allow-insecure": _CONNECTION,
    "--follow-leader": (
        "the Job sends the backup only to an address of the OpenBaoCluster",
        "name each node in its spec.connection.addresses",
    ),
    "--from": (_LOCAL_FILE, "select a stored backup with --key, or remove --kubernetes"),
    "--token-file": (
        _LOCAL_FILE,
        "set the cluster's spec.restore.jwtAuthRole, or apply an OpenBaoRestore with spec.tokenSecretRef",
    ),
    "--identity": (_LOCAL_FILE, "put the identity into a Secret, and name that with --identity-secret"),
    "--unseal-keys": (
        "unseal keys never go into a document",
        "remove the option, and unseal the servers after the restore",
    ),
    "--trusted-key": ("the Job trusts the keys that the OpenBaoCluster names", "change the keys there"),
    "--encrypt-to": (
        "the safety backup is encrypted to the recipients of its target",
        "set encryption.recipients of that target in the OpenBaoCluster",
    ),
    "--wait": ("an OpenBaoRestore cannot limit the wait for a leader", "--deadline limits the whole run"),
    "--state": ("the manager on Kubernetes has no state directory", "remove the option"),
    "--result": ("the Job's result goes to the manager", "use --output json to print the status"),
}
_NO_FIELD = "an OpenBaoRestore has no field for it", "remove the option"


def check_options() -> None:
    """Raise ConfigurationError for the options on the command line that would have no effect."""
    refused: dict[tuple[str, str], list[str]] = {}
    for option in on_command_line().values():
        if option not in _OF_DOCUMENT | _OF_COMMAND:
            refused.setdefault(REFUSED.get(option, _NO_FIELD), []).append(option)
    if refused:
        whys = (
            f"{' and '.join(options)} cannot be used with --kubernetes: {why}"
            for (why, _), options in refused.items()
        )
        raise ConfigurationError(DOING, "; ".join(whys), hint="; ".join(dict.fromkeys(h for _, h in refused)))
