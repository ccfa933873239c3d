"""A drill's Job is like a backup's, but has a server program and may create a network namespace."""

from typing import Any

from tests.adapters.kubernetes.manifests.expected import drill_job

from bao_backup.core.run.environment import from_environment
from bao_backup.core.run.settings import RunSettings


def pod() -> dict[str, Any]:
    """Return the spec of the drill's pod."""
    found: dict[str, Any] = drill_job()["spec"]["template"]["spec"]
    return found


def settings() -> RunSettings:
    """Return the settings that the executor reads from the pod's environment."""
    (container,) = pod()["containers"]
    return from_environment({each["name"]: each["value"] for each in container["env"]})


def test_an_unprivileged_init_container_without_credentials_supplies_the_drills_server() -> None:
    """The init container uses the server's own image, and mounts only the volume for the server program."""
    (first,) = pod()["initContainers"]
    assert first["image"] == "openbao/openbao:2.7.2"
    assert [mount["name"] for mount in first["volumeMounts"]] == ["bao-server"]
    assert "env" not in first
    assert first["securityContext"]["capabilities"] == {"drop": ["ALL"]}
    drills = settings().drills
    assert drills is not None
    assert drills.server is not None
    assert drills.server.binary.startswith(f"{first['volumeMounts'][0]['mountPath']}/")


def test_only_the_drills_main_container_gets_the_localhost_seccomp_profile() -> None:
    """The profile lets the drill create namespaces, and the Pod Security level `restricted` allows it."""
    spec = pod()
    profile = {"type": "Localhost", "localhostProfile": "bao-backup-drill.json"}
    assert spec["containers"][0]["securityContext"]["seccompProfile"] == profile
    assert "seccompProfile" not in spec["initContainers"][0]["securityContext"]
    assert spec["securityContext"]["seccompProfile"] == {"type": "RuntimeDefault"}


def test_a_drills_unseal_secret_is_mounted_at_the_folder_in_its_settings() -> None:
    spec = pod()
    (volume,) = (each for each in spec["volumes"] if each.get("secret", {}).get("secretName") == "drill-keys")
    mounts = {mount["name"]: mount["mountPath"] for mount in spec["containers"][0]["volumeMounts"]}
    assert mounts[volume["name"]] == settings().unseal_folder
