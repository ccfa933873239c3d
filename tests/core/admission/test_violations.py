"""Which images, Secrets, volumes and addresses a document may use, depending on the installer's allowlist."""

import re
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
from bao_backup.core.documents.connection import CaSecret, ClientCertificateSecret
from bao_backup.core.documents.restore import parse_restore
from bao_backup.core.documents.target import SecretName
from bao_backup.core.errors.configuration import ConfigurationError

#: The allowlist of a manager that is started without further options.
DEFAULT = Allowlist().with_manager_defaults(
    image="registry.example/bao-backup:1", audience="openbao-internal"
)


def violations_of(changes: dict[str, Any], allowlist: Allowlist = DEFAULT) -> list[str]:
    """Return the paths of the fields that the allowlist refuses in a document with these changes."""
    read = parse_cluster(document(changes), strict=False)
    return [problem.path for problem in cluster_violations(read, allowlist)]


@pytest.mark.parametrize(("changes", "field"), REFUSED, ids=str)
def test_a_cluster_document_beyond_the_default_allowlist_is_refused_with_its_field(
    changes: dict[str, Any], field: str
) -> None:
    assert violations_of(changes) == [field]


@pytest.mark.parametrize(("changes", "field"), REFUSED_RESTORES, ids=str)
def test_a_restore_document_beyond_the_default_allowlist_is_refused_with_its_field(
    changes: dict[str, Any], field: str
) -> None:
    read = parse_restore(restore_document(changes), strict=False)
    assert [problem.path for problem in restore_violations(read, DEFAULT)] == [field]


@pytest.mark.parametrize("changes", ADMITTED, ids=str)
def test_an_ordinary_cluster_document_passes_the_default_allowlist(changes: dict[str, Any]) -> None:
    assert violations_of(changes) == []


def test_allowing_everything_still_refuses_cluster_secrets_api_tokens_and_code_mounts() -> None:
    """An allowlist of wildcards does not permit a cluster's key Secrets, API server tokens or code mounts."""
    refused = [field for changes, _ in REFUSED for field in violations_of(changes, EVERYTHING)]
    assert {field.rpartition(".")[2] for field in refused} == {"name", "secretName", "audience", "mountPath"}
    api = replace(EVERYTHING, api_audiences=("https://issuer.example",))
    login = {"method": "jwt", "role": "r", "audience": "https://issuer.example"}
    assert violations_of({"spec.backup.auth": login}, api) == ["spec.backup.auth.audience"]


def test_a_secret_that_matches_a_refused_secrets_pattern_is_refused() -> None:
    """The installer's allowlist has the pattern. Without it, a document that names the Secret is admitted."""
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
def test_an_allowlist_pattern_matches_the_whole_text_with_star_but_not_dot_as_a_wildcard(
    text: str, pattern: str, expected: bool
) -> None:
    assert matches_any(text, [pattern]) is expected


@pytest.mark.parametrize(
    "text", ["", "[]", '{"image": []}', '{"images": "x"}', '{"images": ["a\'b"]}', '{"images": ["a\\\\"]}']
)
def test_a_malformed_allowlist_raises_a_configuration_error(text: str) -> None:
    """A misspelt permission must not silently become a default."""
    with pytest.raises(ConfigurationError):
        parse_allowlist(text)


def test_an_empty_json_object_parses_to_the_default_allowlist() -> None:
    assert parse_allowlist("{}") == Allowlist()


def references(kind: inspect.Type, path: str) -> Iterator[str]:
    """Yield the path of every field within this type that names a Secret."""
    if isinstance(kind, inspect.UnionType):
        for each in kind.types:
            yield from references(each, path)
    elif isinstance(kind, inspect.Metadata):
        yield from references(kind.type, path)
    elif isinstance(kind, inspect.CollectionType):
        yield from references(kind.item_type, f"{path}[]")
    elif isinstance(kind, inspect.StructType) and kind.cls in {SecretName, CaSecret, ClientCertificateSecret}:
        yield f"{path}.name"
    elif isinstance(kind, inspect.StructType):
        for field in kind.fields:
            yield from references(field.type, f"{path}.{field.encode_name}")


def test_every_secret_reference_in_the_cluster_spec_has_a_refused_test_case() -> None:
    """Each field that names a Secret must appear in `REFUSED`, the documents that admission must refuse.

    The chart's admission policy is tested with the same documents, so it cannot miss a field either.
    """
    named = set(references(inspect.type_info(ClusterSpec), "spec"))
    assert len(named) > 5
    assert named - {re.sub(r"\[\d+\]", "[]", field) for _, field in REFUSED} == set()
