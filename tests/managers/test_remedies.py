"""Each finding that names a command ends when a person pastes the commands of its notification."""

import json
import os
import re
import shlex
from contextlib import ExitStack, closing
from datetime import UTC, datetime, timedelta

import pytest
from msgspec.structs import replace
from tests.cli.world import plain_environment
from tests.harness import build, forks
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.server_program import OPENBAO, VAULT
from tests.harness.receivers import Hook
from tests.managers.serving import TIMEOUT, command, serving
from tests.managers.site import SELDOM, UID

from bao_backup.adapters.devserver.records import Secret
from bao_backup.adapters.keys.ed25519 import generate_key
from bao_backup.adapters.local.clusters import ClusterTable
from bao_backup.adapters.local.database import DATABASE_FILE, Database
from bao_backup.cli.program import program
from bao_backup.core.health.cluster import RESOLVED_BY_RUN
from bao_backup.core.health.finding import CODES, Code

#: A command in a sentence ends with the value of its last option.
COMMAND = re.compile(r"bao-backup ((?:(?!bao-backup )[^;,])*--[a-z-]+ [^\s;,]+)")
OFTEN = "@every 1s"
SCENARIOS = []


def scenario(code):
    """Register a way to cause this finding, and to follow its remedy."""

    def register(function):
        SCENARIOS.append(pytest.param(code, function, id=function.__name__))
        return function

    return register


class OnCall:
    """A person with a receiver and a shell, in another folder than the manager's."""

    def __init__(self, code, site, request, stack):
        self.code, self.site, self.fixture, self._stack = code, site, request.getfixturevalue, stack
        self.hook = stack.enter_context(Hook())
        self.add_receiver("default", self.hook)
        self.options = ["--config", site.config, "--secrets", site.secrets]
        self.finding = None

    def add_receiver(self, name, hook):
        """Give the manager a webhook."""
        (self.site.secrets / "bao-backup-notify").mkdir(exist_ok=True)
        (self.site.secrets / "bao-backup-notify" / name).write_text(hook.address)

    def configure(self, **backup):
        """Write the document."""
        self.site.configure(self.site.document(**backup))

    def secondary(self, name="offsite", **fields):
        """A secondary target in a new folder."""
        (folder := self.site.store.with_name(name)).mkdir()
        return {"name": name, "target": {"provider": "file", "path": str(folder)}, **fields}

    def serve(self):
        """Start the manager."""
        self._stack.enter_context(serving(self.site))

    def run(self, *words, typed="", fails=False):
        """Run a command line."""
        done = forks.run(command(*words), typed=typed, timeout=TIMEOUT, env=plain_environment(), cwd="/")
        assert bool(done.returncode) is fails, (words, done.stdout, done.stderr)
        return done.stdout

    def back_up(self):
        """Take a backup without the manager. Returns its key."""
        self.site.server.cluster.index += 1
        return self.run("backup", *self.options).splitlines()[0]

    def trigger(self, *, fails=False):
        """Let the manager take a backup."""
        self.site.until("the cluster", self.site.row)
        self.run("trigger", "bao", "--wait", "--state", self.site.state, fails=fails)

    def told(self, state):
        """The notices of this state about the finding."""
        bodies = (json.loads(request.body) for request in self.hook.accepted)
        return [
            notice | {"text": body["text"]}
            for body in bodies
            for notice in body["data"]["findings"]
            if (notice["state"], notice["code"]) == (state, self.code)
        ]

    def hear(self):
        """Wait for the finding."""
        self.site.until(f"{self.code} to be told", lambda: self.told("firing"))
        self.finding = self.told("firing")[0]
        return self.finding

    def fail_once(self, field, work, **backup):
        """Let scheduled work fail, and then move its next slot far away."""
        self.configure(**backup, **{field: work | {"schedule": OFTEN}})
        self.serve()
        self.hear()
        self.configure(**backup, **{field: work | {"schedule": SELDOM}})

        def rests():
            status = self.site.status()
            kinds = [status.scrub, status.restore_test, status.prune]
            kinds += [target.scrub for target in status.secondary_targets]
            return all(kind.schedule.expression == SELDOM and not kind.active for kind in kinds if kind)

        self.site.until("the work to rest", rests)

    def follow(self, *names, skip=(), typed="", answers=()):
        """Paste the remedy's commands, which are these. `answers` stand for what one asks at a terminal."""
        assert not self.told("resolved"), "it ended by itself"
        remedy = self.finding["remedy"]
        lines = [shlex.split(line) for line in COMMAND.findall(remedy)]
        named = [word for word in re.findall(r"bao-backup (\w+)", remedy) if program.get_command(None, word)]
        assert [line[0] for line in lines] == named == list(names), remedy
        for line in lines:
            if line[0] not in skip:
                self.run(*line, *(answers if line[0] in {"init", "discard"} else ()), typed=typed)


def damage(file):
    """Change one bit."""
    data = bytearray(file.read_bytes())
    data[len(data) // 2] ^= 1
    file.chmod(0o600)
    file.write_bytes(data)


@scenario(Code.NO_DOCUMENTS)
def no_documents(person):
    """`init --production` writes where the manager reads. It creates logins, so it gets a real server."""
    site, folder = person.site, person.fixture("tmp_path")
    person.serve()
    person.hear()
    binary, authority = map(person.fixture, ("server_binary", "authority"))
    with RaftCluster(folder / "server", binary, count=1, authority=authority) as cluster:
        (folder / "admin.token").write_text(cluster.root_token)
        server = ["--address", cluster.addresses[0], "--ca-file", cluster.ca_file]
        login = ["--token-file", folder / "admin.token"]
        places = ["--target", site.store.as_uri(), "--safe", folder / "safe"]
        person.follow("init", answers=["--non-interactive", *server, *login, *places])
    assert (folder / "safe/identity.txt").exists()


@scenario(Code.BACKUP_OVERDUE)
def overdue(person):
    """The last backup is two days old."""
    person.site.state.mkdir()
    with closing(Database(person.site.state / DATABASE_FILE)) as database:
        clusters = ClusterTable(database)
        clusters.put_document(UID, "default", "bao", "{}")
        row, old = clusters.get(UID), datetime.now(UTC) - timedelta(days=2)
        clusters.save(UID, row.version, replace(row.status, last_backup_time=old), None)
    person.configure(objectives={"maxAge": "26h"})
    person.serve()
    person.hear()
    person.follow("trigger")


@scenario(Code.BACKUP_FAILING)
def a_missing_secret(person):
    """The token's file comes back."""
    token = person.site.secrets / "token" / "token"
    token.unlink()
    person.configure()
    person.serve()
    person.trigger(fails=True)
    person.hear()
    token.write_text(person.site.token)
    person.follow("trigger")


@scenario(Code.CHECK_FAILED)
def a_failed_check(person):
    """The target's disk is mounted late."""
    person.site.store.rmdir()
    person.configure(checkOnCreate=True)
    person.serve()
    person.hear()
    person.site.store.mkdir()
    person.follow("trigger")


@scenario(Code.PRIMARY_TARGET_FAILING)
def a_fallback(person):
    """The same, with a fallback."""
    person.site.store.rmdir()
    person.configure(secondaryTargets=[person.secondary(fallback=True)])
    person.serve()
    person.trigger()
    person.hear()
    person.site.store.mkdir()
    person.follow("trigger")


@scenario(Code.CREDENTIAL_EXPIRING)
def an_expiring_key(person):
    """Its trust is extended."""
    key = generate_key()
    (person.site.secrets / "signing").mkdir()
    (person.site.secrets / "signing" / "signing.key").write_bytes(key.private)
    signing = {"secretRef": {"name": "signing"}}
    trusted = {"publicKey": key.public.decode().splitlines()[1]}
    soon = (datetime.now(UTC) + timedelta(days=4)).isoformat()
    person.configure(signing=signing, trustedKeys=[trusted | {"notAfter": soon}])
    person.serve()
    person.trigger()
    person.hear()
    person.configure(signing=signing, trustedKeys=[trusted])
    person.site.until("the new document", lambda: soon not in person.site.row().document)
    person.follow("trigger")


@scenario(Code.CLUSTER_FORKED)
def a_fork(person):
    """The Raft index falls."""
    person.configure()
    person.back_up()
    person.site.server.cluster.index -= 10
    person.serve()
    person.trigger()
    person.hear()
    person.follow("accept", "trigger")


def lose_an_import(person, undo):
    """A backup before an import, one after it, and the manager's after `undo`."""
    secrets = person.site.server.cluster.secrets
    (person.site.secrets / "token" / "token").write_text(person.site.server.cluster.root_token)
    person.configure()
    before = person.back_up()
    secrets.update({f"import/{number}": Secret({"v": "1"}) for number in range(60)})
    person.back_up()
    undo(before)
    person.serve()
    person.trigger()
    return person.hear()


@scenario(Code.INVENTORY_DROPPED)
def a_loss(person):
    """Somebody deletes the secrets."""
    finding = lose_an_import(person, lambda _: person.site.server.cluster.secrets.clear())
    assert "likely cause" not in finding["text"]
    assert (" lost " in finding["text"], "RunWarning" in finding["text"]) == (True, False)
    person.follow("diff", "accept", "trigger")


@scenario(Code.INVENTORY_DROPPED)
def a_loss_by_a_restore(person):
    """The notification's first sentence says so."""
    finding = lose_an_import(
        person, lambda key: person.run("restore", *person.options, "--key", key, "--yes")
    )
    assert "than the previous one: the likely cause is a restore." in finding["text"]
    person.follow("diff", "accept", "trigger")


@scenario(Code.KEYS_NOT_PROVEN)
def other_keys(person):
    """Only real servers' backups can be opened."""
    former, present = (person.fixture("cluster_of")(name, 1) for name in (VAULT, OPENBAO))

    def back_up(cluster):
        document = person.site.document()
        trust = {"caFile": str(cluster.ca_file)} if cluster.ca_file else {}
        document["spec"]["connection"] = {"addresses": cluster.addresses, **trust}
        (person.site.secrets / "token" / "token").write_text(cluster.root_token)
        person.site.configure(document)

    back_up(former)
    person.run("prove", person.back_up(), *person.options, "--unseal-keys", "-", typed=former.unseal_key)
    back_up(present)
    person.serve()
    person.trigger()
    person.hear()
    person.follow("prove", "trigger", typed=present.unseal_key)


def scrub_finds(person, harm, folder="store", *, copies=True):
    """The scheduled scrub finds a backup in this folder after `harm`."""
    backup = {"secondaryTargets": [person.secondary()]} if copies else {}
    person.configure(**backup)
    harm(person.site.store.with_name(folder) / person.back_up())
    person.fail_once("scrub", {"everyDays": 1}, **backup)


@scenario(Code.SCRUB_FAILED)
def damage_in_the_primary_target(person):
    """It is repaired from its copy."""
    scrub_finds(person, damage)
    person.follow("copy", "discard", "trigger", skip={"discard"})


@scenario(Code.SCRUB_FAILED)
def a_lost_backup(person):
    """So is one of which only the receipt is left."""
    scrub_finds(person, os.unlink)
    person.follow("copy", "discard", "trigger", skip={"discard"})


@scenario(Code.SCRUB_FAILED)
def damage_in_a_secondary_target(person):
    """No word of the notification sends anybody to the primary target's backup."""
    scrub_finds(person, damage, "offsite")
    assert "A stored backup of default/bao is damaged in the target offsite." in person.finding["text"]
    assert re.search(r"discard \S+ --target-name offsite ", person.finding["remedy"])
    assert not re.search("from a secondary target|discard", person.finding["message"])
    person.follow("copy", "discard", "trigger", skip={"discard"})


@scenario(Code.SCRUB_FAILED)
def a_bad_copy_of_a_backup_that_only_a_third_target_has(person):
    """It is repaired from there, not discarded."""
    backup = {"secondaryTargets": [person.secondary(), person.secondary("third")]}
    person.configure(**backup)
    key = person.back_up()
    person.back_up()
    damage(copy := person.site.store.with_name("offsite") / key)
    for file in person.site.store.glob(f"{key}*"):
        file.unlink()
    person.fail_once("scrub", {"everyDays": 1}, **backup)
    person.follow("copy", "copy", "discard", "trigger", skip={"discard"})
    assert copy.read_bytes() == (person.site.store.with_name("third") / key).read_bytes()


@scenario(Code.SCRUB_FAILED)
def damage_without_a_copy(person):
    """A backup alone does not end it."""
    scrub_finds(person, damage, copies=False)
    assert repeated(person, lambda status: status.scrub).outcome == "Failed"
    person.follow("discard", "trigger", answers=["--yes"])


@scenario(Code.SCRUB_FAILED)
def damage_on_a_disk_that_is_unmounted(person):
    """A scrub of the backups in the empty mount point does not end it."""
    scrub_finds(person, damage)
    assert repeated(person, lambda status: status.scrub).outcome == "Failed"
    store = person.site.store
    disk = store.rename(store.with_name("disk"))
    store.mkdir()
    assert repeated(person, lambda status: status.scrub).outcome == "Passed"
    assert person.site.status().condition("BackupsVerified").status == "False"
    store.rename(store.with_name("mount-point"))
    disk.rename(store)
    person.follow("copy", "discard", "trigger", skip={"discard"})


def repeated(person, work_in):
    """Trigger a backup. Returns the run of the failed work that follows it."""
    failed = work_in(person.site.status()).last.name
    person.trigger()
    person.site.until("the repeat", lambda: work_in(person.site.status()).last.name != failed)
    return work_in(person.site.status()).last


@scenario(Code.VERIFY_FAILED)
def damage_from_cron(person):
    """No manager runs, and the job's next run ends it."""
    person.configure()
    person.back_up()
    damage(person.site.store / person.back_up())
    job = ["verify", "--all", *person.options, "--notify", person.hook.address]
    person.run(*job, fails=True)
    person.hear()
    person.follow("verify", "discard", skip={"verify"}, answers=["--yes"])
    person.run(*job)


@scenario(Code.DRILL_FAILED)
def a_missing_server(person):
    """It is installed."""
    binary = person.site.store.with_name("bao")
    person.configure()
    person.back_up()
    person.fail_once("restoreTest", {"server": {"binary": str(binary)}})
    assert "spec.backup.restoreTest.server" in person.finding["remedy"]
    binary.symlink_to(build.binary("bao-2.7.2"))
    person.follow("trigger")


@scenario(Code.COPY_FAILED)
def a_missing_secondary_target(person):
    """Its disk is mounted late."""
    person.configure(secondaryTargets=[person.secondary()])
    (folder := person.site.store.with_name("offsite")).rmdir()
    person.serve()
    person.trigger()
    assert "could not be copied to the target offsite" in person.hear()["text"]
    folder.mkdir()
    person.follow("trigger")


@scenario(Code.COPY_FAILED)
def a_damaged_original(person):
    """The damage is in the primary target, and the secondary one cannot repair it."""
    person.configure()
    damage(person.site.store / person.back_up())
    person.configure(secondaryTargets=[person.secondary()])
    person.serve()
    person.trigger()
    person.hear()
    assert repeated(person, lambda status: status.secondary_targets[0].copy).outcome == "Passed"
    assert person.site.status().condition("BackupsCopied-offsite").status == "False"
    person.follow("discard", "trigger", answers=["--yes"])


@scenario(Code.PRUNE_FAILED)
def a_failed_prune(person):
    """Its Secret is empty."""
    (secret := person.site.secrets / "pruner").mkdir()
    person.fail_once("prune", {"credentialsSecretRef": {"name": "pruner"}}, retention={"maxCount": 3})
    for name in ("accessKeyId", "secretAccessKey"):
        (secret / name).write_text("a-test-value")
    person.follow("check", "trigger")


@scenario(Code.RECEIVER_FAILING)
def a_failing_receiver(person):
    """The manager's next attempt ends it."""
    with Hook(500) as failing:
        person.add_receiver("default-pager", failing)
        person.configure(suspend=True)
        person.serve()
        person.hear()
        assert not person.told("resolved")
        failing.status = 200
        person.follow("notify")
        person.site.until("the end", lambda: person.told("resolved"))


@pytest.mark.servers
@pytest.mark.usefixtures("forked_runs")
@pytest.mark.parametrize(("code", "story"), SCENARIOS)
def test_the_remedy_ends_the_finding(code, story, site, request):
    """The commands are pasted as they are, without the manager's folder and variables."""
    with ExitStack() as stack:
        person = OnCall(code, site, request, stack)
        story(person)
        site.until(f"the end of {code}", lambda: person.told("resolved"))


def test_each_finding_that_names_a_command_has_a_scenario():
    """Add one for a new finding."""
    naming = {code for code, facts in CODES.items() if "bao-backup " in facts.remedy} | RESOLVED_BY_RUN
    assert naming - {scenario.values[0] for scenario in SCENARIOS} == set()
