"""Ensures that no option of `restore --kubernetes` is silently ignored.

Rejects the options that an OpenBaoRestore cannot express, and checks the document against the installed CRD:
the OpenBao operator's has fewer fields than ours.
"""

from contextlib import suppress

from bao_backup.adapters.kubernetes.api.client import RESTORES, Json, KubernetesApi
from bao_backup.adapters.kubernetes.cache.cluster import CachedCluster, decode_object
from bao_backup.cli.selection.explicit_options import explicit_option_names
from bao_backup.cli.selection.restore import DOING
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.kubernetes import KubernetesRefusedError
from bao_backup.core.restore.rewording import FIELD_BY_OPTION

#: The options that reach the document.
_DOCUMENT_OPTIONS = {*FIELD_BY_OPTION, "--cluster"}
#: The options of the command itself.
_COMMAND_OPTIONS = {
    "--kubernetes",
    "--kubeconfig",
    "--context",
    "--yes",
    "--dry-run",
    "--output",
    "--verbose",
}

_CONNECTION_REJECTION = "the Job uses spec.connection of the OpenBaoCluster", "change the connection there"
_LOCAL_FILE_REASON = "the Job cannot read local files"
_DOCUMENT_REJECTION = (
    "the Job uses the OpenBaoCluster on Kubernetes, and its Secrets",
    "name the cluster with --cluster",
)
_TARGET_REJECTION = (
    "the Job gets a target's credentials from a Secret",
    "name a target of the cluster with --target-name, or apply an OpenBaoRestore with spec.source.target",
)
#: Every other option -> (why it is rejected, what to do instead).
REJECTED_OPTIONS = {
    "--config": _DOCUMENT_REJECTION,
    "--secrets": _DOCUMENT_REJECTION,
    "--target": _TARGET_REJECTION,
    "--credentials": _TARGET_REJECTION,
    "--to": _CONNECTION_REJECTION,
    "--ca-file": _CONNECTION_REJECTION,
    "--server-name": _CONNECTION_REJECTION,
    "--allow-insecure": _CONNECTION_REJECTION,
    "--follow-leader": (
        "the Job sends the backup only to an address of the OpenBaoCluster",
        "name each node in its spec.connection.addresses",
    ),
    "--from": (_LOCAL_FILE_REASON, "select a stored backup with --key, or remove --kubernetes"),
    "--token-file": (
        _LOCAL_FILE_REASON,
        "name a role in the cluster's spec.restore, or apply an OpenBaoRestore with spec.tokenSecretRef",
    ),
    "--identity": (
        _LOCAL_FILE_REASON,
        "put the identity into a Secret, and name that with --identity-secret",
    ),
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
_DEFAULT_REJECTION = "an OpenBaoRestore has no field for it", "remove the option"

_UNKNOWN_FIELD = "unknown field"


def check_options() -> None:
    """Raise ConfigurationError for the options on the command line that would have no effect."""
    rejected: dict[tuple[str, str], list[str]] = {}
    for option in explicit_option_names().values():
        if option not in _DOCUMENT_OPTIONS | _COMMAND_OPTIONS:
            rejected.setdefault(REJECTED_OPTIONS.get(option, _DEFAULT_REJECTION), []).append(option)
    if rejected:
        reasons = (
            f"{' and '.join(options)} cannot be used with --kubernetes: {why}"
            for (why, _), options in rejected.items()
        )
        hints = dict.fromkeys(hint for _, hint in rejected)
        raise ConfigurationError(DOING, "; ".join(reasons), hint="; ".join(hints))


async def fit_to_crd(api: KubernetesApi, cluster: CachedCluster, document: Json) -> Json:
    """Return a form of the OpenBaoRestore `document` that the installed CRD accepts. Creates nothing.

    The document is tried in a server-side dry run. If that fails, it is tried again with the cluster's target
    as `spec.source.target`, which the CRD may require.

    Raises ConfigurationError if the CRD lacks one of the fields, because an option of the user would then be
    ignored.
    """
    kind = (cluster.api_version, RESTORES[1])
    spec = document["spec"]
    with suppress(KubernetesRefusedError):  # if the target was not the cause, the retry raises
        await api.dry_run(kind, cluster.namespace, document)
        return document
    source = spec["source"] | {"target": decode_object(cluster.spec)["backup"]["target"]}
    document = document | {"spec": spec | {"source": source}}
    try:
        await api.dry_run(kind, cluster.namespace, document)
    except KubernetesRefusedError as error:
        _, unknown, fields = error.why.partition(_UNKNOWN_FIELD)
        if not unknown:
            raise
        why = f"the installed OpenBaoRestore CRD is outdated, or another operator's: {unknown}{fields}"
        hint = "remove the options that set these fields"
        if spec.get("initialize"):  # without the field, it would be a restore into a running cluster
            hint = (
                "install this release's CRDs (bao-backup crds), or run restore --init without --kubernetes,"
                " with --target and --to"
            )
        elif "key" not in source:
            hint += ", and name the backup with --key"
            if last_backup := cluster.read_status().restorable:
                hint += f"; the last one is {last_backup.key}"
        raise ConfigurationError(f"restore {cluster.namespace}/{cluster.name}", why, hint=hint) from error
    return document
