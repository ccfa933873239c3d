"""`spec.backup.copy`: a copy run gets both targets, while a backup Job gets only the first."""

from typing import Any

import pytest
from tests.adapters.kubernetes.manifests.expected import OPTIONS, run_of
from tests.core.documents.samples import document
from tests.core.resolve.test_prune import secrets_of, settings_of

from bao_backup.adapters.kubernetes.manifests import run_objects, task_objects
from bao_backup.core.catalog.names import Task
from bao_backup.core.documents.cluster import OpenBaoCluster, parse_cluster
from bao_backup.core.errors.configuration import DocumentError
from bao_backup.core.resolve.job import job_problems
from bao_backup.core.resolve.local import settings_from_document
from bao_backup.core.run.tasks import build_task_command

T, C = "spec.backup.target", "spec.backup.copy"
SECOND = {"bucket": "elsewhere", "credentialsSecretRef": {"name": "other-keys"}}


def changed(**target: Any) -> dict[str, Any]:
    """Return a cluster document whose copy target has these fields."""
    return document(
        {
            "metadata.uid": "6f1c2d3e-0000-4000-8000-000000000007",
            "spec.connection": {"addresses": ["https://bao:8200"]},
            "spec.backup.tokenSecretRef": {"name": "bao-token"},
            f"{T}.pathPrefix": "raft",
            f"{T}.credentialsSecretRef": {"name": "may-write"},
            C: {"schedule": "30 * * * *", "target": SECOND | target},
        }
    )


def cluster(**target: Any) -> OpenBaoCluster:
    """Return the parsed cluster whose copy target has these fields."""
    return parse_cluster(changed(**target), strict=True)


def test_copy_settings_have_both_targets_each_with_its_own_credentials() -> None:
    """A copy has the same key as its original, so the second target uses the prefix of the first."""
    settings = settings_from_document(cluster(), "/secrets")
    assert settings.credentials.folder == "/secrets/may-write"
    assert settings.copies is not None
    assert (settings.copies.target.bucket, settings.copies.target.path_prefix) == ("elsewhere", "raft")
    assert settings.copies.credentials.folder == "/secrets/other-keys"
    assert settings.copies.prefix == settings.prefix == "raft/default/prod"


def test_a_copy_gets_a_four_hour_timeout_that_is_shorter_than_its_deadline() -> None:
    """A copy may take as long as a backup, and should stop by itself before it is killed."""
    backup = cluster().spec.backup
    assert backup is not None
    command = build_task_command(Task.COPY, backup)
    assert command.arguments == ("copy", "--timeout", "14400s")
    assert command.deadline_seconds > 14400


def test_a_copys_max_age_is_passed_to_the_command_as_since() -> None:
    """Otherwise each night's copy would bring back what the second target's own retention had deleted."""
    changes = changed()
    changes["spec"]["backup"]["copy"]["maxAge"] = "48h"
    backup = parse_cluster(changes, strict=True).spec.backup
    assert backup is not None
    assert build_task_command(Task.COPY, backup).arguments[-2:] == ("--since", "48h")


JOB = "copy-prod-20261122-003000"
ROLE = "arn:aws:iam::123456789012:role/copies"


def test_only_the_copy_job_mounts_the_second_targets_secret() -> None:
    """The copy Job mounts the Secrets of both targets, but not the login or the signing key."""
    content = changed()
    content["spec"]["backup"]["signing"] = {"secretRef": {"name": "signing"}}
    named = parse_cluster(content, strict=True)
    backup = run_objects(named, run_of(named), OPTIONS).job
    copy = task_objects(named, JOB, OPTIONS).job
    assert secrets_of(copy) == {"may-write", "other-keys"}
    assert secrets_of(backup) == {"may-write", "bao-token", "signing"}
    assert settings_of(backup).copies is None
    copies = settings_of(copy).copies
    assert copies is not None
    assert copies.credentials.folder != settings_of(copy).credentials.folder
    (container,) = copy["spec"]["template"]["spec"]["containers"]
    mounts = {each["mountPath"] for each in container["volumeMounts"]}
    assert {copies.credentials.folder, settings_of(copy).credentials.folder} < mounts
    assert container["args"][:3] == ["copy", "--timeout", "14400s"]


def test_a_copy_targets_role_gets_a_mounted_token_and_no_account_annotation() -> None:
    """The role is named in the settings, because the ServiceAccount is shared with backups."""
    named = cluster(roleArn=ROLE, credentialsSecretRef={})
    objects = task_objects(named, JOB, OPTIONS)
    copies = settings_of(objects.job).copies
    assert copies is not None
    assert (copies.target.role_arn, copies.credentials.folder) == (ROLE, "")
    (container,) = objects.job["spec"]["template"]["spec"]["containers"]
    mounts = {each["mountPath"] for each in container["volumeMounts"]}
    assert copies.credentials.role_token.rpartition("/")[0] in mounts
    assert objects.service_account is not None
    assert "annotations" not in objects.service_account["metadata"]


def test_backup_and_copy_jobs_share_one_service_account_and_network_policy() -> None:
    """A backup may run alongside a copy, so the shared policy also allows the copy target's port."""
    named = cluster(endpoint="https://elsewhere.example.com:9000")
    backup, copy = run_objects(named, run_of(named), OPTIONS), task_objects(named, JOB, OPTIONS)
    assert backup[:2] == copy[:2]
    assert backup.network_policy is not None
    ports = [each["ports"][0]["port"] for each in backup.network_policy["spec"]["egress"]]
    assert 9000 in ports


@pytest.mark.parametrize(
    ("changes", "field"),
    [
        ({"provider": "file", "path": "/mnt", "bucket": ""}, "jobTemplate.volumeMounts"),
        (
            {"workloadIdentity": {"serviceAccountAnnotations": {"a": "other"}}},
            "copy.target.workloadIdentity",
        ),
    ],
)
def test_an_unmounted_copy_folder_or_a_conflicting_workload_identity_is_refused(
    changes: dict[str, Any], field: str
) -> None:
    """A pod can have only one workload identity."""
    content = changed(**changes)
    content["spec"]["backup"]["target"]["workloadIdentity"] = {"serviceAccountAnnotations": {"a": "b"}}
    named = parse_cluster(content, strict=True)
    assert [problem.path for problem in job_problems(named)] == [f"spec.backup.{field}"]
    with pytest.raises(DocumentError):
        task_objects(named, JOB, OPTIONS)
