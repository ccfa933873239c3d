"""A real API server with our CRDs validates documents as bao-backup's parser does, with few exceptions."""

import json
from pathlib import Path
from typing import Any

import pytest
from tests.cluster.crds.server import DEFINITIONS, Server, collection, with_our_crds
from tests.core.documents.cluster_cases import NUMBERS, RIGHT, WRONG, with_service
from tests.core.documents.restore_cases import RESTORE_NUMBERS, RIGHT_RESTORES, WRONG_RESTORES
from tests.core.documents.samples import document, restore_document
from tests.harness.errors import HarnessError
from tests.harness.kubernetes.control_plane import ControlPlane
from tests.harness.process import wait_until

from bao_backup.adapters.documents import read_documents
from bao_backup.adapters.keys.unseal_keys import read_shares
from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.documents.restore import parse_restore

pytestmark = pytest.mark.servers

EXAMPLES = Path(__file__).parents[3] / "docs" / "examples" / "clusters.yaml"
#: Errors that only the parser can detect, or that the API server must not refuse. They are reported later.
LEFT_TO_THE_READER = [
    {"spec.backup.target.partSize": "5MB"},
    {"spec.backup.schedule": "0 0 30 2 *"},
    {"spec.backup.target.pathPrefix": "a\nb"},
    {"spec.backup.target.endpoint": "https://h:99999"},
    {"spec.connection.addresses": ["unix:///" + "x" * 107]},
    # The OpenBao operator may be the one that performs this restore.
    {"spec.clusterTemplate": {"version": "2.7.0"}},
]
#: The API server checks these itself: it never stores another kind, or an object without a name.
OF_EVERY_OBJECT = ("apiVersion", "kind", "metadata")


@pytest.fixture
def server(control_plane: ControlPlane) -> Server:
    """The API server with our CRDs."""
    return with_our_crds(control_plane)


# --- the CRDs themselves -----------------------------------------------------------------------


@pytest.mark.parametrize("plural", ["openbaoclusters", "openbaorestores"])
def test_the_crd_is_established_without_schema_complaints(server: Server, plural: str) -> None:
    """This also shows that the cost of its validation rules is within the API server's limits."""
    path = f"{DEFINITIONS}/{plural}.openbao.org"
    wait_until("the CRD", lambda: "Established" in conditions(server.plane, path), seconds=30)
    assert conditions(server.plane, path) == {"Established", "NamesAccepted"}


def conditions(plane: ControlPlane, path: str) -> set[str]:
    """Return the types of the CRD's conditions that are true."""
    found = plane.request("GET", path).json()["status"]["conditions"]
    return {each["type"] for each in found if each["status"] == "True"}


# --- invalid documents -------------------------------------------------------------------------

WRONG_CLUSTERS = [
    (changes, set(expected))
    for changes, expected in WRONG
    if not any(path.startswith(OF_EVERY_OBJECT) for path in changes)
]


def _name(value: object) -> str:
    # A set's order differs between processes, and a test's name must not.
    return str(sorted(value) if isinstance(value, set) else value)


@pytest.mark.parametrize(("changes", "fields"), WRONG_CLUSTERS, ids=_name)
def test_invalid_clusters_are_refused_by_field_except_for_errors_left_to_the_parser(
    server: Server, changes: dict[str, Any], fields: set[str]
) -> None:
    """The API server names at least the fields that our parser names.

    It accepts the few documents that are listed in LEFT_TO_THE_READER.
    """
    errors = server.wrong_fields(document(changes))
    if changes in LEFT_TO_THE_READER:
        assert errors == {}
        return
    assert fields <= set(errors)


@pytest.mark.parametrize(
    ("changes", "fields"), [(changes, set(expected)) for changes, expected in WRONG_RESTORES], ids=_name
)
def test_invalid_restores_are_refused_by_field_except_for_errors_left_to_the_parser(
    server: Server, changes: dict[str, Any], fields: set[str]
) -> None:
    """The API server names at least the fields that our parser names.

    It accepts the few documents that are listed in LEFT_TO_THE_READER.
    """
    errors = server.wrong_fields(restore_document(changes))
    if changes in LEFT_TO_THE_READER:
        assert errors == {}
        return
    assert fields <= set(errors)


@pytest.mark.parametrize(
    ("path", "least", "most"),
    [*NUMBERS, *RESTORE_NUMBERS],
    ids=[path for path, *_ in [*NUMBERS, *RESTORE_NUMBERS]],
)
def test_a_number_is_accepted_at_the_parsers_bounds_and_refused_beyond_them(
    server: Server, path: str, least: int, most: int
) -> None:
    """A real API server with our CRDs checks the numeric fields of cluster and restore documents."""
    make = restore_document if (path, least, most) in RESTORE_NUMBERS else None
    for value, right in ((least, True), (most, True), (least - 1, False), (most + 1, False)):
        what = make({path: value}) if make else with_service(path, value)
        assert set(server.wrong_fields(what)) == (set() if right else {path})


def test_validation_messages_say_in_words_what_is_expected(server: Server) -> None:
    """The API server's messages for four invalid fields of a cluster are prose, not the CRD's expressions."""
    changes = {
        "spec.backup.schedule": "0 0 2 * * *",
        "spec.backup.target.bucket": "a/b",
        "spec.backup.retention": {"maxAge": "1y"},
    }
    errors = server.wrong_fields(document(changes))
    assert "five fields" in errors["spec.backup.schedule"]
    assert "expected a bucket name" in errors["spec.backup.target.bucket"]
    assert "expected a duration" in errors["spec.backup.retention.maxAge"]
    between = server.wrong_fields(document({"spec.backup.target.gcs": {}}))
    # Older API servers name the type, too.
    between = {field: message.replace('"object": ', "") for field, message in between.items()}
    assert between == {"spec.backup.target.gcs": "Invalid value: expected only with provider gcs"}


# --- restores are immutable --------------------------------------------------------------------


@pytest.mark.parametrize(
    "change",
    [
        {"source": {"latest": None, "key": "a/b.snap"}},
        {"force": True},
        {"safetyBackup": False},
        {"jobTemplate": {"labels": {"a": "c"}}},
        {"cluster": "another"},
    ],
    ids=str,
)
def test_patching_a_restores_spec_is_refused_but_labels_and_status_can_change(
    server: Server, change: dict[str, Any]
) -> None:
    what = restore_document({"spec.jobTemplate": {"labels": {"a": "b"}}, "metadata.namespace": "default"})
    path = f"{collection(what)}/{what['metadata']['name']}"
    answer = server.create(what, keep=True)
    assert answer.status == 201, answer.body
    try:
        merge = ("patch", "openbaorestores", what["metadata"]["name"], "--type=merge", "-p")
        with pytest.raises(HarnessError, match="a restore is made once"):
            server.plane.kubectl(*merge, json.dumps({"spec": change}))
        server.plane.kubectl(*merge, json.dumps({"metadata": {"labels": {"team": "a"}}}))
        status = {"status": {"phase": "Completed"}}
        server.plane.kubectl(*merge, json.dumps(status), "--subresource=status")
        assert server.plane.request("GET", path).json()["status"]["phase"] == "Completed"
    finally:
        server.plane.request("DELETE", path)


# --- valid documents ---------------------------------------------------------------------------


@pytest.mark.parametrize("changes", RIGHT, ids=str)
def test_a_valid_cluster_is_accepted_and_parses_the_same_after_defaulting(
    server: Server, changes: dict[str, Any]
) -> None:
    """A real API server with our CRDs accepts the document, and fills in the defaults."""
    what = document({**changes, "metadata.namespace": "default"})
    assert server.create(what, strict=True).status == 201
    assert parse_cluster(server.stored(what), strict=True).spec == parse_cluster(what, strict=True).spec


@pytest.mark.parametrize("changes", RIGHT_RESTORES, ids=str)
def test_a_valid_restore_is_accepted_and_parses_the_same_after_defaulting(
    server: Server, changes: dict[str, Any]
) -> None:
    """A real API server with our CRDs accepts the document, and fills in the defaults."""
    what = restore_document(changes)
    assert server.create(what, strict=True).status == 201
    assert parse_restore(server.stored(what), strict=True).spec == parse_restore(what, strict=True).spec


def test_the_manuals_example_clusters_are_accepted_and_lose_no_field(server: Server) -> None:
    """A real API server validates them strictly, and the stored specs parse like the originals."""
    for example in read_documents(EXAMPLES):
        what = {**example.content, "metadata": {"name": example.content["metadata"]["name"]}}
        answer = server.create(what, strict=True)
        assert answer.status == 201, answer.json()["message"]
        assert parse_cluster(server.stored(what), strict=True).spec == parse_cluster(what, strict=True).spec


def test_a_null_field_is_stored_as_if_it_were_absent(server: Server) -> None:
    """The API server drops six optional fields of a cluster that are null.

    This matters because our parser also treats null as absent, and the two should agree.
    """
    names = ("auth", "retention", "timeZone", "target.gcs", "target.partSize", "target.credentialsSecretRef")
    what = document({f"spec.backup.{name}": None for name in names})
    assert server.stored(what)["spec"] == server.stored(document())["spec"]


@pytest.mark.parametrize("form", ["yaml", "json"])
def test_clusters_and_secrets_printed_by_kubectl_get_can_be_parsed(
    server: Server, form: str, tmp_path: Path
) -> None:
    """This holds for single objects and for lists, after `kubectl apply`. The Secret holds unseal keys."""
    kubectl, file = server.plane.kubectl, tmp_path / f"got.{form}"
    names = {"metadata.namespace": "default", "metadata.labels": {"printed": "yes"}}
    applied = [document({**names, "metadata.name": name}) for name in ("first", "second")]
    file.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": applied}))
    keys = (b"a" * 33, b"b" * 33)
    try:
        kubectl("apply", "-f", str(file))
        for which, count in (("first", 1), ("--selector=printed", 2)):
            file.write_text(kubectl("get", "openbaoclusters", which, "-o", form, "--show-managed-fields"))
            got = [parse_cluster(each.content, strict=True) for each in read_documents(file)]
            assert [each.spec for each in got] == [parse_cluster(applied[0], strict=True).spec] * count
            assert not [each.warnings for each in got if each.warnings]
        secret = {
            "apiVersion": "v1",
            "kind": "Secret",
            "metadata": {"name": "first", "labels": {"printed": "yes"}},
        }
        file.write_text(json.dumps(secret | {"stringData": {"key1": keys[0].hex(), "key2": keys[1].hex()}}))
        kubectl("apply", "-f", str(file))
        for which in ("first", "--selector=printed"):
            assert read_shares(kubectl("get", "secrets", which, "-o", form).encode()) == keys
    finally:
        kubectl("delete", "openbaoclusters,secrets", "--selector=printed")
