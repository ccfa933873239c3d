"""The text of a notification: its first sentence, its remedy, its escaping and its length."""

import json
import re
from datetime import UTC, datetime
from html import escape
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from markdown_it import MarkdownIt

from bao_backup.core.health.finding import Code, build_finding, failure_finding
from bao_backup.core.health.remedies import remedy_for_reason
from bao_backup.core.notify.ledger import build_notice
from bao_backup.core.notify.message import Message, MessageKind, escape_markdown, escape_text

NOW = datetime(2026, 11, 22, tzinfo=UTC)
NAME = "2026-11-21T02-00-00Z-5c7ad90e.snap"
SEALED = failure_finding(
    Code.BACKUP_FAILING, NOW, "backup", "NoLeader", "https://vault:8200: sealed " + "x" * 900
)


def message(*findings, **more):
    """Return a message with one notice for each finding, each about a different cluster."""
    notices = tuple(build_notice(f"ns/c{number}", each) for number, each in enumerate(findings))
    return Message(id="1", kind=MessageKind.FINDINGS, time=NOW, source="a test", notices=notices, **more)


def test_a_message_about_a_sealed_server_states_the_cause_and_advises_unsealing():
    """The notification links to the status page only if its address is known."""
    first, second, *_ = message(SEALED).text.splitlines()
    assert first == "Backups of ns/c0 are failing: the server is sealed, is down or has no leader."
    assert second.startswith("What to do: unseal")
    assert "page" not in message(SEALED).text
    linked = json.loads(message(SEALED, page="https://backups.example/").to_json())
    assert linked["data"]["page"] == "https://backups.example/"
    assert "https://backups.example/" in linked["text"]


def test_the_remedy_for_a_damaged_backup_suggests_repair_first_and_discard_last():
    """A failed backup's remedy does not suggest `discard`, because its corrupt snapshot was never stored."""
    why = f"ns/c0/{NAME}: prove file:///b/ns/c0/{NAME}: its gzip stream is corrupt"
    damage = failure_finding(Code.SCRUB_FAILED, NOW, "scrub", "ArchiveCorrupt", why)
    assert damage.critical
    assert message(damage).text.splitlines()[0] == "A stored backup of ns/c0 is damaged."
    assert re.search("how to repair it.*bao-backup discard 5c7ad90e$", damage.remedy)
    assert "discard" not in failure_finding(Code.BACKUP_FAILING, NOW, "backup", "ArchiveCorrupt", why).remedy


@pytest.mark.parametrize(
    ("reason", "wanted", "unwanted"),
    [
        ("KeyServiceFailed", "can read every secret", "has permission"),
        ("KeysRefused", "your own servers' seal", "rekey"),
        ("ExtraMissing", "the full image", "/path/to"),
    ],
)
def test_the_remedy_for_a_drill_that_could_not_open_a_seal_fits_a_cloud_seal(reason, wanted, unwanted):
    """The remedy follows from the reason alone, so it must be true for every seal."""
    failed = failure_finding(Code.DRILL_FAILED, NOW, "drill", reason, "cannot open it")
    remedy = message(failed).text.splitlines()[1]
    assert (wanted in remedy, unwanted in remedy) == (True, False)


def test_the_documented_error_and_backup_reasons_have_a_remedy_except_reasons_to_wait():
    """The reasons come from the errors page, up to its section on how a restore ends.

    Six of them are reasons to wait, which are not failures. An unknown reason gets a remedy too.
    """
    page = (Path(__file__).parents[3] / "docs/reference/errors.md").read_text()
    tables = page[page.index("### Exit code 1") : page.index("\n## How a restore ends")]
    reasons = set(re.findall(r"^\| `(\w+)` \|", tables, re.MULTILINE))
    waits = {
        "NotConfigured",
        "Paused",
        "Suspended",
        "AuthenticationRequired",
        "ManagerStopping",
        "HealthUnknown",
    }
    assert {each for each in reasons if not remedy_for_reason(each)} == waits
    assert build_finding(Code.BACKUP_FAILING, NOW, "", reason="OfANewerRelease").remedy


@pytest.mark.parametrize("limit", [10, 160, 400, 1000, 2000])
def test_a_shortened_message_fits_its_limit_and_keeps_the_remedy_if_there_is_room(limit):
    """A notification drops details first: the remedy fits into 400 characters, six clusters into 1,000."""
    _, text = message(*[SEALED] * 6).render(fits=lambda _, text: len(text) <= limit)
    assert 0 < len(text) <= limit
    assert (SEALED.remedy in text) == (limit >= 400)
    assert limit < 1000 or all(f"ns/c{number}" in text for number in range(6))


@settings(max_examples=300, derandomize=True, deadline=None)
@given(st.lists(st.sampled_from([*"*_~`[]()<>\\!|# a/", "**", "http://a", "@x"]), max_size=12).map("".join))
def test_escaped_markdown_renders_as_the_original_text_without_markup(words):
    """Users must be able to copy text from a chat message."""
    line = f"a {words}"
    rendered = MarkdownIt().enable("strikethrough").renderInline(escape_markdown(line))
    assert rendered == escape(escape_text(line))
