"""Reads the backup requests in a cluster's annotations, and tells which of them a deployment tool owns.

Such a tool puts its annotation back at every sync. So the manager leaves it there, and runs each value once.
"""

from typing import NamedTuple

import msgspec

from bao_backup.adapters.kubernetes.api.objects import (
    REQUEST_ANNOTATION,
    JsonObject,
    annotations_of,
    last_applied,
)
from bao_backup.core.documents.api_groups import GROUPS

_KEYS = (REQUEST_ANNOTATION, *(f"{group}/trigger-backup" for group in GROUPS))
#: The field managers of tools that can deploy with neither a server-side apply nor the last applied document.
#: With `Replace=true`, Argo CD names none, so the API server takes its program's name, which was "argocd" in
#: some releases. Flux's kustomize-controller always applies on the server.
_UPDATING_TOOLS = frozenset(
    {
        "argocd",
        "argocd-application-controller",
        "argocd-controller",
        "helm",
        "helm-controller",
        "kubectl-replace",
    }
)


class Request(NamedTuple):
    """An annotation that requests a backup."""

    key: str = ""
    value: str = ""


class Triggers(NamedTuple):
    """A cluster's requests. Each is empty if there is none."""

    #: The requests that the manager removes once it has accepted them.
    first: Request
    second: Request
    #: The value that a deployment tool owns.
    applied: str


class _Annotations(msgspec.Struct):
    annotations: dict[str, object] = {}


class _AppliedDocument(msgspec.Struct):
    metadata: _Annotations


def read_triggers(metadata: JsonObject) -> Triggers:
    """Return the requests in a cluster's metadata. A tool's values in both API groups count as one."""
    annotations = annotations_of(metadata)
    removable: list[Request] = []
    applied: list[str] = []
    for key in filter(annotations.get, _KEYS):
        request = Request(key, annotations[key])
        if _is_managed_by_tool(metadata, key) or _was_last_applied(metadata, request):
            applied.append(request.value)
        else:
            removable.append(request)
    first, second, *_ = *removable, Request(), Request()
    return Triggers(first, second, "\n".join(dict.fromkeys(applied)))


def _is_managed_by_tool(metadata: JsonObject, key: str) -> bool:
    """Whether a deployment tool owns the annotation. Whoever changes its value becomes its only owner."""
    for entry in metadata.get("managedFields", ()):
        is_tool = entry.get("operation") == "Apply" or entry.get("manager") in _UPDATING_TOOLS
        if is_tool and f"f:{key}" in entry.get("fieldsV1", {}).get("f:metadata", {}).get("f:annotations", {}):
            return True
    return False


def _was_last_applied(metadata: JsonObject, request: Request) -> bool:
    """Whether the last client-side apply set the annotation to its present value."""
    try:
        document = msgspec.convert(last_applied(metadata), _AppliedDocument)
    except msgspec.ValidationError:  # there is none, or somebody edited it
        return False
    return document.metadata.annotations.get(request.key) == request.value
