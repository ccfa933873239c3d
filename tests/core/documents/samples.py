"""Sample documents and helpers for the tests of the document parsers."""

from collections.abc import Callable, Mapping
from copy import deepcopy
from enum import Enum
from typing import Any

from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.documents.restore import parse_restore
from bao_backup.core.errors.configuration import DocumentError, Problem

#: The smallest valid OpenBaoCluster that configures backups.
LEAST: Mapping[str, Any] = {
    "apiVersion": "openbao.org/v1alpha1",
    "kind": "OpenBaoCluster",
    "metadata": {"name": "prod"},
    "spec": {"backup": {"schedule": "0 2 * * *", "target": {"bucket": "backups"}}},
}
#: The smallest valid OpenBaoRestore.
LEAST_RESTORE: Mapping[str, Any] = {
    "apiVersion": "openbao.org/v1alpha1",
    "kind": "OpenBaoRestore",
    "metadata": {"name": "back"},
    "spec": {"cluster": "prod", "source": {"latest": True}},
}


class Marker(Enum):
    """Marks a field for removal. As an enum member, it has the same repr in every process."""

    DELETE = "DELETE"


DELETE = Marker.DELETE


def document(changes: Mapping[str, Any] | None = None) -> dict[str, Any]:
    """Return the smallest OpenBaoCluster with `changes` (path -> value) applied. DELETE removes a field."""
    return _changed(LEAST, changes or {})


def restore_document(changes: Mapping[str, Any] | None = None) -> dict[str, Any]:
    """Return the smallest OpenBaoRestore with `changes` applied, in the same way as `document`."""
    return _changed(LEAST_RESTORE, changes or {})


def _changed(least: Mapping[str, Any], changes: Mapping[str, Any]) -> dict[str, Any]:
    changed: dict[str, Any] = deepcopy(dict(least))
    for path, value in changes.items():
        *parents, last = path.split(".")
        place = changed
        for parent in parents:
            place = place.setdefault(parent, {})
        if value is DELETE:
            del place[last]
        else:
            place[last] = deepcopy(value)
    return changed


def problems_of(changed: object, *, strict: bool = True) -> dict[str, str]:
    """Return an OpenBaoCluster's problems as path -> what was expected. A valid document has none."""
    return _problems(lambda: parse_cluster(changed, strict=strict))  # type: ignore[arg-type] # anything may be in a file


def problems_of_restore(changed: object, *, strict: bool = True) -> dict[str, str]:
    """Return an OpenBaoRestore's problems as path -> what was expected. A valid document has none."""
    return _problems(lambda: parse_restore(changed, strict=strict))  # type: ignore[arg-type] # anything may be in a file


def _problems(read: Callable[[], object]) -> dict[str, str]:
    problems: tuple[Problem, ...] = ()
    try:
        read()
    except DocumentError as error:
        problems = error.problems or (Problem("", "an error without a problem"),)
    found = {problem.path: problem.expected for problem in problems}
    assert len(found) == len(problems), "a path was named twice"
    return found
