"""Which options of `restore` an OpenBaoRestore cannot carry, and why."""

from __future__ import annotations

from bao_backup.cli.selection.command_line import on_command_line
from bao_backup.cli.selection.restore import DOING
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.restore.terms import FIELDS

#: The options that reach the document.
_OF_DOCUMENT = {*FIELDS, "--cluster"}
#: The options of the command itself.
_OF_COMMAND = {"--kubernetes", "--kubeconfig", "--context", "--yes", "--output", "--verbose"}

_CONNECTION = "the Job connects as spec.connection of the OpenBaoCluster says", "change it there"
_LOCAL_FILE = "the Job cannot read files of this machine"
_DOCUMENT = "the Job uses the OpenBaoCluster on Kubernetes, and its Secrets", "name it with --cluster"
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
    "--from": (_LOCAL_FILE, "restore a backup of a target with --key, or leave out --kubernetes"),
    "--token-file": (
        _LOCAL_FILE,
        "set the cluster's spec.restore.jwtAuthRole, or apply an OpenBaoRestore with spec.tokenSecretRef",
    ),
    "--identity": (_LOCAL_FILE, "put the identity into a Secret, and name that with --identity-secret"),
    "--unseal-keys": (
        "unseal keys never go into a document",
        "leave it out, and unseal the servers when the restore has ended",
    ),
    "--trusted-key": ("the Job trusts the keys that the OpenBaoCluster names", "change them there"),
    "--encrypt-to": (
        "the safety backup is encrypted to the recipients of its target",
        "set encryption.recipients of that target in the OpenBaoCluster",
    ),
    "--wait": ("an OpenBaoRestore has no field for the wait for a leader", "--deadline limits the whole run"),
    "--state": ("the manager on Kubernetes has no state directory", "leave it out"),
    "--result": ("the Job's result goes to the manager", "--output json prints the status that it leads to"),
}
_NO_FIELD = "an OpenBaoRestore has no field for it", "leave it out"


def check_options() -> None:
    """Raise ConfigurationError for the options on the command line that would have no effect."""
    refused: dict[tuple[str, str], list[str]] = {}
    for option in on_command_line().values():
        if option not in _OF_DOCUMENT | _OF_COMMAND:
            refused.setdefault(REFUSED.get(option, _NO_FIELD), []).append(option)
    if refused:
        whys = (
            f"{' and '.join(options)} cannot be given with --kubernetes: {why}"
            for (why, _), options in refused.items()
        )
        raise ConfigurationError(DOING, "; ".join(whys), hint="; ".join(dict.fromkeys(h for _, h in refused)))
