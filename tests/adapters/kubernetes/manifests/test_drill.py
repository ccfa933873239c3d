"""The Job of a drill is that of a backup, with a server that may create a network namespace."""

from __future__ import annotations

from typing import Any

from tests.adapters.kubernetes.manifests.expected import drill_job

from bao_backup.core.run.environment import from_environment
from bao_backup.core.run.settings import RunSettings


def pod() -> dict[str, Any]:
    """The specification of its pod."""
    found: dict[str, Any] = drill_job()["spec"]["template"]["spec"]
    return found


def settings() -> RunSettings:
    """The settings that the executor reads."""
    (container,) = pod()["containers"]
    return from_environment({each["name"]: each["value"] for each in container["env"]})


def test_the_server_comes_out_of_its_own_image() -> None:
    """The container that copies it has no credentials, and no rights."""
    (first,) = pod()["initContainers"]
    assert first["image"] == "openbao/openbao:2.7.2"
    assert [mount["name"] for mount in first["volumeMounts"]] == ["bao-server"]
    assert "env" not in first
    assert first["securityContext"]["capabilities"] == {"drop": ["ALL"]}
    drills = settings().drills
    assert drills is not None
    assert drills.server is not None
    assert drills.server.binary.startswith(f"{first['volumeMounts'][0]['mountPath']}/")


def test_only_the_drill_may_make_namespaces() -> None:
    """By a profile of the nodes, which the level `restricted` allows."""
    spec = pod()
    profile = {"type": "Localhost", "localhostProfile": "bao-backup-drill.json"}
    assert spec["containers"][0]["securityContext"]["seccompProfile"] == profile
    assert "seccompProfile" not in spec["initContainers"][0]["securityContext"]
    assert spec["securityContext"]["seccompProfile"] == {"type": "RuntimeDefault"}


def test_the_keys_are_mounted() -> None:
    """The Secret of `unseal` is mounted at the path in the settings."""
    spec = pod()
    (volume,) = (each for each in spec["volumes"] if each.get("secret", {}).get("secretName") == "drill-keys")
    mounts = {mount["name"]: mount["mountPath"] for mount in spec["containers"][0]["volumeMounts"]}
    assert mounts[volume["name"]] == settings().unseal_folder
