"""Each finding whose remedy names commands is resolved when a user pastes them from the notification."""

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
from tests.harness.age import key_pair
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
from bao_backup.core.documents.status import Condition
from bao_backup.core.health.cluster import RESOLVED_BY_RUN
from bao_backup.core.health.finding import CODES, Code

#: Matches a command inside a sentence. The command ends with the value of its last option.
COMMAND = re.compile(r"bao-backup ((?:(?!bao-backup )[^;,])*--[a-z-]+ [^\s;,]+)")
OFTEN = "@every 1s"
SCENARIOS = []


def scenario(code):
    """Register a function that causes this finding and then follows its remedy."""

    def register(function):
        SCENARIOS.append(pytest.param(code, function, id=function.__name__))
        return function

    return register


class OnCall:
    """An on-call user with a webhook, and a shell in a different folder from the manager's."""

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
        """Create a folder, and return the spec of a secondary target in it."""
        (folder := self.site.store.with_name(name)).mkdir()
        return {"name": name, "target": {"provider": "file", "path": str(folder)}, **fields}

    def seed_status(self, **fields):
        """Write the status that an earlier manager has left."""
        self.site.state.mkdir()
        with closing(Database(self.site.state / DATABASE_FILE)) as database:
            clusters = ClusterTable(database)
            clusters.put_document(UID, "default", "bao", "{}")
            row = clusters.get(UID)
            clusters.save(UID, row.version, replace(row.status, **fields), None)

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
        """Trigger a backup by the manager, and wait for it."""
        self.site.until("the cluster", self.site.row)
        self.run("trigger", "bao", "--wait", "--state", self.site.state, fails=fails)

    def notices(self, state):
        """Return the notices about this finding in the given state that the webhook has received."""
        bodies = (json.loads(request.body) for request in self.hook.accepted)
        return [
            notice | {"text": body["text"]}
            for body in bodies
            for notice in body["data"]["findings"]
            if (notice["state"], notice["code"]) == (state, self.code)
        ]

    def hear(self):
        """Wait for the notification that the finding is firing, and return the notice."""
        self.site.until(f"{self.code} to be told", lambda: self.notices("firing"))
        self.finding = self.notices("firing")[0]
        return self.finding

    def fail_once(self, field, work, **backup):
        """Schedule a task every second until its failure is notified, then move its next slot far away."""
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
        """Assert that the remedy has exactly the commands `names`, and run those that are not in `skip`.

        `answers` are options that replace the prompts which `init` and `discard` would show at a terminal.
        """
        assert not self.notices("resolved"), "it ended by itself"
        remedy = self.finding["remedy"]
        lines = [shlex.split(line) for line in COMMAND.findall(remedy)]
        named = [word for word in re.findall(r"bao-backup (\w+)", remedy) if program.get_command(None, word)]
        assert [line[0] for line in lines] == named == list(names), remedy
        for line in lines:
            if line[0] not in skip:
                self.run(*line, *(answers if line[0] in {"init", "discard"} else ()), typed=typed)


def damage(file):
    """Flip one bit in the middle of the file."""
    data = bytearray(file.read_bytes())
    data[len(data) // 2] ^= 1
    file.chmod(0o600)
    file.write_bytes(data)


@scenario(Code.NO_DOCUMENTS)
def no_documents(user):
    """The manager has no documents, until `init --production` writes one into its folder.

    `init` creates logins, so it needs a real server.
    """
    site, folder = user.site, user.fixture("tmp_path")
    user.serve()
    user.hear()
    binary, authority = map(user.fixture, ("server_binary", "authority"))
    with RaftCluster(folder / "server", binary, count=1, authority=authority) as cluster:
        (folder / "admin.token").write_text(cluster.root_token)
        server = ["--address", cluster.addresses[0], "--ca-file", cluster.ca_file]
        login = ["--token-file", folder / "admin.token"]
        places = ["--target", site.store.as_uri(), "--safe", folder / "safe"]
        user.follow("init", answers=["--non-interactive", *server, *login, *places])
    assert (folder / "safe/identity.txt").exists()


@scenario(Code.BACKUP_OVERDUE)
def overdue(user):
    """The last backup is two days old."""
    user.seed_status(last_backup_time=datetime.now(UTC) - timedelta(days=2))
    user.configure(objectives={"maxAge": "26h"})
    user.serve()
    user.hear()
    user.follow("trigger")


@scenario(Code.BACKUP_FAILING)
def a_missing_secret(user):
    """The token file is missing, and is then put back."""
    token = user.site.secrets / "token" / "token"
    token.unlink()
    user.configure()
    user.serve()
    user.trigger(fails=True)
    user.hear()
    token.write_text(user.site.token)
    user.follow("trigger")


@scenario(Code.CHECK_FAILED)
def a_failed_check(user):
    """The check on creation fails because the target's disk is mounted late."""
    user.site.store.rmdir()
    user.configure(checkOnCreate=True)
    user.serve()
    user.hear()
    user.site.store.mkdir()
    user.follow("trigger")


@scenario(Code.PRIMARY_TARGET_FAILING)
def a_fallback(user):
    """The primary target's disk is mounted late, so the backup goes to the fallback."""
    user.site.store.rmdir()
    user.configure(secondaryTargets=[user.secondary(fallback=True)])
    user.serve()
    user.trigger()
    user.hear()
    user.site.store.mkdir()
    user.follow("trigger")


@scenario(Code.CREDENTIAL_EXPIRING)
def an_expiring_key(user):
    """The trust in the signing key expires in four days, and is then extended."""
    key = generate_key()
    (user.site.secrets / "signing").mkdir()
    (user.site.secrets / "signing" / "signing.key").write_bytes(key.private)
    signing = {"secretRef": {"name": "signing"}}
    trusted = {"publicKey": key.public.decode().splitlines()[1]}
    soon = (datetime.now(UTC) + timedelta(days=4)).isoformat()
    user.configure(signing=signing, trustedKeys=[trusted | {"notAfter": soon}])
    user.serve()
    user.trigger()
    user.hear()
    user.configure(signing=signing, trustedKeys=[trusted])
    user.site.until("the new document", lambda: soon not in user.site.row().document)
    user.follow("trigger")


@scenario(Code.CLUSTER_FORKED)
def a_fork(user):
    """The Raft index of a backup is lower than that of the previous one."""
    user.configure()
    user.back_up()
    user.site.server.cluster.index -= 10
    user.serve()
    user.trigger()
    user.hear()
    user.follow("accept", "trigger")


@scenario(Code.CLUSTER_FORKED)
def a_fork_with_a_loss(user):
    """The forked backup has also shrunk, and only the fork's remedy has `accept`, which clears both marks."""

    def fall_behind(_):
        user.site.server.cluster.secrets.clear()
        user.site.server.cluster.index -= 10

    finding = lose_an_import(user, fall_behind)
    assert "InventoryDropped" in finding["text"]
    assert finding["text"].count("bao-backup accept") == 1
    user.follow("accept", "trigger")


def lose_an_import(user, undo):
    """Back up before and after an import, call `undo`, trigger another backup, and return the finding."""
    secrets = user.site.server.cluster.secrets
    (user.site.secrets / "token" / "token").write_text(user.site.server.cluster.root_token)
    user.configure()
    before = user.back_up()
    secrets.update({f"import/{number}": Secret({"v": "1"}) for number in range(60)})
    user.back_up()
    undo(before)
    user.serve()
    user.trigger()
    return user.hear()


@scenario(Code.INVENTORY_DROPPED)
def a_loss(user):
    """Somebody deletes the secrets."""
    finding = lose_an_import(user, lambda _: user.site.server.cluster.secrets.clear())
    assert "likely cause" not in finding["text"]
    assert (" lost " in finding["text"], "RunWarning" in finding["text"]) == (True, False)
    user.follow("diff", "accept", "trigger")


@scenario(Code.INVENTORY_DROPPED)
def a_loss_by_a_restore(user):
    """A restore removes the secrets, and the notification names it as the likely cause."""
    finding = lose_an_import(user, lambda key: user.run("restore", *user.options, "--key", key, "--yes"))
    assert "than the previous one: the likely cause is a restore." in finding["text"]
    user.follow("diff", "accept", "trigger")


@scenario(Code.KEYS_NOT_PROVEN)
def other_keys(user):
    """The keys were proven for an earlier cluster, but not for the present one.

    Only the backups of real servers can be opened.
    """
    former, present = (user.fixture("cluster_of")(name, 1) for name in (VAULT, OPENBAO))

    def back_up(cluster):
        document = user.site.document()
        trust = {"caFile": str(cluster.ca_file)} if cluster.ca_file else {}
        document["spec"]["connection"] = {"addresses": cluster.addresses, **trust}
        (user.site.secrets / "token" / "token").write_text(cluster.root_token)
        user.site.configure(document)

    back_up(former)
    user.run("prove", user.back_up(), *user.options, "--unseal-keys", "-", typed=former.unseal_key)
    back_up(present)
    user.serve()
    user.trigger()
    user.hear()
    user.follow("prove", "trigger", typed=present.unseal_key)


def scrub_finds(user, harm, folder="store", *, copies=True):
    """Apply `harm` to a backup in this folder, and wait until the scheduled scrub reports it."""
    backup = {"secondaryTargets": [user.secondary()]} if copies else {}
    user.configure(**backup)
    harm(user.site.store.with_name(folder) / user.back_up())
    user.fail_once("scrub", {"everyDays": 1}, **backup)


@scenario(Code.SCRUB_FAILED)
def damage_in_the_primary_target(user):
    """A damaged backup in the primary target is repaired from its copy."""
    scrub_finds(user, damage)
    user.follow("copy", "discard", "trigger", skip={"discard"})


@scenario(Code.SCRUB_FAILED)
def a_lost_backup(user):
    """A backup of which only the receipt is left is repaired from its copy."""
    scrub_finds(user, os.unlink)
    user.follow("copy", "discard", "trigger", skip={"discard"})


@scenario(Code.SCRUB_FAILED)
def damage_in_a_secondary_target(user):
    """A copy is damaged, and the notification must not point the user at the primary target's backup."""
    scrub_finds(user, damage, "offsite")
    assert "A stored backup of default/bao is damaged in the target offsite." in user.finding["text"]
    assert re.search(r"discard \S+ --target-name offsite ", user.finding["remedy"])
    assert not re.search("from a secondary target|discard", user.finding["message"])
    user.follow("copy", "discard", "trigger", skip={"discard"})


@scenario(Code.SCRUB_FAILED)
def a_bad_copy_of_a_backup_that_only_a_third_target_has(user):
    """A damaged copy whose original is gone is repaired from a third target, and not discarded."""
    backup = {"secondaryTargets": [user.secondary(), user.secondary("third")]}
    user.configure(**backup)
    key = user.back_up()
    user.back_up()
    damage(copy := user.site.store.with_name("offsite") / key)
    for file in user.site.store.glob(f"{key}*"):
        file.unlink()
    user.fail_once("scrub", {"everyDays": 1}, **backup)
    user.follow("copy", "copy", "discard", "trigger", skip={"discard"})
    assert copy.read_bytes() == (user.site.store.with_name("third") / key).read_bytes()


@scenario(Code.SCRUB_FAILED)
def damage_without_a_copy(user):
    """A damaged backup has no copy. A new backup alone does not resolve the finding; `discard` is needed."""
    scrub_finds(user, damage, copies=False)
    assert repeated(user, lambda status: status.scrub).outcome == "Failed"
    user.follow("discard", "trigger", answers=["--yes"])


@scenario(Code.SCRUB_FAILED)
def damage_in_the_only_backup(user):
    """The manager's only backup is damaged. Discarding it empties the target, which is no loss."""
    user.configure()
    user.serve()
    user.trigger()
    damage(user.site.store / user.site.status().last_backup_name)
    user.configure(scrub={"schedule": OFTEN})
    user.hear()
    user.follow("discard", "trigger", answers=["--yes"])
    assert [entry.lost_at for entry in user.site.status().holdings] == [None]


@scenario(Code.SCRUB_FAILED)
def damage_on_a_disk_that_is_unmounted(user):
    """The damaged backup's disk is unmounted. A scrub of the empty mount point does not resolve that."""
    scrub_finds(user, damage)
    assert repeated(user, lambda status: status.scrub).outcome == "Failed"
    store = user.site.store
    disk = store.rename(store.with_name("disk"))
    store.mkdir()
    assert repeated(user, lambda status: status.scrub).outcome == "Passed"
    assert user.site.status().condition("BackupsVerified").status == "False"
    store.rename(store.with_name("mount-point"))
    disk.rename(store)
    user.follow("copy", "discard", "trigger", skip={"discard"})


def repeated(user, work_in):
    """Trigger a backup, and return the rerun of the failed task that follows it."""
    failed = work_in(user.site.status()).last.name
    user.trigger()
    user.site.until("the repeat", lambda: work_in(user.site.status()).last.name != failed)
    return work_in(user.site.status()).last


@scenario(Code.VERIFY_FAILED)
def damage_from_cron(user):
    """A cron job finds damage while no manager runs. Its next run after `discard` resolves the finding."""
    user.configure()
    user.back_up()
    damage(user.site.store / user.back_up())
    job = ["verify", "--all", *user.options, "--notify", user.hook.address]
    user.run(*job, fails=True)
    user.hear()
    user.follow("verify", "discard", skip={"verify"}, answers=["--yes"])
    user.run(*job)


@scenario(Code.DRILL_FAILED)
def a_missing_server(user):
    """The drill's server binary is missing, and is then installed."""
    binary = user.site.store.with_name("bao")
    user.configure()
    user.back_up()
    user.fail_once("restoreTest", {"server": {"binary": str(binary)}})
    assert "spec.backup.restoreTest.server" in user.finding["remedy"]
    binary.symlink_to(build.binary("bao-2.7.2"))
    user.follow("trigger")


@scenario(Code.COPY_FAILED)
def a_missing_secondary_target(user):
    """The secondary target's disk is mounted late."""
    user.configure(secondaryTargets=[user.secondary()])
    (folder := user.site.store.with_name("offsite")).rmdir()
    user.serve()
    user.trigger()
    assert "could not be copied to the target offsite" in user.hear()["text"]
    folder.mkdir()
    user.follow("trigger")


@scenario(Code.COPY_FAILED)
def a_damaged_original(user):
    """The copy fails because the original is damaged, and the secondary target has no copy to repair it."""
    user.configure()
    damage(user.site.store / user.back_up())
    user.configure(secondaryTargets=[user.secondary()])
    user.serve()
    user.trigger()
    user.hear()
    assert repeated(user, lambda status: status.secondary_targets[0].copy).outcome == "Passed"
    assert user.site.status().condition("BackupsCopied-offsite").status == "False"
    user.follow("discard", "trigger", answers=["--yes"])


@scenario(Code.PRUNE_FAILED)
def a_failed_prune(user):
    """The prune fails because its Secret is empty, and the Secret is then filled."""
    (secret := user.site.secrets / "pruner").mkdir()
    user.fail_once("prune", {"credentialsSecretRef": {"name": "pruner"}}, retention={"maxCount": 3})
    for name in ("accessKeyId", "secretAccessKey"):
        (secret / name).write_text("a-test-value")
    user.follow("check", "trigger")


@scenario(Code.ENCRYPTION_STOPPED)
def a_plain_backup(user):
    """The document loses its recipients after one encrypted backup, and gets them back."""
    recipient = key_pair(user.fixture("tmp_path") / "identity").recipient
    target = {"provider": "file", "path": str(user.site.store), "encryption": {"recipients": [recipient]}}
    user.configure(target=target)
    user.back_up()
    user.configure()
    user.serve()
    user.trigger()
    user.hear()
    user.configure(target=target)
    user.site.until("the new document", lambda: recipient in user.site.row().document)
    user.follow("trigger")


@scenario(Code.RETENTION_FAILED)
def a_failed_retention(user):
    """The last backup's retention failed for a cause that is gone."""
    refused = Condition(
        type="RetentionEnforced",
        status="False",
        reason="RetentionFailed",
        message="1 not dropped",
        last_transition_time=datetime.now(UTC),
    )
    user.seed_status(conditions=(refused,))
    user.configure(retention={"maxCount": 1})
    user.serve()
    user.hear()
    user.follow("trigger")


@scenario(Code.PIN_NOT_EXEMPT)
@scenario(Code.LOCK_MISSING)
def a_repaired_bucket(user):
    """The last backup found a fault in its bucket's settings, and the fault is gone."""
    code = user.code.value
    found = Condition(
        type=code, status="True", reason=code, message="x", last_transition_time=datetime.now(UTC)
    )
    user.seed_status(conditions=(found,))
    user.configure()
    user.serve()
    user.hear()
    user.follow("trigger")


@scenario(Code.RECEIVER_FAILING)
def a_failing_receiver(user):
    """A receiver returns 500 and then recovers. The manager's next delivery resolves the finding."""
    with Hook(500) as failing:
        user.add_receiver("default-pager", failing)
        user.configure(suspend=True)
        user.serve()
        user.hear()
        assert not user.notices("resolved")
        failing.status = 200
        user.follow("notify")
        user.site.until("the end", lambda: user.notices("resolved"))


@pytest.mark.servers
@pytest.mark.usefixtures("forked_runs")
@pytest.mark.parametrize(("code", "story"), SCENARIOS)
def test_running_the_commands_in_a_findings_remedy_resolves_the_finding(code, story, site, request):
    """Each scenario causes a finding, and fixes any cause that the commands cannot, such as a missing disk.

    The commands are taken from the notification, and run without the manager's folder or environment. A
    scenario skips those that it does not need, such as `discard` when a copy repairs the backup.
    """
    with ExitStack() as stack:
        user = OnCall(code, site, request, stack)
        story(user)
        site.until(f"the end of {code}", lambda: user.notices("resolved"))


def test_each_finding_whose_remedy_names_a_command_has_a_test_scenario():
    """If this fails for a new finding, add a scenario to this file."""
    naming = {code for code, facts in CODES.items() if "bao-backup " in facts.remedy} | RESOLVED_BY_RUN
    assert naming - {scenario.values[0] for scenario in SCENARIOS} == set()
