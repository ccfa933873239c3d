"""Common beginners' mistakes, and habits from other tools, get an error that names the next step."""

import re
import shlex
import subprocess
from datetime import UTC, datetime

import pytest
from tests.cli.test_aliases import every_command

from bao_backup.cli.printed_commands import options_by_name
from bao_backup.cli.program import COMMANDS
from bao_backup.cli.usage import COMMAND_HINTS, OPTION_HINTS
from bao_backup.core.health.finding import Code, build_finding


@pytest.mark.parametrize(
    ("typed", "mistake", "hint"),
    [
        ("snapshots", "no such command 'snapshots'", "run bao-backup list"),
        ("describe x", "no such command 'describe'", "bao-backup show"),
        ("operator raft snapshot save x", "no such command 'operator raft'", "bao-backup backup saves"),
        ("secrets snapshots", "no such command 'snapshots'", "see bao-backup secrets --help"),
        ("list --repo x", "no such option '--repo'", "use --target"),
        ("list -n a", "no such option '-n'", "use --cluster NAMESPACE/NAME"),
        ("list --kubernetes", "no such option '--kubernetes'", "give --target"),
        ("status -n a", "no such option '-n'", "use --namespace"),
        ("status -c a.yaml", "no such option '-c'", "needs no configuration"),
        ("trigger --cluster a", "no such option '--cluster'", "as an argument"),
        ("init -y", "no such option '-y'", "use --non-interactive"),
        ("prune -y", "no such option '-y'", "does not ask"),
        ("schema -r x", "no such option '-r'", "see bao-backup schema --help"),
        ("secrets get secret/app", "missing argument 'PATH'", "name the backup first"),
        ("secrets restore secret/app", "missing argument 'PATH'", "name the backup first"),
        ("secrets history", "missing argument 'PATH'", "see bao-backup secrets history --help"),
        ("serve", "--config is missing", "export BAO_BACKUP_CONFIG="),
        ("drill", "--config is missing", "--target"),
        ("list -format=json", "no such option '--format'", "use --output"),
        ("secrets get latest -mount=secret app/db", "no such option '--mount'", "secret/app/db"),
        ("secrets restore -mount secret latest app/db", "no such option '--mount'", "secret/app/db"),
        ("secrets restore -ca-cert=ca.pem", "no such option '--ca-cert'", "use --ca-file"),
        ("secrets get -wrap-ttl=1m", "no such option '--wrap-ttl'", "see bao-backup secrets get --help"),
        ("-c a.yaml status", "no such option '-c'", "needs no configuration"),
        ("list --target missing", "must begin with", "if you meant a folder"),
        ("list --target s3:http://127.0.0.1:1/b", "must begin with", "?endpoint="),
        ("list --target http://127.0.0.1:1/b", "must begin with", "?endpoint="),
        ("list --target target --since yesterday", "'yesterday'", "one of these forms"),
        ("backup --target target --address 127.0.0.1:1", "expected a URL", "begin the address with https://"),
    ],
)
def test_a_common_usage_mistake_exits_1_with_a_hint_at_the_next_step(command, typed, mistake, hint):
    answer = command(*shlex.split(typed), config=None)
    assert (answer.code, answer.out) == (1, "")
    assert hint in answer.error_line.partition(mistake)[2]


def test_the_value_of_an_unknown_option_is_not_echoed(command):
    """The value may be a token."""
    answer = command("secrets", "restore", "-token=private-word", "latest", "secret/app", config=None)
    assert (answer.code, "private-word" in answer.err) == (1, False)


def test_every_hint_for_another_tools_command_or_option_is_reachable():
    """A hint is shown only for an unknown command or option, so a name that exists would hide it.

    An option's hint also needs a command that has bao-backup's equivalent of the option.
    """
    assert COMMANDS.keys().isdisjoint(name for names in COMMAND_HINTS for name in names)
    commands = [
        {*options_by_name(command), *(parameter.name for parameter in command.params)}
        for command in every_command()
    ]
    for names, hints in OPTION_HINTS.items():
        for needed in hints.keys() - {"--version"}:
            assert any(needed in own and not own.issuperset(names) for own in commands), (names, needed)


def test_the_mkdir_suggested_for_a_missing_target_folder_works_with_spaces(command, world):
    folder = str(world.folder / "my backups")
    error_line = command("list", "--target", folder, config=None).error_line
    subprocess.run(shlex.split(re.search("mkdir .*", error_line)[0]), check=True)
    assert "has no backups" in command("list", "--target", folder, config=None).error_line


@pytest.mark.parametrize(
    ("remedy", "shown"),
    [
        ("replace the token; log in; then trigger a backup", "1 backup failed; the token is unknown"),
        ("read the log", "1 backup failed; the token is unknown; replace the token; log in"),
    ],
)
def test_status_omits_a_hint_from_the_message_only_if_the_remedy_repeats_it(remedy, shown):
    """The hint would otherwise appear twice, since the remedy is shown below the message."""
    message = "1 backup failed; the token is unknown; replace the token; log in"
    finding = build_finding(Code.BACKUP_FAILING, datetime(2026, 1, 1, tzinfo=UTC), message, remedy=remedy)
    assert finding.message_without_remedy == shown
