"""Pastes the commands of the safe's README and "Keep it working" for a forged backup or a leaked login."""

import os
import re
import shutil

import pytest
from tests.cli.world import plain_environment
from tests.harness import forks
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.server_program import OPENBAO, VAULT, program
from tests.harness.page import Terminal, blocks_of, with_values
from tests.project.tree import ROOT
from tests.servers.setup.host import Host, contents
from tests.servers.setup.test_update_safe import edit, in_safe, try_the_safe, update

pytestmark = pytest.mark.servers

KEEP_IT_WORKING = ROOT / "docs/how-to/keep-it-working.md"
CONFIRMATION = [("to continue", "default/vault")]


@pytest.fixture(params=[OPENBAO, pytest.param(VAULT, marks=pytest.mark.repeat)])
def site(request, tmp_path, authority):
    """Set up a host against its own server, because a test rolls that server back."""
    with RaftCluster(tmp_path / "servers", program(request.param), authority=authority) as cluster:
        host = Host(tmp_path, cluster)
        host.init()
        yield host


@pytest.fixture
def shell(site, tmp_path):
    """Open an administrator's terminal, and run the "Start here" section of the safe's README.

    The shell sets an output format, and on OpenBao a namespace.
    """
    home = tmp_path / "home"
    home.mkdir()
    (home / "bao").symlink_to(site.cluster.binary)
    (home / ".vault-token").write_text(site.cluster.root_token)
    path = f"{home}:{forks.INSTALLED}:{os.environ['PATH']}"
    variables = plain_environment(HOME=str(home), PATH=path, TERM="dumb")
    variables |= site.cluster.program.variables({"FORMAT": "json"})
    if site.cluster.program.is_openbao:
        site.cluster.call_api("PUT", "sys/namespaces/team")
        variables["BAO_NAMESPACE"] = "team"
    with Terminal(home, variables) as terminal:
        paste(terminal, f"cd '{site.safe}'\n{of_safe(site, 'Start here')}\nBACKUP=latest")
        yield terminal


def section(page, heading):
    """Return the code blocks below a heading."""
    return [block.text for block in blocks_of(page.read_text()) if block.heading == heading]


def of_safe(site, heading):
    """Return the first code block of a section of the safe's README."""
    return section(site.safe / "README.md", heading)[0]


def paste(shell, text, answers=(), failed=""):
    """Paste commands, assert that they fail or succeed as expected, and return their output."""
    done = shell.paste(text, answers)
    assert done.failed == failed, done.printed
    return done.printed


def sign_with_a_new_key(site, shell):
    """Make the host sign with a new key and still trust the former ones. Return the public key's file."""
    folder = site.folder / "secrets/signing"
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir()
    printed = paste(shell, f"(cd {folder} && bao-backup key generate signing)")
    key = {"publicKey": re.search(r"MCow\S+", printed)[0], "notAfter": "2999-01-01T00:00:00Z"}
    keys = [*site.spec["backup"].get("trustedKeys", ()), key]
    edit(
        site, lambda spec: spec["backup"].update(signing={"secretRef": {"name": "signing"}}, trustedKeys=keys)
    )
    return folder / "signing.pub"


def log_in(site, login):
    """Return a token, or None if the login is refused."""
    response = site.cluster.leader().request("POST", "auth/approle/login", login)
    return response.json()["auth"]["client_token"] if response.status == 200 else None


def read_login(folder):
    """Return the credentials in an AppRole's Secret."""
    return {name: (folder / name).read_text().strip() for name in ("role_id", "secret_id")}


def test_the_updated_safe_refuses_backups_not_signed_with_a_key_that_the_host_trusts(site, shell):
    """An unsigned backup can be restored only from a downloaded file.

    A backup signed with a newer key needs --trusted-key, or another update of the safe.
    """
    without_key = shutil.copy(site.document, site.folder / "unsigned.yaml")
    sign_with_a_new_key(site, shell)
    signed = site.run("backup").stdout.split()[0]
    update(site)
    assert update(site).stdout == ""
    assert in_safe(site, "restore.yaml")["backup"]["trustedKeys"] == site.spec["backup"]["trustedKeys"]
    assert not any(b"PRIVATE KEY" in content for content in contents(site.safe).values())
    unsigned = site.run("backup", config=without_key).stdout.split()[0]
    assert signed in try_the_safe(site).stdout

    test = of_safe(site, "Test the safe")
    roll_back, _check = section(site.safe / "README.md", "A roll-back")
    paste(shell, f"BACKUP={unsigned}\n{test}", failed="6:bao-backup")
    paste(shell, section(site.safe / "APPENDIX.md", "A backup is not trusted")[0])
    printed = paste(shell, roll_back.replace('"$BACKUP"', "--from unsigned.snap"), CONFIRMATION)
    download, undo = re.findall(r"^To undo .*?: (bao-backup .*)$", printed, re.MULTILINE)
    assert download.endswith(".snap"), "the decrypted file must not look encrypted"
    paste(shell, f"{download}\n{undo} --dry-run")

    new_host = Host(site.folder.parent, site.cluster, "new-host")
    new_host.init()
    public_key = sign_with_a_new_key(new_host, shell)
    newer = new_host.run("backup").stdout.split()[0]
    paste(shell, f"BACKUP={newer}\n{test}", failed="6:bao-backup")
    paste(shell, f"{test} --trusted-key {public_key}")
    update(new_host)
    paste(shell, f"{test}\nBACKUP={signed}\n{test}")


def test_the_guides_commands_revoke_the_login_and_token_of_a_stolen_safe(site, shell):
    """The guide is "Keep it working". The token of the host's role stays valid.

    The safe's own test then fails until the safe is updated, although the shell has an administrator's login.
    """
    site.run("backup")
    copied = read_login(site.safe / "secrets/restore-login")
    tokens = [log_in(site, copied), log_in(site, read_login(site.folder / "secrets/login"))]
    lock_out, revoke = section(KEEP_IT_WORKING, "A copy of the safe in other hands")
    lock_out = lock_out.replace("/etc/bao-backup", str(site.folder))
    for role in ("bao-backup", "bao-restore"):
        site.cluster.call_api("PUT", f"auth/approle/role/{role}", {"token_policies": role})
    paste(shell, revoke, failed="1:false")
    paste(shell, lock_out)
    assert site.cluster.call_api("GET", "auth/approle/role/bao-restore"), "a neighbour's role stays"
    paste(shell, with_values(lock_out, {"PREFIX": site.prefix}))
    assert site.cluster.leader().request("GET", "sys/storage/raft/snapshot", token=tokens[0]).status == 403
    paste(shell, revoke)
    paste(shell, of_safe(site, "Test the safe"), failed="2:bao-backup")
    update(site)
    paste(shell, of_safe(site, "Test the safe"))
    assert log_in(site, copied) is None
    leader = site.cluster.leader()
    snapshots = [leader.request("GET", "sys/storage/raft/snapshot", token=token) for token in tokens]
    assert [response.status for response in snapshots] == [403, 200]


def test_after_the_guides_secret_id_replacement_only_the_hosts_new_one_logs_in(site, shell):
    """The test pastes the commands of "Replace the host's secret ID" from the guide "Keep it working"."""
    old = read_login(site.folder / "secrets/login")
    blocks = "\n".join(section(KEEP_IT_WORKING, "Replace the host's secret ID"))
    blocks = blocks.replace("/etc/bao-backup", str(site.folder))
    paste(shell, with_values(blocks, {"ROLE": f"{site.prefix}-backup"}))
    assert log_in(site, old) is None
    assert log_in(site, read_login(site.folder / "secrets/login"))
