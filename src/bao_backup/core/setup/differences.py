"""Compares documents for a safe's update, and lists the Secrets that one needs."""

import json
from collections.abc import Iterator, Mapping
from typing import Any

from bao_backup.core.setup.document import Fields

#: The fields whose text is shown. Others may hold anything, such as the variables of a `jobTemplate`.
_PUBLIC_FIELDS = frozenset(
    (
        *("addresses", "bucket", "endpoint", "path", "pathPrefix", "provider", "recipients"),
        *("maxAge", "keepBefore", "schedule", "timeZone", "publicKey", "notBefore", "notAfter"),
    )
)
#: What a new host gets from `init`, and so the safe lacks on purpose. The CA is copied.
_OF_HOST = (
    "spec.connection.caSecretRef.",
    "spec.backup.auth.",
    "spec.backup.tokenSecretRef.",
    "spec.backup.target.credentialsSecretRef.",
    "spec.backup.prune.credentialsSecretRef.",
    "spec.backup.restoreTest.identitySecretRef.",
)


def describe_differences(old: Fields, new: Fields) -> Iterator[str]:
    """Yield a line for each field that differs."""
    before, after = dict(_flatten(old)), dict(_flatten(new))
    for path in before | after:
        if before.get(path) != after.get(path):
            yield f"{path}: {_show(path, before.get(path))} -> {_show(path, after.get(path))}"


def further_secrets(document: Fields) -> list[str]:
    """Return the names of the document's Secrets that neither `init` nor the safe's own files provide."""
    fields = ((path, value) for path, value in _flatten(document) if not path.startswith(_OF_HOST))
    return sorted({value for path, value in fields if value and path.lower().endswith("secretref.name")})


def _flatten(value: Any, path: str = "") -> Iterator[tuple[str, Any]]:
    """Yield the path and the value of each field. A list of plain values counts as one."""
    if isinstance(value, Mapping):
        for name, child in value.items():
            yield from _flatten(child, f"{path}.{name}".removeprefix("."))
    elif isinstance(value, list) and any(isinstance(item, Mapping) for item in value):
        for index, item in enumerate(value):
            yield from _flatten(item, f"{path}[{index}]")
    else:
        yield path, value


def _show(path: str, value: Any) -> str:
    if value is None:
        return "unset"
    is_public = isinstance(value, int) or path.rpartition(".")[2] in _PUBLIC_FIELDS
    return json.dumps(value, ensure_ascii=False, default=str) if is_public else "(a text)"
