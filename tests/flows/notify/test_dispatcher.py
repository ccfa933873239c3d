"""The notifications that a manager sends in each round, including crashes between any two steps."""

import json
from datetime import UTC, datetime, timedelta

import pytest
from tests.core.reconcile.backup.world import World

from bao_backup.core.documents.status import BackupStatus
from bao_backup.core.errors.configuration import ConfigurationError, NotificationError
from bao_backup.core.health.finding import Code, build_finding, failure_finding
from bao_backup.core.health.fleet import ClusterHealth, Fleet
from bao_backup.core.health.manager import file_findings
from bao_backup.core.notify.receivers import Role
from bao_backup.flows.notify.dispatcher import Dispatcher
from bao_backup.flows.notify.saved_ledger import MemoryLedgerStore

START = datetime(2026, 11, 22, tzinfo=UTC)
DOCUMENT, BACKED_UP = World().document, BackupStatus(last_backup_time=START)
WARNING, CRITICAL = (
    build_finding(Code.BACKUP_FAILING, START, "no store", critical=each) for each in (False, True)
)


class Crash(BaseException):
    """Simulates the death of the process."""


class Inbox(list):
    """A notifier that records its messages."""

    down = False

    def __init__(self, name=""):
        self.role = Role("ping", "backup") if name == "ping" else Role("webhook")

    def send(self, message):
        if self.down:
            raise NotificationError("notify", "connection refused")
        self.append(message)

    def states(self):
        """Return the state of each notice received so far."""
        return [each.state for message in self for each in message.notices]


class Scene(MemoryLedgerStore):
    """A manager with its clock, its store and its receivers."""

    def __init__(self, *names):
        super().__init__()
        self.seconds, self.saves, self.crash, self.broken = 0.0, 0, None, False
        self.inboxes = {name: Inbox(name) for name in names}
        self.own = []
        self.restart()

    def monotonic(self):
        return self.seconds

    def save(self, content):
        if self.broken:
            raise ConfigurationError("write", "no space left")
        self.saves += 1
        if self.crash == ("before", self.saves):
            raise Crash
        super().save(content)
        if self.crash == ("after", self.saves):
            raise Crash

    def restart(self):
        """Simulate a new process."""
        self.dispatcher = Dispatcher(self, "a test", self, lambda *_: None)

    def run(self, clusters, *, after=1.0, notify=(), alive=True):
        """Run two rounds with these findings per cluster: one sends, and the next records the delivery."""
        self.seconds += after
        health = tuple(
            ClusterHealth("ns", name, name, BACKED_UP, findings, None, lambda: DOCUMENT, notify)
            for name, findings in clusters.items()
        )
        for _ in range(2):
            fleet = Fleet(START + timedelta(seconds=self.seconds), health, tuple(self.own))
            self.own = self.dispatcher.step(fleet, self.inboxes, alive=alive)
            self.dispatcher.wait(30)


def test_a_finding_is_notified_when_it_fires_escalates_lasts_four_hours_and_resolves():
    """While nothing changes, nothing is sent or saved, even after a restart."""
    scene = Scene("ops")
    inbox = scene.inboxes["ops"]
    scene.run({"a": ()})
    assert (inbox, scene.saves) == ([], 0)
    scene.run({"a": (WARNING,), "b": (WARNING,)})
    scene.run({"a": (CRITICAL,)})
    saves = scene.saves
    scene.restart()
    scene.run({"a": (CRITICAL,)}, after=3 * 3600)
    assert scene.saves == saves
    scene.run({"a": (CRITICAL,)}, after=3600)
    scene.run({"a": ()})
    assert inbox.states() == ["firing", "firing", "firing", "removed", "reminder", "resolved"]
    assert [each.open_count for each in inbox] == [2, 1, 1, 0]
    assert len({each.id for each in inbox}) == 4


def damaged(name, more=""):
    """Return the finding of a scrub that found this backup corrupt."""
    message = f"ns/a/2026-11-2{name}T02-00-00Z-0123abcd.snap: it is corrupt{more}"
    return failure_finding(Code.SCRUB_FAILED, START, "scrub", "ArchiveCorrupt", message)


def failing(reason, count=1):
    """Return a finding that `count` backups have failed for `reason`."""
    return build_finding(Code.BACKUP_FAILING, START, f"{count} failed", reason=reason)


def unreadable(*files):
    """Return the finding that these files cannot be read."""
    return file_findings([f"read {each}: line {len(files)}: no YAML" for each in files], START)[0]


@pytest.mark.parametrize(
    ("first", "same", "worse"),
    [
        (failing("NoLeader"), failing("NoLeader", 2), failing("StorageFull", 2)),
        (damaged(1), damaged(1, " again"), damaged(2)),
        (damaged(1), damaged(1, " again"), damaged(1, "; 1 more failed")),
        (unreadable("a", "b"), unreadable("a"), unreadable("a", "c")),
    ],
    ids=["another reason", "another backup", "more backups", "another file"],
)
def test_an_open_finding_is_notified_again_once_for_new_facts_but_not_for_new_wording(first, same, worse):
    """New facts are another failure reason, further damaged backups, or another unreadable file.

    Nothing is sent for a higher count of failed runs, fewer unreadable files, or facts that were already
    notified.
    """
    scene, counts = Scene("ops"), []
    for finding in (first, same, worse, first, worse):
        scene.restart()
        scene.run({"a": (finding,)})
        counts.append(len(scene.inboxes["ops"]))
    assert counts == [1, 1, 2, 2, 2]


def test_a_misconfigured_receiver_counts_as_repaired_only_after_a_successful_delivery():
    """No other message is pending for it, so it first receives the resolution of its own finding."""
    scene = Scene("default", "pager")
    pager, scene.inboxes["pager"] = scene.inboxes["pager"], ConfigurationError("read", "no URL")
    scene.run({"a": ()}, after=100)
    scene.inboxes["pager"], pager.down = pager, True
    scene.run({"a": ()}, after=100)
    assert scene.inboxes["default"].states() == ["firing"]
    pager.down = False
    for _ in range(2):
        scene.run({"a": ()}, after=100)
    assert (pager.states(), scene.inboxes["default"].states()) == (["resolved"], ["firing", "resolved"])
    assert [bool(each.error) for each in scene.dispatcher.deliveries if each.receiver == "pager"] == [
        True,
        False,
    ]


@pytest.mark.parametrize("crash", [(when, count) for when in ("before", "after") for count in (1, 2, 3, 4)])
@pytest.mark.parametrize("then", [(), (CRITICAL,)], ids=["healthy", "failing"])
def test_after_a_crash_around_a_ledger_write_the_last_notice_matches_the_current_state(crash, then):
    """The ledger records which notifications the manager has sent.

    The finding may have resolved, or fired again, while the manager was down. If it resolved after a crash
    before the first write, nothing is sent.
    """
    scene = Scene("ops")
    scene.crash = crash
    with pytest.raises(Crash):  # noqa: PT012 - either round may crash
        scene.run({"a": (CRITICAL,)})
        scene.run({"a": ()})
    scene.restart()
    scene.run({"a": then})
    nothing_happened = crash == ("before", 1) and not then
    assert scene.inboxes["ops"].states()[-1:] == (
        [] if nothing_happened else ["firing" if then else "resolved"]
    )


def test_a_thousand_clusters_failing_within_an_hour_cause_at_most_15_messages():
    """Each cluster is counted once, and a finding of another kind is not delayed."""
    scene = Scene("ops")
    inbox = scene.inboxes["ops"]
    for count in (*range(1, 20), *range(25, 1001, 25)):
        failing = {str(number): (WARNING,) for number in range(count)}
        scene.run(failing, after=1 if count < 20 else 90)
    scene.run(failing | {"z": (build_finding(Code.BACKUP_OVERDUE, START, "none"),)})
    assert len(inbox) <= 15
    assert len(inbox.states()) == 1001
    largest = max(inbox, key=lambda each: len(each.notices))
    data = json.loads(largest.to_json())["data"]
    assert len(data["findings"]) + data["omitted"] == sum(each["count"] for each in data["counts"]) > 100
    assert len(largest.text) < 2000


def test_a_dead_receiver_is_reported_to_the_others_and_gets_an_all_clear_on_recovery():
    """Receivers other than the default one are notified, too."""
    scene = Scene("default", "pager")
    dead, other = scene.inboxes.values()
    dead.down = True
    for _ in range(3):
        scene.run({"a": (WARNING,)}, after=100)
    assert [(each.code, each.subject) for each in other[0].notices] == [("ReceiverFailing", "default")]
    scene.run({"a": ()}, after=100)
    dead.down = False
    for _ in range(2):
        scene.run({"a": ()}, after=300)
    assert (dead.states(), other.states(), scene.own) == (["resolved"], ["firing", "resolved"], [])


@pytest.mark.parametrize(
    ("notify", "notified", "unknown"),
    [((), ["default"], []), (("team",), ["team"], []), (("taem", "ping"), ["default"], ["ping", "taem"])],
)
def test_findings_go_to_the_named_receiver_or_to_the_default_if_the_name_is_unknown(
    notify, notified, unknown
):
    """A mistyped name must not silence the notifications. It is also reported as a finding."""
    scene = Scene("default", "team")
    scene.run({"a": (WARNING,)}, notify=notify)
    assert [name for name, inbox in scene.inboxes.items() if inbox] == notified
    assert [each.subject for each in scene.own if each.code is Code.RECEIVER_UNKNOWN] == unknown


@pytest.mark.parametrize("broken", [True, False], ids=["unwritable", "damaged"])
def test_notifications_are_sent_even_if_the_ledger_is_damaged_or_unwritable(broken):
    """An unwritable ledger is also reported as a finding."""
    scene = Scene("ops")
    scene.save(b'{"notifications": 1, "entr')
    scene.broken = broken
    scene.run({"a": (CRITICAL,)})
    assert scene.inboxes["ops"][0].notices[0].code == "BackupFailing"
    assert [each.subject for each in scene.own] == ["(ledger)"] * broken


def test_a_finding_from_a_format_1_ledger_is_notified_as_resolved_once_it_has_ended():
    scene = Scene("ops")
    entry = {"severity": "warning", "since": "2026-11-22T00:00:00Z", "told": "2026-11-22T00:00:00Z"}
    scene.save(
        json.dumps({"notifications": 1, "entries": [[["ns/a", "Suspended", ""], "ops", entry]]}).encode()
    )
    scene.run({"a": ()})
    assert scene.inboxes["ops"].states() == ["resolved"]


def test_the_ping_fails_on_a_critical_finding_and_stops_when_the_loop_is_stuck():
    """The manager pings a dead man's switch, and a mere warning still pings success.

    Pings do not write the ledger of sent notifications.
    """
    scene = Scene("ping")
    scene.run({"a": (WARNING,)})
    for _ in range(3):
        scene.run({"a": ()}, after=30)
    scene.run({"a": (CRITICAL,)})
    scene.run({"a": ()}, after=600, alive=False)
    assert [each.kind for each in scene.inboxes["ping"]] == ["start", "success", "success", "failure"]
    assert scene.saves == 0


@pytest.mark.parametrize(("period", "count"), [("daily", 8), ("weekly", 1)])
def test_a_summary_is_sent_once_per_period_despite_restarts_and_receiver_downtime(period, count):
    """A receiver that was down gets its summary late. Receivers without the setting get none."""
    scene = Scene("ops", "other")
    inbox = scene.inboxes["ops"]
    inbox.role = Role("webhook", summary=period)
    for hour in range(0, 8 * 24, 4):
        inbox.down = hour in {28, 32}
        scene.restart()
        scene.run({"a": (WARNING,), "b": ()}, after=4 * 3600 if hour else 1)
    summaries = [each for each in inbox if each.kind == "summary"]
    assert len({each.id for each in summaries}) == len(summaries) == count
    assert "summary" not in {each.kind for each in scene.inboxes["other"]}
    assert "of 2 clusters: 2 backed up, 0 verified, 0 drilled." in summaries[0].text
    assert f"{2 if period == 'weekly' else 0} backed up" in summaries[-1].text
    data = json.loads(summaries[0].to_json())["data"]
    assert [each["cluster"] for each in data["summary"]["clusters"]] == ["ns/a", "ns/b"]
    assert [(each["cluster"], each["code"]) for each in data["findings"]] == [("ns/a", "BackupFailing")]
