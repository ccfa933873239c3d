"""A command suggested in a hint inherits the options of the command that ran, and works when pasted."""

import ast
import re
import shlex
from pathlib import Path

import click
import pytest
from tests.cli.commands.test_encryption import flip

import bao_backup
from bao_backup.cli.hint_completion import HintCompleter
from bao_backup.cli.program import program

NAME = "2026-11-22T02-00-00Z-5c7ad90e.snap"
DOCUMENT, URL = "--config a.yaml --cluster x/y", "--target s3://b/p --credentials ./keys"


@pytest.mark.parametrize(
    ("ran", "hint", "expected"),
    [
        (
            f"backup {DOCUMENT} -q",
            f"run bao-backup accept {NAME}.",
            f"run bao-backup accept {NAME} {DOCUMENT}.",
        ),
        (f"show latest {URL}", "bao-backup list shows them", f"bao-backup list {URL} shows them"),
        ("show -ca.yaml x", "(bao-backup list)", "(bao-backup list -c a.yaml)"),
        (
            "show '--target=s3://b?region=r' x",
            "bao-backup list",
            "bao-backup list --target 's3://b?region=r'",
        ),
        ("show --config - x", "bao-backup list", "bao-backup list --config FILE"),
        ("show --config /dev/fd/63 x", "bao-backup list", "bao-backup list --config FILE"),
        ("show --target s3://me:password@b x", "bao-backup list", "bao-backup list --target URL"),
        (
            f"list {DOCUMENT}",
            "bao-backup policy store --for prune prints them; then bao-backup verify --all",
            (
                f"bao-backup policy store --for prune {DOCUMENT} prints them; "
                f"then bao-backup verify --all {DOCUMENT}"
            ),
        ),
        (
            f"list {DOCUMENT}",
            "bao-backup list --all-clusters",
            "bao-backup list --all-clusters --config a.yaml",
        ),
        (
            "secrets get latest kv/a -c a.yaml --unseal-keys - --field f",
            "bao-backup secrets list or bao-backup list",
            "bao-backup secrets list latest -c a.yaml --unseal-keys - or bao-backup list -c a.yaml",
        ),
        (
            "secrets restore 5c7ad90e kv/ -c a.yaml --server-binary /bin/sh",
            "bao-backup browse can read it",
            "bao-backup browse 5c7ad90e -c a.yaml --server-binary /bin/sh can read it",
        ),
        # A quoted value stays whole, and options precede `--`.
        (
            "list -c a.yaml",
            "bao-backup secrets history 'k/a b' finds",
            "bao-backup secrets history 'k/a b' -c a.yaml finds",
        ),
        ("list -c a.yaml", r"run bao-backup accept $'a\073'.", r"run bao-backup accept $'a\073' -c a.yaml."),
        (
            "list -c a.yaml",
            "bao-backup secrets history -- -k/a",
            "bao-backup secrets history -c a.yaml -- -k/a",
        ),
        # A required argument is the one that was typed, or a placeholder.
        (
            "secrets get 5c7ad90e kv/a",
            "bao-backup secrets history finds",
            "bao-backup secrets history kv/a finds",
        ),
        ("secrets get 5c7ad90e kv/a", "bao-backup secrets history kv/b", "bao-backup secrets history kv/b"),
        ("check --cluster x/y --context c", "bao-backup trigger", "bao-backup trigger x/y --context c"),
        ("list -c a.yaml", "bao-backup unpin 5c7ad90e first", "bao-backup unpin 5c7ad90e -c a.yaml first"),
        ("verify 5c7ad90e", "bao-backup unpin first", "bao-backup unpin BACKUP first"),
        # The same command keeps the options that limit what it deletes.
        (
            f"prune {DOCUMENT} --min-keep 50",
            "run bao-backup prune again",
            f"run bao-backup prune {DOCUMENT} --min-keep 50 again",
        ),
        # An option is left out if it means something else to the suggested command.
        (
            "verify -c a.yaml --target-name far --identity ./key.txt",
            "bao-backup copy repairs it, or bao-backup discard KEY",
            (
                "bao-backup copy -c a.yaml repairs it, or "
                "bao-backup discard KEY -c a.yaml --target-name far --identity ./key.txt"
            ),
        ),
        ("copy -c a.yaml --target-name far", "bao-backup list", "bao-backup list -c a.yaml"),
        # An option that selects a mode is passed on only if the suggested command has that mode.
        ("trigger a --context prod", "bao-backup status", "bao-backup status --context prod"),
        ("trigger a --state s", "bao-backup status", "bao-backup status --state s"),
        (
            "restore --kubernetes --cluster x/y --latest",
            "bao-backup list --class pre-restore shows it",
            "bao-backup list --class pre-restore --config FILE --cluster x/y shows it",
        ),
        ("restore --config c.yaml --state s", "bao-backup list", "bao-backup list --config c.yaml"),
        ("list --config c.yaml --state stored", "bao-backup health", "bao-backup health --config c.yaml"),
        (f"check {URL}", "bao-backup policy store", "bao-backup policy store --config FILE"),
    ],
)
def test_a_command_in_a_hint_inherits_the_applicable_options_of_the_command_that_ran(ran, hint, expected):
    """These are mainly the options that select the cluster, and they go inside the hint's sentence.

    A placeholder stands in for a value that cannot be reused, such as a pipe or a URL with a password.
    """
    assert HintCompleter(program, shlex.split(ran))(hint) == expected


@pytest.mark.parametrize(
    ("ran", "text"),
    [
        (f"list {DOCUMENT}", "use the bao-backup that wrote it"),
        ("secrets restore 5c7ad90e db/ -r", "  bao-backup secrets restore 5c7ad90e db/config/a --overwrite"),
        ("secrets restore --yes a.snap db/", "  bao-backup secrets restore --yes a.snap db/config/a"),
        (
            "trigger --kubernetes --cluster x",
            "cannot run bao-backup trigger: wrong; see bao-backup trigger --help",
        ),
        (f"list {DOCUMENT}", "run: bao-backup verify --target 's3://other?a=b' latest"),
        (f"list {DOCUMENT}", "bao-backup prove 5c7ad90e --config b.yaml"),
        (
            "prove 5c7ad90e --unseal-keys -",
            "run: bao-backup prove 5c7ad90e --unseal-keys - --target-name far",
        ),
        (f"list {DOCUMENT}", "write a first document: bao-backup init"),
        (f"list {DOCUMENT}", "kubectl logs deployment/bao-backup check"),
        (f"init {URL}", "bao-backup check shows it"),
        ("serve --config /etc/many", "bao-backup list"),
        ("backup", "bao-backup list"),
        ("--help", "bao-backup list"),
    ],
)
def test_hint_completion_leaves_a_text_unchanged_if_there_is_nothing_to_add(ran, text):
    """The text suggests no command or a complete one, or the command that ran has no option to pass on."""
    assert HintCompleter(program, shlex.split(ran))(text) == text


def hints_of_the_source():
    """Yield each line of the source's strings that contains "bao-backup ". Docstrings are skipped."""
    for file in Path(bao_backup.__file__).parent.rglob("*.py"):
        text = file.read_text("utf-8")
        if "bao-backup " not in text:
            continue
        nodes = list(ast.walk(ast.parse(text)))
        docstrings = {id(node.value) for node in nodes if isinstance(node, ast.Expr)}
        for node in nodes:
            if isinstance(node, ast.Constant) and isinstance(node.value, str) and id(node) not in docstrings:
                yield from (line for line in node.value.splitlines() if "bao-backup " in line)


@pytest.mark.thorough
@pytest.mark.parametrize("selection", [DOCUMENT, URL, "--kubernetes --context prod --cluster x/y"])
def test_each_hint_in_the_source_is_completed_only_with_options_its_command_has(selection):
    complete = HintCompleter(program, ["restore", *shlex.split(selection)])
    completed = 0
    for hint in set(hints_of_the_source()):
        mentions = zip(hint.split("bao-backup "), complete(hint).split("bao-backup "), strict=True)
        for before, after in mentions:
            added = set(re.findall(r"--[a-z-]+", after)) - set(re.findall(r"--[a-z-]+", before))
            if added:
                command, words = program, iter(re.findall(r"[a-z-]+", after))
                while isinstance(command, click.Group):
                    command = command.get_command(click.Context(command), next(words))
                assert added <= {name for option in command.params for name in option.opts}, hint
                completed += 1
    assert completed > 80


def test_the_list_command_in_an_errors_hint_works_when_pasted_unchanged(command, world):
    key = world.add(0)
    refusal = command("show", "0badbad0").error_line
    pasted = re.search(r"bao-backup (list .*) shows the", refusal)[1]
    listing = command(*shlex.split(pasted), config=None)
    assert listing.code == 0
    assert key.rpartition("/")[2] in listing.out


def test_the_verify_suggested_by_a_refused_discard_keeps_the_credentials_option(command, world, tmp_path):
    """`discard` builds this hint itself. The target is given as a URL."""
    key, credentials = world.add(0), tmp_path / "keys"
    credentials.mkdir()
    place = ("--target", f"file://{world.target}", "--credentials", str(credentials))
    refusal = command("discard", key, *place, "--yes", config=None).error_line
    pasted = shlex.split(re.search(r"bao-backup (verify .*)", refusal)[1])
    assert pasted[pasted.index("--credentials") + 1] == str(credentials)
    assert command(*pasted, config=None).code == 0


@pytest.mark.parametrize("reading", [("verify", "--all"), ("scrub", "--every-days", "1")])
@pytest.mark.parametrize("secondary", [False, True])
def test_the_discard_command_printed_by_verify_or_scrub_deletes_the_damaged_backup(
    command, world, reading, secondary
):
    """This works even if only a secondary target has the backup."""
    key, folder = world.add(0), world.target
    if secondary:
        folder = world.target.rename(world.folder / "far")
        world.target.mkdir()
        far = {"name": "far", "target": {"provider": "file", "path": str(folder)}}
        world.configure(world.document(secondaryTargets=[far]))
    world.add(1)
    flip(folder / key, -6)
    pasted = shlex.split(re.search(r"bao-backup (discard .*)", command(*reading).out)[1])
    discarded = command(*pasted, "--yes", config=None)
    assert (discarded.code, (folder / key).exists()) == (0, False), discarded.err


@pytest.mark.parametrize("reading", ["download", "restore"])
def test_the_discard_hint_of_download_or_restore_works_for_a_secondary_target(command, world, reading):
    """`discard` reads only the primary target by default, so the hint must name the other target."""
    key, folder = world.add(0), world.folder / "far"
    world.target.rename(folder)
    world.target.mkdir()
    far = {"name": "far", "target": {"provider": "file", "path": str(folder)}}
    world.configure(world.document(secondaryTargets=[far]))
    flip(folder / key, -6)
    arguments = (key, str(world.folder / "copy")) if reading == "download" else ("--key", key, "--yes")
    pasted = shlex.split(re.search(r"bao-backup (discard .*)", command(reading, *arguments).err)[1])
    discarded = command(*pasted, "--yes", config=None)
    assert (discarded.code, (folder / key).exists()) == (0, False), discarded.err
