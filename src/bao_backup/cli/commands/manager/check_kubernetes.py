"""`check --kubernetes`: checks the installation and its documents. Read-only, and needs no manager."""

from collections.abc import AsyncIterator
from contextlib import suppress
from datetime import UTC, datetime

from bao_backup.adapters.kubernetes.api.client import CLUSTER_KINDS, RESTORE_KINDS, KubernetesApi
from bao_backup.adapters.kubernetes.api.job_options import DEFAULT_AUDIENCE
from bao_backup.adapters.kubernetes.cache.cluster import CachedCluster
from bao_backup.adapters.kubernetes.cache.discovery import (
    inspect_crd,
    list_foreign_policies,
    list_running_operators,
)
from bao_backup.adapters.kubernetes.cache.reader import (
    find_cluster,
    list_clusters,
    resolve_cluster,
    served_groups,
)
from bao_backup.adapters.kubernetes.runtime.remote_health import read_fleet, read_fleet_for_cluster
from bao_backup.cli.commands.manager.on_kubernetes import with_api
from bao_backup.cli.selection.manager import ManagerSelection
from bao_backup.core.admission.allowlist import Allowlist
from bao_backup.core.check import installation
from bao_backup.core.check.report import CheckLine, CheckReport, failed_line, not_permitted_line, skipped_line
from bao_backup.core.documents.api_groups import GROUPS
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.kubernetes import KubernetesDeniedError, KubernetesMissingError
from bao_backup.core.reconcile.backup.observed import Observed
from bao_backup.terminal.output import print_message

_DEFAULT_ALLOWLIST = Allowlist(audiences=(DEFAULT_AUDIENCE,))


def check(manager: ManagerSelection, cluster: str | None) -> CheckReport:
    """Check the CRDs, policies, operators and manager, and the document of `cluster` or of all clusters."""
    namespace, _, name = (cluster or "").rpartition("/")

    async def run_checks(api: KubernetesApi) -> list[CheckLine]:
        nonlocal namespace
        if name and not namespace:
            namespace = "default"
            with suppress(KubernetesMissingError, KubernetesDeniedError):  # reported by a later check
                namespace = (await resolve_cluster(api, name, print_message)).namespace
        groups = await served_groups(api)
        if not groups:
            return [installation.missing_crd_line(GROUPS)]
        lines = []
        for check_name, run_check in (
            ("crd", _check_crds),
            ("policy", _check_policies),
            ("operator", _check_operators),
        ):
            try:
                lines += [line async for line in run_check(api)]
            except KubernetesDeniedError as error:
                served = f"served in {' and '.join(groups)}; " if check_name == "crd" else ""
                lines.append(
                    not_permitted_line(
                        check_name, f"{served}{error.why}", "run the check with an administrator's kubeconfig"
                    )
                )
        return (
            lines
            + await _check_manager(api, manager, namespace, name)
            + await _check_documents(api, namespace, name)
        )

    lines = tuple(with_api(manager, run_checks))
    return CheckReport(namespace=namespace, name=name, lines=lines)


async def _check_crds(api: KubernetesApi) -> AsyncIterator[CheckLine]:
    for kind in (*CLUSTER_KINDS, *RESTORE_KINDS):
        if await api.serves(kind):
            yield installation.evaluate_crd(await inspect_crd(api, kind))


async def _check_policies(api: KubernetesApi) -> AsyncIterator[CheckLine]:
    for line in installation.evaluate_admission_policies(await list_foreign_policies(api)):
        yield line


async def _check_operators(api: KubernetesApi) -> AsyncIterator[CheckLine]:
    yield installation.evaluate_operators(await list_running_operators(api))


async def _check_manager(
    api: KubernetesApi, manager: ManagerSelection, namespace: str, name: str
) -> list[CheckLine]:
    now = datetime.now(UTC)
    options = manager.helm_options
    try:
        if name:
            with suppress(KubernetesMissingError):  # deleting a namespace deletes both document and Role
                fleet = await read_fleet_for_cluster(
                    api, await find_cluster(api, namespace, name), now, options
                )
                return list(installation.evaluate_manager(fleet))
        fleet = await read_fleet(api, (namespace,) if namespace else (), now, options)
    except (KubernetesDeniedError, KubernetesMissingError) as error:
        return [skipped_line("manager", f"not checked: {error.why}")]
    return list(installation.evaluate_manager(fleet))


async def _check_documents(api: KubernetesApi, namespace: str, name: str) -> list[CheckLine]:
    try:
        clusters = [await find_cluster(api, namespace, name)] if name else await list_clusters(api, namespace)
    except KubernetesMissingError:
        doing = f"check {namespace}/{name}"
        hint = "list the clusters with kubectl get baoc -A"
        return [failed_line("cluster", ConfigurationError(doing, "the cluster does not exist", hint=hint))]
    except KubernetesDeniedError as error:
        return [failed_line("cluster", error)]
    lines = [line for cached in sorted(clusters) for line in _check_document(cached)]
    return lines or [skipped_line("cluster", "no OpenBaoCluster was found")]


def _check_document(cached: CachedCluster) -> list[CheckLine]:
    document, problems = cached.read_document()
    observed = Observed(
        namespace=cached.namespace,
        name=cached.name,
        uid=cached.uid,
        generation=cached.generation,
        document=document,
        problems=problems,
        stray_encryption=cached.stray_encryption,
        status=cached.read_status(),
        lock=cached.read_lock(),
    )
    groups = [version.partition("/")[0] for version in (cached.api_version, cached.twin) if version]
    return list(installation.evaluate_document(observed, groups, _DEFAULT_ALLOWLIST))
