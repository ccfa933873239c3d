"""The witness of the end-to-end tests detects secrets."""

from __future__ import annotations

import signal
from pathlib import Path

import pytest
from tests.servers.program import LeakChecker, Site


@pytest.mark.parametrize(
    "log_line",
    [
        "denied for known-secret-value",
        "X-Vault-Token: hvs.CAESIAbcdefghijklmnopqrstuvwxyz",
        "token s.Abcdefghijklmnopqrstuvwx is invalid",
        "jwt=eyJhbGciOiJSUzI1NiJ9.eyJpc3MiOiJ4In0.c2ln",
    ],
)
def test_leaks_are_seen(log_line: str) -> None:
    """A known secret, and anything that looks like a token; the value itself is not repeated."""
    leak_checker = LeakChecker()
    leak_checker.secret("a key", "known-secret-value")
    leak_checker.saw("a log", f"2026-11-22 02:00:00 {log_line}\n")
    [leak] = leak_checker.leaks()
    assert leak.endswith(" in a log")
    assert "known-secret-value" not in leak


def test_harmless_words_are_no_leaks() -> None:
    """Digests, keys of backups and file names are none."""
    leak_checker = LeakChecker()
    leak_checker.saw(
        "a log", f"backups.default.vault.2026 sha256 {'0a' * 32} s.snap hvs.short tests.servers.x"
    )
    assert leak_checker.leaks() == []


def test_secrets_in_any_stream_are_seen(tmp_path: Path) -> None:
    """In the command line, on standard output and error, and in files that a run leaves."""
    leak_checker = LeakChecker()
    site = Site(tmp_path / "site", leak_checker)
    leak_checker.secret("an option", "--padding=12345")
    lasting = site.begin("dev-server", "--port=0", "--padding=12345")
    lasting.signal(signal.SIGKILL)
    lasting.wait()
    assert "an option in command line" in " ".join(leak_checker.leaks())
    leak_checker.secret("a word", "no-such-command-of-ours")
    ended = site.begin("no-such-command-of-ours").wait()
    assert ended.code == 1
    (site.folder / "state").mkdir()
    (site.folder / "state" / "log").write_text("no-such-command-of-ours", encoding="utf-8")
    site.end()
    places = " ".join(leak_checker.leaks())
    for place in ("a word in command line", "a word in run of", "state/log"):
        assert place in places
