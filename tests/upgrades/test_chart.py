"""The chart renders correctly when values are missing, as they are after an upgrade with `--reuse-values`.

tests/cluster/install/test_helm_release.py tests upgrades on a real API server.
"""

import json
import shutil
import tarfile

import pytest
import yaml
from tests.deploy.rendering import CHART, IMAGE, call_helm, container_of, render
from tests.upgrades.releases import RELEASES, having

pytestmark = pytest.mark.servers

#: Enables the templates that are off by default.
ON = {"metrics": {"alerts": True, "dashboard": True, "serviceMonitor": True}}


def render_with_defaults(text, folder):
    """Render the chart with `text` in place of values.yaml, as Helm does with `--reuse-values`."""
    chart = shutil.copytree(CHART, folder / "chart")
    (chart / "values.yaml").write_bytes(text)
    done = call_helm("template", "bao-backup", chart, "-n", "bao-backup", "--values", "-", values=IMAGE | ON)
    assert done.returncode == 0, done.stderr
    return [each for each in yaml.load_all(done.stdout, Loader=yaml.CSafeLoader) if each]


@pytest.mark.parametrize("commit", having("chart.tgz"))
def test_values_that_an_earlier_chart_lacks_get_their_defaults(commit, tmp_path):
    """The rendered manifests equal those of a new installation."""
    with tarfile.open(RELEASES / commit / "chart.tgz") as chart:
        earlier = chart.extractfile("bao-backup/values.yaml").read()
    assert render_with_defaults(earlier, tmp_path) == render(ON)


def test_the_chart_renders_the_same_with_only_replicas_and_resources_in_its_values(tmp_path):
    """With the rest of values.yaml removed, the manifests equal those of a new installation.

    This also covers values that are added to the chart in the future.
    """
    values = yaml.safe_load((CHART / "values.yaml").read_text(encoding="utf-8"))
    kept = {name: values[name] for name in ("replicas", "resources")}
    assert render_with_defaults(yaml.safe_dump(kept).encode(), tmp_path) == render(ON)


def test_an_explicit_null_for_limits_or_allowed_variables_does_not_get_the_default():
    """The default would set a limit, or allow variables, that the installer deliberately removed."""
    container = container_of(render({"resources": {"limits": None}, "allowed": {"variables": None}}))
    assert "limits" not in container["resources"]
    (allowed,) = (each for each in container["args"] if each.startswith("--allowed="))
    assert json.loads(allowed.partition("=")[2])["variables"] == []
