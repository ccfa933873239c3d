"""Several kubeconfigs lead to the cluster that kubectl would use."""

import asyncio
import os
import subprocess

import pytest
from tests.harness import build

from bao_backup.adapters.kubernetes.api.connection import IN_POD, connect
from bao_backup.core.errors.configuration import ConfigurationError


@pytest.fixture(autouse=True)
def _outside_a_pod(monkeypatch):
    monkeypatch.delenv(IN_POD, raising=False)


def config(*words):
    """`kubectl config`, which asks no server."""
    command = [build.binary("kubectl"), "config", *words]
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout


@pytest.fixture(scope="module")
def files(tmp_path_factory):
    """Files that kubectl wrote, each with its own cluster. `unchosen` has no current context."""
    folder = tmp_path_factory.mktemp("kubeconfigs")
    for port, name in enumerate(("test", "production", "unchosen"), 1):
        into = f"--kubeconfig={folder / name}"
        config(into, "set-cluster", name, f"--server=https://127.0.0.1:{port}")
        config(into, "set-credentials", name, "--token=none")
        config(into, "set-context", name, f"--cluster={name}", f"--user={name}")
        if name != "unchosen":
            config(into, "use-context", name)
    (folder / "empty").touch()
    (folder / "choice").write_text("current-context: unchosen\n")
    return folder


@pytest.mark.servers
@pytest.mark.parametrize(
    ("names", "context"),
    [
        ("test production", ""),
        ("production test", ""),
        ("test unchosen", ""),
        ("unchosen production test", ""),
        ("missing empty test empty production", ""),
        ("choice test unchosen", ""),
        ("test production", "production"),
    ],
)
def test_the_cluster_is_that_of_kubectl(files, monkeypatch, names, context):
    """Whichever files are listed, and in whichever order."""
    monkeypatch.setenv("KUBECONFIG", os.pathsep.join(str(files / name) for name in names.split()))
    theirs = config("view", "--minify", f"--context={context}", "-o=jsonpath={.clusters[0].cluster.server}")
    assert asyncio.run(connect(context=context)).host == theirs


@pytest.mark.parametrize(
    ("variable", "words"),
    [
        ("", "kubeconfig ~/.kube/config: there is no such file"),
        ("one:two", "kubeconfig one:two: there is no such file"),
        ("one:empty", "kubeconfig one:empty: it is empty"),
    ],
)
def test_no_file_is_one_plain_error(tmp_path, monkeypatch, caplog, variable, words):
    """The library's own warning would be a second line."""
    (tmp_path / "empty").touch()
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("KUBECONFIG", variable)
    with pytest.raises(ConfigurationError, match=words):
        asyncio.run(connect())
    assert caplog.messages == []
