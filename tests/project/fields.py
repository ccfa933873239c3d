"""Writes the page of all fields from the structs that read documents, so that page, reader and CRD agree.

python -m tests.project.fields    rewrite docs/reference/fields.md (make manifests)
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from bao_backup.adapters.kubernetes.crds.schema import build_schema
from bao_backup.core.documents.cluster import ClusterSpec
from bao_backup.core.documents.restore import RestoreSpec
from bao_backup.core.values import Value

PAGE = Path(__file__).parents[2] / "docs/reference/fields.md"
HEAD = """\
# Fields of the documents

This page is generated from the code.

- [clusters.yaml](../examples/clusters.yaml) and [restores.yaml](../examples/restores.yaml) show
  the fields in use.
- [options.md](options.md) explains the options of a target, and which store has them.
- [document-authors.md](document-authors.md) says which fields need the installer's permission on Kubernetes.

| value | is written as |
|---|---|
| duration | `500ms`, `90s`, `1h30m`, `30d`, `2w`. `m` means minutes |
| schedule | five fields of cron, `@hourly`, `@daily`, `@weekly`, `@monthly`, `@yearly`, or `@every 5m` |
| name | lower-case letters, digits, `-` and `.` |
| path | an absolute path, without `..` |
| size | bytes, `10MB` (10,000,000), or `10MiB` and `10Mi` (10,485,760) |
| time | `2026-11-22T02:00:00Z`, or `2026-11-22T02-00-00Z` as in a backup's key |
| choice | as listed, in lower or upper case, or capitalised: `s3`, `S3` |

The existing OpenBao operator knows no days, units or other cases. With its CRD, write `720h`, bytes and `s3`.

A file may hold what `kubectl get` prints, also a `List`. Unknown fields in `spec.backup` and
`spec.connection` are errors. Elsewhere they may be another operator's, so only a near miss (`spec.pause`)
gives a warning. So do a `maxAge` shorter than the schedule's period, and in a file an octal number
(`010` is 8). Commands print warnings. Managers put them into the condition `DocumentValid`, or their log.
"""
COLUMNS = "| field | value | meaning and rules |\n|---|---|---|\n"
PARTS: dict[str, tuple[type[Value], str]] = {
    "OpenBaoCluster: `spec.backup`": (ClusterSpec, "backup"),
    "OpenBaoCluster: `spec.connection`": (ClusterSpec, "connection"),
    "OpenBaoRestore: `spec`": (RestoreSpec, ""),
}

#: Type in the schema -> its name here, and the field with its largest size.
KINDS = {
    "integer": ("whole number", ""),
    "string": ("text", "maxLength"),
    "boolean": ("`true`, `false`", ""),
    "array": ("list", "maxItems"),
    "object": ("map", "maxProperties"),
}

#: Forms of text that the head explains -> how their rule begins.
FORMS = {
    "duration": "expected a duration like",
    "schedule": "expected five fields",
    "name": "expected a Kubernetes name",
    "path": "expected an absolute path",
}
#: Parts that have the fields of another one.
SAME = {"retentionPolicy": "retention", "target.s3.tags": "tags", "target.s3.storageClass": "storageClass"}
#: Rules that repeat the field's description, or options.md.
REPEATED = re.compile(
    r"no value with provider|only with (provider (file|gcs|azure)|method)|or its alias"
    r"|SSE-C is not supported|cannot specify a scope|with immediate access"
)

Schema = Mapping[str, Any]


def page() -> str:
    """The whole page."""
    parts = [HEAD]
    for title, (struct, field) in PARTS.items():
        schema = build_schema(struct, strict=True)
        schema = schema["properties"][field] if field else schema
        # A restore has some parts of the cluster's document: they are explained once.
        explained = () if field else ("target", "auth", "jobTemplate")
        parts.append(f"## {title}\n\n{COLUMNS}{''.join(rows(schema, explained=explained))}")
    return "\n".join(parts)


def rows(schema: Schema, path: str = "", *, explained: Sequence[str] = ()) -> Iterator[str]:
    """A row for each field below a part, but for the fields of parts that are explained elsewhere.

    A target below a part of `spec.backup` has the fields of the backups' target.
    """
    rules = schema.get("x-kubernetes-validations", ())
    for name, inner in schema.get("properties", {}).items():
        place = f"{path}.{name}" if path else name
        texts = [rule["message"] for rule in rules if rule.get("fieldPath") == f".{name}"]
        if place in SAME:
            yield row(place, f"as `{SAME[place]}`", inner["description"], [])
            continue
        if list(inner.get("properties", ())) == ["name"]:
            yield row(place, "`{name: NAME}`", inner["description"], texts)
            continue
        if "properties" in inner:
            own = [
                rule["message"]
                for rule in inner.get("x-kubernetes-validations", ())
                if "fieldPath" not in rule
            ]
            if place == "retention.preUpgrade":
                yield row(place, "the rules above", inner["description"], texts)
                continue
            if name in explained:
                yield row(place, f"as `spec.backup.{name}`", inner["description"], texts)
                continue
            yield row(place, "object", inner["description"], [*own, *texts])
            yield from rows(inner, place, explained=explained or ("target",))
            continue
        # Further rules of a text only say its first one more precisely.
        texts = [*(rule["message"] for rule in inner.get("x-kubernetes-validations", ())[:1]), *texts]
        form = next((each for each in FORMS if texts and texts[0].startswith(FORMS[each])), "")
        required = ["required"] if name in schema.get("required", ()) else []
        default = [f"default `{json.dumps(inner['default'])}`"] if inner.get("default") else []
        value = ", ".join([value_of(inner, form), *default, *required])
        yield row(place, value, inner.get("description", ""), texts[bool(form) :])


def row(path: str, value: str, meaning: str, rules: list[str]) -> str:
    """One line of the table. Messages begin with "expected"."""
    told = [rule for rule in dict.fromkeys(rules) if not REPEATED.search(rule)]
    expected = "; ".join(rule.removeprefix("expected ") for rule in told)
    return f"| `{path}` | {value} | {meaning}{f' **Expected:** {expected}.' if expected else ''} |\n"


def value_of(schema: Schema, form: str = "") -> str:
    """The type, with its bounds. `form` names a kind of text."""
    if "enum" in schema:
        first = {each.lower(): each for each in reversed(schema["enum"])}
        return ", ".join(f"`{each}`" for each in schema["enum"] if first[each.lower()] == each)
    if schema.get("x-kubernetes-int-or-string"):
        return f"size, {schema['minimum']} to {schema['maximum']}"
    if "anyOf" in schema:
        return "time"
    if "maximum" in schema:
        largest = schema["maximum"] == 2**31 - 1
        return f"{schema['minimum']} or more" if largest else f"{schema['minimum']} to {schema['maximum']}"
    kind, bound = KINDS.get(schema.get("type", ""), ("anything", ""))
    kind = form or kind
    return f"{kind}, at most {schema[bound]}" if bound in schema else kind


def main() -> None:
    """Write the page."""
    PAGE.write_text(page(), encoding="utf-8")


if __name__ == "__main__":
    main()
