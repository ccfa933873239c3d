"""The stand-in for the existing operator, on a real API server."""

from typing import Any

import pytest
from tests.harness.kubernetes import existing_operator
from tests.harness.kubernetes.control_plane import ControlPlane
from tests.harness.kubernetes.existing_documents import sample_clusters, sample_documents

pytestmark = pytest.mark.servers


@pytest.fixture
def plane(control_plane: ControlPlane) -> ControlPlane:
    """A control plane with the existing operator's CRDs."""
    existing_operator.install(control_plane)
    return control_plane


def path_of(document: dict[str, Any], options: str) -> str:
    """Return the API path for a dry run of creating the document."""
    metadata = document["metadata"]
    plural = f"{document['kind'].lower()}s"
    return f"/apis/openbao.org/v1alpha1/namespaces/{metadata['namespace']}/{plural}?dryRun=All&{options}"


def lost(written: Any, stored: Any, path: str) -> list[str]:
    """Return the paths of the fields that were not stored unchanged."""
    if isinstance(written, dict) and isinstance(stored, dict):
        return [
            place
            for name, value in written.items()
            for place in lost(value, stored.get(name), f"{path}.{name}")
        ]
    return [] if written == stored else [path]


def test_the_existing_operators_crds_store_its_samples_without_losing_a_spec_field(
    plane: ControlPlane,
) -> None:
    """The CRDs are the harness's stand-ins for the OpenBao operator's."""
    for document in sample_documents():
        stored = plane.create(path_of(document, "fieldValidation=Strict"), document)
        assert lost(document["spec"], stored["spec"], document["metadata"]["name"]) == []


def test_the_existing_operators_crds_silently_prune_our_own_fields(plane: ControlPlane) -> None:
    """The harness's stand-ins for the OpenBao operator's CRDs drop three of our fields.

    They are meant to, since a real installation of that operator drops them too.
    """
    document = sample_clusters()[0]
    document["spec"]["connection"] = {"addresses": ["https://bao:8200"]}
    document["spec"]["backup"] |= {"suspend": True, "verify": "Full"}
    stored = plane.create(path_of(document, "fieldValidation=Ignore"), document)
    assert sorted(lost(document["spec"], stored["spec"], "spec")) == [
        "spec.backup.suspend",
        "spec.backup.verify",
        "spec.connection",
    ]


def test_the_existing_operators_crds_fill_in_a_targets_defaults(plane: ControlPlane) -> None:
    document = sample_clusters()[2]
    target = plane.create(path_of(document, ""), document)["spec"]["backup"]["target"]
    assert (target["partSize"], target["concurrency"], target["region"]) == (10485760, 3, "us-east-1")
    assert target["usePathStyle"] is False
    assert "insecureSkipVerify" not in target
