"""On a real API server, a request for encryption is stored, refused, or found after it was pruned."""

import json

import pytest
from tests.cluster.crds.server import collection, with_our_crds
from tests.core.documents.samples import document
from tests.harness.kubernetes import existing_operator

from bao_backup.adapters.kubernetes.cache.cluster import CachedCluster
from bao_backup.core.documents.encryption_requests import unmet_requests

pytestmark = pytest.mark.servers

ENCRYPTION = {"recipients": ["age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"]}
RIGHT = "spec.backup.target.encryption"
BESIDE = {"target": {"bucket": "offsite"}, "schedule": "@daily", "encryption": ENCRYPTION}


@pytest.fixture
def server(control_plane):
    return with_our_crds(control_plane)


@pytest.fixture
def apply(control_plane, tmp_path):
    """A function that applies a cluster with kubectl, and returns the paths of its unmet requests."""
    names = {"metadata.name": "encrypting", "metadata.namespace": "default"}
    file = tmp_path / "cluster.json"
    path = f"{collection(document(names))}/encrypting"

    def apply(changes, *options):
        file.write_text(json.dumps(document(names | changes)))
        control_plane.kubectl("apply", "-f", str(file), "--validate=false", *options)
        cached = CachedCluster.from_json(control_plane.request("GET", path).json())
        cluster = cached.read_document()[0]
        unmet = unmet_requests(cluster.spec.backup.target, (*cluster.warnings, *cached.stray_encryption))
        return [problem.path for problem in unmet]

    yield apply
    control_plane.request("DELETE", path)


@pytest.mark.parametrize(
    ("path", "value"),
    [
        ("spec.backup.encryption", ENCRYPTION),
        ("spec.backup.copy", BESIDE),
        ("spec.backup.secondaryTargets", [BESIDE | {"name": "offsite"}]),
    ],
)
def test_encryption_beside_a_target_is_refused_unless_the_primary_target_encrypts(server, path, value):
    assert set(server.wrong_fields(document({path: value}))) == {path}
    assert server.wrong_fields(document({path: value, RIGHT: ENCRYPTION})) == {}


@pytest.mark.usefixtures("server")
@pytest.mark.parametrize(
    "value", [None, {"recipients": None}, {"recipients": []}, {"provider": "luks"}], ids=str
)
def test_an_empty_encryption_beside_the_target_is_applied_and_requests_nothing(apply, value):
    assert apply({"spec.backup.encryption": value}, "--server-side") == []


@pytest.mark.usefixtures("server")
@pytest.mark.parametrize(
    ("path", "value"),
    [
        ("spec.backup.target.encrytion", ENCRYPTION),
        ("spec.backup.target.recipients", ENCRYPTION["recipients"]),
        ("spec.backup.encryption", {"publicKeys": ENCRYPTION["recipients"]}),
    ],
)
def test_a_misspelt_encryption_is_unmet_until_it_is_applied_no_more(apply, path, value):
    assert apply({path: value}, "--server-side") == [path]
    assert apply({}, "--server-side") == []


def test_encryption_that_the_operators_crd_drops_is_unmet_until_it_is_removed_or_stored(apply, control_plane):
    existing_operator.install(control_plane)
    assert apply({RIGHT: ENCRYPTION}) == [RIGHT]
    assert apply({}) == []
    assert apply({RIGHT: ENCRYPTION}) == [RIGHT]
    with_our_crds(control_plane)
    assert apply({RIGHT: ENCRYPTION}) == []
