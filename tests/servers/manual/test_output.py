"""The walk through the manual sees each kind of alarm, and each printed command."""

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
def test_an_alarm_counts_unless_the_page_shows_it(line):
    """Whatever else the page shows."""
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
def test_printed_commands_are_found(printed, commands):
    """Each ends where the sentence goes on."""
    assert commands_in(printed) == [f"bao-backup {command}" for command in commands]
