"""The JSON Schema of documents, for editors, derived from the CRDs."""

from typing import Any

from bao_backup.adapters.kubernetes.crds.crds import build_crds
from bao_backup.adapters.kubernetes.crds.misplaced_encryption import MISPLACED_ENCRYPTION
from bao_backup.core.documents.api_groups import API_VERSIONS

Schema = dict[str, Any]

DIALECT = "https://json-schema.org/draft/2020-12/schema"
_PRESERVE_UNKNOWN_FIELDS = "x-kubernetes-preserve-unknown-fields"


def document_schema() -> Schema:
    """Build the schema for a file of OpenBaoCluster and OpenBaoRestore documents.

    In the sections that only bao-backup reads, unknown fields are errors, so that an editor flags typos. The
    schema has no cross-field rules.
    """
    return {
        "$schema": DIALECT,
        "title": "bao-backup documents",
        "oneOf": [_schema_from_crd(crd) for crd in build_crds().values()],
    }


def _schema_from_crd(crd: Schema) -> Schema:
    (version,) = crd["spec"]["versions"]
    schema = _to_json_schema(version["schema"]["openAPIV3Schema"])
    schema["title"] = crd["spec"]["names"]["kind"]
    schema["required"] = ["apiVersion", "kind", "metadata", "spec"]
    schema["properties"] |= {
        "apiVersion": {"enum": list(API_VERSIONS)},
        "kind": {"const": schema["title"]},
        "metadata": {"type": "object", "required": ["name"], "properties": {"name": {"type": "string"}}},
    }
    return schema


def _to_json_schema(schema: Schema) -> Schema:
    """Strip the `x-kubernetes-` keywords, and forbid unknown fields unless the CRD preserves them."""
    converted = {name: value for name, value in schema.items() if not name.startswith("x-kubernetes-")}
    if "properties" in schema:
        converted["properties"] = {
            name: _to_json_schema(value)
            for name, value in schema["properties"].items()
            if value is not MISPLACED_ENCRYPTION
        }
        if not schema.get(_PRESERVE_UNKNOWN_FIELDS):
            converted["additionalProperties"] = False
    if isinstance(schema.get("items"), dict):
        converted["items"] = _to_json_schema(schema["items"])
    if isinstance(schema.get("additionalProperties"), dict):
        converted["additionalProperties"] = _to_json_schema(schema["additionalProperties"])
    return converted
