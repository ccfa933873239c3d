"""The helpers for following the manual detect each kind of alarm, and each command that output suggests."""

import pytest
from tests.servers.manual.output import alarms, commands_in


@pytest.mark.parametrize(
    "line",
    [
        "warning: the token expires",
        "          -> grant these credentials s3:DeleteObject",
        "Error: cannot list s3://backups (StorageDenied)",
        "bao-backup: StorageDenied: cannot list s3://backups",
        "lock      NotPermitted  the identity has no permission",
        "2026-11-22T02:00:00.000Z WARNING default/vault BackupFailed",
    ],
)
def test_a_warning_or_error_line_is_an_alarm_unless_the_page_shows_that_line(line):
    """An alarm is a line of a command's output that fails the tests which follow the manual.

    A "..." wildcard among the page's other lines does not excuse the line.
    """
    printed = f"16 passed, 0 failed\n{line}\n"
    assert alarms(printed, shown="16 passed, ...\n...") == [line]
    assert alarms(printed, shown=line) == []


@pytest.mark.parametrize(
    ("printed", "commands"),
    [
        ("next: bao-backup check --config a.yaml  # test everything", ["check --config a.yaml"]),
        ("run: bao-backup restore 5c7ad90e --token-file token", ["restore 5c7ad90e --token-file token"]),
        (
            "bao-backup verify --all reads them; see `bao-backup show latest`.",
            ["verify --all", "show latest"],
        ),
        ("bao-backup policy store --for prune prints them", ["policy store --for prune"]),
        ("run bao-backup list --target 's3://a?b=c&d=e', and choose", ["list --target 's3://a?b=c&d=e'"]),
        ("bao-backup show KEY lists the recipients", []),
        ("chown bao-backup .", []),
        ("written by  bao-backup 0.4.0\n# runs or bao-backup prune must apply retention", []),
    ],
)
def test_suggested_commands_are_extracted_from_output_without_the_prose_around_them(printed, commands):
    """Commands with a placeholder, comments in scripts, and mere mentions of the name are skipped."""
    assert commands_in(printed) == [f"bao-backup {command}" for command in commands]
