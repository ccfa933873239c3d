"""Reads what surrounds a manager: the installed CRDs, foreign admission policies, the OpenBao operator.

A manager has no rights for these. Only `check --kubernetes` asks, with the rights of its user.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from bao_backup.adapters.kubernetes.api.client import (
    CLUSTER_KINDS,
    DEFINITIONS,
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
from bao_backup.adapters.kubernetes.api.objects import APP_NAME, OURS
from bao_backup.adapters.kubernetes.crds.crds import crds
from bao_backup.adapters.kubernetes.crds.schema import KEPT
from bao_backup.core.check.installation import Definition, ForeignPolicy

_ADMISSION = "admissionregistration.k8s.io/v1"
_POLICIES = (_ADMISSION, "validatingadmissionpolicies")
_BINDINGS = (_ADMISSION, "validatingadmissionpolicybindings")
_WEBHOOKS = ((_ADMISSION, "validatingwebhookconfigurations"), (_ADMISSION, "mutatingwebhookconfigurations"))
#: Its provisioner makes no backups.
_CONTROLLERS = f"{APP_NAME}=openbao-operator,app.kubernetes.io/component!=provisioner"
#: What a manager writes.
_WRITTEN = (*CLUSTER_KINDS, *RESTORE_KINDS, JOBS, SERVICE_ACCOUNTS, NETWORK_POLICIES, LEASES)


async def read_definition(api: KubernetesApi, kind: Kind) -> Definition:
    """The CRD of a kind that is served."""
    (group, _, version), plural = kind[0].partition("/"), kind[1]
    installed = await api.get(DEFINITIONS, "", f"{plural}.{group}")
    dropped = _dropped(_spec_of(crds()[plural], version), _spec_of(installed, version), "spec")
    return Definition(name=f"{plural}.{group}", dropped=tuple(dropped))


def _spec_of(crd: Json, version: str) -> Json:
    schema = next(each for each in crd["spec"]["versions"] if each["name"] == version)["schema"]
    root = schema["openAPIV3Schema"]
    spec: Json = root.get("properties", {}).get("spec", root)
    return spec


def _dropped(ours: Json, installed: Json, path: str) -> Iterator[str]:
    theirs = installed.get("properties", {})
    for name, schema in ours.get("properties", {}).items():
        if name in theirs:
            yield from _dropped(schema, theirs[name], f"{path}.{name}")
        elif not installed.get(KEPT):
            yield f"{path}.{name}"


async def foreign_policies(api: KubernetesApi) -> list[ForeignPolicy]:
    """The policies with a binding, and the webhooks. Their selectors are not applied."""
    found = []
    if await api.serves(_POLICIES):
        bound = {each["spec"].get("policyName") async for each in api.list(_BINDINGS)}
        async for policy in api.list(_POLICIES, labelSelector=f"{APP_NAME}!={OURS}"):
            name, spec = policy["metadata"]["name"], policy["spec"]
            resources = _seen_by(spec["matchConstraints"].get("resourceRules") or ())
            if resources and name in bound:
                expressions = (
                    each["expression"]
                    for part in ("variables", "validations")
                    for each in spec.get(part) or ()
                )
                asks = CLUSTER_KINDS[0][1] in resources and any("authorizer." in each for each in expressions)
                found.append(ForeignPolicy(name=name, resources=resources, asks_for_rights=asks))
    for kind in _WEBHOOKS:
        async for webhooks in api.list(kind):
            rules = [rule for each in webhooks.get("webhooks") or () for rule in each.get("rules") or ()]
            if resources := _seen_by(rules):
                found.append(
                    ForeignPolicy(name=f"the webhook {webhooks['metadata']['name']}", resources=resources)
                )
    return found


def _seen_by(rules: Iterable[Json]) -> tuple[str, ...]:
    """The plurals of what a manager writes and one of these rules matches."""
    seen = (
        plural
        for rule in rules
        for version, plural in _WRITTEN
        if {"*", version.rpartition("/")[0]} & {*rule.get("apiGroups", ())}
        and {"*", plural} & {each.partition("/")[0] for each in rule.get("resources", ())}
    )
    return tuple(sorted(set(seen)))


async def running_operators(api: KubernetesApi) -> list[str]:
    """The Deployments of the OpenBao operator that have replicas, as "NAMESPACE/NAME"."""
    return [
        f"{deployment['metadata']['namespace']}/{deployment['metadata']['name']}"
        async for deployment in api.list(DEPLOYMENTS, labelSelector=_CONTROLLERS)
        if deployment["spec"].get("replicas", 1)
    ]
