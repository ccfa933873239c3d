"""The content of the status page, and who may see it."""

import html
import re
import shlex
import subprocess
from datetime import UTC, datetime, timedelta

import pytest
from demo.fleet import cluster, clusters, showing
from msgspec.structs import replace
from tests.harness import client
from tests.managers.conftest import server, site  # noqa: F401 - fixtures
from tests.managers.serving import command, run_command, serving

from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.documents.maintenance import DrillServer, RestoreTestSpec
from bao_backup.core.documents.status import (
    TARGET_LISTED,
    Condition,
    MaintenanceStatus,
    TargetStatus,
    WaitingSlot,
)
from bao_backup.core.documents.target import SecretName
from bao_backup.core.health.finding import Code, build_finding
from bao_backup.core.health.fleet import Delivery
from bao_backup.managers.http import Request, is_loopback
from bao_backup.managers.status_page import MAX_SHOWN_EVENTS, EventRecordingLog, StatusPage
from bao_backup.pages.status import ROWS_PER_PAGE

NOW = datetime.now(UTC)


def get(url: str, status: int = 200, **headers: str) -> str:
    """Fetch a page, check its HTTP status, and return its text."""
    answer = client.request("GET", url, headers=headers)
    assert answer.status == status, answer.body[-800:]
    return answer.body.decode()


def names(page: str) -> list[str]:
    """Return the names of the clusters on a fleet page."""
    return re.findall(r'<th scope="row"><a [^>]*>([^<]*)', page)


def test_the_fleet_page_sorts_the_worst_cluster_first_and_filters_and_paginates() -> None:
    """The headline counts the critical cluster even if a filter or the page number hides its row."""
    good = cluster("a/b")
    known = [good._replace(name=f"{number:03}") for number in range(ROWS_PER_PAGE + 5)] + [
        cluster("z/z", failures=3)
    ]
    with showing(known) as (url, _):
        first, second = names(get(url)), names(get(f"{url}?page=2"))
        assert first + second == ["z/z", *(f"a/{number:03}" for number in range(ROWS_PER_PAGE + 5))]
        assert len(first) == ROWS_PER_PAGE
        for query, expected in {
            "state=critical": ["z/z"],
            "q=overdue+Z": ["z/z"],
            "q=are+SEALED": ["z/z"],
            "q=a/104&state=healthy": ["a/104"],
            "state=warning": [],
            "page=99": second,
            "page=-1&state=%ff&q=": first,
            f"page={'9' * 5000}": first,
        }.items():
            page = get(f"{url}?{query}")
            assert names(page) == expected, query
            assert "1 of 106 clusters is critical" in page
        assert "No such cluster" in get(f"{url}cluster?namespace=z&name=y", 404)


def test_the_headline_reports_both_manager_problems_and_critical_clusters() -> None:
    """The fleet page, a cluster's page and the 404 page all refresh automatically."""
    with showing([*clusters(), cluster("z/z", failures=3)]) as (url, health):
        removed = build_finding(Code.DOCUMENT_REMOVED, NOW, "it is gone", subject="old/bao")
        health.report("test", [build_finding(Code.DOCUMENTS_UNREADABLE, NOW, "a typo"), removed])
        headline = re.search(r"<h1>(.*)</h1>", get(url), re.DOTALL)[1].strip().split("; ")
        assert headline == [
            "The manager needs attention now",
            "2 of 6 clusters are critical",
            "1 more needs attention",
            "old/bao is no longer backed up",
        ]
        for page in (get(url), get(f"{url}cluster?namespace=z&name=z"), get(f"{url}cluster", 404)):
            assert '<meta http-equiv="refresh"' in page


@pytest.mark.parametrize(
    ("reason", "words"), [("NoLeader", "sealed"), ("TooManyRuns", "other backups are ahead")]
)
def test_the_fleet_page_explains_a_waiting_backup_in_words_not_by_reason_code(
    reason: str, words: str
) -> None:
    """Reason codes are meant for findings and events, not for the readers of a page."""
    with showing([cluster("a/b", waiting=WaitingSlot(slot=NOW, reason=reason, message="-"))]) as (url, _):
        page = get(url)
    assert (words in page, reason in page, "overdue in " in page) == (True, False, True)


def test_pages_list_notifications_newest_first_with_their_delivery_state() -> None:
    """A cluster's page shows only the notifications about that cluster."""
    with showing([cluster("a/b")]) as (url, health):
        health.deliveries = (
            Delivery(NOW, "chat", (("c/d", "ABOUT-D"), ("a/b", "ABOUT-B"))),
            Delivery(NOW, "mail", (("c/d", "ABOUT-D"),), "connection refused"),
        )
        pattern = r"chat|mail|ABOUT-.|1 more|(?:not )?delivered|connection refused"
        fleet, own = (re.findall(pattern, get(url + path)) for path in ("", "cluster?namespace=a&name=b"))
    assert fleet[:4] == ["ABOUT-D", "mail", "not delivered", "connection refused"]
    assert fleet[4:] == ["ABOUT-D", "1 more", "chat", "delivered"]
    assert own == ["ABOUT-B", "chat", "delivered"]


def test_the_pages_kubernetes_restore_command_names_the_last_backups_key() -> None:
    """The OpenBao operator's CRD cannot take --latest."""
    known = cluster("a/b")
    with showing([known]) as (url, _):
        page = get(f"{url}cluster?namespace=a&name=b")
    assert f">bao-backup restore --kubernetes --cluster a/b --key {known.status.last_backup_name}<" in page


LISTING = Condition(
    type=TARGET_LISTED, status="Unknown", reason="Listing", message="-", last_transition_time=NOW
)


@pytest.mark.parametrize(("conditions", "state"), [((), "waiting"), ((LISTING,), "unknown")])
def test_a_cluster_without_a_backup_keeps_the_headline_from_being_green(conditions, state) -> None:
    new = cluster("a/new", last_backup_time=None, first_seen=NOW, conditions=conditions)
    with showing([cluster("a/good"), new]) as (url, health):
        fleet, own = get(url), get(f"{url}cluster?namespace=a&name=new")
        assert names(get(f"{url}?state={state}")) == ["a/new"]
        assert health.fleet().worst is None
    assert f'class="verdict {state}"' in fleet
    assert "1 of 2 clusters" in fleet
    assert f'class="verdict {state}"' in own
    assert "bao-backup restore" not in own
    assert re.findall(r'class="meter (\w+)"', fleet) == ["waiting", "healthy"]


@pytest.mark.parametrize(
    ("secrets", "suffix", "drills_secret", "ending", "named"),
    [
        ("/my secrets", ".snap", "drill", ["--latest"], ""),
        ("/my secrets", ".snap.age", "drill", ["--identity", "/my secrets/drill"], "/my secrets/drill"),
        ("/my secrets", ".snap.age", None, ["--identity", "FILE"], "FILE"),
        (None, ".snap.age", "drill", ["--identity-secret", "drill"], "drill"),
        (None, ".snap.age", None, ["--identity-secret", "NAME"], "NAME"),
    ],
)
def test_the_restore_command_of_an_encrypted_backup_names_an_identity(
    secrets, suffix, drills_secret, ending, named
) -> None:
    known = cluster("a/b", last_backup_name=f"a/b/2026-11-22T02-00-00Z-5c7ad90e{suffix}")
    with showing([known]) as (_, health):
        fleet = health.fleet()
    (shown,) = fleet.clusters
    document = shown.read_document()
    drills = drills_secret and RestoreTestSpec(
        server=DrillServer(), identity_secret_ref=SecretName(name=drills_secret)
    )
    spec = replace(document.spec, backup=replace(document.spec.backup, restore_test=drills))
    fleet = fleet._replace(clusters=(shown._replace(read_document=lambda: replace(document, spec=spec)),))
    handler = StatusPage(lambda: fleet, lambda _: (), (), secrets=secrets, any_host=True)
    page = handler(Request("GET", "/cluster", "namespace=a&name=b")).body.decode()
    command_text, explanation = re.search(r"<pre[^>]*>(.*)</pre>(.*)", page, re.DOTALL).groups()
    assert shlex.split(html.unescape(command_text))[-len(ending) :] == ending
    assert (f"<code>{named}</code>" in explanation) is bool(named)


def test_the_page_of_serve_names_the_address_for_which_the_shells_login_is_used() -> None:
    with showing([cluster("a/b")]) as (_, health):
        fleet = health.fleet()
    (shown,) = fleet.clusters
    document = shown.read_document()
    spec = replace(
        document.spec, connection=ConnectionSpec(addresses=("https://one:8200", "https://two:8200"))
    )
    fleet = fleet._replace(clusters=(shown._replace(read_document=lambda: replace(document, spec=spec)),))
    handler = StatusPage(lambda: fleet, lambda _: (), (), secrets="/secrets", any_host=True)
    page = handler(Request("GET", "/cluster", "namespace=a&name=b")).body.decode()
    assert "<code>export BAO_ADDR=https://one:8200</code>" in page


def test_a_scrub_that_read_nothing_is_not_shown_as_a_verification() -> None:
    """That holds for the primary target, and for a secondary one."""
    passed, read = NOW - timedelta(days=3), NOW - timedelta(days=9)
    scrub = MaintenanceStatus(last_success_time=passed)
    offsite = TargetStatus(name="offsite", scrub=replace(scrub, last_verified_time=read))
    known = cluster("a/b")
    status = replace(known.status, scrub=scrub, last_verified_time=None, secondary_targets=(offsite,))
    with showing([known._replace(status=status)]) as (url, _):
        page = get(f"{url}cluster?namespace=a&name=b")
    primary, secondary = re.findall(r'data-name="Last verification">(.*?)</td>', page, re.DOTALL)
    assert "<time" not in primary
    assert f"{read:%Y-%m-%d}" in secondary


def test_the_fleet_page_shows_the_cause_of_each_finding() -> None:
    with showing([cluster("a/b", failures=3)]) as (url, health):
        (failing,) = health.fleet().clusters
        text = html.unescape(re.sub("<[^>]*>", "", get(url).partition("</thead>")[2]))
    assert len(failing.findings) == 2
    assert all(f"{each.code}: {each.message}" in text for each in failing.findings)
    assert "all 3 are sealed" in text


def test_a_cluster_of_unknown_state_is_not_shown_as_healthy() -> None:
    """The cluster has no backup yet, and the manager cannot write statuses.

    A non-leader responds with 503.
    """
    with showing([cluster("a/b", last_backup_time=None, first_seen=NOW)]) as (url, health):
        assert "1 cluster has no known backup" in get(url)
        health.report("test", [build_finding(Code.WRITES_REFUSED, NOW, "the disk is full")])
        assert "The manager needs attention now" in get(url)
        assert names(get(f"{url}?state=unknown")) == ["a/b"]
        assert 'class="verdict unknown"' in get(f"{url}cluster?namespace=a&name=b")
        health.source = None
        page = get(url, 503)
        assert "is not the leader" in page
        assert "the disk is full" in page


@pytest.mark.parametrize(
    ("address", "expected"),
    [
        *((each, True) for each in ("127.0.0.1:9180", "localhost:1", "[::1]:0", "LOCALHOST")),
        *(
            (each, False)
            for each in ("0.0.0.0:9180", ":9180", "[::]:1", "10.0.0.1:1", "127.0.0.1.example", "[", "")
        ),
    ],
)
def test_is_loopback_accepts_only_localhost_and_loopback_addresses(address: str, expected: bool) -> None:
    """This matters because, by default, the page is served only on such an address and host name."""
    assert is_loopback(address) is expected


def test_the_event_log_keeps_a_clusters_newest_events_and_gives_none_to_another() -> None:
    log = EventRecordingLog("text")
    for number in range(50):
        log.write(str(number), cluster="identity/openbao")
    with showing(clusters()) as (_, health):
        first, second, *_ = health.fleet().clusters
    assert [each.message for each in log.events(first)] == [str(n) for n in range(50 - MAX_SHOWN_EVENTS, 50)]
    assert not log.events(second)


@pytest.mark.servers
def test_the_page_of_a_restarted_manager_shows_the_earlier_backup_and_its_event(site) -> None:  # noqa: F811
    """--no-page turns the page off, and a foreign Host header gets 403 unless --page is given.

    The page does not contain the token, and the restore command on it works.
    """
    path = "/cluster?namespace=default&name=bao"
    site.token = site.server.cluster.grant(("default", "snapshot", "restore"))
    (site.secrets / "token" / "token").write_text(site.token)
    site.configure(site.document())
    with serving(site, "--no-page") as manager:
        assert "--page" in get(manager.url, 404)
        assert run_command(site, "trigger", "bao", "--wait").returncode == 0
        site.until("the event", lambda: any(each.reason == "BackupCompleted" for each in site.events()))
    with serving(site) as manager:
        site.until("the page", lambda: manager.get(path)[0] == 200)
        page = get(manager.url + path)
        assert "1 done" in page
        assert "BackupCompleted" in page
        assert site.token not in page
        get(manager.url + path, 403, Host="other.example")
        get(f"{manager.url}/metrics", Host="other.example")
        _, *arguments = shlex.split(html.unescape(re.search(r"<pre[^>]*>(.*)</pre>", page)[1]))
        done = subprocess.run(command(*arguments, "--yes"), capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr
    with serving(site, "--page") as manager:
        site.until("the page", lambda: manager.get(path)[0] == 200)
        assert "default/bao" in get(manager.url, Host="other.example")


def test_a_backup_into_a_fallback_is_shown_per_target_on_page_status_and_metrics(site):  # noqa: F811 - the fixture
    spare = site.store.with_name("spare")
    spare.mkdir()
    there = {"name": "spare", "fallback": True, "target": {"provider": "file", "path": str(spare)}}
    site.configure(site.document(secondaryTargets=[there]))
    site.store.rmdir()
    with serving(site) as manager:
        assert run_command(site, "trigger", "bao", "--wait").returncode == 0
        url = f"{manager.url}/cluster?namespace=default&name=bao"
        site.until("the page has it", lambda: "PrimaryTargetFailing" in get(url))
        table = get(url).partition("<h2>Targets</h2>")[2].partition("</table>")[0]
        lines = run_command(site, "status").stdout.partition("TARGET")[2].splitlines()
        assert re.search(
            r"^openbao_backup_primary_target_works\{.*\} 0", get(f"{manager.url}/metrics"), re.MULTILINE
        )
        site.store.mkdir()
        assert run_command(site, "trigger", "bao", "--wait").returncode == 0
        copied = 'openbao_backup_target_success{name="bao",namespace="default",target="spare",task="copy"} 1'
        site.until("the copy is counted", lambda: copied in get(f"{manager.url}/metrics"))
    _, primary, fallback = table.split('<th scope="row" class="wide">')
    assert (primary[:7], "PrimaryTargetFailing" in primary, "<time" in primary) == ("primary", True, False)
    assert (fallback[:5], "no findings" in fallback, "<time" in fallback) == ("spare", True, True)
    assert lines[1].split() == ["default/bao", "primary", "-", "-", "-", "PrimaryTargetFailing"]
    assert lines[2].split()[1] == "spare" != lines[2].split()[2] != "-"


def test_pages_show_the_last_verification_and_drill_even_without_a_schedule() -> None:
    """The times matter without a schedule too, since the manager is not the only one to verify and drill."""
    known = cluster("a/b")
    status = replace(
        known.status,
        scrub=None,
        restore_test=None,
        last_verified_time=NOW - timedelta(days=3),
        last_drill_time=NOW - timedelta(days=5),
    )
    with showing([known._replace(status=status)]) as (url, _):
        for page in (get(url), get(f"{url}cluster?namespace=a&name=b")):
            assert "none known" not in page
            assert "recovered in" not in page
            for time in (status.last_verified_time, status.last_drill_time):
                assert f"{time:%Y-%m-%d}" in page
