"""A path that cannot be examined does not count as absent.

The paths are links to a name that is too long: unlike a file mode, that stops root, too.
"""

import asyncio
import errno
import json
import os
from pathlib import Path

import pytest
import yaml

from bao_backup.adapters.keys.identities import read_identities
from bao_backup.adapters.keys.share_encryption import encrypt_to
from bao_backup.adapters.kubernetes.api.connection import IN_POD_VARIABLE, connect
from bao_backup.adapters.local.restore_lock import RestoreLocks, RestoreTarget
from bao_backup.adapters.new_file import NewFiles, check_new_file
from bao_backup.adapters.notify.receivers import RECEIVERS_FILE_NAME, Receivers
from bao_backup.adapters.openbao.connection import read_ca_certificates
from bao_backup.adapters.openbao.login import build_login_request
from bao_backup.cli.selection.server_options import ServerOptions, select_server
from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.server import LoginError
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.core.setup import layout
from bao_backup.executor.keys.files import read_key_files
from bao_backup.executor.keys.source import STATIC_KEY, key_source_from_secret
from bao_backup.executor.setup.finished import is_finished
from bao_backup.executor.setup.safe import check_cluster_of_safe, read_safe
from bao_backup.managers.watched_files import WatchedFiles

CAUSE = os.strerror(errno.ENAMETOOLONG).lower()
DEAD = "https://127.0.0.1:1"


def unreachable(path: Path) -> Path:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.symlink_to("x" * 300)
    return path


def write_new(file):
    files = NewFiles()
    files.add_or_replace(file, b"new")
    files.write()


def select_login(home):
    return select_server(ServerOptions(), {"BAO_ADDR": DEAD}, home)


#: The unreachable entry of a folder, and what must fail, given that folder.
READERS = {
    "a CA among others": ("entry", lambda folder: read_ca_certificates(str(folder), "read")),
    "an identity among others": ("entry", lambda folder: read_identities([folder])),
    "an unseal key among others": ("entry", read_key_files),
    "a static key": (STATIC_KEY, lambda folder: key_source_from_secret(str(folder))),
    "a PGP key": ("entry", lambda folder: encrypt_to(str(folder / "entry"), "share")),
    "optional receivers": (
        "entry",
        lambda folder: Receivers(path=folder / "entry", optional=True).read_lines(),
    ),
    "the token helper's setting": (".bao", select_login),
    "the user's token": (".vault-token", select_login),
    "a safe": ("safe", lambda folder: read_safe(folder / "safe")),
    "a safe's cluster": (layout.SAFE_CLUSTER_ID, lambda folder: check_cluster_of_safe(folder, "id")),
    "a finished set-up": (layout.DRILL_IDENTITY_FILE, lambda folder: is_finished(folder / "document")),
    "a file to replace": ("entry", lambda folder: write_new(folder / "entry")),
    "a new file's folder": ("entry", lambda folder: check_new_file(folder / "entry/new", overwrite=False)),
    "the state with a restore's lock": (
        "state",
        lambda folder: RestoreLocks(
            folder / "state", RestoreTarget("a", "b", (), match_by_name=True)
        ).check(),
    ),
}


@pytest.mark.parametrize("reader", READERS)
def test_an_unreachable_path_is_an_error_with_its_cause(tmp_path, reader):
    name, read = READERS[reader]
    (tmp_path / "other").write_text("other")
    link = unreachable(tmp_path / name)
    with pytest.raises(ConfigurationError, match=CAUSE):
        read(tmp_path)
    assert link.is_symlink()


@pytest.mark.parametrize("link", ["secrets", "secrets/receivers"])
@pytest.mark.parametrize("destination", ["unmounted/folder", "receivers"], ids=["dangling", "loop"])
def test_optional_receivers_behind_a_broken_link_are_an_error(tmp_path, link, destination):
    receivers = Receivers(path=tmp_path / "secrets/receivers", optional=True)
    assert receivers.read() == {}
    (tmp_path / link).parent.mkdir(exist_ok=True)
    (tmp_path / link).symlink_to(destination)
    assert isinstance(receivers.read()[RECEIVERS_FILE_NAME], ConfigurationError)


def test_a_broken_link_to_a_static_key_does_not_select_other_keys(tmp_path):
    (tmp_path / STATIC_KEY).symlink_to("unmounted/key")
    assert key_source_from_secret(str(tmp_path)).static_key == (tmp_path / STATIC_KEY,)


def test_an_approle_does_not_log_in_without_its_unreachable_secret_id(tmp_path):
    (tmp_path / "role_id").write_text("role")
    unreachable(tmp_path / "secret_id")
    auth = Auth(method=AuthMethod.APPROLE, file=str(tmp_path))
    with pytest.raises(LoginError, match=CAUSE):
        build_login_request(ServerAccess(connection=ConnectionSpec(addresses=(DEAD,)), auth=auth), dict)


@pytest.fixture
def folder(world):
    """A folder of documents, with the cluster `prod`."""
    folder = world.folder / "documents"
    folder.mkdir()
    (folder / "secrets").symlink_to(world.folder / "secrets")
    (folder / "prod.yaml").write_text(world.config.read_text())
    return folder


@pytest.mark.usefixtures("server")
def test_backup_fails_for_an_unreachable_document(folder, command):
    unreachable(folder / "other.yaml")
    answer = command("backup", config=folder)
    assert answer.code == 1
    assert "other.yaml" in answer.error_line
    assert CAUSE in answer.error_line


@pytest.mark.usefixtures("server")
@pytest.mark.parametrize("destination", ["unmounted/other.yaml", "other.yaml"], ids=["dangling", "loop"])
def test_backup_fails_for_a_broken_link_to_a_document(folder, command, destination):
    (folder / "other.yaml").symlink_to(destination)
    answer = command("backup", config=folder)
    assert answer.code == 1
    assert "other.yaml" in answer.error_line


@pytest.mark.usefixtures("server")
def test_backup_ignores_unreachable_entries_that_are_no_documents(folder, command, world):
    unreachable(folder / "notes.txt")
    (folder / ".#prod.yaml").symlink_to("an editor's lock")
    assert command("backup", config=folder).code == 0
    assert world.files()


def test_a_manager_reports_an_unreachable_document_and_reads_the_others(folder, world):
    """While there are errors, a manager keeps the clusters whose documents it lacks."""
    real = world.folder / "other.yaml"
    text = yaml.safe_dump(world.document("other"))
    real.write_text(text)
    (folder / "other.yaml").symlink_to(real)
    watched = WatchedFiles(folder, lambda _: None)

    def settle():
        changes = watched.poll_changes() or watched.poll_changes()
        watched.mark_applied(changes)
        return [content["metadata"]["name"] for content in changes.contents], len(changes.errors)

    assert settle() == (["other", "prod"], 0)
    real.unlink()
    unreachable(real)
    assert settle() == (["prod"], 1)
    real.unlink()
    real.write_text(text)
    assert settle() == (["other", "prod"], 0)
    real.unlink()
    assert settle() == (["prod"], 1)


@pytest.mark.parametrize("verb", ["verify", "inspect", "restore"])
def test_an_unreachable_file_is_not_looked_up_in_the_store(world, command, verb):
    key = world.add(0)
    file = unreachable(world.folder / "copy" / key)
    for name in (file, f"./copy/{key}"):
        answer = command(verb, str(name))
        assert answer.code == 1
        assert CAUSE in answer.error_line


@pytest.mark.usefixtures("server")
def test_an_unreachable_link_is_not_replaced_by_the_result(world, command):
    result = unreachable(world.folder / "result.json")
    assert command("backup", "--result", str(result)).code != 0
    assert result.is_symlink()


def kubeconfig(file, **cluster):
    content = {
        "current-context": "it",
        "contexts": [{"name": "it", "context": {"cluster": "it"}}],
        "clusters": [{"name": "it", "cluster": {"server": DEAD, **cluster}}],
    }
    file.write_text(json.dumps(content))
    return file


@pytest.mark.parametrize("in_pod", [False, True])
def test_an_unreachable_kubeconfig_does_not_select_the_next_ones_cluster(tmp_path, monkeypatch, in_pod):
    monkeypatch.setenv(IN_POD_VARIABLE, "127.0.0.1")
    if not in_pod:
        monkeypatch.delenv(IN_POD_VARIABLE)
    monkeypatch.setenv("KUBECONFIG", f"{unreachable(tmp_path / 'first')}:{kubeconfig(tmp_path / 'second')}")
    with pytest.raises(ConfigurationError, match=CAUSE):
        asyncio.run(connect())


def test_an_unreachable_default_kubeconfig_is_ignored_only_in_a_pod(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(unreachable(tmp_path / "home")))
    for name in ("KUBECONFIG", IN_POD_VARIABLE, "KUBERNETES_SERVICE_PORT"):
        monkeypatch.delenv(name, raising=False)
    with pytest.raises(ConfigurationError, match=CAUSE):
        asyncio.run(connect())
    monkeypatch.setenv(IN_POD_VARIABLE, "127.0.0.1")
    with pytest.raises(ConfigurationError, match=r"(?i)service host/port"):  # it tried the pod's own login
        asyncio.run(connect())


def test_an_unreachable_ca_of_a_kubeconfig_is_reported_with_its_cause(tmp_path):
    unreachable(tmp_path / "ca.crt")
    file = kubeconfig(tmp_path / "config", **{"certificate-authority": "ca.crt"})
    with pytest.raises(ConfigurationError, match=CAUSE):
        asyncio.run(connect(str(file)))
