"""The YAML surface: the fields of the CRDs, and the values of the chart."""

import json
from pathlib import Path

import yaml

import bao_backup

#: The source tree of the imported program, which may be an exported commit.
TREE = Path(bao_backup.__file__).parents[2]


def load(path):
    """Load a YAML or JSON file from the source tree."""
    return yaml.load((TREE / path).read_text(encoding="utf-8"), Loader=yaml.CSafeLoader)


def crds():
    """Yield the names and fields of each CRD."""
    for file in sorted((TREE / "deploy/crds").glob("*.yaml")):
        spec = load(file)["spec"]
        kind = spec["names"]["kind"]
        for name in (spec["names"]["plural"], *spec["names"]["shortNames"]):
            yield f"{kind}: name {name}.{spec['group']}"
        for version in spec["versions"]:
            yield from schema_facts(f"{kind}/{version['name']}", version["schema"]["openAPIV3Schema"])


def chart():
    """Yield the types and defaults of the chart's values."""
    yield from schema_facts("values", json.loads((TREE / "deploy/chart/values.schema.json").read_text()))
    yield from _defaults("values", load("deploy/chart/values.yaml"))


def _defaults(path, value):
    if not value:
        yield f"{path}: default off"
    elif isinstance(value, dict):
        for name, inner in value.items():
            yield from _defaults(f"{path}.{name}", inner)
    else:
        for each in value if isinstance(value, list) else [value]:
            yield f"{path}: default {each}"


def schema_facts(path, schema):
    """Yield the types, choices, defaults and required fields of a JSON Schema."""
    either = [each["type"] for each in schema.get("anyOf", ()) if "type" in each]
    types = schema.get("type", either or "any")
    yield from (f"{path}: {each}" for each in ([types] if isinstance(types, str) else types))
    yield from (f"{path}: may be {json.dumps(each)}" for each in schema.get("enum", ()))
    yield from (f"{path}: needs {name}" for name in schema.get("required", ()))
    if "default" in schema:
        yield f"{path}: default {json.dumps(schema['default'])}"
    for name, inner in schema.get("properties", {}).items():
        yield from schema_facts(f"{path}.{name}", inner)
    for keyword, suffix in (("items", "[]"), ("additionalProperties", ".*")):
        if isinstance(schema.get(keyword), dict):
            yield from schema_facts(path + suffix, schema[keyword])
