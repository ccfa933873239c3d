"""`health` with a document: each target must have the copies that are due, however it is configured."""

import itertools
import os
import re
import shutil
import threading
from datetime import UTC, datetime, timedelta

import pytest
import time_machine
import yaml
from pyrage import x25519
from tests.cli.commands.test_verify import flip
from tests.cli.world import DAY, FIRST

HOUR = timedelta(hours=1)
ENCRYPTED = {"encryption": {"recipients": [str(x25519.Identity.generate().to_public())]}}
#: Backups are taken daily at 02:00. The first day is a Sunday.
KINDS = {
    "after every backup": {},
    "scheduled": {"schedule": "0 5 * * *"},
    "with retention": {"retention": {"maxCount": 4}},
    "scheduled, with retention": {"schedule": "0 5 * * *", "retention": {"keepDaily": 4}},
    "encrypted": {"target": ENCRYPTED},
    "fallback": {"fallback": True},
    "copy": {"name": "copy", "schedule": "0 5 * * *"},
    "copy with maxAge": {"name": "copy", "schedule": "0 5 * * *", "maxAge": "4d"},
}


class Site:
    """A primary and a second folder, with a simulated clock that also sets the files' modification times."""

    def __init__(self, world, command, clock):
        self.world, self.command, self.clock = world, command, clock
        self.second, self.name = world.folder / "second", ""
        self.second.mkdir()

    def configure(self, name="second", target=None, **rules):
        self.name = name
        rules["target"] = {"provider": "file", "path": str(self.second), **(target or {})}
        fields = {"copy": rules} if name == "copy" else {"secondaryTargets": [{"name": name, **rules}]}
        self.world.configure(self.world.document(**fields))

    def at(self, day, hours=0.0):
        self.clock.move_to(FIRST + day * DAY + hours * HOUR)

    def back_up(self, day, *, copy_after=None):
        self.at(day)
        self._dated(lambda: self.world.add(day))
        if copy_after is not None:
            self.at(day, copy_after)
            self.copy()

    def copy(self):
        # Retention compares the store's clock with ours, and the disk's clock is not simulated.
        answer = self._dated(lambda: self.command("copy"))
        assert answer.code == 0 or "clock" in answer.error_line

    def _dated(self, work):
        def files():
            return {(file, file.stat().st_mtime_ns) for file in self.world.folder.rglob("*.snap*")}

        before, done = files(), work()
        now = datetime.now(UTC).timestamp()
        for file, _ in files() - before:
            os.utime(file, (now, now))
        return done

    def copy_of(self, day):
        (file,) = (f for f in self.second.rglob(f"{FIRST + day * DAY:%F}*") if f.suffix in {".snap", ".age"})
        return file

    def remove(self, day):
        for file in list(self.second.rglob(f"{FIRST + day * DAY:%F}*")):
            file.unlink()

    def findings(self, *options):
        answer = self.command("health", "-o", "json", *options)
        assert answer.code in {0, 1}, answer.out
        return {
            (finding["code"], finding.get("subject", ""))
            for finding in answer.json["clusters"][0]["findings"]
        }


@pytest.fixture
def site(world, command):
    """A site whose clock starts on the first day."""
    with time_machine.travel(FIRST) as clock:
        yield Site(world, command, clock)


@pytest.fixture(params=KINDS)
def copied(site, request):
    """Five days of backups and copies."""
    site.configure(**KINDS[request.param])
    for day in range(5):
        site.back_up(day, copy_after=3.1 if "schedule" in KINDS[request.param] else 0.1)
    return site


def empty(site):
    """Delete all copies."""
    shutil.rmtree(site.second / "default")


def damage(site):
    """Flip a byte of a copy, and let `verify` record it."""
    flip(site.copy_of(2), -20)
    assert (
        site.command("verify", "--all").code == 6
        or site.command("verify", "--all", "--target-name", "copy").code == 6
    )


@pytest.mark.parametrize(
    "spoil",
    [empty, lambda s: s.remove(2), lambda s: s.copy_of(2).unlink(), damage],
    ids=["emptied", "gap", "lost", "damaged"],
)
def test_a_missing_or_damaged_copy_is_reported_as_overdue_until_copy_runs(copied, spoil):
    """`health` reports the same with the document's maximum age and with --max-age."""
    assert copied.findings() == set()
    spoil(copied)
    assert copied.findings() == copied.findings("--max-age", "26h") == {("CopyOverdue", copied.name)}
    assert copied.findings("--target-name", "primary") == set()
    copied.copy()
    assert copied.findings() == set()


def test_health_reports_a_truncated_copy_as_scrub_failed(copied):
    """The size reveals the damage, so the copy does not have to be read."""
    os.truncate(copied.copy_of(2), copied.copy_of(2).stat().st_size // 2)
    assert copied.findings() == {("ScrubFailed", copied.name)}


def test_a_pending_copy_is_overdue_only_after_a_grace_period(copied):
    """`health` does not report the missing copy 30 minutes after the backup, but does after 4.5 hours."""
    copied.back_up(5)
    copied.at(5, 0.5)
    assert copied.findings("--max-age", "26h") == set()
    copied.at(5, 4.5)
    assert copied.findings("--max-age", "26h") == {("CopyOverdue", copied.name)}


def test_health_reports_missing_weekly_copies_only_an_hour_after_the_copy_run_is_due(site):
    """The run is due with the first backup after its slot, since under cron that backup makes the copy.

    The extra hour is needed because a run copies the newest backup first.
    """
    site.configure(schedule="0 5 * * 0")
    site.back_up(0, copy_after=5)
    for day in range(1, 9):
        site.back_up(day, copy_after=0.1 if day == 8 else None)
        assert site.findings() == set()
        if day < 8:
            site.at(day, 23)
            assert site.findings() == set()
    for day in range(1, 7):
        site.remove(day)
    assert site.findings() == set()
    site.at(8, 1.5)
    assert site.findings() == {("CopyOverdue", "second")}


@pytest.mark.parametrize("kind", ["with retention", "scheduled, with retention", "copy with maxAge"])
def test_backups_outside_a_secondary_targets_retention_are_not_reported_as_missing(site, kind):
    """The primary target keeps seven backups and the secondary four, and `health` has no findings."""
    site.configure(**KINDS[kind])
    for day in range(7):
        site.back_up(day, copy_after=3.1 if day == 6 else None)
    site.at(6, 12)
    assert (len(list(site.second.rglob("*.snap"))), site.findings()) == (4, set())


@pytest.mark.parametrize(
    "rules",
    [
        {"schedule": "0 5 * * 0", "retention": {"maxCount": 1}},
        {"name": "copy", "schedule": "0 5 * * 0", "maxAge": "12h"},
    ],
    ids=str,
)
@pytest.mark.parametrize("primary_keeps_one", [False, True])
def test_stopped_copies_are_reported_even_if_the_target_keeps_very_few_backups(
    site, rules, primary_keeps_one
):
    """`health` reports the weekly copy as overdue two days after the slot that it missed.

    With such limits, each backup has expired or is deleted before its own copy becomes overdue.
    """
    site.configure(**rules)
    site.back_up(0, copy_after=5)
    for day in range(1, 10):
        if primary_keeps_one:
            shutil.rmtree(site.world.target / "default")
        site.back_up(day)
        site.at(day, 2)
        if day != 8:
            assert site.findings() == ({("CopyOverdue", site.name)} if day > 8 else set()), day


def test_health_reports_an_old_backup_lost_from_both_targets_once_for_each_target(site):
    site.configure()
    for day in range(3):
        site.back_up(day, copy_after=0.1)
    site.copy_of(0).unlink()
    next(site.world.target.rglob(f"{FIRST:%F}*.snap")).unlink()
    assert site.findings() == {("ScrubFailed", ""), ("ScrubFailed", "second")}


def test_the_maximum_backup_age_comes_from_the_documents_schedule_or_objective(site, world, command):
    """`health` exits 2 when a daily backup is 25.5 hours old, unless `objectives.maxAge` allows that.

    It also refuses --config together with --kubernetes.
    """
    site.back_up(0)
    site.at(1, 0.5)
    assert command("health").code == 0
    site.at(1, 1.5)
    assert command("health").code == 2
    world.configure(world.document(objectives={"maxAge": "2d"}))
    assert command("health").code == 0
    assert "--config checks the targets, so it cannot be combined" in command("health", "--kubernetes").out


@pytest.mark.parametrize("as_folder", [False, True])
def test_the_cost_of_health_grows_linearly_with_the_number_of_clusters(world, command, as_folder):
    """The cost is measured in function calls."""

    def calls(count):
        place = {"provider": "file", "path": str(world.folder)}
        documents = [
            world.document(f"c{n}", secondaryTargets=[{"name": "b", "target": place}]) for n in range(count)
        ]
        config = world.folder / f"config-{count}"
        config.mkdir()
        for number, some in enumerate([[document] for document in documents] if as_folder else [documents]):
            (config / f"{number}.yaml").write_text(yaml.safe_dump_all(some))
        counter = itertools.count()
        threading.setprofile(lambda _frame, event, _argument: event == "call" and next(counter))
        try:
            assert command("health", "--max-age", "1h", config=config).code == 2
        finally:
            threading.setprofile(None)
        return next(counter)

    calls(1)  # warm up the imports
    assert calls(120) < 4.4 * calls(30)


@pytest.mark.usefixtures("server")
def test_health_reports_a_backup_that_was_not_copied_from_the_fallback_to_other_targets(world, command):
    """Each target that lacks it gets a CopyOverdue finding, which the printed `copy` command clears."""
    places = {name: world.folder / name for name in ("spare", "offsite")}
    for folder in places.values():
        folder.mkdir()
    targets = [
        {"name": name, "fallback": name == "spare", "target": {"provider": "file", "path": str(folder)}}
        for name, folder in places.items()
    ]
    world.configure(world.document(secondaryTargets=targets))
    world.target.rmdir()
    key = command("backup", "-o", "json").json["key"]
    world.target.mkdir()
    with time_machine.travel(datetime.now(UTC) + timedelta(seconds=2)):
        assert (command("backup").code, command("health").code) == (0, 0)
        for folder in (world.target, places["offsite"]):
            for file in list(folder.glob(f"{key}*")):
                file.unlink()
        findings = command("health", "-o", "json").json["clusters"][0]["findings"]
        assert [(finding["code"], finding["subject"]) for finding in findings] == [
            ("CopyOverdue", "offsite"),
            ("CopyOverdue", "primary"),
        ]
        for finding in findings:
            assert command(*re.search(r"bao-backup (copy.*) with", finding["remedy"])[1].split()).code == 0
        assert command("health").code == 0


def test_health_warns_if_the_primary_lost_the_newest_backup_and_the_remedy_restores_it(site):
    """The receipt is gone too, so only the copy shows that the backup existed."""
    site.configure()
    for day in (0, 1):
        site.back_up(day, copy_after=0.1)
    site.at(1, 0.2)
    for file in list(site.world.target.rglob(f"{FIRST + DAY:%F}*")):
        file.unlink()
    answer = site.command("health", "-o", "json", "--max-age", "3d")
    (finding,) = answer.json["clusters"][0]["findings"]
    assert (answer.code, finding["code"]) == (1, "PrimaryTargetFailing")
    assert site.command(*finding["remedy"].rpartition("bao-backup ")[2].split()).code == 0
    assert site.findings("--max-age", "3d") == set()


@pytest.mark.parametrize(("mounted", "code"), [(True, 2), (False, 3)])
def test_health_points_to_the_secondary_target_if_the_primary_is_empty_or_missing(site, mounted, code):
    """The user must not conclude that all backups are gone."""
    site.configure()
    site.back_up(0, copy_after=0.1)
    site.at(0, 0.2)
    shutil.rmtree(site.world.target)
    if mounted:
        site.world.target.mkdir()
    answer = site.command("health")
    assert (answer.code, "read it with --target-name second" in answer.out) == (code, True), answer.out


def test_the_finding_for_a_lost_copy_names_its_target_and_the_remedy_clears_it(site):
    """`health` reports the copy. The original is gone too, so the remedy discards instead of repairing."""
    site.configure()
    for day in (0, 1):
        site.back_up(day, copy_after=0.1)
    for file in list(site.world.target.rglob(f"{FIRST:%F}*")):
        file.unlink()
    site.copy_of(0).unlink()
    (finding,) = site.command("health", "-o", "json").json["clusters"][0]["findings"]
    assert finding["message"].startswith("in the target second, ")
    assert site.command(*finding["remedy"].rpartition("bao-backup ")[2].split(), "--yes").code == 0
    assert site.findings() == set()


@pytest.fixture
def weekly(site):
    """A Thursday on which retention has deleted the originals of Sunday's copies."""
    site.configure(schedule="0 5 * * 0")
    site.back_up(0, copy_after=3.1)
    for day in range(1, 8):
        site.back_up(day, copy_after=3.1 if day == 7 else None)
    for day in range(8, 12):
        site.back_up(day)
    site.at(11, 1)
    site.world.prune(keep=3)
    assert site.findings() == set()
    return site


@pytest.mark.parametrize(
    ("days", "code"), [(None, "CopyOverdue"), (range(8), "CopyOverdue"), (range(1, 8), "ScrubFailed")]
)
def test_emptied_or_truncated_copies_are_reported_after_their_originals_are_pruned(weekly, days, code):
    if days is None:
        empty(weekly)
    for day in days or ():
        times = weekly.copy_of(day).stat()
        os.truncate(weekly.copy_of(day), 100)
        os.utime(weekly.copy_of(day), (times.st_mtime, times.st_mtime))
    assert weekly.findings() == {(code, "second")}
    weekly.copy()
    assert weekly.findings() == set()
