"""The objects of restores match the reviewed files, and are separate from those of backups."""

from typing import Any

import pytest
import yaml
from tests.adapters.kubernetes.manifests.expected import (
    RESTORE_CASES,
    RESTORES,
    document_of,
    expected,
    made,
    objects_of_restore,
    restore_of,
    run_of,
)

from bao_backup.adapters.kubernetes.api.objects import (
    COMPONENT,
)
from bao_backup.adapters.kubernetes.manifests import run_objects
from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.documents.restore import parse_restore
from bao_backup.core.resolve.restore_job import restore_settings_from_documents
from bao_backup.core.restore.settings import from_environment


def container_of(case: str) -> dict[str, Any]:
    """Return the only container of the restore's pod."""
    (container,) = objects_of_restore(case).job["spec"]["template"]["spec"]["containers"]
    found: dict[str, Any] = container
    return found


@pytest.mark.parametrize("case", RESTORE_CASES)
def test_the_objects_built_for_each_sample_restore_match_its_expected_file(case: str) -> None:
    """After an intended change, run `python -m tests.adapters.kubernetes.manifests.expected`."""
    assert made(objects_of_restore(case)) == expected(case, RESTORES)


def test_the_restore_manifests_folder_holds_exactly_the_files_of_the_listed_cases() -> None:
    """`tests/data/restore-manifests` has one file of documents and one of expected objects for each case."""
    files = {file.name for file in RESTORES.iterdir()}
    assert files == {f"{case}.{kind}.yaml" for case in RESTORE_CASES for kind in ("documents", "objects")}


@pytest.mark.parametrize("case", RESTORE_CASES)
def test_the_sample_restore_documents_have_no_unknown_fields(case: str) -> None:
    """A typo in a sample would make its test useless."""
    cluster, restore = yaml.safe_load_all((RESTORES / f"{case}.documents.yaml").read_text())
    parse_cluster(cluster, strict=True)
    parse_restore(restore, strict=True)


@pytest.mark.parametrize("case", RESTORE_CASES)
def test_a_restore_job_has_no_retries_no_restarts_and_no_ttl(case: str) -> None:
    """A restore must be submitted at most once, and the Job must stay until its result is in the status."""
    spec = objects_of_restore(case).job["spec"]
    assert spec["backoffLimit"] == 0
    assert spec["template"]["spec"]["restartPolicy"] == "Never"
    assert "ttlSecondsAfterFinished" not in spec


@pytest.mark.parametrize("case", RESTORE_CASES)
def test_a_restores_settings_survive_kubernetes_variable_expansion(case: str) -> None:
    """Kubernetes turns each `$$` into `$`."""
    environment = {each["name"]: each["value"].replace("$$", "$") for each in container_of(case)["env"]}
    wanted = restore_settings_from_documents(*restore_of(case), audience=RESTORE_CASES[case].audience)
    assert from_environment(environment) == wanted


@pytest.mark.parametrize("case", RESTORE_CASES)
def test_a_restores_objects_and_pod_are_labelled_with_the_restore_component(case: str) -> None:
    """The restore's own NetworkPolicy selects that pod.

    The label matters because rules that are meant for backups should not apply to a restore.
    """
    objects = objects_of_restore(case)
    pod = objects.job["spec"]["template"]["metadata"]
    for metadata in [each["metadata"] for each in made(objects)] + [pod]:
        assert metadata["labels"][COMPONENT] == "restore"
    assert objects.network_policy is not None
    assert objects.network_policy["spec"]["podSelector"]["matchLabels"].items() <= pod["labels"].items()


def test_the_objects_of_a_clusters_backups_and_restores_have_different_names() -> None:
    """Backups and restores thus get separate NetworkPolicies and ServiceAccounts.

    This matters because each needs its own ServiceAccount in order to have its own role.
    """
    document = document_of("managed")
    cluster = restore_of("own")[1].metadata.name
    assert document.metadata.name == cluster
    backups = made(run_objects(document, run_of(document), RESTORE_CASES["own"]))
    restores = made(objects_of_restore("own"))
    assert not {each["metadata"]["name"] for each in backups} & {
        each["metadata"]["name"] for each in restores
    }


@pytest.mark.parametrize("case", RESTORE_CASES)
def test_a_restores_objects_are_owned_by_the_cluster_not_by_the_restore(case: str) -> None:
    """The Job must outlive a deleted OpenBaoRestore."""
    _, cluster = restore_of(case)
    for each in made(objects_of_restore(case)):
        (owner,) = each["metadata"]["ownerReferences"]
        assert (owner["kind"], owner["uid"]) == ("OpenBaoCluster", cluster.metadata.uid)


@pytest.mark.parametrize("case", RESTORE_CASES)
def test_a_restore_jobs_annotations_name_its_restore_cluster_and_backup_key(case: str) -> None:
    """The manager finds the restore again by these annotations."""
    restore, cluster = restore_of(case)
    annotations = objects_of_restore(case).job["metadata"]["annotations"]
    assert annotations["openbao.org/restore-name"] == restore.metadata.name
    assert annotations["openbao.org/restore-uid"] == restore.metadata.uid
    assert annotations["openbao.org/cluster-uid"] == cluster.metadata.uid
    assert annotations.get("openbao.org/backup-key", "") == restore.spec.source.key


@pytest.mark.parametrize("case", RESTORE_CASES)
def test_each_secret_and_token_of_a_restore_is_mounted_read_only_at_its_own_path(case: str) -> None:
    pod = objects_of_restore(case).job["spec"]["template"]["spec"]
    (container,) = pod["containers"]
    mounts = {mount["name"]: mount for mount in container["volumeMounts"]}
    folders = [mount["mountPath"] for mount in container["volumeMounts"]]
    assert len(set(folders)) == len(folders)
    for volume in pod["volumes"]:
        if "secret" in volume or "projected" in volume:
            assert mounts[volume["name"]]["readOnly"] is True


def test_an_initializing_restore_mounts_no_login_credentials() -> None:
    """It takes no safety backup either, so it gets neither the primary target's keys nor the signing key."""
    volumes = objects_of_restore("empty").job["spec"]["template"]["spec"]["volumes"]
    secrets = {volume["secret"]["secretName"] for volume in volumes if "secret" in volume}
    assert secrets == {"openbao-ca", "offsite-keys", "backup-identity"}
    assert not any("projected" in volume for volume in volumes)
    settings = restore_settings_from_documents(*restore_of("empty"), audience="")
    assert (settings.initialize, settings.safety) == (True, None)
