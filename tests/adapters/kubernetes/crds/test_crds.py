"""The CRDs are up to date, compatible with the OpenBao operator's, and no stricter than the parser."""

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
    """Return the schema of a CRD's only version."""
    (version,) = crd["spec"]["versions"]
    found: dict[str, Any] = version["schema"]["openAPIV3Schema"]
    return found


def walk(schema: Mapping[str, Any], path: str = "") -> Iterator[tuple[str, dict[str, Any]]]:
    """Yield each field of a schema with its path. List items are `[]`, and map values are `{}`."""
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
def test_the_crd_files_in_deploy_match_the_crds_generated_from_the_structs(plural: str) -> None:
    """After a change to the structs, `make manifests` regenerates the files."""
    assert (FOLDER / f"{plural}.yaml").read_text() == to_yaml(build_crds()[plural]), "run `make manifests`"
    assert {path.stem for path in FOLDER.iterdir()} == set(build_crds())


def test_crd_yaml_is_repeatable_has_no_anchors_and_parses_back_to_the_crd() -> None:
    for crd in build_crds().values():
        assert to_yaml(crd) == to_yaml(deepcopy(crd))
        assert yaml.safe_load(to_yaml(crd)) == crd
        assert "&id" not in to_yaml(crd)


# --- compatible with the OpenBao operator's ----------------------------------------------------

#: Fields for which the OpenBao operator has an enum, to which a later release may add values.
FREE = {"status.phase", "spec.profile", "spec.deletionPolicy"}
#: We may require these even if the OpenBao operator does not: without them, a run cannot reach the store.
NEEDED = {"storageAccount"}
THEIRS = [
    (ours, path, part)
    for ours, crd in zip((CLUSTER, RESTORE), custom_resource_definitions(), strict=True)
    for path, part in walk(schema_of(crd))
    if not path.startswith(("spec.tls", "spec.storage", "spec.unseal"))
]


def ours_at(ours: Mapping[str, dict[str, Any]], path: str) -> dict[str, Any] | None:
    """Return our schema of the field at this path, or None if it is only preserved as an unknown field."""
    while path not in ours:
        path = re.sub(r"(\.[^.\[]+|\[\])$", "", path) if "." in path else ""
        assert path, "neither known nor kept"
        if ours.get(path, {}).get(KEPT):
            return None
    return ours[path]


@pytest.mark.parametrize(("ours", "path", "theirs"), THEIRS, ids=[path for _, path, _ in THEIRS])
def test_a_field_of_the_openbao_operator_has_the_same_type_and_default_in_our_crd(
    ours: Mapping[str, dict[str, Any]], path: str, theirs: Mapping[str, Any]
) -> None:
    """Our enums, required fields, minimum, maximum and minLength must also accept what its schema accepts.

    A field that our CRD only preserves as unknown must have no default in the operator's. `spec.tls`,
    `spec.storage` and `spec.unseal` are not compared, nor are the enums of the phase, profile and deletion
    policy, or the minimum of `spec.replicas`. We may also require `storageAccount`, and accept any type for a
    preserved field.
    """
    found = ours_at(ours, path)
    if found is None:
        assert "default" not in theirs
        return
    if found.get("x-kubernetes-int-or-string"):  # a size: a 64-bit integer, or a string with a unit
        found = {**found, **found["anyOf"][0], "format": "int64"}
    if not found.get(KEPT) or "type" in found:  # otherwise the field accepts any type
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


def test_our_crds_define_the_openbao_operators_backup_lock_source_and_snapshot_fields() -> None:
    """None of these fields is merely preserved as an unknown field.

    They are those in `spec.backup`, `status.backup`, `status.operationLock`, `spec.source` and
    `status.snapshot`.
    """
    parts = ("spec.backup", "status.backup", "status.operationLock", "spec.source", "status.snapshot")
    known = [path for ours, path, _ in THEIRS if path.startswith(parts) and ours_at(ours, path) is not None]
    assert known == [path for _, path, _ in THEIRS if path.startswith(parts)]
    assert len(known) > 50


def test_the_crds_have_schema_defaults_for_only_nine_field_names() -> None:
    """The API server would store a schema default, and documents should stay as their authors wrote them.

    Five other fields, such as `timeZone`, are checked to state their default in their description instead.
    """
    stored = {path.rpartition(".")[2] for path, part in BOTH if "default" in part}
    assert stored == {
        "provider", "partSize", "concurrency", "region", "usePathStyle", "name", "force",
        "overrideOperationLock", "phase",
    }  # fmt: skip
    described = {path for path, part in CLUSTER.items() if "Default: " in part.get("description", "")}
    assert {"spec.backup.activeDeadlineSeconds", "spec.backup.verify", "spec.backup.timeZone"} <= described
    assert CLUSTER["spec.connection.service.port"]["description"].endswith("Default: 8200.")
    assert RESTORE["spec.safetyBackup"]["description"].endswith("Default: true.")


def test_the_crds_have_the_openbao_operators_names_and_a_status_subresource() -> None:
    for ours, theirs in zip(build_crds().values(), custom_resource_definitions(), strict=True):
        assert {**ours["spec"], "versions": []} == {**theirs["spec"], "versions": []}
        assert ours["metadata"]["name"] == theirs["metadata"]["name"]
        (version,) = ours["spec"]["versions"]
        assert (version["name"], version["subresources"]) == ("v1alpha1", {"status": {}})


def test_the_crds_printer_columns_refer_to_existing_fields_and_end_with_age() -> None:
    for ours, crd in ((CLUSTER, cluster_crd()), (RESTORE, restore_crd())):
        *columns, last = crd["spec"]["versions"][0]["additionalPrinterColumns"]
        assert (last["name"], last["jsonPath"]) == ("Age", ".metadata.creationTimestamp")
        for column in columns:
            path = re.sub(r"\[\?.*?\]", "[]", column["jsonPath"].removeprefix("."))
            assert path in ours


def with_defaults(schema: Mapping[str, Any], value: Any) -> Any:
    """Return the value as the API server stores it: nulls dropped, and defaults filled in top-down."""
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
def test_a_cluster_parses_the_same_after_the_api_server_fills_in_defaults(
    changes: list[dict[str, Any]],
) -> None:
    try:
        written = document({path: value for each in changes for path, value in each.items()})
    except KeyError, TypeError, AttributeError:
        assume(False)
    assume(not problems_of(written))
    stored = with_defaults(CLUSTER_SCHEMA, written)
    assert stored["spec"]["backup"]["target"]["partSize"]
    assert parse_cluster(stored, strict=True) == parse_cluster(written, strict=True)


@given(st.lists(st.sampled_from(RIGHT_RESTORES), max_size=3))
def test_a_restore_parses_the_same_after_the_api_server_fills_in_defaults(
    changes: list[dict[str, Any]],
) -> None:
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
    """Yield each text rule within a struct, with the name of a field that has it."""
    described = inspect.type_info(struct)
    assert isinstance(described, inspect.StructType)
    for field in described.fields:
        for kind in kinds_within(field.type):
            if isinstance(kind, inspect.Metadata) and "rule" in (kind.extra or {}):
                yield field.name, (kind.extra or {})["rule"]
            elif isinstance(kind, inspect.StructType) and issubclass(kind.cls, Value):
                yield from text_rules(kind.cls)


def kinds_within(kind: inspect.Type) -> Iterator[inspect.Type]:
    """Yield a field's type, and the types nested in it."""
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


#: Fields whose rule has a parser in addition to its patterns.
PARSED = {"schedule", "time_zone", "max_age", "addresses", "key", "path_prefix"}


def test_each_field_name_in_the_parsed_set_belongs_to_a_field_with_a_text_rule() -> None:
    """`PARSED` selects the fields whose CRD patterns a property test compares with their parsers.

    That test would silently skip a name that matches no field.
    """
    assert set(TEXT_RULES.values()) >= PARSED


@pytest.mark.parametrize(
    "rule", [rule for rule, name in TEXT_RULES.items() if rule.check and name in PARSED], ids=TEXT_RULES.get
)
@given(text=texts)
def test_the_crd_patterns_of_a_field_accept_each_text_that_its_parser_accepts(
    rule: TextRule, text: str
) -> None:
    """Otherwise the API server would refuse a valid document.

    Generated texts are tried on the fields in `PARSED`, such as the schedule and the time zone.
    """
    assert rule.check is not None
    assume(text)
    try:
        rule.check(text)
    except ConfigurationError, ValueError:
        return
    assert rule.matches(text)


@pytest.mark.parametrize("rule", TEXT_RULES, ids=TEXT_RULES.get)
def test_the_crd_patterns_of_each_text_field_accept_some_samples_and_refuse_others(rule: TextRule) -> None:
    """Otherwise the property test that compares patterns with parsers would be vacuous."""
    assert set() < {text for text in SAMPLES if rule.matches(text)} < set(SAMPLES)


# --- messages and descriptions -----------------------------------------------------------------


def test_each_crd_validation_rule_says_what_is_expected_and_names_no_unknown_field() -> None:
    """Users need a message that they can act on, attached to the field that is wrong."""
    rules = [(part, rule) for _, part in BOTH for rule in part.get("x-kubernetes-validations", ())]
    assert len(rules) > 40
    for part, rule in rules:
        assert rule["message"].startswith("expected ")
        assert rule.get("fieldPath", ".").removeprefix(".") in {"", *part.get("properties", {})}


def test_the_backup_connection_and_restore_spec_fields_have_descriptions() -> None:
    """`kubectl explain` shows these descriptions from the CRDs.

    List items, map values and the names of environment variables are exempt.
    """
    parts = ("cluster: spec.backup", "cluster: spec.connection", "restore: spec.")
    silent = [
        path
        for path, part in BOTH
        if path.startswith(parts)
        and not path.endswith(("]", "}", ".env[].name"))
        and not part.get("description")
    ]
    assert silent == []


def test_every_field_of_the_backup_status_has_a_description() -> None:
    """`kubectl explain openbaocluster.status.backup` shows these descriptions."""
    fields = CLUSTER["status.backup"]["properties"]
    assert [name for name, part in fields.items() if not part.get("description")] == []


@pytest.mark.parametrize("make", [cluster_crd, restore_crd])
def test_numeric_bounds_in_the_crds_are_at_most_2_to_the_53(make: Callable[[], Any]) -> None:
    """The API server reads bounds as floats.

    With a larger one, it refuses each document that has the field.
    """
    bounds = [int(found) for found in re.findall(r"(?:maximum|minimum): (-?\d+)", to_yaml(make()))]
    assert bounds
    assert max(map(abs, bounds)) <= 2**53
