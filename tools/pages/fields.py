"""Generates the page of all fields from the document structs, so that page, parser and CRD agree.

python -m tools.pages.fields    rewrite docs/reference/fields.md (make manifests)
"""

import json
import re
from collections.abc import Iterator, Mapping
from typing import Any

from bao_backup.adapters.kubernetes.crds.schema import build_schema
from bao_backup.core.documents.cluster import ClusterSpec
from bao_backup.core.documents.provider_options import Encryption
from bao_backup.core.documents.restore import RestoreSpec
from bao_backup.core.formatting import format_size
from tools import ROOT

PAGE = ROOT / "docs/reference/fields.md"
HEAD = """\
# Fields of the documents

This page is generated from the code. `[]` stands for each item of a list. A required field is only required
if its parent is set.

- [clusters.yaml](../examples/clusters.yaml) and [restores.yaml](../examples/restores.yaml) show
  the fields in use.
- [options.md](options.md) explains the options of a target, and which store has them.
- [document-authors.md](document-authors.md) says which fields need the installer's permission on Kubernetes.

| type | is written as |
|---|---|
| duration | `500ms`, `90s`, `1h30m`, `30d`, `2w`. `m` means minutes |
| schedule | five fields of cron, `@hourly`, `@daily`, `@weekly`, `@monthly`, `@yearly`, or `@every 5m` |
| name | lower-case letters, digits, `-` and `.` |
| path | an absolute path, without `..` |
| size | bytes, `10MB` (10,000,000), or `10MiB` and `10Mi` (10,485,760) |
| time | `2026-11-22T02:00:00Z`, or `2026-11-22T02-00-00Z` as in a backup's key |
| Secret | `{name: NAME}` |
| choice | as listed, in lower or upper case, or capitalised: `s3`, `S3` |

The OpenBao operator knows no days, units or other cases. With its CRD, write `720h`, bytes and `s3`.

A file may hold what `kubectl get` prints, also a `List`. Unknown fields in `spec.backup` and
`spec.connection` are errors. Elsewhere they may be another operator's, so only a near miss (`spec.pause`)
gives a warning. So do a `maxAge` shorter than the schedule's period, and in a file an octal number
(`010` is 8). Commands print warnings. Managers put them into the condition `DocumentValid`, or their log.
"""
COLUMNS = "| field | type | default | meaning |\n|---|---|---|---|\n"
#: Maps the schema's types to their names on the page.
TYPES = {"string": "string", "boolean": "boolean", "object": "map", None: "any"}
#: Maps each string format that HEAD explains to the start of its validation message.
FORMS = {
    "duration": "expected a duration like",
    "schedule": "expected five fields",
    "name": "expected a Kubernetes name",
    "path": "expected an absolute path",
}
#: Parts that have the same fields as a part of `spec.backup`. The page lists those fields only there.
SAME_IN_BACKUP = {
    "retentionPolicy": "retention",
    "copy.target": "target",
    "secondaryTargets[].target": "target",
    "secondaryTargets[].retention": "retention",
}
SAME_IN_RESTORE = {"source.target": "target", "auth": "auth", "jobTemplate": "jobTemplate"}
#: These choices are in the schema only so that the error can explain why they are refused.
REFUSED_CHOICES = (Encryption.CUSTOMER,)
DEFAULT = re.compile(r" Default: (.*?)\.(?= [A-Z]|$)")
MAX_INT32 = 2**31 - 1

Schema = Mapping[str, Any]


def page() -> str:
    """Return the Markdown of the page."""
    cluster = build_schema(ClusterSpec, strict=True)
    backup, connection = (cluster["properties"].pop(name) for name in ("backup", "connection"))
    tables = {
        "OpenBaoCluster: `spec.backup`": rows(backup, SAME_IN_BACKUP),
        "OpenBaoCluster: `spec.connection`": rows(connection, {}),
        "OpenBaoCluster: the rest of `spec`": rows(cluster, {}),
        "OpenBaoRestore: `spec`": rows(build_schema(RestoreSpec, strict=True), SAME_IN_RESTORE),
    }
    return "\n".join([HEAD, *(f"## {title}\n\n{COLUMNS}{''.join(lines)}" for title, lines in tables.items())])


def rows(schema: Schema, same: Mapping[str, str], prefix: str = "") -> Iterator[str]:
    """Yield a table row for each field below a schema, including the fields of list items."""
    for name, field in schema.get("properties", {}).items():
        path = f"{prefix}{name}"
        kind = f"as `spec.backup.{same[path]}`" if path in same else type_of(field)
        default = "required" if name in schema.get("required", ()) else default_of(field)
        yield f"| `{path}` | {kind} | {default} | {DEFAULT.sub('', field['description'])} |\n"
        if kind == "object":
            yield from rows(field, same, f"{path}.")
        elif "items" in field:
            yield from rows(field["items"], same, f"{path}[].")


def default_of(field: Schema) -> str:
    """Return the schema's default, or else the one in the description, or else the type's empty value."""
    if "default" in field:
        return format_size(field["default"]) if is_size(field) else json.dumps(field["default"]).strip('"')
    if described := DEFAULT.search(field["description"]):
        return described[1]
    if field.get("type") == "boolean":
        return "false"
    return "0" if field.get("minimum") == 0 else "none"


def is_size(field: Schema) -> bool:
    """Return whether the field takes a size: a number of bytes, or a number with a unit."""
    return "x-kubernetes-int-or-string" in field


def type_of(field: Schema) -> str:
    """Return the field's type for the page, with a number's range or a list's maximum length."""
    if "items" in field:
        limit = f"up to {field['maxItems']} " if "maxItems" in field else ""
        return f"list of {limit}{field['items']['type']}s"
    if "properties" in field:
        return "Secret" if list(field["properties"]) == ["name"] else "object"
    if "enum" in field:
        spellings: dict[str, str] = {}
        for choice in field["enum"]:
            spellings.setdefault(choice.lower(), choice)
        return ", ".join(f"`{choice}`" for choice in spellings.values() if choice not in REFUSED_CHOICES)
    if "maximum" in field:
        return number_type(field)
    if "anyOf" in field:
        return "time"
    messages = "".join(rule["message"] for rule in field.get("x-kubernetes-validations", ()))
    return next((form for form in FORMS if messages.startswith(FORMS[form])), TYPES[field.get("type")])


def number_type(field: Schema) -> str:
    """Return the type of an integer or size field, with its range."""
    low, high = field["minimum"], field["maximum"]
    if is_size(field):
        return f"size, {format_size(low)} to {format_size(high)}"
    return f"integer, {low} or more" if high == MAX_INT32 else f"integer, {low} to {high}"


def main() -> None:
    """Write the page."""
    PAGE.write_text(page(), encoding="utf-8")


if __name__ == "__main__":
    main()
