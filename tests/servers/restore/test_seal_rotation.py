"""Roll-backs across a rotation of a transit seal's key, on real nodes of each product."""

import json
import re
from contextlib import ExitStack

import pytest
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.logins import create_token
from tests.harness.openbao.seals import TRANSIT_KEY, transit_seal
from tests.servers.restore.test_other_cluster import console_of, server  # noqa: F401 - a fixture

from bao_backup.api import BaoBackupError, Server, open_catalogue

pytestmark = pytest.mark.servers


class Rotated:
    """A cluster with a backup from before a rotation, and one from before the root key was resealed."""

    def __init__(self, stack, folder, program, count):
        self.keeper = stack.enter_context(RaftCluster(folder / "keeper", program))
        seal = transit_seal(self.keeper)
        self.cluster = stack.enter_context(RaftCluster(folder / "cluster", program, count=count, seal=seal))
        self.console = stack.enter_context(console_of(self.cluster))
        self.folder = folder / "backups"
        self.folder.mkdir()
        self.target = f"--target file://{self.folder}"
        self.before = self.back_up("before")
        self.keeper.call_api("POST", f"transit/keys/{TRANSIT_KEY}/rotate")
        self.between = self.back_up("between")
        self.cluster.write_secret("app", {"value": "new"})

    def back_up(self, value):
        self.cluster.write_secret("app", {"value": value})
        done = self.console.terminal.paste(f"bao-backup backup {self.target} -o json > {self.folder}.json")
        assert done.failed == "", done.printed
        return json.loads(self.folder.with_suffix(".json").read_text())["key"]

    def decrypt_from(self, version):
        self.keeper.call_api(
            "POST", f"transit/keys/{TRANSIT_KEY}/config", {"min_decryption_version": version}
        )

    def restart(self):
        """Restart every node. This fails if one stays sealed."""
        for node in self.cluster.nodes:
            self.cluster.kill(node)
        for node in self.cluster.nodes:
            node.start()
        self.cluster.settle()
        self.console.go_to(self.cluster.leader())

    def restore(self, key, options=""):
        nodes = " ".join(f"--to {address}" for address in self.cluster.addresses)
        command = f"bao-backup restore {self.target} {nodes} --key {key} --yes {options}"
        return self.console.terminal.paste(command, seconds=240)

    def value(self):
        self.cluster.settle()
        return self.cluster.read_secret("app")["value"]


@pytest.fixture
def rotated(tmp_path, server):  # noqa: F811
    with ExitStack() as stack:
        yield lambda count=1: Rotated(stack, tmp_path, server, count)


@pytest.mark.parametrize(("backup", "options", "count"), [("between", "", 3), ("before", "--force", 1)])
def test_a_retired_version_exits_with_10_and_the_printed_undo_heals(rotated, backup, options, count):
    site = rotated(count)
    site.restart()
    site.decrypt_from(2)
    key = getattr(site, backup)
    done = site.restore(key, options)
    assert (done.failed, site.value()) == ("10:bao-backup", backup), done.printed
    assert f"{key} is restored" in done.printed
    assert "before any restart" in re.search(r"^next: .*", done.printed, re.MULTILINE)[0]
    assert "SealKeyRetired" in done.printed.rpartition("To undo")[2]
    assert list(site.folder.glob(f"{key}.pinned-*"))

    undo = re.search(r"^To undo this restore, run: (.*)$", done.printed, re.MULTILINE)[1]
    undone = site.console.terminal.paste(f"{undo} --yes", seconds=240)
    assert undone.failed == "", undone.printed
    site.restart()
    assert site.value() == "new"


def test_the_api_and_json_output_have_the_result_and_enabling_the_version_heals(rotated, tmp_path):
    """The server has not restarted since the rotation, so its own root key names the old version, too."""
    site = rotated()
    site.decrypt_from(2)
    site.restore(site.before, f"--force -o json > {tmp_path}/result.json")
    result = json.loads((tmp_path / "result.json").read_text())
    assert (result["exitCode"], result["reason"], result["outcome"]) == (10, "SealKeyRetired", "Failed")
    assert (result["key"], bool(result["safetyKey"])) == (site.before, True)

    (tmp_path / "token").write_text(site.cluster.root_token)
    (tmp_path / "token").chmod(0o600)
    nodes = Server(tuple(site.cluster.addresses), token_file=tmp_path / "token", ca_file=site.cluster.ca_file)
    catalogue = open_catalogue(f"file://{site.folder}", site.between.rpartition("/")[0])
    with pytest.raises(BaoBackupError) as caught:
        catalogue.restore(site.between, nodes, confirm=lambda proposal: not proposal.warnings)
    error = caught.value
    assert (error.exit_code, error.reason, error.restored.key) == (10, "SealKeyRetired", site.between)
    assert error.restored.safety_key in error.hint
    site.decrypt_from(1)
    site.restart()
    assert site.value() == "between"


def test_while_the_old_version_decrypts_every_roll_back_succeeds(rotated, tmp_path):
    site = rotated()
    site.restart()
    for backup, options in (("between", ""), ("before", "--force")):
        done = site.restore(getattr(site, backup), options)
        assert (done.failed, site.value()) == ("", backup), done.printed
        assert "not checked" not in done.printed
    (tmp_path / "token").write_text(create_token(site.cluster, ["root"]))
    site.console.terminal.paste("unset BAO_TOKEN VAULT_TOKEN")
    done = site.restore(site.between, f"--token-file {tmp_path}/token")
    assert (done.failed, site.value()) == ("", "between"), done.printed
    assert "not checked: whether the backup's seal" in done.printed
    site.decrypt_from(2)
    site.restart()
