"""The pages in real Chromium: text is escaped, no other resource is loaded, and phones and keyboards work."""

import subprocess
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from demo.fleet import cluster, clusters, deliveries, showing
from tests.harness.chromium import DESKTOP, PHONE, Tab

from bao_backup.core.attestations.predicates import DrilledBackup
from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.documents.status import ObservedSchedule, WaitingSlot
from bao_backup.core.health.finding import Code, build_finding
from bao_backup.core.health.targets import ObservedTarget
from bao_backup.core.report import report
from bao_backup.core.report.audit import build_audit
from bao_backup.core.restore.records import RecordedRestore, RestoreRecord
from bao_backup.core.retention.holds import Hold, HoldKind, Release
from bao_backup.pages.report import format_page
from bao_backup.pages.status import Event

pytestmark = pytest.mark.servers

NOW = datetime.now(UTC)
#: This text closes an attribute, an element and a shell word. It contains markup, template and URL syntax,
#: and is too long for a line.
TEXT = (
    "\"'></title></pre><img src=/x onerror=alert(1)><script>alert(1)</script>{{7*7}}&amp;#?%2f$(x)" + "W" * 80
)
#: Adds a right-to-left override, which would reverse the text that follows.
HOSTILE = f"{TEXT}\u202e"
#: A script that finds the elements whose text has too little contrast for WCAG level AA.
FAINT = """
[...document.querySelectorAll('body *')].filter(e => {
  if (![...e.childNodes].some(n => n.nodeType == 3 && n.data.trim())) return false;
  const light = c => c.match(/[\\d.]+/g).slice(0, 3).map(v => ((v / 255 + .055) / 1.055) ** 2.4)
    .reduce((sum, v, i) => sum + v * [.2126, .7152, .0722][i], .05);
  let back = e;
  while (getComputedStyle(back).backgroundColor == 'rgba(0, 0, 0, 0)') back = back.parentElement;
  const ratio = light(getComputedStyle(e).color) / light(getComputedStyle(back).backgroundColor);
  return Math.max(ratio, 1 / ratio) < 4.5;
}).map(e => e.outerHTML)
"""


def check(tab: Tab, url: str, hostile: int) -> None:
    """Check that the page shows the hostile text `hostile` times, as plain text, and loads nothing else.

    The page must also fit and be legible on a desktop in light mode, and on a phone in dark mode.
    """
    for width, dark, background in ((DESKTOP, False, "rgb(245, 246, 248)"), (PHONE, True, "rgb(17, 21, 28)")):
        tab.open(url, width=width, dark=dark)
        assert tab.texts("body script, img, iframe, link, [onerror], [style]") == []
        assert len(tab.texts("script")) == (0 if url.startswith("file:") else 1)
        (text,) = tab.texts("body")
        assert (text.count(TEXT), text.count("\u202e")) == (hostile, 0)
        assert tab.value("getComputedStyle(document.body).backgroundColor") == background
        assert tab.value("document.documentElement.scrollWidth") == width
        assert (
            tab.value("[...document.querySelectorAll('time')].filter(e => e.getClientRects()[1]).length") == 0
        )
        assert tab.value(FAINT) == []
        assert len(tab.reported("Network.requestWillBeSent")) == 1
        assert tab.reported("Log.entryAdded") == []


def test_the_status_page_shows_hostile_markup_as_plain_text(tab: Tab) -> None:
    """The markup is in a cluster's fields, its events, the manager's findings and the filter.

    The restore command on the cluster's page must quote it for the shell.
    """
    known = cluster(
        "a/b",
        failures=3,
        last_backup_name=HOSTILE,
        last_failure_reason=HOSTILE,
        last_failure_message=HOSTILE,
        last_backup_duration=HOSTILE,
        last_recovery_duration=HOSTILE,
        history=HOSTILE,
        waiting=WaitingSlot(slot=NOW, reason=HOSTILE, message=HOSTILE),
        schedule=ObservedSchedule(expression=HOSTILE, time_zone=HOSTILE, since=NOW),
    )._replace(namespace=HOSTILE, name=HOSTILE)
    with showing([known], [Event(NOW, HOSTILE, HOSTILE, warning=True)]) as (url, health):
        health.report(
            "test", [build_finding(Code.RECEIVER_FAILING, NOW, HOSTILE, remedy=HOSTILE, subject=HOSTILE)]
        )
        check(tab, url, 10)
        link = tab.value("document.querySelector('tbody a').href")
        check(tab, f"{url}?q={link.rpartition('=')[2]}", 10)
        assert tab.value("document.querySelector('input').value").strip() == TEXT
        check(tab, link, 14)  # the three in the command are escaped for the shell
        assert tab.value("document.title").count(TEXT) == 2
        pasted = subprocess.check_output(["bash", "-c", f"printf '%s\\n' {tab.texts('pre')[0]}"], text=True)
        assert pasted.splitlines()[3:] == ["--cluster", f"{HOSTILE}/{HOSTILE}", "--key", HOSTILE]


def test_the_report_page_shows_hostile_markup_from_the_store_as_plain_text(tab: Tab, tmp_path: Path) -> None:
    drill = DrilledBackup(
        time=NOW, passed=True, level=HOSTILE, seconds=1, server_version=HOSTILE, tool=HOSTILE
    )
    checks = (
        report.ReportedCheck(kind=AttestationKind.VERIFIED, time=NOW, passed=False, message=HOSTILE),
        report.ReportedCheck(kind=AttestationKind.DRILLED, time=NOW, signed_by=HOSTILE, drill=drill),
    )
    texts = dict.fromkeys(("key", "sha256", "why", "signed_by", "cluster_id"), HOSTILE)
    backups = (report.ReportedBackup(taken=NOW, size=1, good=True, findings=checks, **texts),)
    since, hold_fields = NOW - timedelta(days=7), dict.fromkeys(("backup", "by", "reason"), HOSTILE)
    made = report.Report(
        location=HOSTILE,
        prefix=HOSTILE,
        since=since,
        until=NOW,
        trusted_keys=(HOSTILE,),
        totals=report.count_totals(backups, since),
        recovery_point=report.recovery_point_from_times([NOW], since, NOW),
        recovery_time=report.measure_recovery_time(backups),
        backups=backups,
        rejected=(report.RejectedAttestation(key=HOSTILE, why=HOSTILE),),
        holds=(Hold(kind=HoldKind.PINNED, **hold_fields),),
        releases=(Release(kind=AttestationKind.UNPINNED, time=NOW, ended=(HOSTILE,), **hold_fields),),
    )
    page = tmp_path / "report.html"
    texts = dict.fromkeys(("document", "backup", "safety_backup", "by", "outcome", "tool"), HOSTILE)
    records = [RecordedRestore(NOW, RestoreRecord(servers=(HOSTILE,), **texts))]
    audit = build_audit({PRIMARY: made}, {PRIMARY: ObservedTarget((), None, (HOSTILE,))}, records, None, NOW)
    page.write_text(format_page(audit), encoding="utf-8")
    check(tab, page.as_uri(), 33)
    tab.value("document.body.style.fontFamily = 'DejaVu Sans'")
    assert (
        tab.value("[...document.querySelectorAll('td')].filter(e => e.scrollWidth > e.clientWidth).length")
        == 0
    )


def test_each_click_on_the_restore_command_selects_it(tab: Tab) -> None:
    with showing([cluster("a/b")]) as (url, _):
        tab.open(f"{url}cluster?namespace=a&name=b")
        for _ in range(2):
            tab.click("pre")
            assert [tab.value("getSelection().toString()").strip()] == tab.texts("pre")


def test_the_keyboard_alone_leads_from_the_fleet_page_to_a_clusters_charts(tab: Tab) -> None:
    """The user filters the fleet and opens a cluster. The focus is visible."""
    with showing(clusters()) as (url, _):
        check(tab, url, 0)
        assert tab.texts("tbody .badge") == ["Critical", "Warning", "Healthy", "Healthy", "Healthy"]
        tab.tab_to("input")
        tab.call("Input.insertText", text="Vault")
        with tab.loading():
            tab.press("Enter")
        assert tab.texts("tbody a") == ["staging/vault", "payments/vault"]
        tab.tab_to("tbody a")
        with tab.loading():
            tab.press("Enter")
        assert tab.texts("h1") == ["staging/vault Critical"]
        assert tab.texts(".legend span") == ["25 done", "4 failed", "2 missed"]
        drawn = "[...document.querySelectorAll('.charts rect')].filter(e => e.getBBox().height > 10).length"
        assert tab.value(drawn) == 2 * 25
        check(tab, tab.value("location.href"), 0)


def test_the_content_security_policy_blocks_an_injected_script(tab: Tab) -> None:
    """The policy is a second line of defence behind the escaping."""
    with showing([]) as (url, _):
        tab.open(url)
        add = "document.body.append(Object.assign(document.createElement('{}'), {{text: 'window.ran = 1'}}))"
        tab.value(add.format("script"))
        assert tab.value("window.ran") is None


def test_an_events_long_reason_stays_on_one_line_on_desktop_and_phone(tab: Tab) -> None:
    event = Event(NOW, "BackupManualTriggerAccepted", "a long message " * 30, warning=True)
    count_lines = """{
      const range = new Range();
      range.selectNodeContents(document.querySelector('.reason'));
      range.getClientRects().length;
    }"""
    with showing([cluster("a/b")], [event]) as (url, _):
        tab.open(url)
        link = tab.value("document.querySelector('tbody a').href")
        for width in (DESKTOP, PHONE):
            tab.open(link, width=width)
            assert tab.value(count_lines) == 1


def test_the_pages_fit_a_phone_and_label_the_slots_values(tab: Tab) -> None:
    """The filter has all its tabs, and no element reaches beyond the screen or is cut off."""
    overflowing = """[...document.querySelectorAll('body :not(.slots *)')].filter(e =>
      e.getBoundingClientRect().right > innerWidth || e.clientWidth && e.scrollWidth > e.clientWidth + 1
    ).map(e => e.outerHTML.slice(0, 80))"""
    labels = """[...document.querySelector('details tbody tr').cells].map(e =>
      getComputedStyle(e, '::before').content)"""
    waiting = cluster("a/new", last_backup_time=None, first_seen=NOW)
    with showing([*clusters(), waiting]) as (url, health):
        health.deliveries = deliveries(health)
        for path in ("", "cluster?namespace=staging&name=vault", "cluster?namespace=payments&name=vault"):
            tab.open(url + path, width=PHONE)
            tab.value("document.querySelector('summary')?.click()")
            assert tab.value(overflowing) == []
        assert tab.value(labels)[1:] == ['"Result"', '"Size"', '"Duration"']
