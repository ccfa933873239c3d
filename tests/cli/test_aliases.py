"""Spellings from restic, kubectl and vault are accepted, and leave the rest of a command line unchanged."""

import shlex

import click
import pytest

from bao_backup.cli.aliases import OPTION_ALIASES, expand_aliases
from bao_backup.cli.printed_commands import options_by_name
from bao_backup.cli.program import COMMANDS, program

NAME = "2026-11-22T02-00-00Z-5c7ad90e.snap"
SECRET = "hvs.CAESIJlWh3xq8Zk1vN0pQ7rT5uY2aB4cD6eF"


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("help", "--help"),
        ("help secrets get", "secrets get --help"),
        ("version", "--version"),
        ("-version", "--version"),
        ("-help", "--help"),
        ("help help", "--help"),
        ("secrets help get", "secrets get --help"),
        ("-h list", "list -h"),
        ("list -help", "list --help"),
        ("secrets get -latest kv/a -field=a", "secrets get latest kv/a --field a"),
        ("-config a.yaml list -output=json", "list --config a.yaml --output=json"),
        ("list -format=json", "list --format=json"),
        ("-c a.yaml status", "status -c a.yaml"),
        ("-r folder list", "list -r folder"),
        ("list --json", "list --output json"),
        ("policy --json store", "policy --output json store"),
        ("-c a.yaml list --json", "list -c a.yaml --output json"),
        (
            "--json -v --config=a.yaml secrets list latest",
            "secrets list --output json -v --config a.yaml latest",
        ),
        ("secrets -c a.yaml list latest", "secrets list -c a.yaml latest"),
        ("-c list backup", "backup -c list"),
        ("verify --latest", "verify latest"),
        ("download a.snap --latest", "download latest a.snap"),
        ("secrets get kv/a -c a.yaml --latest", "secrets get latest kv/a -c a.yaml"),
        ("diff 5c7ad90e --latest", "diff 5c7ad90e latest"),
        ("secrets diff --latest 5c7a kv/", "secrets diff latest 5c7a kv/"),
        ("restore latest -c a.yaml", "restore --latest -c a.yaml"),
        ("restore 5c7a", "restore --key 5c7a"),
        ("restore 2026-11-22T02", "restore --key 2026-11-22T02"),
        (f"restore default/prod/{NAME}.age", f"restore --key default/prod/{NAME}.age"),
        (f"restore {shlex.quote(__file__)}", f"restore --from {shlex.quote(__file__)}"),
    ],
)
def test_an_alias_expands_to_the_native_spelling_and_expanding_again_changes_nothing(typed, meant):
    assert expand_aliases(program, shlex.split(typed)) == shlex.split(meant)
    assert expand_aliases(program, shlex.split(meant)) == shlex.split(meant)


@pytest.mark.parametrize(
    "typed",
    [
        "",
        "--version list",
        "--nonsense list",
        "pin latest --reason -config",
        "browse latest -- bao kv get -field=a -format=json",
        "list --latest",
        "list -ca.yaml --cluster=a/b",
        "pin latest --reason --json",
        "show -- --json",
        "browse latest -- bao kv get --latest --json",
        "serve --json",
        "secrets history kv/a --latest",
        "restore --key latest --to",
        f"restore {SECRET}",
    ],
)
def test_alias_expansion_leaves_a_command_line_without_aliases_unchanged(typed):
    """Words that look like aliases stay if they are option values or arguments for another program.

    So do a command's own options, and mistakes.
    """
    assert expand_aliases(program, shlex.split(typed)) == shlex.split(typed)


def every_command(command=program):
    """Return the commands that have no subcommands."""
    if not isinstance(command, click.Group):
        return [command]
    names = COMMANDS if command is program else command.commands
    return [below for name in names for below in every_command(command.get_command(None, name))]


@pytest.mark.parametrize(("name", "alias"), OPTION_ALIASES.items())
def test_an_option_and_its_alias_are_the_same_option_in_every_command(name, alias):
    options = [options_by_name(command) for command in every_command()]
    assert any(name in of_command for of_command in options)
    assert all(of_command.get(name) is of_command.get(alias) for of_command in options)


def test_prune_keep_last_2_drops_all_but_the_two_newest_backups(command, world):
    """The target is a plain folder path, given before the command."""
    keys = [world.add(day) for day in range(4)]
    pruned = command("--target", str(world.target), "prune", "--keep-last", "2", "--json", config=None)
    assert sorted(pruned.json["outcome"]["dropped"]) == keys[:2]


def test_keep_last_with_max_age_is_refused_and_suggests_min_keep(command, world):
    """Restic would keep both backups, whereas applying both limits here would drop one."""
    world.add(0)
    world.add(1)
    before = world.files()
    refused = command("prune", "--keep-last=2", "--max-age", "1h")
    assert (refused.code, "--min-keep" in refused.error_line, world.files()) == (1, True, before)


@pytest.mark.parametrize("words", [(SECRET,), ("--token-file", "first-word-of-it", "5c7ad90e")])
def test_a_stray_secret_after_restore_is_refused_without_being_echoed(command, words):
    """If the secret were taken for a backup's name, an error message would repeat it."""
    refused = command("restore", *words, "--yes")
    assert refused.code == 1
    assert words[-1] not in refused.err


@pytest.mark.parametrize("folder", ["target", "./target/", "../target/../target"])
def test_list_accepts_a_relative_folder_as_the_target(command, world, monkeypatch, folder):
    """Restic accepts one too."""
    key = world.add(0)
    monkeypatch.chdir(world.target if folder.startswith("..") else world.folder)
    listed = command("list", "--target", folder, "--json", config=None)
    assert [backup["key"] for backup in listed.json["backups"]] == [key]


def test_a_command_without_configuration_suggests_how_to_provide_one(command, world, monkeypatch):
    """A document in the working directory is only suggested, since it could send files to any host."""
    monkeypatch.chdir(world.target)
    for word in ("--target", "bao-backup init"):
        assert word in command("backup", config=None).error_line
    assert "--target" not in command("policy", config=None).error_line
    monkeypatch.chdir(world.folder)
    refused = command("list", config=None)
    assert refused.code == 1
    assert refused.error_line.endswith(f"export BAO_BACKUP_CONFIG={world.config}")
