"""The schema that editors use, held to the documents that people read first."""

from __future__ import annotations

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
    """Every document of the examples, with times as JSON has them."""
    texts = [(EXAMPLES / name).read_text(encoding="utf-8") for name in ("clusters.yaml", "restores.yaml")]
    documents = [document for text in texts for document in yaml.safe_load_all(text) if document]
    found: list[dict[str, Any]] = json.loads(json.dumps(documents, default=lambda time: time.isoformat()))
    return found


def test_the_schema_is_one() -> None:
    """By the rules of its dialect."""
    Draft202012Validator.check_schema(document_schema())


@pytest.mark.parametrize("document", examples(), ids=lambda document: document["metadata"]["name"])
def test_the_examples_are_valid(document: dict[str, Any]) -> None:
    """The examples have no errors in an editor, in either group."""
    assert best_match(VALIDATOR.iter_errors(document)) is None
    assert VALIDATOR.is_valid(document | {"apiVersion": "kubebao.org/v1alpha1"})


@pytest.mark.parametrize(
    ("path", "value"),
    [
        (("spec", "backup", "shedule"), "0 2 * * *"),
        (("spec", "backup", "target", "provider"), "floppy"),
        (("spec", "backup", "retention", "maxCount"), -1),
        (("kind",), "Cluster"),
        (("apiVersion",), "example.org/v1alpha1"),
    ],
)
def test_mistakes_are_marked(path: tuple[str, ...], value: object) -> None:
    """Unknown fields, wrong values and wrong kinds are errors."""
    document = examples()[0]
    part: Any = document
    for name in path[:-1]:
        part = part.setdefault(name, {})
    part[path[-1]] = value
    assert not VALIDATOR.is_valid(document)
