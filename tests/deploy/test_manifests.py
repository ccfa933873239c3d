"""The generated files under `deploy` match what `make manifests` would write now."""

import os
import shutil
import sys
from pathlib import Path
from typing import Any

import pytest
import yaml
from tests.deploy.rendering import ROOT
from tests.harness import build
from tests.project.nested import run_make
from tools import manifests

#: The hint in the assertion messages.
STALE = "stale: run make manifests"


def objects_in(path: Path) -> list[dict[str, Any]]:
    """The objects in a file."""
    return [each for each in yaml.safe_load_all(path.read_text(encoding="utf-8")) if each]


def test_the_charts_crds_are_up_to_date_with_deploy_crds() -> None:
    """Each is a copy with one added annotation, which makes Helm keep the CRD on uninstall."""
    for path, text in manifests.chart_crds().items():
        assert path.exists(), f"{path.relative_to(ROOT)} is missing; {STALE}"
        assert path.read_text(encoding="utf-8") == text, f"{path.relative_to(ROOT)} is {STALE}"
    assert manifests.present() & set(manifests.CHART_CRDS.glob("*")) == manifests.chart_crds().keys()


@pytest.mark.servers
def test_the_plain_manifests_match_the_chart_as_helm_renders_it() -> None:
    wanted = manifests.plain_manifests()
    for path, text in wanted.items():
        assert path.exists(), f"{path.relative_to(ROOT)} is missing; {STALE}"
        assert path.read_text(encoding="utf-8") == text, f"{path.relative_to(ROOT)} is {STALE}"
    assert set(manifests.MANIFESTS.iterdir()) == wanted.keys()


@pytest.mark.servers
def test_make_manifests_with_a_custom_helm_writes_the_same_files_without_downloads(tmp_path: Path) -> None:
    for name in ("deploy", "tools", "docs/reference", "tests/deploy"):
        shutil.copytree(ROOT / name, tmp_path / name)
    for name in ("tests/harness", "tests/data"):
        (tmp_path / name).symlink_to(ROOT / name)
    shutil.copy(ROOT / "README.md", tmp_path)
    shutil.rmtree(tmp_path / "deploy/manifests")
    (tmp_path / ".venv").symlink_to(sys.prefix)
    (tmp_path / "my helm").symlink_to(build.binary("helm"))
    # No folder can be created under /dev/null, so an attempt to install a server would fail before its
    # download.
    done = run_make(tmp_path, "", "manifests", "HELM=./my helm", variables={"BAO_BACKUP_SERVERS": os.devnull})
    assert done.returncode == 0, done.stderr
    for path, text in manifests.plain_manifests().items():
        assert (tmp_path / path.relative_to(ROOT)).read_text(encoding="utf-8") == text


def test_the_one_namespace_manifest_has_objects_in_that_namespace_only() -> None:
    objects = objects_in(manifests.MANIFESTS / "one-namespace.yaml")
    assert {each["metadata"].get("namespace") for each in objects} == {manifests.SAMPLE_NAMESPACE}


def test_the_plain_install_manifests_contain_no_crds() -> None:
    """Applying them must not replace the CRDs of an existing OpenBao operator."""
    for name in ("all-namespaces.yaml", "one-namespace.yaml"):
        kinds = {each["kind"] for each in objects_in(manifests.MANIFESTS / name)}
        assert "Deployment" in kinds
        assert "CustomResourceDefinition" not in kinds
