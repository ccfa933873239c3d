"""`spec.backup.prune`: backups use credentials that cannot delete, and pruning uses separate ones."""

from typing import Any

from tests.adapters.kubernetes.manifests.expected import OPTIONS, run_of
from tests.core.documents.samples import document, problems_of

from bao_backup.adapters.kubernetes.manifests import run_objects, task_objects
from bao_backup.core.catalog.names import Task
from bao_backup.core.documents.cluster import OpenBaoCluster, parse_cluster
from bao_backup.core.resolve.local import settings_from_document
from bao_backup.core.run.environment import from_environment
from bao_backup.core.run.settings import RunSettings
from bao_backup.core.run.tasks import document_for_run

PRUNE = {"schedule": "@daily", "credentialsSecretRef": {"name": "may-delete"}}


def cluster(**changes: Any) -> OpenBaoCluster:
    """Return a cluster whose backups use the Secret `may-write`, and whose prunes use `may-delete`."""
    paths = {
        "metadata.uid": "6f1c2d3e-0000-4000-8000-000000000007",
        "spec.connection": {"addresses": ["https://bao:8200"]},
        "spec.backup.tokenSecretRef": {"name": "bao-token"},
        "spec.backup.target.credentialsSecretRef": {"name": "may-write"},
        "spec.backup.retention": {"maxCount": 3},
        "spec.backup.prune": PRUNE,
    }
    return parse_cluster(document(paths | changes), strict=True)


def secrets_of(job: dict[str, Any]) -> set[str]:
    """Return the names of the Secrets that the Job's pod mounts."""
    volumes = job["spec"]["template"]["spec"]["volumes"]
    return {volume["secret"]["secretName"] for volume in volumes if "secret" in volume}


def settings_of(job: dict[str, Any]) -> RunSettings:
    """Return the settings that the executor reads from the Job's environment."""
    (container,) = job["spec"]["template"]["spec"]["containers"]
    variables = {each["name"]: each.get("value", "").replace("$$", "$") for each in container["env"]}
    return from_environment(variables)


def test_backup_and_prune_jobs_mount_separate_secrets_and_only_prune_has_retention() -> None:
    named = cluster()
    backup = run_objects(named, run_of(named), OPTIONS).job
    prune = task_objects(named, "prune-prod-20261122-000000", OPTIONS).job
    assert "may-write" in secrets_of(backup)
    assert "may-delete" not in secrets_of(backup)
    assert settings_of(backup).retention is None
    assert "may-delete" in secrets_of(prune)
    assert "may-write" not in secrets_of(prune)
    policy = settings_of(prune).retention
    assert policy is not None
    assert policy.max_count == 3
    (container,) = prune["spec"]["template"]["spec"]["containers"]
    assert container["args"][0] == "prune"


def test_a_prune_job_gets_the_cluster_id_that_the_manager_knows() -> None:
    job = task_objects(cluster(), "prune-prod-20261122-000000", OPTIONS, cluster_id="known-id").job
    assert settings_of(job).cluster_id == "known-id"


def test_local_backup_and_prune_use_separate_secrets_and_only_prune_has_retention() -> None:
    backup = settings_from_document(cluster(), "/secrets")
    prune = settings_from_document(document_for_run(Task.PRUNE, cluster()), "/secrets")
    assert (backup.credentials.folder, backup.retention) == ("/secrets/may-write", None)
    assert prune.credentials.folder == "/secrets/may-delete"
    assert prune.retention is not None


def test_a_document_with_prune_but_no_retention_is_invalid() -> None:
    changed = document({"spec.backup.prune": PRUNE})
    assert problems_of(changed)["spec.backup.prune"].startswith("expected retention to be set too")


def test_a_scrub_job_is_given_the_retention_policy_for_information_only() -> None:
    named = cluster(**{"spec.backup.scrub": {"schedule": "@daily"}})
    job = task_objects(named, "scrub-bao-20260101-000000", OPTIONS).job
    settings = settings_of(job)
    assert (settings.retention, settings.expected_retention.policy.max_count) == (None, 3)
