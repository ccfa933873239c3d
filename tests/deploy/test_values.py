"""The chart's values: each one is documented, described by the schema, and refused when misspelt."""

import json
import re
import tomllib
from collections.abc import Iterator
from typing import Any

import yaml
from tests.deploy.rendering import CHART, ROOT
from tools.pages.chart import DEFAULTS, PAGE, defaults, page

VALUES = CHART / "values.yaml"
SCHEMA = json.loads((CHART / "values.schema.json").read_text(encoding="utf-8"))
#: Helm passes this value to subcharts, so it is in the schema but not in values.yaml.
OF_HELM = "global"
KEY = re.compile(r"( *)([A-Za-z]+):")


def objects_of(schema: dict[str, Any], path: str = "") -> Iterator[tuple[str, dict[str, Any]]]:
    """Yield the path and schema of each object with declared properties. The root's path is empty."""
    yield path, schema
    for name, inner in schema.get("properties", {}).items():
        if "properties" in inner:
            yield from objects_of(inner, f"{path}.{name}".strip("."))


def values_at(path: str) -> dict[str, Any]:
    """The part of values.yaml at a path."""
    found: dict[str, Any] = yaml.safe_load(VALUES.read_text(encoding="utf-8"))
    for name in path.split(".") if path else ():
        found = found[name]
    return found


def test_values_yaml_and_its_schema_have_the_same_keys() -> None:
    for path, schema in objects_of(SCHEMA):
        assert set(schema["properties"]) - {OF_HELM} == set(values_at(path)), path


def test_each_schema_object_with_declared_properties_forbids_unknown_keys() -> None:
    """Otherwise a misspelt value would silently fall back to the default."""
    lenient = [path for path, schema in objects_of(SCHEMA) if schema.get("additionalProperties") is not False]
    assert lenient == []


def test_every_value_has_a_description_in_the_schema() -> None:
    """Editors display the description."""
    for path, schema in objects_of(SCHEMA):
        for name, inner in schema["properties"].items():
            assert inner.get("description"), f"{path}.{name}"


def undocumented(text: str) -> list[str]:
    """Return the lines of values without a comment.

    Each paragraph needs one, and so does each nested field.
    """
    nested = {name for path, schema in objects_of(SCHEMA) if path for name in schema["properties"]}
    found, above = [], ""
    for line in text.splitlines():
        key = KEY.match(line)
        if key and not above.lstrip().startswith("#"):
            in_part = key[1] == "  " and key[2] in nested
            if in_part or (not key[1] and not above):
                found.append(line.strip())
        above = line
    return found


def test_each_paragraph_and_nested_field_of_values_yaml_has_a_comment() -> None:
    """Users should not have to read the templates."""
    assert undocumented(VALUES.read_text(encoding="utf-8")) == []


def test_the_comment_check_finds_a_nested_or_top_level_value_without_a_comment() -> None:
    text = VALUES.read_text(encoding="utf-8")
    assert undocumented(text.replace("  # The port of all three.\n", "")) == ["port: 9180"]
    assert undocumented(text.replace("# json or text.\n", "")) == ["logFormat: json"]


def test_the_charts_readme_is_up_to_date_and_lists_every_value() -> None:
    """`make manifests` regenerates the README from values.yaml."""
    assert PAGE.read_text(encoding="utf-8") == page(), "run `make manifests`"
    for path, schema in objects_of(SCHEMA):
        for name in set(schema["properties"]) - {OF_HELM}:
            assert f"| `{path}.{name}` |".replace("`.", "`") in page()


def test_the_defaults_in_the_templates_match_values_yaml():
    """The templates need their own copy of the defaults after `helm upgrade --reuse-values`."""
    assert DEFAULTS.read_text(encoding="utf-8") == defaults(), "run `make manifests`"


def test_the_chart_version_and_app_version_equal_the_programs_version() -> None:
    """This matters because the chart's `appVersion` is the default tag of the image."""
    project = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]
    chart = yaml.safe_load((CHART / "Chart.yaml").read_text(encoding="utf-8"))
    assert (chart["version"], chart["appVersion"]) == (project["version"], project["version"])
