"""`report`: one report as a table, as JSON, and as an HTML page that an auditor can keep."""

import json
import shutil
from datetime import UTC, datetime, timedelta
from html.parser import HTMLParser

import pytest
from tests.cli.commands.test_verify import flip
from tests.cli.conftest import Command
from tests.cli.world import FIRST, World

from bao_backup.core.attestations.predicates import DrilledBackup
from bao_backup.core.attestations.statement import AttestationKind, encode_attestation
from bao_backup.core.catalog.names import attestation_key, receipt_key

#: Text that anyone with write access to the bucket could put into an attestation.
HOSTILE = "<script>alert('1')</script><img src=//evil.example/x onerror=\"alert(1)\">"
#: A period of this many days includes every backup, whenever the test runs.
ALL_DAYS = (datetime.now(UTC) - FIRST).days + 30


class Page(HTMLParser):
    """The tags, attributes and texts of a page. Every tag must be closed."""

    def __init__(self, html: str) -> None:
        super().__init__()
        self.tags: set[str] = set()
        self.attributes: set[str] = set()
        self.texts: list[str] = []
        self._open: list[str] = []
        self.feed(html)
        self.close()
        assert self._open == []

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.tags.add(tag)
        self.attributes |= {name for name, _ in attrs}
        if tag != "meta":
            self._open.append(tag)

    def handle_endtag(self, tag: str) -> None:
        assert self._open.pop() == tag

    def handle_data(self, data: str) -> None:
        self.texts.append(data.strip())


def add_drill(world: World, key: str, *, passed: bool = True, text: str = "") -> None:
    """Store the attestation of a drill of the backup, dated an hour ago."""
    receipt = json.loads((world.target / receipt_key(key)).read_bytes())
    time = datetime.now(UTC) - timedelta(hours=1)
    drill = DrilledBackup(
        time=time,
        passed=passed,
        level="Answered",
        seconds=15.2,
        server_version=text or "2.7.2",
        message=text,
        tool="test",
    )
    name = attestation_key(key, AttestationKind.DRILLED, time)
    body = encode_attestation(AttestationKind.DRILLED, key, receipt["sha256"], drill)
    (world.target / name).write_bytes(body)


@pytest.fixture
def since(world: World) -> str:
    """The date before three stored backups, from days 0, 1 and 3. The first was drilled."""
    add_drill(world, world.add(0))
    world.add(1)
    world.add(3)
    return f"{FIRST - timedelta(days=1):%Y-%m-%d}"


def test_the_table_report_has_the_verdict_a_summary_and_a_row_for_each_backup(
    command: Command, since: str
) -> None:
    answer = command("report", "--since", since)
    assert answer.code == 0
    verdict, missed, head, table = answer.out.split("\n\n")
    assert ("BackupOverdue" in verdict, "2020-11-03" in missed) == (True, True)
    facts = {line[:12].strip(): line[12:].strip() for line in head.splitlines()}
    assert facts["taken"] == "3 backups, 3 of them good"
    assert facts["drilled"] == "1 backup"
    assert facts["RTO"].startswith("15s, in the drill at ")
    assert facts["signatures"] == "not checked: no trusted key was given"
    rows = table.splitlines()
    assert len(rows) == 4
    assert "Answered in 15s" in rows[-1]


def test_the_json_report_has_totals_and_the_recovery_point_and_time_in_seconds(
    command: Command, since: str
) -> None:
    """The longest gap here is the one between the last backup and now."""
    report = command("report", "--since", since, "--output", "json").json
    assert report["totals"] == {
        "taken": 3,
        "good": 3,
        "verified": 0,
        "opened": 0,
        "drilled": 1,
        "failed": 0,
    }
    point = report["recoveryPoint"]
    assert (point["start"], point["end"]) == ("2020-11-04T02:00:00Z", report["until"])
    assert point["seconds"] == point["sinceLastSeconds"] > 2 * 86_400
    assert report["recoveryTime"]["seconds"] == 15.2


def test_the_html_report_has_no_scripts_or_links_and_escapes_text_from_the_store(
    command: Command, world: World, since: str
) -> None:
    add_drill(world, world.add(4), passed=False, text=HOSTILE)
    answer = command("report", "--since", since, "--output", "html")
    assert "<th>failed</th>" in answer.out  # a heading, which is not styled as a failure
    assert answer.code == 0
    page = Page(answer.out)
    assert page.tags.isdisjoint({"script", "img", "link", "a", "iframe"})
    of_text = {"lang", "charset", "http-equiv", "content", "name", "class", "scope", "colspan", "data-name"}
    of_drawings = {"role", "aria-label", "x", "y", "x1", "x2", "y1", "y2", "cx", "cy", "r", "width", "height"}
    assert page.attributes <= of_text | of_drawings
    assert HOSTILE in page.texts
    assert "Backups of default/prod" in page.texts
    assert "1 check" in page.texts


def test_for_an_empty_store_each_report_format_shows_that_nothing_was_measured(command: Command) -> None:
    assert "not measured: there is no good backup" in command("report").out
    assert command("report", "--output", "json").json["recoveryPoint"] is None
    assert "not measured: no drill passed" in Page(command("report", "--output", "html").out).texts


def test_report_with_a_since_date_in_the_future_exits_1(command: Command) -> None:
    answer = command("report", "--since", "2999-01-01")
    assert (answer.code, answer.out) == (1, "")
    assert "expected a time in the past" in answer.error_line


@pytest.mark.parametrize(
    ("objectives", "days", "verdict"),
    [
        ({}, ALL_DAYS, "1 of 1 objective missed"),  # derived from the schedule
        ({"maxAge": f"{ALL_DAYS}d", "maxDrillAge": "2h"}, ALL_DAYS, "All objectives are currently met"),
        ({"maxAge": f"{ALL_DAYS}d", "maxDrillAge": "30m"}, ALL_DAYS, "1 of 2 objectives missed"),
        ({"maxAge": f"{ALL_DAYS}d", "maxVerifyAge": "8d"}, 9, "1 of 2 objectives missed"),
        (
            {"maxAge": f"{ALL_DAYS}d", "maxVerifyAge": "8d"},
            7,
            "The report period is too short to assess every objective",
        ),
    ],
    ids=["backup overdue", "all met", "drill overdue", "verification overdue", "period too short"],
)
@pytest.mark.usefixtures("since")
def test_the_html_report_starts_with_a_verdict_on_the_documents_objectives(
    command: Command, world: World, objectives, days: int, verdict: str
) -> None:
    """The verdict precedes the objectives and the timeline. The store's last drill is an hour old."""
    world.configure(world.document(objectives=objectives))
    texts = Page(command("report", "--since", f"{days}d", "--output", "html").out).texts
    assert texts.index(verdict) < texts.index("Objectives") < texts.index("Timeline")


def test_a_failed_drill_makes_the_verdict_a_warning_although_the_objectives_are_met(
    command: Command, world: World, since: str
) -> None:
    """This is the verdict at the top of the HTML report, which also counts the failed check."""
    world.configure(world.document(objectives={"maxAge": f"{ALL_DAYS}d"}))
    add_drill(world, world.add(4), passed=False)
    page = command("report", "--since", since, "--output", "html").out
    assert 'class="verdict warning"' in page
    assert "1 check failed." in page


@pytest.mark.parametrize("period", ["2020-10-01", "1h"])
@pytest.mark.parametrize(
    ("fault", "removal"), [("lost", "prune"), ("lost", "discard"), ("damaged", "discard")]
)
def test_each_report_format_shows_a_bad_backup_before_and_after_its_deletion(
    command: Command, world: World, fault, removal, period
) -> None:
    """This holds even if the backup was taken before the report's period."""
    world.configure(world.document(retention={"maxCount": 1}))
    key, *_ = (world.add(day) for day in range(3))
    if fault == "lost":
        (world.target / key).unlink()
    else:
        flip(world.target / key, -20)
        assert command("verify", key).code == 6

    def assert_shown(field: str) -> None:
        report = ("report", "--since", period, "--output")
        (bad,) = (backup for backup in command(*report, "json").json[field] if not backup["good"])
        assert bad["key"] == key
        assert any(key in line and bad["why"] in line for line in command(*report, "table").out.splitlines())
        page = "".join(Page(command(*report, "html").out).texts)
        assert bad["why"] in page.partition(key)[2]

    assert_shown("backups")
    assert command(*(["prune"] if removal == "prune" else ["discard", key, "--yes"])).code == 0
    assert_shown("deleted")


@pytest.mark.parametrize(("fate", "met"), [("pruned", 3), ("damaged", 1), ("discarded", 1), ("lost", 1)])
def test_the_checks_of_a_backup_meet_the_objectives_unless_it_later_proved_damaged(
    command: Command, world: World, since: str, fate: str, met: int
) -> None:
    """The objective for the backup's age is met throughout. A table names each backup that is counted."""
    objectives = {"maxAge": f"{ALL_DAYS}d", "maxVerifyAge": "1d", "maxDrillAge": "1d"}
    world.configure(world.document(objectives=objectives, retention={"maxCount": 1}))
    keys = [backup["key"] for backup in command("report", "--since", since, "-o", "json").json["backups"]]
    drilled = keys[-1]
    assert command("verify", drilled).code == 0
    if fate == "pruned":
        assert command("prune").code == 0
    elif fate == "lost":
        (world.target / drilled).unlink()
    else:
        flip(world.target / drilled, -20)
        assert command("verify", drilled).code == 6
    if fate in {"discarded", "lost"}:
        assert command("discard", drilled, "--yes").code == 0
    assert (world.target / drilled).exists() == (fate == "damaged")
    texts = Page(command("report", "--since", since, "--output", "html").out).texts
    assert texts.count("Met") == met
    assert all(key in "".join(texts) for key in keys)


def test_the_objective_of_a_schedule_is_shown_as_that_schedule(command: Command, since: str) -> None:
    assert "0 2 * * *" in Page(command("report", "--since", since, "--output", "html").out).texts


@pytest.mark.parametrize(
    ("fate", "scheduled", "state"),
    [
        ("intact", False, "healthy"),
        ("all damaged", False, "warning"),
        ("all lost", True, "warning"),
        ("one damaged", False, "warning"),
        ("behind", False, "warning"),
        ("unreadable", False, "warning"),
        ("empty", False, "warning"),
        ("empty", True, "healthy"),
    ],
)
def test_the_verdict_is_green_only_if_a_secondary_target_has_the_copies_that_are_due(
    command: Command, world: World, fate: str, scheduled: bool, state: str
) -> None:
    """The backups are two and three days old."""
    offsite = World(world.folder / "offsite")
    offsite.target.mkdir(parents=True)
    secondary = {"name": "offsite", "target": {"provider": "file", "path": str(offsite.target)}}
    if scheduled:  # its first slot after the backups is still to come
        secondary["schedule"] = f"0 3 1 {(datetime.now(UTC).month + 5) % 12 + 1} *"
    world.configure(world.document(objectives={"maxAge": "5d"}, secondaryTargets=[secondary]))
    today = (datetime.now(UTC) - FIRST).days
    keys = [world.add(today - 3), world.add(today - 2)]
    if fate != "empty":
        assert command("copy").code == 0
    for key in keys if fate.startswith("all") else keys[:1]:
        if fate.endswith("damaged"):
            flip(offsite.target / key, -20)
            assert command("verify", key, "--target-name", "offsite").code == 6
        elif fate == "all lost":
            (offsite.target / key).unlink()
        elif fate == "behind":
            for file in offsite.target.glob(f"{key}*"):
                file.unlink()
        elif fate == "unreadable":
            shutil.rmtree(offsite.target)
    verdict = (
        command("report", "--output", "html").out.partition('class="verdict ')[2].partition("</section>")[0]
    )
    assert (verdict.partition('"')[0], "offsite" in verdict) == (state, state != "healthy")


@pytest.mark.parametrize("name", ["offsite", "copy"])
def test_a_truncated_copy_counts_in_every_format_although_its_original_is_pruned(command, world, name):
    """`health` reads only the newest copy's receipt. The document has both kinds of secondary target."""
    targets = {each: world.folder / each for each in ("offsite", "copy")}
    places = {each: {"provider": "file", "path": str(folder)} for each, folder in targets.items()}
    world.configure(
        world.document(
            objectives={"maxAge": "5d"},
            secondaryTargets=[{"name": "offsite", "target": places["offsite"]}],
            copy={"schedule": "@daily", "target": places["copy"]},
        )
    )
    today = (datetime.now(UTC) - FIRST).days
    older, _ = world.add(today - 3), world.add(today - 2)
    for each, folder in targets.items():
        shutil.copytree(
            world.target, folder, ignore=None if each == name else shutil.ignore_patterns(f"{older[13:]}*")
        )
    assert command("prune", "--target-name", "primary", "--max-count", "1").code == 0
    assert command("report", "-o", "json").json["verdict"]["state"] == "healthy"
    (targets[name] / older).write_bytes(b"cut")
    assert command("health").code == 0
    assert list(command("report", "-o", "json").json["secondaryTargets"]) == ["offsite", "copy"]
    for output in ("table", "json", "html"):
        assert f"1 backup in the target {name} is not good." in command("report", "-o", output).out


def test_the_report_on_copies_alone_lists_no_missed_slots(command, world, since):
    """A secondary target may keep fewer backups than were taken."""
    folder = world.folder / "offsite"
    shutil.copytree(world.target, folder)
    offsite = {"name": "offsite", "target": {"provider": "file", "path": str(folder)}}
    world.configure(world.document(secondaryTargets=[offsite]))
    report = ("report", "--since", since, "-o", "json", "--target-name")
    assert command(*report, "offsite").json["missedSlots"] is None
    assert command(*report, "primary").json["missedSlots"][0]["first"] == "2020-11-03T02:00:00Z"
