"""A seeded year with real snapshots of a busy server: no false or missed alarm, and an accurate report."""

from itertools import pairwise

import pytest
from tests.core.reconcile.backup.world import DAY, HOUR, MIDNIGHT
from tests.flows.drill.memory_server import MemoryDrillServer
from tests.harness.openbao.server_program import OPENBAO
from tests.year.simulation import Year

from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.errors.drill import DrillFailedError
from bao_backup.executor.discard import DiscardRequest, discard_backups
from bao_backup.executor.tasks import drill
from bao_backup.flows.retention.release import release_hold
from bao_backup.flows.verify.verify import VerifyFlow

pytestmark = pytest.mark.servers

#: The manager's finding for each objective of the report.
OVERDUE = {"good backup": "BackupOverdue", "verification": "ScrubOverdue", "drill": "DrillOverdue"}


class DrillServers:
    """Creates in-memory drill servers, which take a seeded random time to load a backup."""

    def __init__(self, year):
        self._year = year
        self.seconds = []
        #: Whether each of the next servers fails.
        self.failing = []

    def __call__(self, _binary, backup):
        fails = self.failing.pop(0) if self.failing else False
        server = MemoryDrillServer({"load": lambda: self._load(fails=fails)}, program=backup)
        return server, server

    def _load(self, *, fails):
        if fails:
            raise DrillFailedError("load the backup", "the server ended")
        self.seconds.append(self._year.rng.randrange(5, 500))
        self._year.pass_(self.seconds[-1])


@pytest.fixture
def begin(busy_of, tmp_path, monkeypatch):
    """A function that starts a simulated year, given a seed and a retention policy."""

    def begin(seed, **retention):
        busy = busy_of(OPENBAO)
        year = Year(
            tmp_path, seed, [each.read_bytes() for each in (busy.quiet, busy.busy, busy.expired)], retention
        )
        year.servers, year.lost = DrillServers(year), busy.lost.read_bytes()
        monkeypatch.setattr(drill, "open_drill_server", year.servers)
        return year

    return begin


def assert_agreement(year):
    """Assert that the report misses exactly the objectives that the manager finds overdue."""
    rows = year.verdict(year.report(40)).objectives
    missed = {OVERDUE[each.subject] for each in rows if each.state in {"warning", "critical"}}
    assert missed == year.findings.keys() & OVERDUE.values()


def assert_true_report(year):
    """Assert that the year's report matches the simulation's own record, and return the report."""
    report = year.report(370)
    known = (*report.backups, *report.deleted)
    assert {each.key: each.taken for each in known} == year.taken
    assert (report.totals.taken, report.totals.good) == (len(year.taken), len(year.taken) - len(year.bad))
    assert {each.key for each in known if not each.good} == year.bad
    assert {each.key for each in report.backups} == {each.key for each in year.selected.backups()}
    start, end = max(pairwise(sorted(year.taken.values())), key=lambda gap: gap[1] - gap[0])
    point = report.recovery_point
    assert (point.start, point.end, point.unknown, report.rejected) == (start, end, (), ())
    drills = [(backup.key, each.time, each.passed) for backup, each in report.checks if each.drill]
    assert sorted(drills) == sorted(year.drills)
    read = {backup.key for backup, each in report.checks if each.kind == "verified" and each.passed}
    assert read == year.verified
    return report


def test_a_year_without_faults_raises_no_finding_and_has_an_accurate_report(begin):
    """The retention is so short that each scrub reads only the newest backup."""
    year = begin(1, maxCount=5)
    for day in (3, 45, 200, 365):
        year.until(day)
        assert_agreement(year)
    assert (year.episodes, year.findings, year.warnings) == ([], {}, [])
    assert [event for event in year.world.events if event.warning] == []
    report = assert_true_report(year)
    assert (len(report.backups), report.totals.taken, report.totals.drilled) == (5, 365, 12)
    assert (report.totals.failed, report.recovery_time.seconds) == (0, max(year.servers.seconds))
    assert year.verdict(report).state == "healthy"
    readings = sorted(each.time for _, each in report.checks if each.kind == "verified")
    assert max(later - earlier for earlier, later in pairwise(readings)) < 8 * DAY
    assert len(readings) == report.totals.verified == 365, "each backup is read once"


def outage(year, day):
    """Make the server refuse logins for 23 days, and return the expected findings."""
    year.until(day)
    year.server.accepts_login = False
    year.until(day + 23)
    assert_agreement(year)
    year.server.accepts_login = True
    return [("BackupFailing", day, day + 23), ("BackupOverdue", day, day + 23)]


def rot(year, day):
    """Corrupt one byte of the oldest backup, and return the expected finding.

    The day after a scrub detects the damage, a user restores the object from a copy.
    """
    year.until(day)
    key = year.selected.backups()[-1].key
    whole = b"".join(year.store.get(key))
    year.store.put(key, iter([whole[:2000] + bytes([whole[2000] ^ 1]) + whole[2001:]]))
    found = next(each for each in range(day, day + 31) if year.until(each + 1) or year.findings)
    year.store.put(key, iter([whole]))
    VerifyFlow("default", "prod", year.store, year.context, year.selected.signing_key).verify(
        key, damaged=True
    )
    return [("ScrubFailed", found, found + 1)]


def failed_drill(year, day):
    """Make next month's drill fail, and return the expected finding.

    That night, a user discards the backup and drills another one.
    """
    first = next(each for each in range(day, day + 32) if (MIDNIGHT + each * DAY).day == 1)
    year.until(first)
    # The two passing servers show that an empty snapshot loads. `discard` repeats the drill.
    year.servers.failing = [True, False, False, True] * 2
    year.until(first + 1)
    key = year.drills[-1][0]

    def order_of(source):
        return drill.DrillRequest(lambda _: source, year.selected)

    request = DiscardRequest([year.selected], [key], by="bo", reason="bad", drill_request_for=order_of)
    assert discard_backups(request, year.context, lambda _: None).errors == []
    year.drills.append((key, year.now(), False))
    year.bad.add(key)
    assert year.drill(year.selected.find("latest").key).succeeded
    # The next backup notices this drill, and the manager then repeats its own.
    return [("DrillFailed", first, first + 1)]


def loss(year, day):
    """Disable an engine, accept the loss two days later, and return the expected finding."""
    year.until(day)
    year.snapshots = [year.lost]
    year.until(day + 2)
    (marked,) = (each for each in year.selected.backups() if each.shrunk)
    signing_key = year.selected.signing_key
    release_hold(
        year.store,
        marked,
        AttestationKind.ACCEPTED,
        by="al",
        reason="meant",
        now=year.now(),
        signing_key=signing_key,
    )
    return [("InventoryDropped", day, day + 2)]


def test_a_year_with_four_faults_raises_exactly_their_findings_on_the_right_days(begin):
    """The simulated faults are a login outage, a corrupt backup, a failed drill and a data loss.

    Each finding lasts from the day on which the fault can be detected to the day of its repair.
    """
    year = begin(2, keepDaily=7, keepWeekly=4, keepMonthly=12)
    faults = [outage, rot, failed_drill]
    year.rng.shuffle(faults)
    planted = []
    for number, fault in enumerate([*faults, loss]):
        planted += fault(year, 40 + 80 * number + year.rng.randrange(10))
    year.until(365)
    seen = [(code, (start - MIDNIGHT) // DAY, (end - MIDNIGHT) // DAY) for code, start, end in year.episodes]
    assert (sorted(seen), year.findings) == (sorted(planted), {})
    assert_agreement(year)
    report = assert_true_report(year)
    assert abs(report.recovery_point.seconds - (24 * DAY).total_seconds()) < (2 * HOUR).total_seconds()
    assert sorted(each.kind for _, each in report.checks if not each.passed) == [
        "drilled",
        "drilled",
        "verified",
    ]
    assert [(each.kind, each.by) for each in report.releases] == [("accepted", "al"), ("discarded", "bo")]
