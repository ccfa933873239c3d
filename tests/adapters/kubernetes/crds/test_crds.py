"""The CRDs: up to date, compatible with the existing operator's, and never stricter than the reader."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping
from copy import deepcopy
from pathlib import Path
from typing import Any

import pytest
import yaml
from hypothesis import assume, example, given
from hypothesis import strategies as st
from msgspec import inspect
from tests.core.documents.cluster_cases import RIGHT
from tests.core.documents.restore_cases import RIGHT_RESTORES
from tests.core.documents.samples import document, problems_of, problems_of_restore, restore_document
from tests.harness.kubernetes.existing_operator import custom_resource_definitions

from bao_backup.adapters.kubernetes.crds.crds import build_crds, cluster_crd, restore_crd, to_yaml
from bao_backup.core.documents.cluster import OpenBaoCluster, parse_cluster
from bao_backup.core.documents.restore import RestoreSpec, parse_restore
from bao_backup.core.documents.schema.checks import TextRule
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.values import Value

FOLDER = Path(__file__).parents[4] / "deploy" / "crds"
KEPT = "x-kubernetes-preserve-unknown-fields"


def schema_of(crd: Mapping[str, Any]) -> dict[str, Any]:
    """The schema of its one version."""
    (version,) = crd["spec"]["versions"]
    found: dict[str, Any] = version["schema"]["openAPIV3Schema"]
    return found


def walk(schema: Mapping[str, Any], path: str = "") -> Iterator[tuple[str, dict[str, Any]]]:
    """Every field of a schema with its path; items of a list are `[]`, values of a map `{}`."""
    parts = {f".{name}": part for name, part in schema.get("properties", {}).items()}
    parts |= {"[]": schema["items"]} if "items" in schema else {}
    parts |= {"{}": schema["additionalProperties"]} if "additionalProperties" in schema else {}
    for name, part in parts.items():
        place = f"{path}{name}".removeprefix(".")
        yield place, part
        yield from walk(part, place)


CLUSTER_SCHEMA, RESTORE_SCHEMA = schema_of(cluster_crd()), schema_of(restore_crd())
CLUSTER, RESTORE = dict(walk(CLUSTER_SCHEMA)), dict(walk(RESTORE_SCHEMA))
BOTH = [
    (f"{kind}: {path}", part)
    for kind, all_ in (("cluster", CLUSTER), ("restore", RESTORE))
    for path, part in all_.items()
]


# --- the files ---------------------------------------------------------------------------------


@pytest.mark.parametrize("plural", ["openbaoclusters", "openbaorestores"])
def test_the_files_are_what_the_structs_say(plural: str) -> None:
    """After a change of the structs, `make manifests` writes the files again."""
    assert (FOLDER / f"{plural}.yaml").read_text() == to_yaml(build_crds()[plural]), "run `make manifests`"
    assert {path.stem for path in FOLDER.iterdir()} == set(build_crds())


def test_the_text_is_always_the_same_and_says_the_whole() -> None:
    """The text does not depend on the order of a set or on the process."""
    for crd in build_crds().values():
        assert to_yaml(crd) == to_yaml(deepcopy(crd))
        assert yaml.safe_load(to_yaml(crd)) == crd
        assert "&id" not in to_yaml(crd)


# --- compatible with the existing operator's ---------------------------------------------------

#: Where the existing operator has an enum, and a later one may write more.
FREE = {"status.phase", "spec.profile", "spec.deletionPolicy"}
#: Without it nobody could reach the storage: a run would fail with it missing.
NEEDED = {"storageAccount"}
THEIRS = [
    (ours, path, part)
    for ours, crd in zip((CLUSTER, RESTORE), custom_resource_definitions(), strict=True)
    for path, part in walk(schema_of(crd))
    if not path.startswith(("spec.tls", "spec.storage", "spec.unseal"))
]


def ours_at(ours: Mapping[str, dict[str, Any]], path: str) -> dict[str, Any] | None:
    """Our field at this path. None if it is only preserved."""
    while path not in ours:
        path = re.sub(r"(\.[^.\[]+|\[\])$", "", path) if "." in path else ""
        assert path, "neither known nor kept"
        if ours.get(path, {}).get(KEPT):
            return None
    return ours[path]


@pytest.mark.parametrize(("ours", "path", "theirs"), THEIRS, ids=[path for _, path, _ in THEIRS])
def test_a_field_of_the_existing_operator_has_its_type_default_and_bounds(
    ours: Mapping[str, dict[str, Any]], path: str, theirs: Mapping[str, Any]
) -> None:
    """Our schema accepts the same values as the existing operator's, and has the same defaults."""
    found = ours_at(ours, path)
    if found is None:
        assert "default" not in theirs
        return
    if found.get("x-kubernetes-int-or-string"):  # a size: whole numbers of 64 bits, and texts with a unit
        found = {**found, **found["anyOf"][0], "format": "int64"}
    if not found.get(KEPT) or "type" in found:  # else anything at all
        assert found["type"] == theirs["type"]
    assert found.get("default") == theirs.get("default")
    if theirs.get("format") in {"date-time", "int64"}:
        assert found["format"] == theirs["format"]
    if path not in FREE and "enum" in theirs:
        assert set(theirs["enum"]) <= set(found["enum"])
    assert found.get("minimum") == theirs.get("minimum") or path == "spec.replicas"
    assert found.get("minLength", 0) <= theirs.get("minLength", 0)
    assert found.get("maximum", 2**31) >= theirs.get("maximum", 0)
    for kind in ("x-kubernetes-map-type", "x-kubernetes-list-type", "x-kubernetes-list-map-keys"):
        assert found.get(kind) == theirs.get(kind)
    assert set(found.get("required", ())) - NEEDED <= set(theirs.get("required", ()))


def test_every_one_of_their_fields_of_backup_and_restore_is_known() -> None:
    """None of these fields is only preserved."""
    parts = ("spec.backup", "status.backup", "status.operationLock", "spec.source", "status.snapshot")
    known = [path for ours, path, _ in THEIRS if path.startswith(parts) and ours_at(ours, path) is not None]
    assert known == [path for _, path, _ in THEIRS if path.startswith(parts)]
    assert len(known) > 50


def test_defaults_that_the_existing_operator_has_not_are_only_told() -> None:
    """New defaults are only described, so that documents stay as people wrote them."""
    stored = {path.rpartition(".")[2] for path, part in BOTH if "default" in part}
    assert stored == {
        "provider", "partSize", "concurrency", "region", "usePathStyle", "name", "force",
        "overrideOperationLock", "phase",
    }  # fmt: skip
    described = {path for path, part in CLUSTER.items() if "Default: " in part.get("description", "")}
    assert {"spec.backup.activeDeadlineSeconds", "spec.backup.verify", "spec.backup.timeZone"} <= described
    assert CLUSTER["spec.connection.service.port"]["description"].endswith("Default: 8200.")
    assert RESTORE["spec.safetyBackup"]["description"].endswith("Default: true.")


def test_names_are_the_existing_operators() -> None:
    """Group, kinds, plurals and short names are the same, and the status is a subresource."""
    for ours, theirs in zip(build_crds().values(), custom_resource_definitions(), strict=True):
        assert {**ours["spec"], "versions": []} == {**theirs["spec"], "versions": []}
        assert ours["metadata"]["name"] == theirs["metadata"]["name"]
        (version,) = ours["spec"]["versions"]
        assert (version["name"], version["subresources"]) == ("v1alpha1", {"status": {}})


def test_columns_name_fields_that_there_are() -> None:
    """And the restores' are the existing operator's."""
    for ours, crd in ((CLUSTER, cluster_crd()), (RESTORE, restore_crd())):
        for column in crd["spec"]["versions"][0]["additionalPrinterColumns"]:
            path = re.sub(r"\[\?.*?\]", "[]", column["jsonPath"].removeprefix("."))
            assert path in ours or path == "metadata.creationTimestamp"
    theirs = custom_resource_definitions()[1]["spec"]["versions"][0]["additionalPrinterColumns"]
    assert restore_crd()["spec"]["versions"][0]["additionalPrinterColumns"] == theirs


# --- which fields are kept ---------------------------------------------------------------------


@pytest.mark.parametrize(
    "path",
    ["spec", "spec.network", "spec.selfInit", "spec.selfInit.oidc", "spec.upgrade", "spec.upgrade.blueGreen",
     "spec.restore", "spec.backup.restoreTest", "status", "status.backup", "status.operationLock"],
)  # fmt: skip
def test_fields_that_only_others_know_are_kept(path: str) -> None:
    """Unknown fields of the existing operator are preserved."""
    assert CLUSTER[path][KEPT] is True


@pytest.mark.parametrize("path", ["spec.backup", "spec.backup.target", "spec.connection", "spec.backup.auth"])
def test_where_every_field_is_known_a_slip_of_the_pen_is_told(path: str) -> None:
    """In our own parts, the API server reports unknown fields, so that typos are found."""
    assert KEPT not in CLUSTER[path]
    assert KEPT not in RESTORE["spec"]


# --- never stricter than the reader ------------------------------------------------------------


def with_defaults(schema: Mapping[str, Any], value: Any) -> Any:
    """The value as the API server stores it: nulls dropped, defaults filled in, from the outside inwards."""
    if isinstance(value, dict):
        given = {name: each for name, each in value.items() if each is not None}
        parts = schema.get("properties", {})
        absent = {name: part["default"] for name, part in parts.items() if "default" in part}
        more = schema.get("additionalProperties", {})
        filled = absent | given
        return {name: with_defaults(parts.get(name, more), each) for name, each in filled.items()}
    if isinstance(value, list):
        return [with_defaults(schema.get("items", {}), each) for each in value]
    return value


EMPTY_PARTS: list[dict[str, Any]] = [
    {f"spec.backup.{name}": {}}
    for name in ("retention", "retentionPolicy", "tokenSecretRef", "jobTemplate", "target.s3")
]


@given(st.lists(st.sampled_from([*RIGHT, *EMPTY_PARTS]), max_size=3))
@example([{"spec.backup.target.credentialsSecretRef": {}, "spec.backup.target.region": None}])
def test_the_defaults_that_the_server_fills_in_mean_what_the_document_meant(
    changes: list[dict[str, Any]],
) -> None:
    """The stored document has the same meaning as the written one."""
    try:
        written = document({path: value for each in changes for path, value in each.items()})
    except (KeyError, TypeError, AttributeError):
        assume(False)
    assume(not problems_of(written))
    stored = with_defaults(CLUSTER_SCHEMA, written)
    assert stored["spec"]["backup"]["target"]["partSize"]
    assert parse_cluster(stored, strict=True) == parse_cluster(written, strict=True)


@given(st.lists(st.sampled_from(RIGHT_RESTORES), max_size=3))
def test_the_defaults_of_a_restore_mean_what_the_document_meant(changes: list[dict[str, Any]]) -> None:
    """The same for the other kind."""
    written = restore_document({path: value for each in changes for path, value in each.items()})
    assume(not problems_of_restore(written))
    stored = with_defaults(RESTORE_SCHEMA, written)
    assert stored["spec"]["force"] in {True, False}
    assert parse_restore(stored, strict=True) == parse_restore(written, strict=True)


SAMPLES = [
    "0 2 * * *", "@every 5m", "CRON_TZ=Asia/Tokyo */5 1-3,7 * JAN mon#1", " @daily ", "? ? L * ?", "UTC",
    "Etc/GMT+5", "America/Port-au-Prince", "168h", "1h30m", "+.5h", "1.5ms2us", "prod", "a.b-c", "jwt",
    "team/jwt/", "/a/b", "/", "https://s3.example.com", "HTTP://[::1]:9000/x/", "https://h:08200",
    "https://h/x?", "http://h#", " https://h", "bao.example.com", "https://bao_0:8200/", "ca.crt", "..data",
    "Bucket_1.x", "/prefix//", "a b/c", "ssh-ed25519 AAAA me@desk",
    "sha256:" + "0a" * 32, "raft/default/prod/2026-11-22T02-00-00Z-0123abcd.snap", "0.001us", "0s",
]  # fmt: skip
pieces = st.sampled_from(
    [*SAMPLES, *"aZ09 ./:@?#*,-_+=[]", "..", "//", "auth/", "https://", "h", "TZ=", "µs"]
)
texts = st.builds("".join, st.lists(pieces, max_size=5)).filter(str.isprintable)


def text_rules(struct: type[Value]) -> Iterator[tuple[str, TextRule]]:
    """Each rule of a text below a struct, by the name of a field that has it."""
    described = inspect.type_info(struct)
    assert isinstance(described, inspect.StructType)
    for field in described.fields:
        for kind in kinds_within(field.type):
            if isinstance(kind, inspect.Metadata) and "rule" in (kind.extra or {}):
                yield field.name, (kind.extra or {})["rule"]
            elif isinstance(kind, inspect.StructType) and issubclass(kind.cls, Value):
                yield from text_rules(kind.cls)


def kinds_within(kind: inspect.Type) -> Iterator[inspect.Type]:
    """A field's type, and the types that it consists of."""
    yield kind
    for name in ("type", "item_type", "value_type"):
        if isinstance(inner := getattr(kind, name, None), inspect.Type):
            yield from kinds_within(inner)
    for inner in getattr(kind, "types", ()):
        yield from kinds_within(inner)


#: Each rule, with the name of the first field that has it.
TEXT_RULES = {
    rule: name
    for struct in (RestoreSpec, OpenBaoCluster)
    for name, rule in reversed(list(text_rules(struct)))
}


#: Fields whose rule has a parser beside its patterns.
PARSED = {"schedule", "time_zone", "max_age", "addresses", "key", "path_prefix"}


def test_the_fields_with_a_parser_are_there() -> None:
    """So that the property below is about all of them."""
    assert set(TEXT_RULES.values()) >= PARSED


@pytest.mark.parametrize(
    "rule", [rule for rule, name in TEXT_RULES.items() if rule.check and name in PARSED], ids=TEXT_RULES.get
)
@given(text=texts)
def test_the_patterns_take_every_text_that_the_parser_takes(rule: TextRule, text: str) -> None:
    """Otherwise a valid document would be refused."""
    assert rule.check is not None
    assume(text)
    try:
        rule.check(text)
    except (ConfigurationError, ValueError):
        return
    assert rule.matches(text)


@pytest.mark.parametrize("rule", TEXT_RULES, ids=TEXT_RULES.get)
def test_each_rule_of_a_text_takes_some_and_refuses_some(rule: TextRule) -> None:
    """Of the samples, so that the property above is about something."""
    assert set() < {text for text in SAMPLES if rule.matches(text)} < set(SAMPLES)


# --- the rules are told well -------------------------------------------------------------------


def test_every_rule_has_words_and_names_a_field_that_there_is() -> None:
    """A message that people can act on, at the place that is wrong."""
    rules = [(part, rule) for _, part in BOTH for rule in part.get("x-kubernetes-validations", ())]
    assert len(rules) > 40
    for part, rule in rules:
        assert rule["message"].startswith("expected ")
        assert rule.get("fieldPath", ".").removeprefix(".") in {"", *part.get("properties", {})}


def test_every_field_of_a_document_is_explained() -> None:
    """For `kubectl explain`: each field below spec.backup, spec.connection and a restore's spec."""
    parts = ("cluster: spec.backup", "cluster: spec.connection", "restore: spec.")
    silent = [
        path
        for path, part in BOTH
        if path.startswith(parts)
        and not path.endswith(("]", "}", ".env[].name"))
        and not part.get("description")
    ]
    assert silent == []


def test_every_field_of_the_backup_status_is_explained() -> None:
    """For `kubectl explain openbaocluster.status.backup`."""
    fields = CLUSTER["status.backup"]["properties"]
    assert [name for name, part in fields.items() if not part.get("description")] == []


@pytest.mark.parametrize("make", [cluster_crd, restore_crd])
def test_no_bound_is_beyond_what_the_api_server_reads(make: Callable[[], Any]) -> None:
    """It reads bounds as floating-point numbers, and refuses each document with such a field."""
    bounds = [int(found) for found in re.findall(r"(?:maximum|minimum): (-?\d+)", to_yaml(make()))]
    assert bounds
    assert max(map(abs, bounds)) <= 2**53
