"""A check's Job is like a backup's, but with a different command and different labels."""

from typing import Any

import pytest
from msgspec.structs import replace
from tests.adapters.kubernetes.manifests.expected import CASES, TASKS, document_of, objects_of

from bao_backup.adapters.kubernetes.cache.jobs import is_backup_job, is_restore_job, is_task_job, is_watched
from bao_backup.adapters.kubernetes.manifests import task_objects
from bao_backup.core.documents.maintenance import PruneSpec
from bao_backup.core.documents.target import SecretName
from bao_backup.core.run.environment import from_environment

NAME = "check-prod-0123abcd"


def container(job: dict[str, Any]) -> dict[str, Any]:
    """Return the only container of the Job's pod."""
    (found,) = job["spec"]["template"]["spec"]["containers"]
    return dict(found)


@pytest.mark.parametrize("case", [case for case in CASES if case not in TASKS])
def test_a_check_job_has_the_account_network_policy_and_pod_of_a_backup(case: str) -> None:
    """The check has its own command, backup-type label and deadline. The environment is not compared."""
    check, backup = task_objects(document_of(case), NAME, CASES[case]), objects_of(case)
    assert check.service_account == backup.service_account
    assert check.network_policy == backup.network_policy
    ours, theirs = container(check.job), container(backup.job)
    assert ours.pop("args") == ["check", "--wait", "300", "--result", "/dev/termination-log"]
    assert theirs.pop("args")[0] == "backup"
    ours.pop("env")
    theirs.pop("env")
    assert ours == theirs
    pod, other = check.job["spec"]["template"]["spec"], backup.job["spec"]["template"]["spec"]
    assert pod | {"containers": []} == other | {"containers": []}
    labels = check.job["spec"]["template"]["metadata"]["labels"]
    assert labels == backup.job["spec"]["template"]["metadata"]["labels"] | {
        "openbao.org/backup-type": "check"
    }
    assert check.job["spec"]["activeDeadlineSeconds"] == 900


@pytest.mark.parametrize("case", CASES)
def test_a_check_job_gets_the_backups_target_login_and_retention_but_no_slot_or_key(case: str) -> None:
    job = task_objects(document_of(case), NAME, CASES[case]).job
    variables = {each["name"]: each.get("value", "") for each in container(job)["env"]}
    settings = from_environment({name: value.replace("$$", "$") for name, value in variables.items()})
    assert (settings.key, settings.slot) == ("", None)
    theirs = {each["name"]: each.get("value", "") for each in container(objects_of(case).job)["env"]}
    backup = from_environment({name: value.replace("$$", "$") for name, value in theirs.items()})
    assert (settings.target, settings.bao, settings.retention) == (
        backup.target,
        backup.bao,
        backup.retention,
    )
    assert "openbao.org/slot" not in job["metadata"]["annotations"]


def test_our_check_job_is_watched_as_a_task_and_does_not_count_as_a_backup() -> None:
    """The same Job counts as a backup if its label names another manager."""
    job = task_objects(document_of("managed"), NAME, CASES["managed"]).job
    assert (is_task_job(job), is_backup_job(job), is_restore_job(job), is_watched(job)) == (
        True,
        False,
        False,
        True,
    )
    backup = objects_of("managed").job
    assert (is_task_job(backup), is_backup_job(backup)) == (False, True)
    job["metadata"]["labels"]["app.kubernetes.io/managed-by"] = "another"
    assert (is_task_job(job), is_backup_job(job)) == (False, True)


def test_a_check_job_is_given_the_prune_secrets_folder_but_does_not_mount_the_secret() -> None:
    document = document_of("managed")
    prune = PruneSpec(schedule="@daily", credentials_secret_ref=SecretName(name="pruner"))
    document = replace(
        document, spec=replace(document.spec, backup=replace(document.spec.backup, prune=prune))
    )
    job = task_objects(document, NAME, CASES["managed"]).job
    variables = {each["name"]: each.get("value", "") for each in container(job)["env"]}
    assert from_environment(variables).prune_folder.endswith("/pruner")
    assert "pruner" not in str(job["spec"]["template"]["spec"]["volumes"])
