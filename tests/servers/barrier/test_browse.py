"""`browse` with real servers and their CLIs, for a user whose shell is configured for production."""

import json
import os
import stat
import subprocess
import sys
from functools import partial
from pathlib import Path

import pytest
from tests.harness.http_server import HttpResponse, HttpServer
from tests.harness.openbao.server_program import OPENBAO, program
from tests.harness.process import wait_until
from tests.servers.barrier.test_drill import is_over
from tests.terminal.keyboard import CTRL_C, Keyboard
from tests.terminal.test_child import has_ended

from bao_backup.api import Keys, open_snapshot

pytestmark = pytest.mark.servers

PROMPT = "(backup) $ "
BROWSE = [sys.executable, "-m", "bao_backup", "browse"]


@pytest.fixture
def production():
    """Stand in for the user's production server and proxy, and fail the test if it gets a request."""
    with HttpServer(lambda _request: HttpResponse(500)) as server:
        yield server
        assert not server.requests


def settle_in(home, production, *, helper):
    """Fill a home directory with production settings, and return the user's environment variables."""
    home.mkdir()
    settings = {"ADDR": production.url, "AGENT_ADDR": production.url, "TOKEN": "mine", "NAMESPACE": "mine"}
    variables = {f"{each}_{name}": value for each in ("BAO", "VAULT") for name, value in settings.items()}
    (home / ".bashrc").write_text("".join(f"export {name}={value}\n" for name, value in variables.items()))
    (home / ".vault-token").write_text("mine")
    (home / ".bash_history").write_text("ls\n" * 600)
    if helper:
        (home / "helper").write_text(f"#!/bin/sh\ntouch {home}/called\n")
        (home / "helper").chmod(0o700)
        for name in (".bao", ".vault"):
            (home / name).write_text(f'token_helper = "{home}/helper"')
    shell = {"SHELL": "/bin/bash", "TERM": "dumb", "COLUMNS": "500", "BASH_ENV": str(home / ".bashrc")}
    return variables | shell | {"HOME": str(home), "PATH": os.environ["PATH"], "HTTP_PROXY": production.url}


def files_in(home):
    """Return path -> content for all files. Folders are ignored, as Vault's libraries create empty ones."""
    return {file: file.read_bytes() for file in home.rglob("*") if file.is_file()}


def test_the_browse_shell_reads_the_backup_and_leaves_the_users_home_unchanged(
    populated_snapshot, production, tmp_path
):
    """The unseal keys are piped in (OpenBao) or typed (Vault), and are not shown.

    The shell ignores the user's production settings and survives Ctrl-C. On exit, its exit code is passed on,
    and no temporary file or server process remains.
    """
    server, home, temporary = program(populated_snapshot.server), tmp_path / "home", tmp_path / ("long " * 20)
    temporary.mkdir()
    variables = settle_in(home, production, helper=server.is_openbao) | {"TMPDIR": str(temporary)}
    before = files_in(home)
    words = [*BROWSE, populated_snapshot.snapshot, "--unseal-keys", "-", "--server-binary", server.binary]
    if server.is_openbao:
        words = ["sh", "-c", 'cat "$0" | "$@"', populated_snapshot.options[1], *words]
    with Keyboard(words, variables | {"B": str(server.binary)}) as user:

        def run(line):
            user.type(f"{line}\n")
            return user.expect(PROMPT).splitlines()[1:]

        for number, key in enumerate([] if server.is_openbao else populated_snapshot.keys[:3], 1):
            user.expect(f"Unseal key {number} of 3")
            user.type(f"{key}\n")
        greeting = user.expect(PROMPT)
        assert "not loaded into this server: 2 audit devices" in greeting
        assert ("the sealed namespace tenant/" in greeting) == server.is_openbao
        user.type("cat ~/.vault-token -\n")
        user.expect("mine")
        user.type(CTRL_C)
        user.expect(PROMPT)
        assert run('"$B" kv get -field=password kv/app/db | cat; echo') == ["of version 2"]
        assert (
            run('"$B" login -method=userpass username=ada password="a password" >&2 2>&-; echo $?')[-1] == "0"
        )
        assert run("env | grep -c -e =mine -e _ADDR=http") == ["0"]
        user.type("exit 3\n")
        assert user.process.wait(300) == 3
    assert not [key for key in populated_snapshot.keys if key in user.screen]
    assert files_in(home) == before
    assert is_over(temporary)


def test_killing_browse_stops_its_server_and_command_and_removes_its_folder(
    populated_snapshot_of, production, tmp_path
):
    """Until then, stdout has only the command's own output, and the folder and socket are private."""
    backup, binary = populated_snapshot_of(OPENBAO), program(OPENBAO).binary
    variables = settle_in(tmp_path / "home", production, helper=False)
    temporary = tmp_path / "tmp"
    temporary.mkdir()
    script = '"$0" read -format=json tenant/secret/app | tr -d "\\n"; echo; echo $$; exec sleep 3600'
    words = [*BROWSE, backup.snapshot, *backup.options, *backup.namespace_options, "--server-binary", binary]
    with subprocess.Popen(
        [*words, "--", "bash", "-c", script, binary],
        stdout=subprocess.PIPE,
        env=variables | {"TMPDIR": str(temporary)},
    ) as process:
        try:
            assert json.loads(process.stdout.readline())["data"] == {"namespace": "tenant"}
            child = int(process.stdout.readline())
            (folder,) = temporary.iterdir()
            modes = [stat.S_IMODE(Path(each).stat().st_mode) for each in (folder, folder / "api.sock")]
            assert [mode & 0o077 for mode in modes] == [0, 0]
        finally:
            process.kill()
    wait_until("the end of the server", partial(is_over, temporary), seconds=30)
    wait_until("the end of the command", partial(has_ended, child), seconds=30)


def test_api_browse_decrypts_with_a_transit_key_deleted_since_the_backup(cluster_of, tmp_path, capfd):
    """The Python API prints nothing, and removes the server's folder when the `with` block exits."""
    cluster, snapshot, keys = cluster_of(OPENBAO, 1), tmp_path / "backup.snap", tmp_path / "keys"
    keys.write_text(cluster.unseal_key)
    cluster.call_api("PUT", "sys/mounts/lost", {"type": "transit"})
    encrypted = cluster.call_api("PUT", "lost/encrypt/app", {"plaintext": "aGVsbG8="})["data"]["ciphertext"]
    cluster.command("operator", "raft", "snapshot", "save", str(snapshot))
    cluster.call_api("DELETE", "sys/mounts/lost")
    with open_snapshot(snapshot, Keys(unseal_keys=keys)).browse(server_binary=cluster.binary) as server:
        words = [cluster.binary, "write", "-field=plaintext", "lost/decrypt/app", f"ciphertext={encrypted}"]
        assert subprocess.check_output(words, env=server.environment()) == b"aGVsbG8="
        assert server.token not in repr(server)
    assert not server.client_config.parent.exists()
    assert capfd.readouterr() == ("", "")
