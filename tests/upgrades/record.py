"""Records what a commit of this project writes, into tests/data/releases/COMMIT.

    python -m tests.upgrades.record COMMIT...

The commit is exported, and runs against a real OpenBao. This needs the history; the tests do not.
"""

import json
import shutil
import sqlite3
import subprocess
import sys
import tempfile
import time
from contextlib import closing
from pathlib import Path

import yaml
from tests.cli.world import World, plain_environment
from tests.deploy.rendering import call_helm
from tests.harness.age import key_pair
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.server_program import OPENBAO_BEFORE, program
from tests.harness.process import wait_until
from tests.harness.receivers import Hook
from tests.project.tree import ROOT
from tests.servers.program import NOWHERE
from tests.upgrades.releases import (
    ATTEMPTED_DOCUMENT,
    RELEASES,
    SECRET,
    SECRET_VERSIONS,
    SITE_FOLDER,
    SITE_SERVER,
    replace_in_files,
    several_targets,
)

from bao_backup.cli.main import main as todays_program

#: Commits that lack modules which were committed later, each with the commit that supplies the missing files.
#: No existing file is replaced. The commands of such a commit cannot read documents, so they get their
#: settings from the environment, as a Job does.
INCOMPLETE = {"4d400a66": "a037b2ee"}
#: Scripts that write the formats which existed before any command wrote them.
WRITE_RESULT = """
import datetime, sys, msgspec
from bao_backup.core.model import Outcome, Result, RetentionOutcome
now = datetime.datetime.now(datetime.UTC)
kept = RetentionOutcome(kept=3, dropped=("a.snap",))
result = Result(outcome=Outcome.SUCCEEDED, reason="BackupSucceeded", message="done", exit_code=0,
    key="b.snap", size=9, started=now, finished=now, tries=1, raft_index=7, retention=kept)
open(sys.argv[1], "wb").write(msgspec.json.encode(result))
"""
SIGN_RECEIPT = """
import pathlib, sys
from bao_backup.adapters.keys.ed25519 import read_signing_key
from bao_backup.adapters.storage.folder.store import FolderStore
from bao_backup.flows.storage.read import read_receipt
from bao_backup.flows.attestations.signatures import sign_receipt
store = FolderStore(sys.argv[1])
sign_receipt(store, read_receipt(store, sys.argv[2]), (), read_signing_key(pathlib.Path(sys.argv[3])))
"""
#: Only the Job of an OpenBaoRestore records an attempt.
RECORD_ATTEMPT = """
import datetime, sys
from bao_backup.adapters.storage.file.store import FolderStore
from bao_backup.flows.restore.records import RecordFolder
now = datetime.datetime.now(datetime.UTC).replace(microsecond=0)
RecordFolder(FolderStore(sys.argv[1]), "default/prod").record_attempt(sys.argv[2], "roll-back", now)
"""
PRINT_FIRST_SETTINGS = """
import json, sys, yaml
from bao_backup.core.from_document import settings_from_document
from bao_backup.core.settings import to_environment
from bao_backup.core.spec import parse_cluster
settings = settings_from_document(parse_cluster(yaml.safe_load(open(sys.argv[1])), strict=True), sys.argv[2])
print(json.dumps({"backup": to_environment(settings)}, indent=2))
"""


class Recording:
    """An exported commit, and the temporary folder in which it runs."""

    def __init__(self, commit, folder):
        self.commit = commit
        self.out = RELEASES / commit
        self.tree = folder / "tree"
        self.world = World(folder)
        self.config = ("--config", self.world.config)
        self.environment = plain_environment(PYTHONPATH=str(self.tree / "src"))
        self.tree.mkdir()
        for each in filter(None, (commit, INCOMPLETE.get(commit))):
            archive = subprocess.run(["git", "archive", each], cwd=ROOT, capture_output=True, check=True)
            subprocess.run(["tar", "-x", "--skip-old-files"], input=archive.stdout, cwd=self.tree, check=True)
        self.out.mkdir(exist_ok=True)

    def python(self, *arguments, code=0):
        """Run the commit's code, and return its output."""
        command = [sys.executable, *map(str, arguments)]
        done = subprocess.run(
            command, env=self.environment, cwd=self.tree, capture_output=True, text=True, check=False
        )
        # Only some commits exit with 10 if a fallback target took the backup.
        assert done.returncode == code or (code, done.returncode) == (0, 10), done.stderr
        return done.stdout

    def run(self, *arguments, code=0):
        """Run one of the commit's commands."""
        return self.python("-m", "bao_backup", *arguments, code=code)

    def has(self, command):
        """Return whether the commit has this command."""
        return f"\n  {command} " in self.run("--help")

    def back_up(self):
        """Make a backup, and return its key."""
        self.run("backup", *self.config, "--result", self.out / "result.json")
        return json.loads((self.out / "result.json").read_text())["key"]

    def record(self, server):
        """Run each of the commit's commands that stores something, and keep the results."""
        world, keys, signing = self.world, self.out / "unseal-keys.txt", self.world.folder / "secrets/signing"
        keys.write_text(f"{server.unseal_key}\n")
        (self.out / "root-token.txt").write_text(f"{server.root_token}\n")
        world.target.mkdir()
        world.set_token(server.root_token)
        world.spec["connection"] = {"addresses": server.addresses}
        signing.mkdir()
        assert todays_program(["key", "generate", str(signing / "signing")]) == 0
        signs = {"signing": {"secretRef": {"name": "signing"}}} if self.has("key") else {}
        world.configure(world.document(**signs))
        if self.commit in INCOMPLETE:
            settings = self.python("-c", PRINT_FIRST_SETTINGS, world.config, world.folder / "secrets")
            self.config, self.environment = (), self.environment | json.loads(settings)["backup"]
        key = self.back_up()
        if self.commit == "3c741f80":
            self.python("-c", SIGN_RECEIPT, world.target, key, signing / "signing.key")
        if signs or self.commit == "3c741f80":
            shutil.copy(signing / "signing.pub", self.out)
        self.run("verify", key, *self.config)
        if self.has("prove"):
            self.run("prove", key, "--unseal-keys", keys, *self.config)
        if self.has("pin"):
            self.run("pin", key, "--until", "2100-01-01", "--reason", "an audit", *self.config)
        if self.has("serve") and self.commit not in INCOMPLETE:
            self.serve()
        if self.has("accept"):
            self.find_trouble(server, key, keys)
            self.package_chart()
        if self.has("notify"):
            self.leave_findings_open()
            self.fail_under_cron()
        (self.out / "list.json").write_text(self.run("list", "--output", "json", *self.config))
        shutil.copytree(world.target, self.out / "bucket")
        if self.has("discard"):
            self.use_several_targets(server)
        if self.has("init") and "--production" in self.run("init", "--help"):
            self.set_up_production(server)
        if (self.tree / "src/bao_backup/flows/restore/records.py").exists():
            self.roll_back()

    def serve(self):
        """Let the manager make a backup, and keep its state."""
        state, log = self.world.folder / "state", self.world.folder / "log"
        command = ["serve", *self.config, "--state", state, "--listen", "127.0.0.1:0"]
        with (
            log.open("w") as out,
            subprocess.Popen(
                [sys.executable, "-m", "bao_backup", *command], env=self.environment, stdout=out, stderr=out
            ) as manager,
        ):
            try:
                wait_until("the manager", lambda: "1 cluster" in log.read_text(), seconds=60, log=log)
                self.run("trigger", "prod", "--wait", "--state", state)
            finally:
                manager.terminate()
        (self.out / "status.json").write_text(self.run("status", "--output", "json", "--state", state))
        copy_database(state, self.out)

    def leave_findings_open(self):
        """Let a manager report a suspended cluster and a broken file, and keep its state."""
        config, state = self.world.folder / "troubled", self.world.folder / "troubled-state"
        config.mkdir()
        (config / "prod.json").write_text(json.dumps(self.world.document(suspend=True)))
        (config / "broken.yaml").write_text("a: [")
        command = ["serve", "--config", "troubled", "--state", state, "--listen", "127.0.0.1:0"]
        with (
            Hook() as hook,
            subprocess.Popen(
                [sys.executable, "-m", "bao_backup", *command, "--notify", f"ops={hook.address}"],
                env=self.environment,
                cwd=self.world.folder,
                stderr=subprocess.DEVNULL,
            ) as manager,
        ):
            try:
                wait_until("both findings", lambda: len(hook.notifications()) >= 2, seconds=120)
                findings = (state / "findings.jsonl").read_bytes()
            finally:
                manager.terminate()
        (self.out / "troubled").mkdir()
        (self.out / "troubled/findings.jsonl").write_bytes(findings)
        shutil.copy(state / "notifications.json", self.out / "troubled")
        copy_database(state, self.out / "troubled")

    def fail_under_cron(self):
        """Keep the notification ledger of a cron job that fails and cannot reach its receiver."""
        state = self.world.folder / "cron-state"
        self.environment["STATE_DIRECTORY"] = str(state)
        self.run("backup", "--config", "missing.yaml", "--notify", f"ops={NOWHERE}", code=1)
        (ledger,) = state.rglob("*.json")
        shutil.copy(ledger, self.out / "cron-ledger.json")

    def use_several_targets(self, server):
        """Record encrypted copies, a fallback's backup, a hold in each target, an `unpin`, and a history."""
        folder = self.world.folder / "targets"
        primary, spare, offsite = (folder / name for name in ("primary", "spare", "offsite"))
        for target in (primary, spare, offsite):
            target.mkdir(parents=True)
        encryption = {"recipients": [key_pair(self.out / "identity.txt").recipient]}
        self.world.configure(several_targets(self.world, folder, encryption))

        def back_up():
            time.sleep(1)  # the timestamps in keys have whole seconds
            return json.loads(self.run("backup", *self.config, "--output", "json"))["key"]

        for number in range(12):
            server.write_secret(f"later/{number}", {"number": str(number)})
        pruned = back_up()
        self.run("pin", pruned, *self.config)
        damaged = back_up()
        self.run("unpin", pruned, *self.config)
        back_up()
        (primary / damaged).write_bytes((primary / damaged).read_bytes()[:-1])
        self.run("verify", damaged, "--target-name", "primary", *self.config, code=6)
        self.run("discard", damaged, "--yes", "--target-name", "primary", *self.config)
        self.run("prune", "--max-count", "1", "--target-name", "primary", *self.config)
        primary.rename(folder / "away")
        back_up()
        (folder / "away").rename(primary)
        for number in range(12):
            server.call_api("DELETE", f"secret/later/{number}")
        back_up()
        shutil.copytree(folder, self.out / "targets")
        for target in (primary, spare, offsite):
            listing = self.run("list", "--target", target.as_uri(), "--output", "json")
            (self.out / "targets" / f"{target.name}.json").write_text(listing)

    def set_up_production(self, server):
        """Keep what survives the loss of a site: the safe, and the target with one backup."""
        site = self.world.folder / "site"
        document, receivers = site / "host/clusters.yaml", self.world.folder / "receivers.txt"
        with Hook() as hook:
            receivers.write_text(f"ops={hook.address}\n")
            self.run(
                *("init", "--production", "--non-interactive", "--file", document, "--safe", site / "safe"),
                *("--address", server.addresses[0], "--token-file", self.out / "root-token.txt"),
                *("--target", site / "target", "--keep-monthly", "84", "--notify-file", receivers),
            )
            if "--update-safe" in self.run("init", "--help"):
                self.sign_and_update_safe(document, site / "safe")
            self.run("backup", "--config", document)
        names = {str(site): SITE_FOLDER, server.addresses[0]: SITE_SERVER, hook.url: NOWHERE}
        replace_in_files(site / "safe", names)
        for kept in ("safe", "target"):
            shutil.copytree(site / kept, self.out / "production" / kept)

    def sign_and_update_safe(self, document, safe):
        """Make the host trust only its own signatures, and update the safe, which keeps its earlier files."""
        secret = document.parent / "secrets/signing"
        secret.mkdir()
        public_key = self.run("key", "generate", secret / "signing").strip()
        content = yaml.safe_load(document.read_text())
        content["spec"]["backup"] |= {
            "signing": {"secretRef": {"name": "signing"}},
            "trustedKeys": [{"publicKey": public_key}],
        }
        document.write_text(yaml.safe_dump(content))
        self.run(
            *("init", "--production", "--update-safe", "--non-interactive"),
            *("--file", document, "--safe", safe, "--token-file", self.out / "root-token.txt"),
        )

    def roll_back(self):
        """Keep a target with the records of an attempt and of a roll-back, and with the roll-back's pins."""
        target = self.world.folder / "rolled-back"
        target.mkdir()
        self.world.configure(self.world.document(target={"provider": "file", "path": str(target)}))
        older = json.loads(self.run("backup", *self.config, "--output", "json"))["key"]
        time.sleep(1)  # the timestamps in keys have whole seconds
        self.run("backup", *self.config)
        self.python("-c", RECORD_ATTEMPT, target, ATTEMPTED_DOCUMENT)
        self.run("restore", older, *self.config, "--yes", "--token-file", self.out / "root-token.txt")
        shutil.copytree(target, self.out / "rolled-back")

    def package_chart(self):
        """Keep the chart as Helm packages it."""
        done = call_helm("package", self.tree / "deploy/chart", "--destination", self.tree)
        assert done.returncode == 0, done.stderr
        shutil.copy(next(self.tree.glob("*.tgz")), self.out / "chart.tgz")

    def find_trouble(self, server, key, keys):
        """Record a drill, a resealed copy, a damaged backup, and a backup that has shrunk."""
        self.run("drill", key, "--unseal-keys", keys, "--server-binary", server.binary, *self.config)
        into = ("--shares", "1", "--threshold", "1", "--into", self.world.target.as_uri())
        resealed = self.run("reseal", key, "--unseal-keys", keys, *into, *self.config)
        (self.out / "resealed-keys.txt").write_text(resealed)
        damaged = self.back_up()
        body = bytearray((self.world.target / damaged).read_bytes())
        body[len(body) // 2] ^= 1
        (self.world.target / damaged).write_bytes(body)
        self.run("verify", damaged, *self.config, code=6)
        for number in range(12):
            server.call_api("DELETE", f"secret/old/{number}")
        self.back_up()


def copy_database(state, folder):
    """Copy state.db as a single file, after checkpointing its WAL into it."""
    with closing(sqlite3.connect(state / "state.db")) as connection:
        connection.execute("PRAGMA wal_checkpoint(TRUNCATE)")
    assert not list(state.glob("*-wal"))
    shutil.copy(state / "state.db", folder)


def populate(server):
    """Fill the server with versioned and unversioned secrets, a policy and an AppRole."""
    server.call_api("PUT", "sys/mounts/kv", {"type": "kv-v2"})
    server.call_api("PUT", "sys/auth/approle", {"type": "approle"})
    server.policy("app", 'path "kv/data/app/*" { capabilities = ["read"] }')
    server.call_api("PUT", "auth/approle/role/app", {"token_policies": ["app"]})
    for number in range(12):
        server.write_secret(f"old/{number}", {"number": str(number)})
    for version in SECRET_VERSIONS:
        server.command("kv", "put", SECRET, *(f"{name}={value}" for name, value in version.items()))


def record(commit):
    """Record one commit, replacing any earlier recording of it."""
    shutil.rmtree(RELEASES / commit, ignore_errors=True)
    with tempfile.TemporaryDirectory() as name:
        recording = Recording(commit, Path(name))
        if commit == "510102f8":
            recording.python("-c", WRITE_RESULT, recording.out / "result.json")
        elif commit == "22c81dbb":
            recording.package_chart()
        else:
            with RaftCluster(Path(name, "server"), program(OPENBAO_BEFORE), tls=False) as server:
                populate(server)
                recording.record(server)


if __name__ == "__main__":
    for named in sys.argv[1:]:
        record(named)
