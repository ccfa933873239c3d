"""The generated files below `deploy` are what `make manifests` would write now."""

from __future__ import annotations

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

#: What to do about it.
STALE = "stale: run make manifests"


def objects_in(path: Path) -> list[dict[str, Any]]:
    """The objects in a file."""
    return [each for each in yaml.safe_load_all(path.read_text(encoding="utf-8")) if each]


def test_the_charts_definitions_are_those_of_the_repository() -> None:
    """Each CRD of `deploy/crds`, with one added annotation that keeps it."""
    for path, text in manifests.chart_crds().items():
        assert path.exists(), f"{path.relative_to(ROOT)} is missing; {STALE}"
        assert path.read_text(encoding="utf-8") == text, f"{path.relative_to(ROOT)} is {STALE}"
    assert manifests.present() & set(manifests.CHART_CRDS.glob("*")) == manifests.chart_crds().keys()


@pytest.mark.servers
def test_the_plain_manifests_are_the_chart_rendered() -> None:
    """By the real Helm."""
    wanted = manifests.plain_manifests()
    for path, text in wanted.items():
        assert path.exists(), f"{path.relative_to(ROOT)} is missing; {STALE}"
        assert path.read_text(encoding="utf-8") == text, f"{path.relative_to(ROOT)} is {STALE}"
    assert set(manifests.MANIFESTS.iterdir()) == wanted.keys()


@pytest.mark.servers
def test_make_manifests_with_your_own_helm(tmp_path: Path) -> None:
    """In a copy of the tree, it writes the same manifests and installs no server."""
    for name in ("deploy", "tools", "docs/reference", "tests/deploy"):
        shutil.copytree(ROOT / name, tmp_path / name)
    for name in ("tests/harness", "tests/data"):
        (tmp_path / name).symlink_to(ROOT / name)
    shutil.copy(ROOT / "README.md", tmp_path)
    shutil.rmtree(tmp_path / "deploy/manifests")
    (tmp_path / ".venv").symlink_to(sys.prefix)
    (tmp_path / "my helm").symlink_to(build.binary("helm"))
    # No folder can be created there, so an installation would fail before its download.
    done = run_make(tmp_path, "", "manifests", "HELM=./my helm", variables={"BAO_BACKUP_SERVERS": os.devnull})
    assert done.returncode == 0, done.stderr
    for path, text in manifests.plain_manifests().items():
        assert (tmp_path / path.relative_to(ROOT)).read_text(encoding="utf-8") == text


def test_the_install_for_one_namespace_touches_nothing_beyond_it() -> None:
    """Every object of it is in that one namespace."""
    objects = objects_in(manifests.MANIFESTS / "one-namespace.yaml")
    assert {each["metadata"].get("namespace") for each in objects} == {manifests.SAMPLE_NAMESPACE}


def test_the_plain_manifests_leave_the_definitions_alone() -> None:
    """Applying them must not replace those of the existing operator."""
    for name in ("all-namespaces.yaml", "one-namespace.yaml"):
        kinds = {each["kind"] for each in objects_in(manifests.MANIFESTS / name)}
        assert "Deployment" in kinds
        assert "CustomResourceDefinition" not in kinds
