"""The pod of a run is restricted, and has exactly what it needs."""

import json
import re
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace
from tests.adapters.kubernetes.manifests.expected import OPTIONS, document_of, objects_of, run_of
from tests.adapters.kubernetes.manifests.run_documents import run_documents

from bao_backup.adapters.kubernetes.manifests import run_objects
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.job_template import (
    RESERVED_FOLDERS,
    RESERVED_VARIABLE_PREFIXES,
    RESERVED_VOLUME_PREFIX,
    ROLE_VARIABLES,
)
from bao_backup.core.resolve.job import job_settings
from bao_backup.core.run.environment import from_environment
from bao_backup.core.server.auth_methods import AuthMethod

openshift = st.booleans()
#: The login methods whose credentials are several files in one folder.
FOLDERS = {AuthMethod.APPROLE, AuthMethod.USERPASS, AuthMethod.CERT}


def pod_of(document: OpenBaoCluster, *, openshift: bool = False) -> dict[str, Any]:
    """Return the pod spec for a run of this document."""
    job = run_objects(document, run_of(document), replace(OPTIONS, openshift=openshift)).job
    pod: dict[str, Any] = job["spec"]["template"]["spec"]
    return pod


def container_of(document: OpenBaoCluster) -> dict[str, Any]:
    """Return the only container of the pod for a run of this document."""
    (container,) = pod_of(document)["containers"]
    found: dict[str, Any] = container
    return found


def expanded(value: str) -> str:
    """Return the value as Kubernetes expands it: `$(NAME)` is replaced, and `$$` becomes `$`."""
    return re.sub(r"\$\$|\$\([^)]*\)", lambda found: "$" if found[0] == "$$" else "(replaced)", value)


@given(run_documents(), openshift)
def test_a_backup_pod_satisfies_the_restricted_pod_security_standard(
    document: OpenBaoCluster, openshift: bool
) -> None:
    pod = pod_of(document, openshift=openshift)
    allowed = {"configMap", "csi", "downwardAPI", "emptyDir", "ephemeral", "persistentVolumeClaim"}
    for volume in pod["volumes"]:
        assert volume.keys() - {"name"} <= allowed | {"projected", "secret"}
    assert not pod.keys() & {"hostNetwork", "hostPID", "hostIPC", "initContainers", "ephemeralContainers"}
    security = pod["securityContext"]
    assert security["runAsNonRoot"] is True
    assert security["seccompProfile"] == {"type": "RuntimeDefault"}
    assert security.get("runAsUser") != 0
    assert not security.keys() & {"sysctls", "seLinuxOptions", "windowsOptions", "supplementalGroups"}
    for container in pod["containers"]:
        own = container["securityContext"]
        assert own["allowPrivilegeEscalation"] is False
        assert own["capabilities"] == {"drop": ["ALL"]}
        assert own["runAsNonRoot"] is True
        assert not own.keys() & {"privileged", "procMount", "runAsUser", "seLinuxOptions", "appArmorProfile"}
        assert not container.keys() & {"ports", "lifecycle"}


@given(run_documents())
def test_a_runs_pod_has_user_1000_a_read_only_root_and_no_automounted_token(document: OpenBaoCluster) -> None:
    """These are the OpenBao operator's hardening settings. A volume provides /tmp."""
    pod = pod_of(document)
    (container,) = pod["containers"]
    security = pod["securityContext"]
    assert [security[name] for name in ("runAsUser", "runAsGroup", "fsGroup")] == [1000, 1000, 1000]
    assert container["securityContext"]["readOnlyRootFilesystem"] is True
    assert pod["automountServiceAccountToken"] is False
    assert {"name": "bao-tmp", "mountPath": "/tmp"} in container["volumeMounts"]


@given(run_documents())
def test_on_openshift_the_pod_sets_no_user_or_group_id(document: OpenBaoCluster) -> None:
    """Each namespace has its own range of user IDs, and refuses others."""
    security = pod_of(document, openshift=True)["securityContext"]
    assert security == {"runAsNonRoot": True, "seccompProfile": {"type": "RuntimeDefault"}}


@given(run_documents())
def test_the_executors_settings_survive_kubernetes_variable_expansion(document: OpenBaoCluster) -> None:
    """For the generated documents, all variables are literal values."""
    run = run_of(document)
    variables = run_objects(document, run, OPTIONS).job["spec"]["template"]["spec"]["containers"][0]["env"]
    assert all(each.keys() == {"name", "value"} for each in variables)
    environment = {each["name"]: expanded(each["value"]) for each in variables}
    settings = replace(from_environment(environment), retried_until=None)
    assert settings == job_settings(document, run, audience=OPTIONS.audience)


@given(run_documents())
def test_each_credential_file_in_the_settings_is_in_a_read_only_mount(document: OpenBaoCluster) -> None:
    """Each mount has its own path and volume. For the generated documents, the only other mount is /tmp."""
    pod = pod_of(document)
    (container,) = pod["containers"]
    settings = job_settings(document, run_of(document), audience="a")
    auth = settings.bao.auth
    files = [
        auth.file if auth.method not in FOLDERS else f"{auth.file}/x",
        settings.bao.connection.ca_file,
        settings.bao.connection.client_cert_file,
        settings.bao.connection.client_key_file,
        settings.credentials.role_token,
        f"{settings.credentials.folder}/x" if settings.credentials.folder else "",
    ]
    wanted = {file.rpartition("/")[0] for file in files if file}
    mounts = {mount["mountPath"]: mount for mount in container["volumeMounts"]}
    assert len(mounts) == len(container["volumeMounts"])
    assert mounts.keys() == wanted | {"/tmp"}
    assert all(mounts[folder]["readOnly"] is True for folder in wanted)
    names = [volume["name"] for volume in pod["volumes"]]
    assert sorted(names) == sorted(mount["name"] for mount in mounts.values())
    assert len(set(names)) == len(names)


@given(run_documents())
def test_a_runs_own_volumes_mounts_and_variables_all_use_reserved_names(document: OpenBaoCluster) -> None:
    """The validation of job templates refuses reserved names, so a template cannot replace these."""
    pod = pod_of(replace_template(document))
    (container,) = pod["containers"]
    assert all(volume["name"].startswith(RESERVED_VOLUME_PREFIX) for volume in pod["volumes"])
    for mount in container["volumeMounts"]:
        assert any(mount["mountPath"].startswith(str(folder)) for folder in RESERVED_FOLDERS)
    for variable in container["env"]:
        assert variable["name"].startswith(RESERVED_VARIABLE_PREFIXES) or variable["name"] in ROLE_VARIABLES


def replace_template(document: OpenBaoCluster) -> OpenBaoCluster:
    """Return the document without its jobTemplate."""
    assert document.spec.backup is not None
    backup = replace(document.spec.backup, job_template=None)
    return replace(document, spec=replace(document.spec, backup=backup))


@given(run_documents())
def test_the_manager_passes_secrets_to_a_backup_pod_only_as_volumes_with_mode_0400(
    document: OpenBaoCluster,
) -> None:
    """Their contents should not pass through environment variables.

    No job template here refers to a Secret.
    """
    job = run_objects(document, run_of(document), OPTIONS).job
    assert "secretKeyRef" not in json.dumps(job)
    assert "envFrom" not in json.dumps(job)
    for volume in job["spec"]["template"]["spec"]["volumes"]:
        if "secret" in volume:
            assert volume["secret"]["defaultMode"] == 0o400


@pytest.mark.parametrize("case", ["managed", "role", "ambient", "azure"])
def test_a_runs_pod_mounts_only_one_key_of_its_ca_and_token_secrets(case: str) -> None:
    """A TLS Secret may contain a private key as well as the CA."""
    volumes = objects_of(case).job["spec"]["template"]["spec"]["volumes"]
    secrets = {volume["name"]: volume["secret"] for volume in volumes if "secret" in volume}
    for name in secrets.keys() & {"bao-ca", "bao-token"}:
        assert len(secrets[name]["items"]) == 1


def test_openbao_and_aws_get_separate_projected_tokens_with_their_own_audiences() -> None:
    """The token for OpenBao must not be valid for AWS, and vice versa."""
    volumes = objects_of("role").job["spec"]["template"]["spec"]["volumes"]
    sources = [volume["projected"]["sources"] for volume in volumes if "projected" in volume]
    audiences = [token["serviceAccountToken"]["audience"] for (token,) in sources]
    assert audiences == ["bao.example.com", "sts.amazonaws.com"]


def test_a_backup_job_runs_once_with_a_deadline_and_has_no_ttl() -> None:
    """The Job must stay until its result, the termination message, is in the status.

    The grace period is at least 30 seconds, since aborting an upload takes time.
    """
    job = objects_of("role").job
    pod = job["spec"]["template"]["spec"]
    (container,) = pod["containers"]
    assert job["spec"]["backoffLimit"] == 0
    assert pod["restartPolicy"] == "Never"
    assert job["spec"]["activeDeadlineSeconds"] == 600
    assert "ttlSecondsAfterFinished" not in job["spec"]
    assert pod["terminationGracePeriodSeconds"] >= 30
    assert container["args"][container["args"].index("--result") + 1] == container["terminationMessagePath"]


@pytest.mark.parametrize(
    ("part_size", "concurrency", "memory"),
    [(10, 3, "512Mi"), (64, 3, "512Mi"), (64, 4, "576Mi"), (1024, 10, "11520Mi")],
)
def test_the_memory_limit_grows_with_the_part_size_and_concurrency_of_uploads(
    part_size: int, concurrency: int, memory: str
) -> None:
    """A backup Pod's limit covers all parts in flight, plus the one being filled, and is at least 512Mi."""
    document = document_of("managed")
    assert document.spec.backup is not None
    target = replace(document.spec.backup.target, part_size=part_size * 2**20, concurrency=concurrency)
    backup = replace(document.spec.backup, target=target)
    found = container_of(replace(document, spec=replace(document.spec, backup=backup)))
    assert found["resources"]["limits"]["memory"] == memory


def test_the_job_uses_the_documents_image_or_else_the_managers_own() -> None:
    """The default must not be another operator's image."""
    assert container_of(document_of("azure"))["image"] == "registry.example.com/bao-backup:pinned"
    assert container_of(document_of("managed"))["image"] == OPTIONS.image
