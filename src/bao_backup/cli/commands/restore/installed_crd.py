"""Fits an OpenBaoRestore to the installed CRD. The OpenBao operator's has fewer fields than ours."""

from __future__ import annotations

from contextlib import suppress

from bao_backup.adapters.kubernetes.api.client import RESTORES, Json, KubernetesApi
from bao_backup.adapters.kubernetes.cache.cluster import CachedCluster, decode_object
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.kubernetes import KubernetesRefusedError

_UNKNOWN = "unknown field"


async def fit_to_crd(api: KubernetesApi, cluster: CachedCluster, document: Json) -> Json:
    """The restore, with the cluster's target if the CRD requires one. Nothing is created.

    Raises ConfigurationError if the API server would drop a field, and with it an option of the user.
    """
    kind, spec = (cluster.api_version, RESTORES[1]), document["spec"]
    with suppress(KubernetesRefusedError):  # any other cause is raised below
        await api.dry_run(kind, cluster.namespace, document)
        return document
    source = spec["source"] | {"target": decode_object(cluster.spec)["backup"]["target"]}
    document = document | {"spec": spec | {"source": source}}
    try:
        await api.dry_run(kind, cluster.namespace, document)
    except KubernetesRefusedError as error:
        _, unknown, fields = error.why.partition(_UNKNOWN)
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
            good = cluster.read_status().last_successful_backup
            hint += ", and name the backup with --key" + (f"; the last one is {good.key}" if good else "")
        raise ConfigurationError(f"restore {cluster.namespace}/{cluster.name}", why, hint=hint) from error
    return document
