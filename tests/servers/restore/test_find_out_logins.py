"""Which login `restore --find-out` asks the standbys with, on three OpenBao nodes with stale standbys."""

import json
import re
import sys
from functools import partial

import pytest
from tests.cli.world import plain_environment
from tests.harness import forks
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.logins import allow_snapshots, create_token, enable_approle
from tests.harness.openbao.server_program import OPENBAO, program
from tests.harness.process import wait_until
from tests.servers.restore.test_standbys import NARROW, WIDE, write_document

pytestmark = pytest.mark.servers

#: Like the administrator of Vault's tutorial, who may read neither snapshots nor the Raft configuration.
USUAL = "\n".join(
    f'path "{path}" {{ capabilities = ["read", "list", "sudo"] }}'
    for path in ("auth/*", "sys/auth", "sys/mounts", "sys/policies/acl", "sys/policies/acl/*")
)


class RolledBack:
    """A cluster whose standbys still have a policy from before a roll-back."""

    def __init__(self, folder, cluster):
        self.cluster, self.folder = cluster, folder
        for name, policy in (("usual", USUAL), ("app", NARROW)):
            cluster.policy(name, policy)
        self.tokens = {
            "usual": create_token(cluster, ["usual"]),
            "weak": create_token(cluster, ["app"]),
            "backups": create_token(cluster, [allow_snapshots(cluster)]),
            "root": cluster.root_token,
        }
        # Before the backup, or the roll-back would erase it.
        self.role = enable_approle(cluster, [allow_snapshots(cluster)])
        self.config = write_document(folder, cluster, "token").split()
        (folder / "secrets/login").mkdir(parents=True)
        self.run("backup", document="backups")
        self.tokens["erased"] = create_token(cluster, ["usual"])
        cluster.policy("app", WIDE)
        wanted = cluster.call_api("GET", "sys/policies/acl/app")["data"]
        for node in cluster.standbys():
            serves = partial(node.serves, "sys/policies/acl/app", wanted, token=cluster.root_token)
            wait_until("the changed policy", serves, seconds=30)
        self.run("restore", "--latest", "--yes", document="root")
        cluster.settle()

    def run(self, command, *arguments, document, shell=None):
        """Run a command that must succeed, with these tokens in the document and in the shell."""
        (self.folder / "secrets/login/token").write_text(self.tokens[document])
        login = {"BAO_ADDR": self.cluster.leader().url, "BAO_TOKEN": self.tokens[shell]} if shell else {}
        words = [sys.executable, "-m", "bao_backup", command, *self.config, *arguments]
        done = forks.run(words, env=plain_environment(**login))
        assert done.returncode == 0, done.stderr
        return done

    def find_out(self, *options, document="backups", shell=None):
        """Return the result of `restore --find-out`, and its standard error."""
        words = ("restore", "--find-out", "--latest", "--output", "json", *options)
        done = self.run(*words, document=document, shell=shell)
        return json.loads(done.stdout), done.stderr


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    folder = tmp_path_factory.mktemp("logins")
    with RaftCluster(folder / "servers", program(OPENBAO), count=3) as cluster:
        wait_until("all nodes to vote", cluster.voters, equals=3, seconds=60, every=0.2)
        yield RolledBack(folder, cluster)


def states(result):
    return [node["state"] for node in result["nodes"]]


@pytest.mark.parametrize(
    ("shell", "document", "standbys", "reason"),
    [
        ("usual", "backups", "stale", "may not read snapshots"),
        ("weak", "backups", "not checked", "may not read snapshots"),
        ("weak", "root", "stale", "may not read snapshots"),
        ("erased", "backups", "not checked", "does not work now"),
        ("erased", "root", "stale", "does not work now"),
    ],
)
def test_find_out_says_why_a_login_cannot_compare_and_asks_the_standbys_with_the_fit_one(
    site, shell, document, standbys, reason
):
    result, stderr = site.find_out(shell=shell, document=document)
    assert states(result) == ["fresh", standbys, standbys]
    assert re.findall("may not read snapshots|does not work now", stderr) == [reason]


def test_the_usual_administrators_token_file_finds_the_stale_standbys_and_stays_valid(site):
    (site.folder / "own").write_text(site.tokens["usual"])
    result, _ = site.find_out("--token-file", str(site.folder / "own"))
    assert states(result) == ["fresh", "stale", "stale"]
    assert site.cluster.leader().request("GET", "sys/mounts", token=site.tokens["usual"]).status == 200


def test_the_documents_new_token_is_revoked_on_returning_to_the_administrators_login(site, tmp_path):
    cluster = site.cluster
    document = json.loads((site.folder / "clusters.json").read_text())
    document["spec"]["backup"]["auth"]["method"] = "approle"
    (tmp_path / "clusters.json").write_text(json.dumps(document))
    login = tmp_path / "secrets/login"
    login.mkdir(parents=True)
    (login / "role_id").write_text(site.role.role_id)
    (login / "secret_id").write_text(site.role.secret_id)

    def accessors():
        return set(cluster.call_api("LIST", "auth/token/accessors")["data"]["keys"])

    before = accessors()
    result, _ = site.find_out("--config", str(tmp_path / "clusters.json"), shell="usual")
    # Only the AppRole may compare the records, and only the administrator may ask the standbys.
    assert states(result) == ["fresh", "stale", "stale"]
    assert accessors() == before


def test_the_usual_administrator_is_told_of_a_standby_whose_address_was_not_given(site):
    """Only the document's login can find the Raft members, in the metadata of a snapshot."""
    given = ("--to", site.cluster.leader().url, "--to", site.cluster.standbys()[0].url)
    result, _ = site.find_out(*given, shell="usual")
    assert set(states(result)) == {"fresh", "stale", "not checked"}
    assert result["staleStandbys"]["voters"] == 3
