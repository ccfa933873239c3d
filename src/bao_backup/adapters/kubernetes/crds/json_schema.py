"""The JSON Schema of documents, for editors, derived from the CRDs."""

from __future__ import annotations

from typing import Any

from bao_backup.adapters.kubernetes.crds.crds import crds
from bao_backup.core.documents.api_groups import API_VERSIONS

Schema = dict[str, Any]

DIALECT = "https://json-schema.org/draft/2020-12/schema"
_ANY_FIELDS = "x-kubernetes-preserve-unknown-fields"


def document_schema() -> Schema:
    """Build the schema for a file of OpenBaoCluster and OpenBaoRestore documents.

    In the sections that only bao-backup reads, unknown fields are errors, so that an editor flags typos. The
    schema has no cross-field rules.
    """
    return {
        "$schema": DIALECT,
        "title": "bao-backup documents",
        "oneOf": [_document(crd) for crd in crds().values()],
    }


def _document(crd: Schema) -> Schema:
    (version,) = crd["spec"]["versions"]
    schema = _plain(version["schema"]["openAPIV3Schema"])
    schema["title"] = crd["spec"]["names"]["kind"]
    schema["required"] = ["apiVersion", "kind", "metadata", "spec"]
    schema["properties"] |= {
        "apiVersion": {"enum": list(API_VERSIONS)},
        "kind": {"const": schema["title"]},
        "metadata": {"type": "object", "required": ["name"], "properties": {"name": {"type": "string"}}},
    }
    return schema


def _plain(schema: Schema) -> Schema:
    """Strip the `x-kubernetes-` keywords, and forbid unknown fields unless the CRD preserves them."""
    converted = {name: value for name, value in schema.items() if not name.startswith("x-kubernetes-")}
    if "properties" in schema:
        converted["properties"] = {name: _plain(value) for name, value in schema["properties"].items()}
        if not schema.get(_ANY_FIELDS):
            converted["additionalProperties"] = False
    if isinstance(schema.get("items"), dict):
        converted["items"] = _plain(schema["items"])
    if isinstance(schema.get("additionalProperties"), dict):
        converted["additionalProperties"] = _plain(schema["additionalProperties"])
    return converted
