"""A real API server with our CRDs accepts and refuses the same documents as the reader."""

from __future__ import annotations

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
#: What only the reader can say, or the API server must not: what is told, in place of refused.
LEFT_TO_THE_READER = [
    {"spec.backup.target.partSize": "5MB"},
    {"spec.backup.schedule": "0 0 30 2 *"},
    {"spec.backup.target.pathPrefix": "a\nb"},
    {"spec.backup.target.endpoint": "https://h:99999"},
    {"spec.connection.addresses": ["unix:///" + "x" * 107]},
    # The other operator may be the one that carries it out.
    {"spec.clusterTemplate": {"version": "2.7.0"}},
]
#: The API server's own business: it never stores another kind, or an object without a name.
OF_EVERY_OBJECT = ("apiVersion", "kind", "metadata")


@pytest.fixture
def server(control_plane: ControlPlane) -> Server:
    """The API server with our CRDs."""
    return with_our_crds(control_plane)


# --- the CRDs themselves -----------------------------------------------------------------------


@pytest.mark.parametrize("plural", ["openbaoclusters", "openbaorestores"])
def test_the_crd_is_taken_and_structural(server: Server, plural: str) -> None:
    """The API server accepts the CRDs, so the cost of their rules is within its limits."""
    path = f"{DEFINITIONS}/{plural}.openbao.org"
    wait_until("the CRD", lambda: "Established" in conditions(server.plane, path), seconds=30)
    assert conditions(server.plane, path) == {"Established", "NamesAccepted"}


def conditions(plane: ControlPlane, path: str) -> set[str]:
    """The types of the conditions that are true."""
    found = plane.request("GET", path).json()["status"]["conditions"]
    return {each["type"] for each in found if each["status"] == "True"}


# --- wrong documents ---------------------------------------------------------------------------

WRONG_CLUSTERS = [
    (changes, set(expected))
    for changes, expected in WRONG
    if not any(path.startswith(OF_EVERY_OBJECT) for path in changes)
]


def _name(value: object) -> str:
    # A set's order differs between processes, and a test's name must not.
    return str(sorted(value) if isinstance(value, set) else value)


@pytest.mark.parametrize(("changes", "fields"), WRONG_CLUSTERS, ids=_name)
def test_a_wrong_cluster_is_refused_by_field(
    server: Server, changes: dict[str, Any], fields: set[str]
) -> None:
    """The API server reports the same fields as the reader."""
    errors = server.wrong_fields(document(changes))
    if changes in LEFT_TO_THE_READER:
        assert errors == {}
        return
    assert fields <= set(errors)


@pytest.mark.parametrize(
    ("changes", "fields"), [(changes, set(expected)) for changes, expected in WRONG_RESTORES], ids=_name
)
def test_a_wrong_restore_is_refused_by_field(
    server: Server, changes: dict[str, Any], fields: set[str]
) -> None:
    """The same for restores."""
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
def test_a_number_has_the_same_bounds(server: Server, path: str, least: int, most: int) -> None:
    """As the reader's."""
    make = restore_document if (path, least, most) in RESTORE_NUMBERS else None
    for value, right in ((least, True), (most, True), (least - 1, False), (most + 1, False)):
        what = make({path: value}) if make else with_service(path, value)
        assert set(server.wrong_fields(what)) == (set() if right else {path})


def test_the_message_says_what_is_expected(server: Server) -> None:
    """The message is a sentence, not an expression."""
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


# --- restores never change ---------------------------------------------------------------------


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
def test_a_restore_that_is_there_never_changes(server: Server, change: dict[str, Any]) -> None:
    """Only its labels and its status can change."""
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


# --- right documents ---------------------------------------------------------------------------


@pytest.mark.parametrize("changes", RIGHT, ids=str)
def test_a_right_cluster_is_taken_and_means_the_same(server: Server, changes: dict[str, Any]) -> None:
    """Whatever defaults were filled in; and to apply it strictly is right, too."""
    what = document({**changes, "metadata.namespace": "default"})
    assert server.create(what, strict=True).status == 201
    assert parse_cluster(server.stored(what), strict=True).spec == parse_cluster(what, strict=True).spec


@pytest.mark.parametrize("changes", RIGHT_RESTORES, ids=str)
def test_a_right_restore_is_taken_and_means_the_same(server: Server, changes: dict[str, Any]) -> None:
    """The same for restores."""
    what = restore_document(changes)
    assert server.create(what, strict=True).status == 201
    assert parse_restore(server.stored(what), strict=True).spec == parse_restore(what, strict=True).spec


def test_the_examples_are_taken(server: Server) -> None:
    """All that docs/ shows, with no field that is dropped."""
    for example in read_documents(EXAMPLES):
        what = {**example.content, "metadata": {"name": example.content["metadata"]["name"]}}
        answer = server.create(what, strict=True)
        assert answer.status == 201, answer.json()["message"]
        assert parse_cluster(server.stored(what), strict=True).spec == parse_cluster(what, strict=True).spec


def test_null_is_the_same_as_absent(server: Server) -> None:
    """As for the reader."""
    names = ("auth", "retention", "timeZone", "target.gcs", "target.partSize", "target.credentialsSecretRef")
    what = document({f"spec.backup.{name}": None for name in names})
    assert server.stored(what)["spec"] == server.stored(document())["spec"]


@pytest.mark.parametrize("form", ["yaml", "json"])
def test_what_kubectl_get_prints_is_read(server: Server, form: str, tmp_path: Path) -> None:
    """One object and a list, after kubectl apply; and a Secret with unseal keys."""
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
