"""The chart bears missing values. On a real API server: tests/cluster/install/test_helm_release.py."""

import json
import shutil
import tarfile

import pytest
import yaml
from tests.deploy.rendering import CHART, IMAGE, call_helm, container_of, render
from tests.upgrades.releases import RELEASES, having

pytestmark = pytest.mark.servers

#: Templates that are off by default.
ON = {"metrics": {"alerts": True, "dashboard": True, "serviceMonitor": True}}


def render_with_defaults(text, folder):
    """What `--reuse-values` does: Helm takes the earlier release's values in place of values.yaml."""
    chart = shutil.copytree(CHART, folder / "chart")
    (chart / "values.yaml").write_bytes(text)
    done = call_helm("template", "bao-backup", chart, "-n", "bao-backup", "--values", "-", values=IMAGE | ON)
    assert done.returncode == 0, done.stderr
    return [each for each in yaml.load_all(done.stdout, Loader=yaml.CSafeLoader) if each]


@pytest.mark.parametrize("commit", having("chart.tgz"))
def test_values_that_an_earlier_chart_lacks_get_their_defaults(commit, tmp_path):
    """The result is that of a new installation."""
    with tarfile.open(RELEASES / commit / "chart.tgz") as chart:
        earlier = chart.extractfile("bao-backup/values.yaml").read()
    assert render_with_defaults(earlier, tmp_path) == render(ON)


def test_every_value_may_be_missing(tmp_path):
    """That covers values that are added later, too."""
    values = yaml.safe_load((CHART / "values.yaml").read_text(encoding="utf-8"))
    kept = {name: values[name] for name in ("replicas", "resources")}
    assert render_with_defaults(yaml.safe_dump(kept).encode(), tmp_path) == render(ON)


def test_null_still_means_none():
    """A default here would set a limit, or allow what the installer has taken away."""
    container = container_of(render({"resources": {"limits": None}, "allowed": {"variables": None}}))
    assert "limits" not in container["resources"]
    (allowed,) = (each for each in container["args"] if each.startswith("--allowed="))
    assert json.loads(allowed.partition("=")[2])["variables"] == []
