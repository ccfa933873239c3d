"""With trusted keys, `secrets restore` and the API write only from a backup that one of them signed."""

import json
import shlex
import sys

import pytest
import yaml
from tests.cli.world import plain_environment
from tests.harness.age import key_pair
from tests.terminal.keyboard import Keyboard

from bao_backup.adapters.keys.ed25519 import generate_key
from bao_backup.api import BaoBackupError, Keys, Server, open_catalogue

pytestmark = pytest.mark.servers

SECRET = "two/app/db"


class SigningSite:
    """A site that encrypts and signs its backups."""

    def __init__(self, site, folder):
        self.site, self.folder = site, folder
        self.target, self.config = folder / "target", folder / "clusters.yaml"
        self.owner = key_pair(folder / "identity")
        pair = generate_key()
        (folder / "signing.pub").write_bytes(pair.public)
        self.signing_key = folder / "secrets/signing/signing.key"
        self.signing_key.parent.mkdir(parents=True)
        self.signing_key.write_bytes(pair.private)
        self.target.mkdir()
        self.backup = {
            "schedule": "@daily",
            "auth": {"method": "token", "file": str(site.token)},
            "target": {
                "provider": "file",
                "path": str(self.target),
                "encryption": {"recipients": [self.owner.recipient]},
            },
        }
        self.signing = {
            "signing": {"secretRef": {"name": "signing"}},
            "trustedKeys": [{"publicKey": "".join(pair.public.decode().splitlines()[1:-1])}],
        }
        self.opening = ["--config", str(self.config), "--identity", str(self.owner.identity)]

    def configure(self, backup):
        cluster = self.site.cluster
        connection = {"addresses": list(cluster.addresses), "caFile": str(cluster.ca_file)}
        header = {
            "apiVersion": "openbao.org/v1alpha1",
            "kind": "OpenBaoCluster",
            "metadata": {"name": "prod"},
        }
        self.config.write_text(
            yaml.safe_dump(header | {"spec": {"connection": connection, "backup": backup}})
        )

    def back_up(self, value, *, signed):
        """Back up the secret with this value, change it again, and return the backup's key."""
        self.site.put("app/db", {"value": value})
        self.configure(self.backup | (self.signing if signed else {}))
        answer = self.site.run(["backup", "--config", str(self.config), "-o", "json"])
        assert answer.code == 0, answer.err
        self.configure(self.backup | self.signing)
        self.site.put("app/db", {"value": "current"})
        return json.loads(answer.out)["key"]

    def as_safety_backup(self, key):
        """Give a backup the class of safety backups, and return its new key."""
        folder, _, name = key.rpartition("/")
        safety = f"{folder}/pre-restore-{name}"
        (self.target / key).rename(self.target / safety)
        receipt = (self.target / f"{key}.json").rename(self.target / f"{safety}.json")
        receipt.write_text(receipt.read_text().replace(key, safety))
        return safety

    def words(self, backup, *arguments):
        return ["secrets", "restore", backup, *arguments, *self.opening, "--unseal-keys", str(self.site.keys)]

    def restore(self, backup, *arguments):
        return self.site.run(self.words(backup, *arguments, "--yes"))

    def at_terminal(self, backup, *arguments):
        command = [sys.executable, "-m", "bao_backup", *self.words(backup, *arguments)]
        return Keyboard(command, plain_environment())

    @property
    def value(self):
        return self.site.secret("app/db")[0]["value"]


@pytest.fixture
def signing(secrets_site, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    return SigningSite(secrets_site, tmp_path)


def test_an_unsigned_backup_is_refused_and_the_printed_download_is_the_way_out(signing):
    signed, unsigned = signing.back_up("signed", signed=True), signing.back_up("unsigned", signed=False)
    for backup, *arguments in (
        (unsigned, SECRET, "--dry-run"),
        (unsigned, "two/", "--recursive", "--overwrite"),
        (unsigned, "/", "--recursive", "--enable"),
        (str(signing.target / unsigned), SECRET),
        (unsigned, SECRET),
    ):
        answer = signing.restore(backup, *arguments)
        assert (answer.code, "BackupNotTrusted" in answer.err, signing.value) == (6, True, "current")
    download = answer.err[answer.err.index("bao-backup download") :].partition(", and restore")[0]
    assert signing.site.run(shlex.split(download)[1:]).code == 0
    for backup, value in (("unsigned.snap", "unsigned"), (signed, "signed"), ("latest", "signed")):
        assert (signing.restore(backup, SECRET).code, signing.value) == (0, value)


def test_another_snapshot_beside_a_signed_receipt_is_refused(signing):
    signed, forged = signing.back_up("signed", signed=True), signing.back_up("forged", signed=False)
    (signing.target / forged).replace(signing.target / signed)
    assert (signing.restore(signed, SECRET).code, signing.value) == (6, "current")


def test_an_unsigned_safety_backup_passes_only_after_the_question_at_a_terminal(signing):
    ordinary = signing.back_up("ordinary", signed=False)
    safety = signing.as_safety_backup(signing.back_up("safety", signed=False))
    assert signing.restore(safety, SECRET).code == 6
    for arguments in ((ordinary, SECRET), (safety, SECRET, "--yes")):
        with signing.at_terminal(*arguments) as terminal:
            terminal.expect("BackupNotTrusted")
    for answer, code, value in (("no", 1, "current"), ("yes", 0, "safety")):
        with signing.at_terminal(safety, "two/", "--recursive", "--overwrite") as terminal:
            assert "is unsigned" in terminal.expect("(yes/no)").splitlines()[-1]
            terminal.type(f"{answer}\n")
            assert (terminal.process.wait(120), signing.value) == (code, value)


def test_the_api_reads_an_unsigned_backup_but_restores_only_from_a_signed_one(signing):
    site = signing.site
    signed, unsigned = signing.back_up("signed", signed=True), signing.back_up("unsigned", signed=False)
    catalogue = open_catalogue(
        signing.target.as_uri(),
        "default/prod",
        trusted_keys=[signing.folder / "signing.pub"],
        identities=[signing.owner.identity],
    )
    server, keys = (
        Server(tuple(site.cluster.addresses), site.token, site.cluster.ca_file),
        Keys(unseal_keys=site.keys),
    )
    opened = catalogue.open_backup(unsigned, keys)
    assert opened.get(SECRET).data == {"value": "unsigned"}
    with pytest.raises(BaoBackupError) as refusal:
        opened.restore(SECRET, server, confirm=lambda _: True)
    assert (refusal.value.reason, signing.value) == ("BackupNotTrusted", "current")
    catalogue.open_backup(signed, keys).restore(SECRET, server, confirm=lambda _: True)
    assert signing.value == "signed"
