"""The documents' JSON Schema, for editors: made of the same structs as the CRDs."""

from __future__ import annotations

from typing import Any

from bao_backup.adapters.kubernetes.crds.crds import crds
from bao_backup.core.documents.api_groups import API_VERSIONS

Schema = dict[str, Any]

DIALECT = "https://json-schema.org/draft/2020-12/schema"
_ANY_FIELDS = "x-kubernetes-preserve-unknown-fields"


def document_schema() -> Schema:
    """The schema of a file with OpenBaoCluster and OpenBaoRestore documents.

    In the parts that only bao-backup reads, unknown fields are errors, so that an editor marks typos. The
    schema has no rules between several fields.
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
    """The schema without Kubernetes' own keywords. Objects with known fields allow no other fields."""
    plain = {name: value for name, value in schema.items() if not name.startswith("x-kubernetes-")}
    if "properties" in schema:
        plain["properties"] = {name: _plain(value) for name, value in schema["properties"].items()}
        if not schema.get(_ANY_FIELDS):
            plain["additionalProperties"] = False
    if isinstance(schema.get("items"), dict):
        plain["items"] = _plain(schema["items"])
    if isinstance(schema.get("additionalProperties"), dict):
        plain["additionalProperties"] = _plain(schema["additionalProperties"])
    return plain
