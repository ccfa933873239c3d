"""What documents may name without the installer's permission, and with it."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest
from msgspec import inspect
from msgspec.structs import replace
from tests.core.admission.cases import ADMITTED, REFUSED, REFUSED_RESTORES
from tests.core.admission.lists import EVERYTHING
from tests.core.documents.samples import document, restore_document

from bao_backup.core.admission.allowlist import Allowlist, matches_any, parse_allowlist
from bao_backup.core.admission.violations import cluster_violations, restore_violations
from bao_backup.core.documents.cluster import ClusterSpec, parse_cluster
from bao_backup.core.documents.connection import CaSecret
from bao_backup.core.documents.restore import parse_restore
from bao_backup.core.documents.target import SecretName
from bao_backup.core.errors.configuration import ConfigurationError

#: As a manager is started without further options.
DEFAULT = Allowlist().with_manager_defaults(
    image="registry.example/bao-backup:1", audience="openbao-internal"
)


def violations_of(changes: dict[str, Any], allowlist: Allowlist = DEFAULT) -> list[str]:
    """The fields of a changed document that are refused."""
    read = parse_cluster(document(changes), strict=False)
    return [problem.path for problem in cluster_violations(read, allowlist)]


@pytest.mark.parametrize(("changes", "field"), REFUSED, ids=str)
def test_a_cluster_that_asks_for_more_is_refused_by_field(changes: dict[str, Any], field: str) -> None:
    """Unless the installer allows it."""
    assert violations_of(changes) == [field]


@pytest.mark.parametrize(("changes", "field"), REFUSED_RESTORES, ids=str)
def test_a_restore_that_asks_for_more_is_refused_by_field(changes: dict[str, Any], field: str) -> None:
    """The same for restores."""
    read = parse_restore(restore_document(changes), strict=False)
    assert [problem.path for problem in restore_violations(read, DEFAULT)] == [field]


@pytest.mark.parametrize("changes", ADMITTED, ids=str)
def test_an_ordinary_document_needs_no_permission(changes: dict[str, Any]) -> None:
    """Also with an empty list of images and audiences."""
    assert violations_of(changes) == []


def test_no_list_opens_the_keys_of_clusters_or_the_api_server() -> None:
    """Whatever else the installer allows."""
    refused = [field for changes, _ in REFUSED for field in violations_of(changes, EVERYTHING)]
    assert {field.rpartition(".")[2] for field in refused} == {"name", "secretName", "audience", "mountPath"}
    api = replace(EVERYTHING, api_audiences=("https://issuer.example",))
    login = {"method": "jwt", "role": "r", "audience": "https://issuer.example"}
    assert violations_of({"spec.backup.auth": login}, api) == ["spec.backup.auth.audience"]


def test_the_installer_can_refuse_further_secrets() -> None:
    """By their names."""
    changes = {"spec.backup.tokenSecretRef.name": "payments-db"}
    assert violations_of(changes, Allowlist(refused_secrets=("payments-*",)))
    assert not violations_of(changes)


@pytest.mark.parametrize(
    ("text", "pattern", "expected"),
    [
        ("registry.example/a:1", "registry.example/a:*", True),
        ("registry-example/a:1", "registry.example/a:*", False),
        ("evil/registry.example/a:1", "registry.example/a:*", False),
        ("a", "*", True),
        ("a\nb", "a", False),
    ],
)
def test_only_the_star_is_special(text: str, pattern: str, expected: bool) -> None:
    """And a pattern is about the whole text."""
    assert matches_any(text, [pattern]) is expected


@pytest.mark.parametrize(
    "text", ["", "[]", '{"image": []}', '{"images": "x"}', '{"images": ["a\'b"]}', '{"images": ["a\\\\"]}']
)
def test_a_wrong_allowlist_ends_the_manager(text: str) -> None:
    """A misspelt permission must not silently become a default."""
    with pytest.raises(ConfigurationError):
        parse_allowlist(text)


def test_an_empty_allowlist_has_the_defaults() -> None:
    """As the option without a value."""
    assert parse_allowlist("{}") == Allowlist()


def references(kind: inspect.Type, path: str) -> Iterator[str]:
    """The paths of all fields that name a Secret."""
    if isinstance(kind, inspect.UnionType):
        for each in kind.types:
            yield from references(each, path)
    elif isinstance(kind, inspect.Metadata):
        yield from references(kind.type, path)
    elif isinstance(kind, inspect.StructType) and kind.cls in {SecretName, CaSecret}:
        yield f"{path}.name"
    elif isinstance(kind, inspect.StructType):
        for field in kind.fields:
            yield from references(field.type, f"{path}.{field.encode_name}")


def test_no_reference_to_a_secret_is_forgotten() -> None:
    """Each field that names one has a case above, which the chart's policy has to pass as well."""
    named = set(references(inspect.type_info(ClusterSpec), "spec"))
    assert len(named) > 5
    assert named - {field for _, field in REFUSED} == set()
