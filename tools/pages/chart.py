"""Generates the chart's README from its values, so that users need not read them in YAML.

python -m tools.pages.chart    rewrite deploy/chart/README.md and files/defaults.yaml (make manifests)
"""

import json
import re
from collections.abc import Iterator
from typing import Any

import yaml
from tests.deploy.rendering import CHART

PAGE = CHART / "README.md"
DEFAULTS = CHART / "files" / "defaults.yaml"
KEY = re.compile(r"( *)([A-Za-z]+):")
HEAD = """\
# Chart of bao-backup

It installs the manager, which backs up OpenBao and HashiCorp Vault by `OpenBaoCluster` documents.
From the source folder, name the image that you have built:

    helm install bao-backup deploy/chart --namespace bao-backup --create-namespace \\
      --set image.repository=registry.example/bao-backup

The released chart uses the released image by default. To get both, see `docs/reference/stability.md`.
For encryption, retention, alerts and drills, follow `docs/start/production-on-kubernetes.md`.

## Values

Made by `make manifests` from `values.yaml`: change nothing here. A name that is not in the table is refused.

| value | default | meaning |
|---|---|---|
"""


def page() -> str:
    """Return the Markdown of the README."""
    return HEAD + "".join(rows())


def defaults() -> str:
    """Return the default values without comments, for the templates, which cannot read values.yaml."""
    values = yaml.safe_load((CHART / "values.yaml").read_text(encoding="utf-8"))
    return "# Made by `make manifests` from values.yaml.\n" + yaml.safe_dump(values, sort_keys=False)


def rows() -> Iterator[str]:
    """Yield a table row for each value, in the order of values.yaml."""
    schema = json.loads((CHART / "values.schema.json").read_text(encoding="utf-8"))
    text = (CHART / "values.yaml").read_text(encoding="utf-8")
    values = yaml.safe_load(text)
    part, comment = "", ""
    for line in text.splitlines():
        if line.lstrip().startswith("#"):
            comment += line.strip(" #") + " "
            continue
        key = KEY.match(line)
        described = schema["properties"]
        if key and key[1]:
            described = described[part].get("properties", {})
        if key and key[2] in described:
            name = key[2]
            if not key[1]:
                part = name
            path = f"{part}.{name}" if key[1] else name
            default = "" if "properties" in described[name] else f"`{written(value_at(values, path))}`"
            meaning = (comment.strip() or described[name]["description"]).replace("|", "\\|")
            yield f"| `{path}` | {default} | {meaning} |\n"
        comment = ""


def value_at(values: dict[str, Any], path: str) -> Any:
    """Return the value at a dotted path."""
    for name in path.split("."):
        values = values[name]
    return values


def written(value: Any) -> str:
    """Format a default as inline YAML for a table cell."""
    return json.dumps(value, ensure_ascii=False).replace("|", "\\|")


if __name__ == "__main__":
    PAGE.write_text(page(), encoding="utf-8")
    DEFAULTS.write_text(defaults(), encoding="utf-8")
