"""The names, labels and annotations of a run's objects are valid, ours, and deterministic."""

import re
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from tests.adapters.kubernetes.manifests.expected import OPTIONS, document_of, made, objects_of, run_of
from tests.adapters.kubernetes.manifests.run_documents import object_names, run_documents

from bao_backup.adapters.kubernetes.api.objects import (
    BACKUP_COMPONENT,
    BACKUP_TYPE,
    CLUSTER_LABEL,
    COMPONENT,
    MANAGED_BY,
    RESTORE_COMPONENT,
    is_reserved_key,
    label_value,
    network_policy_name,
    service_account_name,
)
from bao_backup.adapters.kubernetes.manifests import run_objects
from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.documents.cluster import OpenBaoCluster

#: The patterns by which Kubernetes validates names (RFC 1123) and label values.
SUBDOMAIN = re.compile(r"[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*")
DNS_LABEL = re.compile(r"[a-z0-9]([-a-z0-9]*[a-z0-9])?")
COMPONENTS = (BACKUP_COMPONENT, RESTORE_COMPONENT)
LABEL_VALUE = re.compile(r"([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?")


def metadata_of(document: OpenBaoCluster, trigger: Trigger = Trigger.SCHEDULED) -> list[dict[str, Any]]:
    """Return the metadata of each object of a run, followed by that of its pod."""
    objects = made(run_objects(document, run_of(document, trigger), OPTIONS))
    return [each["metadata"] for each in objects] + [objects[-1]["spec"]["template"]["metadata"]]


@given(run_documents(), st.integers(1, 200))
def test_object_names_are_valid_in_kubernetes_for_arbitrary_cluster_names(
    document: OpenBaoCluster, number: int
) -> None:
    """A Job's name is limited to 63 characters, because it becomes a label of its pods.

    Others may have 253.
    """
    objects = run_objects(document, run_of(document, number=number), OPTIONS)
    name = objects.job["metadata"]["name"]
    assert len(name) <= 63
    assert DNS_LABEL.fullmatch(name)
    for each in made(objects):
        name = each["metadata"]["name"]
        assert len(name) <= 253
        assert SUBDOMAIN.fullmatch(name)


@given(run_documents(), st.sampled_from(Trigger))
def test_label_values_are_valid_and_a_job_template_cannot_override_our_labels(
    document: OpenBaoCluster, trigger: Trigger
) -> None:
    for metadata in metadata_of(document, trigger):
        labels = metadata["labels"]
        assert all(len(value) <= 63 and LABEL_VALUE.fullmatch(value) for value in labels.values())
        assert labels[MANAGED_BY] == "bao-backup"
        assert labels[CLUSTER_LABEL] == label_value(document.metadata.name)
        assert labels[COMPONENT] == "backup"


@given(run_documents())
def test_a_job_is_annotated_with_its_key_cluster_slot_and_attempt_whatever_the_template(
    document: OpenBaoCluster,
) -> None:
    """The manager reads these back. They are annotations because full names may be too long for labels."""
    run = run_of(document, number=3)
    annotations = run_objects(document, run, OPTIONS).job["metadata"]["annotations"]
    assert {key: value for key, value in annotations.items() if is_reserved_key(key)} == {
        "openbao.org/backup-key": run.key,
        "openbao.org/cluster-name": document.metadata.name,
        "openbao.org/cluster-uid": "00000000-1111",
        "openbao.org/slot": "2026-11-22T02:00:00Z",
        "openbao.org/try": "3",
    }


@given(object_names, object_names)
def test_different_clusters_get_different_account_and_policy_names_and_label_values(
    one: str, other: str
) -> None:
    """The ServiceAccounts and NetworkPolicies of backups and of restores also have different names."""
    for name in (service_account_name, network_policy_name):
        for component in COMPONENTS:
            assert (name(one, component) == name(other, component)) == (one == other)
            assert name(one, component) not in {name(other, each) for each in COMPONENTS if each != component}
    assert (label_value(one) == label_value(other)) == (one == other)


@pytest.mark.parametrize("component", COMPONENTS)
@pytest.mark.parametrize("length", [1, 54, 63, 64, 228, 229, 230, 231, 241, 242, 243, 253])
def test_a_name_is_shortened_only_above_253_characters_and_keeps_its_suffix(
    length: int, component: str
) -> None:
    """Users find a run's ServiceAccount or NetworkPolicy by the suffix of its name."""
    cluster = "a" * length
    account = service_account_name(cluster, component)
    policy = network_policy_name(cluster, component)
    of_account, of_policy = f"-{component}-serviceaccount", f"-bao-{component}"
    assert (account == cluster + of_account) == (length <= 253 - len(of_account))
    assert (policy == cluster + of_policy) == (length <= 253 - len(of_policy))
    assert account.endswith(of_account)
    assert policy.endswith(of_policy)
    assert max(len(account), len(policy)) <= 253


@pytest.mark.parametrize(
    ("trigger", "expected"),
    [
        (Trigger.SCHEDULED, "scheduled"),
        (Trigger.MANUAL, "manual"),
        (Trigger.PRE_UPGRADE, "pre-upgrade"),
        (Trigger.PRE_RESTORE, "pre-restore"),
    ],
)
def test_job_and_pod_carry_the_runs_trigger_in_the_backup_type_label(trigger: Trigger, expected: str) -> None:
    """The OpenBao operator uses the same label."""
    *_, job, pod = metadata_of(document_of("managed"), trigger)
    assert job["labels"][BACKUP_TYPE] == pod["labels"][BACKUP_TYPE] == expected


def test_workload_identity_labels_are_on_the_pod_and_annotations_on_the_account() -> None:
    objects = objects_of("azure")
    label = "azure.workload.identity/use"
    assert objects.job["spec"]["template"]["metadata"]["labels"][label] == "true"
    assert label not in objects.job["metadata"]["labels"]
    assert objects.service_account is not None
    assert "azure.workload.identity/client-id" in objects.service_account["metadata"]["annotations"]


@given(run_documents())
def test_a_runs_objects_are_owned_by_the_cluster_and_do_not_block_its_deletion(
    document: OpenBaoCluster,
) -> None:
    for each in made(run_objects(document, run_of(document), OPTIONS)):
        assert each["metadata"]["namespace"] == document.metadata.namespace
        assert each["metadata"]["ownerReferences"] == [
            {
                "apiVersion": "openbao.org/v1alpha1",
                "kind": "OpenBaoCluster",
                "name": document.metadata.name,
                "uid": "00000000-1111",
                "controller": True,
            }
        ]
