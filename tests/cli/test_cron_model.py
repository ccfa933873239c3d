"""Simulates nightly cron jobs with real commands and folders, and checks the alerts for each target.

The alerts that a receiver has open must match the target's true state, and none may be resolved before the
repair. The true state comes from the injected faults, never from a command's result.
"""

import json
import os
import random
import shutil
from datetime import UTC, datetime, timedelta

import pytest
from tests.cli.commands.test_loss_by_restore import Story
from tests.cli.commands.test_verify import flip
from tests.harness.receivers import Hook

from bao_backup.core.notify.ledger import UNDELIVERABLE_AFTER

#: Set MODEL_SEEDS to try more seeds.
SEEDS = range(int(os.environ.get("MODEL_SEEDS", "2")))
NIGHTS = 10
#: As in a finding's subject, the primary target has no name. The second one is a fallback.
PRIMARY, SPARE, OFFSITE = TARGETS = ("", "spare", "offsite")


class Crontab:
    """A backup job and a scrub job, with a receiver, a ping, and three targets that can be unmounted."""

    def __init__(self, world, command, hook, ping):
        self.world, self.command, self.hook, self.ping = world, command, hook, ping
        #: The unmounted targets, and those of them for which somebody has created an empty folder instead.
        self.unmounted, self.created = set(), set()
        #: The targets whose replacement folder has received a backup.
        self.emptied = set()
        #: Targets that were once removed from the document, so the job does not know that they held backups.
        self.forgotten = set()
        self.left, self.damaged, self.denied = set(), None, False
        #: `believes` has the receiver's open alerts: (code, subject) -> the last notice.
        self.believes, self.heard = {}, []
        self._token = (world.folder / "secrets/token/token").read_text()
        for name in (SPARE, OFFSITE):
            self.folder(name).mkdir()
        self.configure()
        self.backup()

    def folder(self, name):
        return self.world.folder / (name or "target")

    def configure(self, **offsite):
        """Write the document, with `offsite` as extra fields of the off-site target."""
        own = {SPARE: {"fallback": True}, OFFSITE: offsite}
        targets = [
            {"name": name, "target": {"provider": "file", "path": str(self.folder(name))}, **own[name]}
            for name in own
            if name not in self.left
        ]
        self.world.configure(self.world.document(secondaryTargets=targets))

    # --- faults and repairs between the jobs ----------------------------------------------------

    def unmount(self, name):
        self.folder(name).rename(self.folder(name).with_suffix(".disk"))
        self.unmounted.add(name)

    def create(self, name):
        self.folder(name).mkdir()
        self.created.add(name)

    def mount(self, name):
        if name in self.created:
            shutil.rmtree(self.folder(name))
        self.folder(name).with_suffix(".disk").rename(self.folder(name))
        self.unmounted.discard(name)
        self.created.discard(name)
        self.emptied.discard(name)

    def switch_login(self):
        self.denied = not self.denied
        self.world.set_token("wrong" if self.denied else self._token)

    def damage(self):
        """Change a byte of the primary target's first backup."""
        self.damaged = min(self.folder(PRIMARY).rglob("*.snap"))
        flip(self.damaged, -20)
        os.utime(self.damaged, (0, 0))  # so a scrub is due

    def repair(self):
        """Repair the damaged backup from the off-site copy, as the finding recommends."""
        assert self.command("copy", "--target-name", OFFSITE, "--into", "primary").code == 0
        self.damaged = None

    # --- the jobs -------------------------------------------------------------------------------

    def works(self, name):
        return name not in self.left and (name not in self.unmounted or name in self.created)

    def run(self, *line):
        """Run a job and return its exit code. Check that each alert it resolves was really repaired."""
        code = self.command(*line, "--notify", self.hook.address, "--ping", self.ping.address).code
        while self.hook.accepted:
            for notice in json.loads(self.hook.accepted.pop(0).body)["data"]["findings"]:
                self._hear(notice)
        return code

    def backup(self):
        """Run the backup job, and check that the open alerts match the state of each target that it tried."""
        code, alive = self.run("backup"), self.hook.status == 200
        stored = code in {0, 10}
        assert stored == (not self.denied and (self.works(PRIMARY) or self.works(SPARE)))
        if stored:
            assert code or all(self.works(name) or name in self.left for name in TARGETS)
            self.emptied |= self.created - self.left
        if not alive:
            return
        assert self.ping_fails == (not stored)
        self.expect("BackupFailing", "", not stored)
        if stored:
            self.expect("PrimaryTargetFailing", "", not self.works(PRIMARY))
            self.expect("CopyFailed", OFFSITE, OFFSITE not in self.left and not self.works(OFFSITE))
            if self.works(PRIMARY):
                self.expect("CopyFailed", SPARE, not self.works(SPARE))
            for name in filter(self.works, TARGETS):
                self.expect("BackupsMissing", name, name in self.emptied)

    def scrub(self):
        """Run the scrub job and check the open alerts. A scrub proves nothing about an empty target."""
        self.run("scrub")
        for name in TARGETS if self.hook.status == 200 else ():
            if name not in self.created:
                self.expect("ScrubFailed", name, name not in self.left and not self.works(name))

    @property
    def ping_fails(self):
        return self.ping.accepted[-1].target.endswith("/fail")

    def expect(self, code, subject, true):
        assert ((code, subject) in self.believes) == true, f"{code} ({subject}) is {true}"

    def _hear(self, notice):
        state, code, name = notice["state"], notice["code"], notice["subject"]
        self.heard.append((state, code, name))
        if code == "RunWarning":
            return
        if state in {"firing", "reminder"}:
            self.believes[code, name] = notice
            return
        self.believes.pop((code, name), None)
        if state == "removed":
            assert name in self.left
        elif code == "BackupFailing":
            assert not self.denied
        elif code == "BackupsMissing":
            assert name not in self.emptied
        else:
            assert self.works(name), f"{code} ({name}) ended before its repair"
            assert code != "ScrubFailed" or any(self.folder(name).rglob("*.snap"))
            assert code != "ScrubFailed" or name or not self.damaged


@pytest.fixture
def crontab(world, command, server):  # noqa: ARG001 - the document names the server
    """A crontab after its first night."""
    with Hook() as hook, Hook() as ping:
        yield Crontab(world, command, hook, ping)


def happen(crontab, rng):
    """Apply one random fault, repair or configuration change, and return its description."""
    name, roll = rng.choice(TARGETS), rng.random()
    if roll < 0.1 or (crontab.denied and roll < 0.6):
        crontab.switch_login()
        return f"the login is {'denied' if crontab.denied else 'right'}"
    if roll < 0.2 and OFFSITE not in crontab.created:
        crontab.left ^= {OFFSITE}
        crontab.forgotten.add(OFFSITE)
        crontab.configure()
        return f"left: {crontab.left}"
    # A new primary folder gets its history back from the fallback, so only the off-site one is emptied.
    may_create = name == OFFSITE and name not in crontab.created | crontab.forgotten
    if name not in crontab.unmounted:
        event = crontab.unmount
    else:
        event = crontab.create if may_create and rng.random() < 0.6 else crontab.mount
    event(name)
    return f"{event.__name__} {name or 'primary'}"


@pytest.mark.parametrize("seed", SEEDS)
def test_open_alerts_match_random_target_and_login_faults_night_after_night(crontab, seed):
    """Backup and scrub run as cron jobs. After everything is repaired at the end, no alert remains open."""
    rng = random.Random(seed)
    for _ in range(NIGHTS):
        print(happen(crontab, rng))
        crontab.backup()
        if rng.random() < 0.4:
            crontab.scrub()
    for name in sorted(crontab.unmounted):
        crontab.mount(name)
    if crontab.denied:
        crontab.switch_login()
    crontab.backup()
    crontab.scrub()
    assert crontab.believes == {}


def test_a_copy_alert_stays_open_on_nights_when_the_copy_is_not_attempted(crontab):
    """The alert stays open while a fallback takes the backup, and while no target does.

    It is removed when the target is dropped from the document.
    """
    for name in (OFFSITE, PRIMARY, SPARE):
        crontab.unmount(name)
        crontab.backup()
        crontab.expect("CopyFailed", OFFSITE, true=True)
    crontab.left.add(OFFSITE)
    crontab.configure()
    crontab.backup()
    assert ("removed", "CopyFailed", OFFSITE) in crontab.heard


def test_a_failed_copy_is_retried_by_the_next_backup_even_if_no_copy_is_due(crontab):
    """Only a successful copy shows that the target is repaired."""
    crontab.configure(schedule="0 0 29 2 *")
    crontab.unmount(OFFSITE)
    crontab.backup()
    crontab.mount(OFFSITE)
    for _ in range(2):
        crontab.backup()
    assert len(list(crontab.folder(OFFSITE).rglob("*.snap"))) == 3


def test_a_scrub_alert_is_resolved_for_a_remounted_target_but_not_an_empty_one(crontab):
    """Both targets are unmounted at first.

    Then the primary returns, and the off-site one is an empty folder. Findings are kept per target so that
    one failure cannot hide another.
    """
    for name in (PRIMARY, OFFSITE):
        crontab.unmount(name)
    crontab.scrub()
    crontab.mount(PRIMARY)
    crontab.create(OFFSITE)
    crontab.scrub()
    assert list(crontab.believes) == [("ScrubFailed", OFFSITE)]


@pytest.mark.parametrize("by_hand", [False, True])
@pytest.mark.parametrize("name", [PRIMARY, OFFSITE])
def test_an_empty_folder_in_place_of_an_unmounted_disk_raises_a_backups_missing_alert(crontab, name, by_hand):
    """This holds even if the first backup in the folder is made by hand.

    Remounting the disk resolves the alert.
    """
    crontab.left.add(SPARE)
    crontab.configure()
    crontab.unmount(name)
    crontab.run("backup")
    (notice,) = crontab.believes.values()
    assert notice["remedy"].index("mounted") < notice["remedy"].index("create")
    crontab.create(name)
    crontab.emptied.add(name)
    if by_hand:
        assert crontab.command("backup").code == 0
    for _ in range(2):
        crontab.run("backup")
        assert list(crontab.believes) == [("BackupsMissing", name)]
    crontab.mount(name)
    crontab.run("backup")
    assert crontab.believes == {}


@pytest.mark.parametrize(("line", "code"), [("scrub", "ScrubFailed"), ("verify --all", "VerifyFailed")])
def test_the_next_backup_resolves_a_damage_alert_once_the_damage_is_repaired(crontab, line, code):
    """The job that found the damage may not run again for a week."""
    crontab.damage()
    assert crontab.run(*line.split()) == 6
    crontab.backup()
    crontab.expect(code, PRIMARY, true=True)
    crontab.repair()
    crontab.backup()
    assert crontab.believes == {}
    assert crontab.run(*line.split()) == 0
    assert crontab.heard.count(("resolved", code, PRIMARY)) == 1


@pytest.mark.parametrize(("line", "code"), [("scrub", "ScrubFailed"), ("verify --all", "VerifyFailed")])
def test_unmounting_the_disk_with_the_damaged_backup_does_not_resolve_the_alert(crontab, line, code):
    """The job succeeds on the new backups in the mount point, but the damage is still on the disk."""
    crontab.damage()
    assert crontab.run(*line.split()) == 6
    crontab.unmount(PRIMARY)
    crontab.create(PRIMARY)
    crontab.run("backup")
    assert crontab.run(*line.split()) == 0
    crontab.expect(code, PRIMARY, true=True)
    crontab.mount(PRIMARY)
    crontab.backup()
    crontab.expect(code, PRIMARY, true=True)
    crontab.repair()
    crontab.backup()
    assert crontab.believes == {}


@pytest.mark.parametrize("line", ["backup", "copy --into offsite"])
def test_a_copy_that_skips_the_damaged_backup_does_not_resolve_the_copy_alert(crontab, line):
    """Only the first copy reads the damaged original. Later ones skip it and succeed."""
    crontab.backup()
    flip(original := min(crontab.folder(PRIMARY).rglob("*.snap")), -20)
    for copy in crontab.folder(OFFSITE).rglob(f"{original.name}*"):
        copy.unlink()
    for job in (line, line, "backup"):
        crontab.run(*job.split())
        crontab.expect("CopyFailed", OFFSITE, true=True)
    assert crontab.command("copy", "--target-name", SPARE, "--into", "primary").code == 0
    crontab.run("backup")
    assert crontab.believes == {}


def test_a_damaged_copy_alerts_for_its_own_target_until_the_next_backup(crontab):
    flip(min(crontab.folder(OFFSITE).rglob("*.snap")), -20)
    assert crontab.run("verify", "--all") == 6
    ((key, notice),) = crontab.believes.items()
    assert (key, "--target-name offsite" in notice["remedy"]) == (("VerifyFailed", OFFSITE), True)
    assert notice["remedy"].index("if another target has a copy") < notice["remedy"].index("discard")
    crontab.backup()
    assert crontab.believes == {}


def test_data_lost_by_a_restore_raises_one_inventory_alert_until_it_is_accepted(crontab, server):
    """One alert covers all targets. The first backup after `accept` resolves it."""
    Story(crontab.command, server, crontab.world).restore()
    crontab.backup()
    del crontab.believes["ClusterRestored", PRIMARY]  # it is sent once, and has no end
    ((key, notice),) = crontab.believes.items()
    assert (key, "do not undo the restore" in notice["remedy"]) == (("InventoryDropped", PRIMARY), True)
    assert crontab.command("accept", notice["message"].split()[0]).code == 0
    crontab.backup()
    assert crontab.believes == {}


def test_the_backup_job_does_not_resolve_an_alert_sent_to_another_jobs_receiver(crontab):
    """Both receivers have the name "default", and must not be confused."""
    crontab.damage()
    with Hook() as other:
        line = ("verify", "--all", "--notify", other.address)
        assert crontab.command(*line).code == 6
        crontab.repair()
        crontab.backup()
        assert (crontab.heard, crontab.command(*line).code) == ([], 0)
        assert [state for state, _, _ in other.notifications()] == ["firing", "resolved"]


def test_a_copy_jobs_alert_is_resolved_when_a_backup_copies_to_the_same_target(crontab):
    """A successful copy to another target does not resolve it."""
    crontab.unmount(OFFSITE)
    assert [crontab.run("copy", "--into", name) for name in (OFFSITE, SPARE)] == [5, 0]
    crontab.expect("CopyFailed", OFFSITE, true=True)
    crontab.mount(OFFSITE)
    crontab.backup()


def test_the_ping_fails_once_an_alert_has_been_undeliverable_for_too_long(crontab, time_machine):
    """The ping of the backup job tolerates a short outage of the alert's receiver.

    After a long one, it reports a failure although the backup and its copies succeed.
    """
    crontab.unmount(OFFSITE)
    crontab.create(OFFSITE)
    crontab.hook.status = 500
    fails = []
    for later in (timedelta(), timedelta(), UNDELIVERABLE_AFTER):
        time_machine.move_to(datetime.now(UTC) + later, tick=True)
        crontab.backup()
        fails.append(crontab.ping_fails)
    assert fails == [False, False, True]
    assert b"cannot be delivered to default" in crontab.ping.accepted[-1].body
    crontab.hook.status = 200
    crontab.backup()


@pytest.mark.parametrize("job", ["scrub", "scrub --target-name offsite", "prune"])
def test_the_backups_ping_fails_while_another_jobs_alert_is_undeliverable(crontab, time_machine, job):
    """The ping does not fail at the start of the outage, or once the other job has not run for two days."""

    def fails_after(later):
        time_machine.move_to(datetime.now(UTC) + later, tick=True)
        assert crontab.run("backup") == 0
        return crontab.ping_fails

    def fail_job():
        crontab.unmount(OFFSITE)
        assert crontab.command(*job.split(), "--notify", crontab.hook.address).code
        crontab.mount(OFFSITE)

    crontab.hook.status = 404
    fail_job()
    waits = (timedelta(), UNDELIVERABLE_AFTER, timedelta(days=1), timedelta(days=1))
    assert list(map(fails_after, waits)) == [False, True, True, False]
    fail_job()
    assert fails_after(timedelta())
    crontab.hook.status = 200
    fail_job()
    assert not fails_after(timedelta())
