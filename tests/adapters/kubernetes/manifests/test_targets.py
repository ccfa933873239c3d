"""With several targets, each Job gets only the Secrets and volumes that its own work needs."""

import pytest
from msgspec.structs import replace
from tests.adapters.kubernetes.manifests.expected import OPTIONS, SLOT, run_of
from tests.core.documents.samples import document, restore_document

from bao_backup.adapters.kubernetes.manifests import restore_objects, run_objects, task_objects
from bao_backup.core.catalog.names import Task, task_run_name
from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.documents.restore import parse_restore
from bao_backup.core.errors.configuration import DocumentError
from bao_backup.core.restore.settings import from_environment
from bao_backup.core.run import environment as run_environment


def bucket(name, **more):
    """Return a bucket target whose keys are in the Secret `NAME-keys`."""
    return {"bucket": name, "credentialsSecretRef": {"name": f"{name}-keys"}, **more}


SECONDARY = [
    {"name": "near", "fallback": True, "target": bucket("near", endpoint="https://near.example:9000")},
    {"name": "disk", "fallback": True, "target": {"provider": "file", "path": "/disk"}},
    {
        "name": "far",
        "target": bucket("far"),
        "retention": {"maxCount": 3},
        "prune": {"schedule": "@daily", "credentialsSecretRef": {"name": "far-pruner"}},
    },
]


def cluster(secondary=SECONDARY):
    """Return a cluster with these secondary targets, whose primary target is the volume claim `first`."""
    names = ("first", "disk")
    backup = {
        "schedule": "@daily",
        "target": {"provider": "file", "path": "/first"},
        "secondaryTargets": secondary,
        "tokenSecretRef": {"name": "login"},
        "jobTemplate": {
            "volumes": [{"name": each, "persistentVolumeClaim": {"claimName": each}} for each in names],
            "volumeMounts": [{"name": each, "mountPath": f"/{each}"} for each in names],
        },
    }
    changes = {
        "spec.backup": backup,
        "spec.connection.addresses": ["https://bao.example"],
        "metadata.uid": "1",
    }
    return parse_cluster(document(changes), strict=True)


def mounted(objects):
    """Return the names of the Secrets and volume claims that the pod mounts."""
    volumes = objects.job["spec"]["template"]["spec"]["volumes"]
    sources = (each.get("secret") or each.get("persistentVolumeClaim") or {} for each in volumes)
    return {each.get("secretName") or each["claimName"] for each in sources if each}


def variables_of(objects):
    """Return the environment of the pod's container."""
    (container,) = objects.job["spec"]["template"]["spec"]["containers"]
    return {variable["name"]: variable.get("value", "") for variable in container["env"]}


def backup(of, target=""):
    """Build the objects of a backup into this target."""
    return run_objects(of, replace(run_of(of), target=target), OPTIONS)


def restore(secondary=SECONDARY, **source):
    """Build the objects of a restore of the latest backup."""
    changes = {"spec.source": {"latest": True, **source}, "spec.tokenSecretRef.name": "restorer"}
    return restore_objects(
        parse_restore(restore_document(changes | {"metadata.uid": "2"}), strict=True),
        cluster(secondary),
        "restore-back",
        OPTIONS,
    )


@pytest.mark.parametrize(
    ("target", "needs", "then"),
    [("", "first", "near"), ("near", "near-keys", "disk"), ("disk", "disk", None)],
)
def test_a_backup_job_mounts_only_its_own_target_and_names_the_next_fallback(target, needs, then):
    """A dead volume must not block an attempt on another target.

    The ServiceAccount and the NetworkPolicy are the same for all targets.
    """
    objects = backup(cluster(), target)
    assert mounted(objects) == {"login", needs}
    assert objects.job["metadata"]["annotations"].get("openbao.org/fallback") == then
    assert objects._replace(job=None) == backup(cluster())._replace(job=None)


@pytest.mark.parametrize(
    ("task", "target", "needs"),
    [
        (Task.COPY, "near", {"first", "near-keys"}),
        (Task.COPY, "disk", {"first", "disk"}),
        (Task.COPY, "far", {"first", "far-keys"}),
        (Task.SCRUB, "", {"first"}),
        (Task.SCRUB, "far", {"far-keys"}),
        (Task.PRUNE, "far", {"far-pruner"}),
        (Task.CHECK, "near", {"near-keys"}),
    ],
)
def test_a_task_job_mounts_only_the_targets_that_it_works_on(task, target, needs):
    """The tasks are copies, scrubs, a prune and a check. Only the prune gets its target's prune Secret."""
    objects = task_objects(cluster(), task_run_name(task, "prod", SLOT, target), OPTIONS, target=target)
    assert mounted(objects) - {"login"} == needs
    assert objects._replace(job=None) == backup(cluster())._replace(job=None)


def test_a_copy_from_a_fallback_reads_the_fallback_and_does_not_mount_the_primary():
    """Such a copy has to work while the primary target is down."""
    name = task_run_name(Task.COPY, "prod", SLOT, "far")
    objects = task_objects(cluster(), name, OPTIONS, target="far", source="near")
    assert mounted(objects) - {"login"} == {"near-keys", "far-keys"}
    settings = run_environment.from_environment(variables_of(objects))
    assert (settings.target.bucket, settings.fallback, settings.copies.target.bucket) == (
        "near",
        "near",
        "far",
    )


def test_a_fallbacks_name_is_passed_to_its_job():
    variables = variables_of(backup(cluster(), "near"))
    assert run_environment.from_environment(variables).fallback == "near"


def test_a_restore_of_the_latest_backup_gets_the_secondary_targets_as_other_sources():
    """Their Secrets and a fallback's volume are mounted.

    The settings distinguish a fallback bucket from one that only holds copies.
    """
    objects = restore()
    assert mounted(objects) == {"restorer", "first", "near-keys", "disk", "far-keys"}
    (container,) = objects.job["spec"]["template"]["spec"]["containers"]
    settings = from_environment({each["name"]: each.get("value", "") for each in container["env"]})
    near, disk, far = settings.other_sources
    assert near.location.credentials.folder in {each["mountPath"] for each in container["volumeMounts"]}
    assert (disk.name, settings.unattended) == ("disk", True)
    assert (near.fallback, far.fallback) == (True, False)


def test_a_restore_mounts_a_copy_targets_secret_as_optional_and_omits_its_volume():
    """A target that holds only copies must not keep the restore's pod from starting."""
    objects = restore([{**each, "fallback": each["name"] == "near"} for each in SECONDARY])
    assert mounted(objects) == {"restorer", "first", "near-keys", "far-keys"}
    secrets = (each.get("secret", {}) for each in objects.job["spec"]["template"]["spec"]["volumes"])
    assert [each["secretName"] for each in secrets if each.get("optional")] == ["far-keys"]


def test_a_restore_with_a_target_name_mounts_only_that_target():
    """No other target is needed, since the safety backup goes there too. An unknown name is refused."""
    assert mounted(restore(targetName="far")) == {"restorer", "far-keys"}
    assert mounted(restore(targetName="primary")) == {"restorer", "first"}
    with pytest.raises(DocumentError, match=r"source\.targetName.*primary, near, disk, far"):
        restore(targetName="nowhere")


def test_targets_with_conflicting_workload_identity_annotations_are_refused():
    """They would conflict because backups to all of a cluster's targets use one ServiceAccount."""

    def with_roles(*roles):
        identities = ({"serviceAccountAnnotations": {"example.com/role": role}} for role in roles)
        targets = [
            {
                "name": f"t{number}",
                "target": {"provider": "gcs", "bucket": f"b{number}", "workloadIdentity": each},
            }
            for number, each in enumerate(identities)
        ]
        return backup(cluster(targets))

    assert with_roles("a", "a").service_account["metadata"]["annotations"]["example.com/role"] == "a"
    with pytest.raises(DocumentError, match=r"secondaryTargets\[1\]\.target\.workloadIdentity"):
        with_roles("a", "b")
