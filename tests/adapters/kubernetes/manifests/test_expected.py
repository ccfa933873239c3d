"""The objects built from sample documents match the reviewed files."""

import json

import pytest
import yaml
from hypothesis import given
from tests.adapters.kubernetes.manifests.expected import (
    CASES,
    FOLDER,
    OPTIONS,
    document_of,
    expected,
    made,
    objects_of,
    run_of,
)
from tests.adapters.kubernetes.manifests.run_documents import run_documents

from bao_backup.adapters.kubernetes.manifests import run_objects
from bao_backup.core.documents.cluster import OpenBaoCluster, parse_cluster
from bao_backup.core.errors.base import InternalError


@pytest.mark.parametrize("case", CASES)
def test_the_objects_built_for_each_sample_document_match_its_expected_file(case: str) -> None:
    """These are the Kubernetes objects of a run, such as its Job.

    After an intended change, run `python -m tests.adapters.kubernetes.manifests.expected`.
    """
    assert made(objects_of(case)) == expected(case)


def test_the_manifests_folder_holds_exactly_the_files_of_the_listed_cases() -> None:
    """`tests/data/manifests` has one document and one file of expected Kubernetes objects for each case."""
    files = {file.name for file in FOLDER.iterdir()}
    assert files == {f"{case}.{kind}.yaml" for case in CASES for kind in ("document", "objects")}


@pytest.mark.parametrize("case", CASES)
def test_the_sample_documents_have_no_unknown_fields(case: str) -> None:
    """A typo in a sample would make its test useless."""
    content = yaml.safe_load((FOLDER / f"{case}.document.yaml").read_text())
    parse_cluster(content, strict=True)


@given(run_documents())
def test_the_same_document_and_run_give_the_same_json_serializable_objects(document: OpenBaoCluster) -> None:
    """A run that is started twice must find its own objects."""
    once, again = (made(run_objects(document, run_of(document), OPTIONS)) for _ in range(2))
    assert once == again == json.loads(json.dumps(once))


def test_building_objects_for_a_cluster_without_a_uid_raises_an_internal_error() -> None:
    """Objects without an owner would stay for ever. A document that is not from Kubernetes has no uid."""
    content = yaml.safe_load((FOLDER / "managed.document.yaml").read_text())
    del content["metadata"]["uid"]
    document = parse_cluster(content, strict=True)
    with pytest.raises(InternalError, match="no UID"):
        run_objects(document, run_of(document_of("managed")), OPTIONS)
