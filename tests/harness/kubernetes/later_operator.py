"""Additions in later versions of the OpenBao operator.

Version 0.6 adds status fields and an admission policy on documents, and 0.7 adds another API group. The
schemas were written independently, from a list of names, types and bounds. Apart from `breakGlassAck`, the
fields of `spec` are those of January 2026, which `existing_operator` defines.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from copy import deepcopy
from typing import Any

from tests.harness.kubernetes.control_plane import ControlPlane
from tests.harness.kubernetes.existing_operator import custom_resource_definitions
from tests.harness.process import wait_until

Json = dict[str, Any]
NEW_GROUP = "kubebao.org"
DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
ADMISSION = "/apis/admissionregistration.k8s.io/v1"
REFUSAL = "whoever changes this document must be allowed to read its backup Secret"

_TEXT, _TIME = {"type": "string"}, {"type": "string", "format": "date-time"}


def _object(**properties: Json) -> Json:
    return {"type": "object", "properties": properties}


_SNAPSHOT = _object(
    digest=_TEXT | {"pattern": "^sha256:[a-f0-9]{64}$"},
    clusterID=_TEXT | {"maxLength": 128},
    version=_TEXT | {"maxLength": 64},
    size={"type": "integer", "minimum": 1, "maximum": 8 * 2**30},
) | {"required": ["digest", "clusterID", "version", "size"]}


def later_definitions(group: str) -> list[Json]:
    """Return both CRDs, with the later fields, in the given API group."""
    cluster, restore = deepcopy(custom_resource_definitions())
    parts = cluster["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]
    parts["spec"]["properties"]["breakGlassAck"] = _TEXT
    parts["status"]["properties"] |= {
        "restore": _object(name=_TEXT, uid=_TEXT, restartCompletedAt=_TIME),
        "blueGreen": _object(phase=_TEXT, blueRevision=_TEXT, greenRevision=_TEXT),
        "breakGlass": _object(active={"type": "boolean"}, nonce=_TEXT),
    }
    parts["status"]["properties"]["backup"]["properties"] |= {
        "latestSnapshot": _SNAPSHOT,
        "successfulBackups": {"type": "integer"},
        "lastHandledManualTrigger": _TEXT,
        "lastFailureMessage": _TEXT,
        "lastFailureTime": _TIME,
    }
    for definition in (cluster, restore):
        definition["spec"]["group"] = group
        definition["metadata"]["name"] = f"{definition['spec']['names']['plural']}.{group}"
    return [cluster, restore]


@contextmanager
def new_group(plane: ControlPlane) -> Iterator[None]:
    """Install the CRDs of 0.7 during the block. Their documents are deleted with them afterwards."""
    definitions = later_definitions(NEW_GROUP)

    def answers() -> set[int]:
        plurals = (each["spec"]["names"]["plural"] for each in definitions)
        return {plane.request("GET", f"/apis/{NEW_GROUP}/v1alpha1/{each}").status for each in plurals}

    def discovered() -> int:
        answer = plane.request("GET", f"/apis/{NEW_GROUP}/v1alpha1")
        return len(answer.json()["resources"]) if answer.status == 200 else 0

    for definition in definitions:
        plane.create(DEFINITIONS, definition)
    try:
        wait_until("the new group", lambda: answers() == {200} and discovered() == 4, seconds=30)
        yield
    finally:
        for definition in definitions:
            plane.request("DELETE", f"{DEFINITIONS}/{definition['metadata']['name']}")
        wait_until("the new group to go", lambda: answers() == {404} and not discovered(), seconds=60)


@contextmanager
def secret_policy(plane: ControlPlane, namespace: str) -> Iterator[None]:
    """During the block, only users who may get a cluster's backup Secret may create or update the cluster.

    The admission policy takes effect after a delay.
    """
    name = f"reads-secrets-{namespace}"
    rule = {
        "apiGroups": ["openbao.org", NEW_GROUP],
        "apiVersions": ["v1alpha1"],
        "operations": ["CREATE", "UPDATE"],
        "resources": ["openbaoclusters"],
    }
    secret = "object.?spec.?backup.?target.?credentialsSecretRef.?name.orValue('')"
    may = f"authorizer.group('').resource('secrets').namespace(request.namespace).name({secret}).check('get')"
    policy = {
        "matchConstraints": {"resourceRules": [rule]},
        "validations": [{"expression": f"{secret} == '' || {may}.allowed()", "message": REFUSAL}],
    }
    selector = {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}}}
    binding = {"policyName": name, "validationActions": ["Deny"], "matchResources": selector}
    objects = {"validatingadmissionpolicies": policy, "validatingadmissionpolicybindings": binding}
    for plural, spec in objects.items():
        plane.create(f"{ADMISSION}/{plural}", {"metadata": {"name": name}, "spec": spec})
    try:
        yield
    finally:
        for plural in objects:
            plane.request("DELETE", f"{ADMISSION}/{plural}/{name}")
