"""The chart's install notes use the API group that is installed."""

import shutil

import pytest
import yaml
from tests.deploy.rendering import CHART, IMAGE, call_helm


@pytest.mark.parametrize(
    ("install", "served", "group"),
    [
        (False, ["kubebao.org"], "kubebao.org"),
        (False, ["kubebao.org", "openbao.org"], "openbao.org"),
        (True, ["kubebao.org"], "openbao.org"),
    ],
)
def test_the_example_in_the_install_notes_uses_the_installed_api_group(tmp_path, install, served, group):
    """The example uses `openbao.org` if both groups are available.

    The test adds a template that includes the notes to a copy of the chart, because only `helm template`
    accepts `--api-versions`, and it prints no notes.
    """
    chart = shutil.copytree(CHART, tmp_path / "chart")
    (chart / "templates/shown.yaml").write_text(
        'notes: {{ include "bao-backup/templates/NOTES.txt" . | toJson }}'
    )
    versions = [f"--api-versions={each}/v1alpha1" for each in served]
    done = call_helm(
        *("template", "bao-backup", chart, "--show-only", "templates/shown.yaml", *versions, "--values", "-"),
        values=IMAGE | {"crds": {"install": install}},
    )
    assert done.returncode == 0, done.stderr
    notes = yaml.safe_load(done.stdout)["notes"]
    example = yaml.safe_load(next(part for part in notes.split("\n\n") if "apiVersion" in part))
    assert example["apiVersion"] == f"{group}/v1alpha1"
    assert set(example["spec"]) == ({"backup"} if group == "kubebao.org" else {"backup", "connection"})
    assert f" {group}/trigger-backup=" in notes
    for verb in ("annotate", "get"):
        assert f"kubectl -n {example['metadata']['namespace']} {verb} " in notes
