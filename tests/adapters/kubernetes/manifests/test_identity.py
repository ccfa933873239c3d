"""Only the Jobs of drills and restores get the Secret that decrypts backups."""

import pytest
from tests.adapters.kubernetes.manifests.expected import OPTIONS, SLOT, run_of
from tests.core.documents.samples import document, restore_document

from bao_backup.adapters.kubernetes.manifests import restore_objects, run_objects, task_objects
from bao_backup.core.catalog.names import Task, task_run_name
from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.documents.restore import parse_restore
from bao_backup.core.restore import settings as of_restore
from bao_backup.core.run.environment import from_environment

SECRET = {"name": "decrypts"}
DRILLS = {"schedule": "@daily", "server": {"image": "openbao/openbao:2.7.2"}, "identitySecretRef": SECRET}
CHANGES = {"spec.backup.restoreTest": DRILLS, "spec.backup.jwtAuthRole": "backup", "metadata.uid": "1"}
CHANGES["spec.backup.copy"] = {"schedule": "@daily", "target": {"bucket": "elsewhere"}}
CLUSTER = parse_cluster(document(CHANGES), strict=True)


def mounts_and_variables(objects):
    """Return the paths at which the Job mounts the identity Secret, and the Job's environment."""
    pod = objects.job["spec"]["template"]["spec"]
    names = {
        each["name"] for each in pod["volumes"] if each.get("secret", {}).get("secretName") == "decrypts"
    }
    containers = (*pod["containers"], *pod.get("initContainers", ()))
    mounts = [
        mount["mountPath"] for each in containers for mount in each["volumeMounts"] if mount["name"] in names
    ]
    return mounts, {each["name"]: each["value"] for each in pod["containers"][0]["env"]}


@pytest.mark.parametrize("task", [None, *Task])
def test_of_a_clusters_backups_and_tasks_only_the_drill_mounts_the_identity_secret(task):
    """The Secret is mounted at the folder that the drill's settings name."""
    if task is None:
        objects = run_objects(CLUSTER, run_of(CLUSTER), OPTIONS)
    else:
        objects = task_objects(CLUSTER, task_run_name(task, "prod", SLOT), OPTIONS)
    mounts, variables = mounts_and_variables(objects)
    assert mounts == [from_environment(variables).identity_folder] * (task is Task.DRILL)


@pytest.mark.parametrize("named", [True, False])
def test_a_restore_mounts_the_identity_secret_only_if_its_own_document_names_it(named):
    """A restore does not borrow the Secret that is configured for drills."""
    spec = {"spec.jwtAuthRole": "restore", "spec.source": {"latest": True}}
    restore = parse_restore(
        restore_document(spec | ({"spec.identitySecretRef": SECRET} if named else {})), strict=True
    )
    mounts, variables = mounts_and_variables(restore_objects(restore, CLUSTER, "restore-x", OPTIONS))
    assert (len(mounts), tuple(mounts)) == (int(named), of_restore.from_environment(variables).identities)
