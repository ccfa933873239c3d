"""The JSON Schema for editors, checked against the example documents."""

import json
from pathlib import Path
from typing import Any

import pytest
import yaml
from jsonschema import Draft202012Validator
from jsonschema.exceptions import best_match

from bao_backup.adapters.kubernetes.crds.json_schema import document_schema

EXAMPLES = Path(__file__).resolve().parents[4] / "docs" / "examples"
VALIDATOR = Draft202012Validator(document_schema())


def examples() -> list[dict[str, Any]]:
    """Return all example documents, with times as JSON strings."""
    texts = [(EXAMPLES / name).read_text(encoding="utf-8") for name in ("clusters.yaml", "restores.yaml")]
    documents = [document for text in texts for document in yaml.safe_load_all(text) if document]
    found: list[dict[str, Any]] = json.loads(json.dumps(documents, default=lambda time: time.isoformat()))
    return found


def test_the_editor_schema_is_valid_json_schema_2020_12() -> None:
    Draft202012Validator.check_schema(document_schema())


@pytest.mark.parametrize("document", examples(), ids=lambda document: document["metadata"]["name"])
def test_the_example_documents_pass_the_editor_schema_in_both_api_groups(document: dict[str, Any]) -> None:
    assert best_match(VALIDATOR.iter_errors(document)) is None
    assert VALIDATOR.is_valid(document | {"apiVersion": "kubebao.org/v1alpha1"})


@pytest.mark.parametrize(
    ("path", "value"),
    [
        (("spec", "backup", "shedule"), "0 2 * * *"),
        (("spec", "backup", "encryption"), {"recipients": []}),
        (("spec", "backup", "target", "provider"), "floppy"),
        (("spec", "backup", "retention", "maxCount"), -1),
        (("kind",), "Cluster"),
        (("apiVersion",), "example.org/v1alpha1"),
    ],
)
def test_the_editor_schema_rejects_unknown_fields_bad_values_and_wrong_kinds(
    path: tuple[str, ...], value: object
) -> None:
    document = examples()[0]
    part: Any = document
    for name in path[:-1]:
        part = part.setdefault(name, {})
    part[path[-1]] = value
    assert not VALIDATOR.is_valid(document)
