"""The leak checker of the end-to-end tests detects secrets."""

import signal
from pathlib import Path

import pytest
from tests.servers.program import TOKENS, LeakChecker, Site


@pytest.mark.parametrize(
    "log_line",
    [
        "denied for known-secret-value",
        "X-Vault-Token: hvs.CAESIAbcdefghijklmnopqrstuvwxyz",
        "token s.Abcdefghijklmnopqrstuvwx is invalid",
        "jwt=eyJhbGciOiJSUzI1NiJ9.eyJpc3MiOiJ4In0.c2ln",
    ],
)
def test_leak_checker_reports_secrets_and_tokens_without_repeating_their_values(log_line: str) -> None:
    leak_checker = LeakChecker()
    leak_checker.secret("a key", "known-secret-value")
    leak_checker.saw("a log", f"2026-11-22 02:00:00 {log_line}\n")
    [leak] = leak_checker.leaks()
    assert leak.endswith(" in a log")
    assert "known-secret-value" not in leak
    assert not TOKENS.search(leak)


def test_leak_checker_ignores_digests_backup_keys_and_file_names() -> None:
    leak_checker = LeakChecker()
    leak_checker.saw(
        "a log", f"backups.default.vault.2026 sha256 {'0a' * 32} s.snap hvs.short tests.servers.x"
    )
    assert leak_checker.leaks() == []


def test_leak_checker_finds_secrets_in_a_runs_command_line_output_and_files(tmp_path: Path) -> None:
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
