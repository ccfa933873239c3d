"""The parts of a release besides its packages."""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import yaml
from tests.deploy.rendering import CHART, ROOT, call_helm
from tests.deploy.test_containerfile import lock_of
from tests.harness import build

WORKFLOW = ROOT / ".github" / "workflows" / "release.yml"


@pytest.mark.servers
def test_the_sbom_lists_exactly_the_libraries_and_versions_of_the_run_lock_file(tmp_path: Path) -> None:
    file = tmp_path / "sbom.json"
    arguments = ("--pyproject", "pyproject.toml", "--short-PURLs", "-o", file, "requirements/run.lock")
    subprocess.run(
        [sys.executable, "-W", "ignore", "-m", "cyclonedx_py", "requirements", *arguments],
        cwd=ROOT,
        env={"PATH": os.environ["PATH"], "PYTHONPATH": str(build.binary("release"))},
        check=True,
    )
    sbom = json.loads(file.read_text())
    assert sbom["metadata"]["component"]["name"] == "bao-backup"
    assert {f"{each['name']}=={each['version']}" for each in sbom["components"]} == set(lock_of("run.lock"))


@pytest.mark.servers
@pytest.mark.parametrize(
    "source", ["", "https://git.example/team/bao-backup"], ids=["no address", "released"]
)
def test_make_chart_sets_home_and_sources_only_if_a_source_url_is_given(tmp_path: Path, source: str) -> None:
    shutil.copytree(CHART, tmp_path / "deploy" / "chart")
    helm = build.binary("helm")
    command = [
        "make",
        "-C",
        str(tmp_path),
        "-f",
        str(ROOT / "Makefile"),
        "chart",
        f"HELM={helm}",
        f"SOURCE={source}",
    ]
    subprocess.run(command, check=True, capture_output=True)
    (package,) = (tmp_path / "dist").glob("bao-backup-*.tgz")
    done = call_helm("show", "chart", package)
    chart = yaml.safe_load(done.stdout)
    assert (chart.get("home", ""), chart.get("sources", [])) == (source, [source] if source else [])


def test_the_artifact_hub_annotation_lists_exactly_the_charts_crds() -> None:
    """Chart catalogues display the CRDs with these names and versions."""
    chart = yaml.safe_load((CHART / "Chart.yaml").read_text(encoding="utf-8"))
    listed = {
        (each["name"], each["kind"], each["version"])
        for each in yaml.safe_load(chart["annotations"]["artifacthub.io/crds"])
    }
    crds = [
        yaml.safe_load(path.read_text(encoding="utf-8")) for path in (CHART / "files" / "crds").glob("*.yaml")
    ]
    assert listed == {
        (crd["metadata"]["name"], crd["spec"]["names"]["kind"], version["name"])
        for crd in crds
        for version in crd["spec"]["versions"]
    }


def test_the_release_workflow_calls_only_make_targets_that_exist() -> None:
    """The workflow runs only at a release, so nothing else would reveal a missing target in time."""
    steps = yaml.safe_load(WORKFLOW.read_text(encoding="utf-8"))["jobs"]["build"]["steps"]
    called = {
        target
        for step in steps
        for line in re.findall(r"^make (.*)$", step.get("run", ""), re.MULTILINE)
        for target in line.split()
        if "=" not in target
    }
    assert {"dist", "chart", "sbom", "deb", "image", "sign"} == called
    targets = re.findall(r"^([a-z-]+):", (ROOT / "Makefile").read_text(encoding="utf-8"), re.MULTILINE)
    assert called <= set(targets)
