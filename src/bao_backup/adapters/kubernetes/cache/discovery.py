"""Discovers the installed CRDs, third-party admission policies, and the OpenBao operator.

The manager has no permission to read these. Only `check --kubernetes` does so, with its user's permissions.
"""

from collections.abc import Iterable, Iterator

from bao_backup.adapters.kubernetes.api.client import (
    CLUSTER_KINDS,
    CUSTOM_RESOURCE_DEFINITIONS,
    DEPLOYMENTS,
    JOBS,
    LEASES,
    NETWORK_POLICIES,
    RESTORE_KINDS,
    SERVICE_ACCOUNTS,
    Json,
    Kind,
    KubernetesApi,
)
from bao_backup.adapters.kubernetes.api.objects import APP_NAME, MANAGER_NAME
from bao_backup.adapters.kubernetes.crds.crds import build_crds
from bao_backup.adapters.kubernetes.crds.schema import PRESERVE_UNKNOWN_FIELDS
from bao_backup.core.check.installation import InstalledCrd, ThirdPartyPolicy

_ADMISSION_API_VERSION = "admissionregistration.k8s.io/v1"
_POLICIES = (_ADMISSION_API_VERSION, "validatingadmissionpolicies")
_BINDINGS = (_ADMISSION_API_VERSION, "validatingadmissionpolicybindings")
_WEBHOOKS = (
    (_ADMISSION_API_VERSION, "validatingwebhookconfigurations"),
    (_ADMISSION_API_VERSION, "mutatingwebhookconfigurations"),
)
#: Excludes the operator's provisioner, which takes no backups.
_OPERATOR_SELECTOR = f"{APP_NAME}=openbao-operator,app.kubernetes.io/component!=provisioner"
#: The kinds that a manager writes.
_WRITTEN_KINDS = (*CLUSTER_KINDS, *RESTORE_KINDS, JOBS, SERVICE_ACCOUNTS, NETWORK_POLICIES, LEASES)


async def inspect_crd(api: KubernetesApi, kind: Kind) -> InstalledCrd:
    """Fetch the installed CRD of `kind`, and list the spec fields of bao-backup's own CRD that it lacks."""
    api_version, plural = kind
    group, _, version = api_version.partition("/")
    installed = await api.get(CUSTOM_RESOURCE_DEFINITIONS, "", f"{plural}.{group}")
    dropped = _pruned_paths(
        _spec_schema(build_crds()[plural], version), _spec_schema(installed, version), "spec"
    )
    return InstalledCrd(name=f"{plural}.{group}", dropped=tuple(dropped))


def _spec_schema(crd: Json, version: str) -> Json:
    schema = next(entry for entry in crd["spec"]["versions"] if entry["name"] == version)["schema"]
    root = schema["openAPIV3Schema"]
    spec: Json = root.get("properties", {}).get("spec", root)
    return spec


def _pruned_paths(expected: Json, installed: Json, path: str) -> Iterator[str]:
    """Yield the path of each field in the `expected` schema that the `installed` schema would prune."""
    installed_fields = installed.get("properties", {})
    for name, schema in expected.get("properties", {}).items():
        if name in installed_fields:
            yield from _pruned_paths(schema, installed_fields[name], f"{path}.{name}")
        elif not installed.get(PRESERVE_UNKNOWN_FIELDS):
            yield f"{path}.{name}"


async def list_foreign_policies(api: KubernetesApi) -> list[ThirdPartyPolicy]:
    """List the third-party webhooks and bound admission policies that match what a manager writes.

    Their selectors are not evaluated.
    """
    policies = []
    if await api.serves(_POLICIES):
        bound_names = {binding["spec"].get("policyName") async for binding in api.list(_BINDINGS)}
        async for policy in api.list(_POLICIES, labelSelector=f"{APP_NAME}!={MANAGER_NAME}"):
            name = policy["metadata"]["name"]
            spec = policy["spec"]
            resources = _matched_resources(spec["matchConstraints"].get("resourceRules") or ())
            if resources and name in bound_names:
                expressions = (
                    entry["expression"]
                    for section in ("variables", "validations")
                    for entry in spec.get(section) or ()
                )
                uses_authorizer = CLUSTER_KINDS[0][1] in resources and any(
                    "authorizer." in text for text in expressions
                )
                policies.append(
                    ThirdPartyPolicy(name=name, resources=resources, checks_permissions=uses_authorizer)
                )
    for kind in _WEBHOOKS:
        async for webhooks in api.list(kind):
            rules = [rule for hook in webhooks.get("webhooks") or () for rule in hook.get("rules") or ()]
            if resources := _matched_resources(rules):
                policies.append(
                    ThirdPartyPolicy(name=f"the webhook {webhooks['metadata']['name']}", resources=resources)
                )
    return policies


def _matched_resources(rules: Iterable[Json]) -> tuple[str, ...]:
    """Return the plural names of the resources that a manager writes and that any of the rules match."""
    matched: set[str] = set()
    for rule in rules:
        groups = set(rule.get("apiGroups", ()))
        for api_version, plural in _WRITTEN_KINDS:
            group = api_version.rpartition("/")[0]
            if "*" not in groups and group not in groups:
                continue
            resources = {resource.partition("/")[0] for resource in rule.get("resources", ())}
            if "*" in resources or plural in resources:
                matched.add(plural)
    return tuple(sorted(matched))


async def list_running_operators(api: KubernetesApi) -> list[str]:
    """List the OpenBao operator's Deployments that have replicas, as "NAMESPACE/NAME"."""
    return [
        f"{deployment['metadata']['namespace']}/{deployment['metadata']['name']}"
        async for deployment in api.list(DEPLOYMENTS, labelSelector=_OPERATOR_SELECTOR)
        if deployment["spec"].get("replicas", 1)
    ]
