"""What a command prints can be given back: IDs, keys, URLs, times and locations."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest
from tests.cli.world import World
from tests.fakes.store.memory import MemoryStore

from bao_backup import api
from bao_backup.adapters.devserver import DevelopmentServer
from bao_backup.core.catalog.names import display_id
from bao_backup.core.documents.target_url import parse_target_url
from bao_backup.core.storage.settings import CredentialFiles
from bao_backup.executor.targets.enclosing import find_enclosing_target, location_url
from bao_backup.executor.targets.selected import OpenTarget

NAME = "2020-11-22T02-00-00Z-5c7ad90e.snap"


def printed_location(answer):
    """The URL in the last line of `list`."""
    return answer.err.splitlines()[-1].partition(" in ")[2].rpartition(", ")[0]


@pytest.fixture
def backup(command, server: DevelopmentServer, world: World):
    """Runs `backup` into a target, without a document."""
    login = ("--address", server.address, "--token-file", str(world.folder / "secrets/token/token"))
    return lambda target, *more: command("backup", "--target", str(target), *login, *more, config=None)


@pytest.mark.parametrize("line", ["show", "verify", "inspect", "pin", "diff latest"])
def test_each_name_in_a_listing_selects_its_backup(command, world, line):
    """The start of the ID, the time, the URL of the receipt."""
    key = world.add(0)
    world.add(1)
    short, day, time, *_ = command("list").out.splitlines()[2].split()
    assert command("list", "-o", "json").json["backups"][1]["id"] == short == display_id(key)
    by_key = command(*line.split(), key)
    for name in (short[:3], f"{day} {time}", f"file://{world.target}/{key}.json"):
        answer = command(*line.split(), name)
        assert (answer.code, answer.out) == (0, by_key.out), name


def test_an_ambiguous_prefix_changes_nothing_in_any_target(command, world):
    """One of the two backups is only in the secondary target."""
    far = world.folder / "far"
    world.configure(
        world.document(secondaryTargets=[{"name": "far", "target": {"provider": "file", "path": str(far)}}])
    )
    for folder, name in ((world.target, NAME), (far, NAME.replace("22T", "23T").replace("7ad", "f00"))):
        (folder / "default/prod").mkdir(parents=True)
        (folder / "default/prod" / name).write_bytes(b"-")
    answer = command("pin", "5c")
    assert (answer.code, len(world.files())) == (1, 1)
    assert "2 backups match: 5c7ad90e (2020-11-22 02:00:00Z), 5cf0090e (2020-11-23" in answer.error_line
    assert "5cf0090e" in command("download", "5cf", "got.snap", "--unverified", "-o", "json").json["key"]


def test_another_tools_object_keeps_a_name_that_starts_an_id(command, world):
    """Its name is exact."""
    prefix = display_id(world.add(0))[:2]
    shutil.copy(world.target / world.add(1), world.target / prefix)
    assert command("download", prefix, "got.snap", "-o", "json").json["key"] == prefix


@pytest.mark.parametrize("below", ["default/prod", "default/prod/", "default", "KEY"])
def test_a_target_that_is_too_deep_reads_the_same_backups(command, world, below):
    """The cluster's folder, the namespace's, or the backup itself."""
    key = world.add(0)
    url = f"file://{world.target}/{below.replace('KEY', key)}"
    answer = command("show", "latest", "--target", url, "-o", "json", config=None)
    assert (answer.json["key"], "movedFrom" in answer.json) == (key, False)
    assert key in command("list", "--all-clusters", "--target", url, config=None).out


def test_a_url_needs_no_target_and_a_name_no_cluster(command, world):
    """Both tell where the backup is."""
    key = world.add(0)
    (world.target / "default/test").mkdir()
    (world.target / "default/test" / NAME).write_bytes(b"-")
    assert key in command("verify", f"file://{world.target}/{key}", config=None).out
    assert key in command("show", display_id(key), "--target", str(world.target), config=None).out
    assert f"is in file://{world.target}/default/test" in command("show", "5c7ad90e").error_line


def test_a_backup_into_the_printed_location_joins_the_others(command, world, backup):
    """Only a receipt tells the path prefix in a folder."""
    first = f"file://{world.target}?pathPrefix=team"
    assert backup(first, "--cluster", "a/b").code == 0
    location = printed_location(command("list", "--target", first, config=None))
    assert backup(location).out.startswith("team/a/b/")
    assert {str(Path(key).parent) for key in world.files()} == {"team/a/b"}
    for refused in (backup(location, "--cluster", "a/c"), backup(world.target / "team/a")):
        assert f"give --target '{first}' --cluster a/b" in refused.error_line


def test_a_nested_folder_keeps_opening_with_a_warning(command, world, backup):
    """An earlier release made such folders."""
    folder = world.target / "default/prod"
    folder.mkdir(parents=True)
    nested = backup(folder).out.split()[0]
    world.add(0)
    for answer in (command("show", "latest", "--target", str(folder), config=None), backup(folder)):
        assert f"for the others, give --target file://{world.target} --cluster default/prod" in answer.err
        assert nested.rpartition("/")[0] in answer.out


@pytest.mark.usefixtures("server")
def test_a_document_whose_target_is_too_deep(command, world):
    """Its backups go on, with a warning. Readers name the folder that has the others."""
    world.add(0)
    world.configure(world.document(target={"provider": "file", "path": str(world.target / "default/prod")}))
    for line in ("show latest", "restore latest --dry-run"):
        assert "remove NAMESPACE/NAME from the end" in command(*line.split()).error_line
    for line in ("check", "backup", "backup"):
        answer = command(line)
        assert (answer.code, "remove default/prod from the end" in answer.err) == (0, True)


def test_a_missing_cluster_is_found_under_its_name(command, world):
    """In another namespace, or below a longer prefix."""
    world.add(0)
    (world.target / "team/a/b").mkdir(parents=True)
    (world.target / "team/a/b" / NAME).write_bytes(b"-")
    for cluster, hint in (("x/prod", "did you mean --cluster default/prod?"), ("a/b", 'team" --cluster a/b')):
        assert hint in command("list", "--target", str(world.target), "--cluster", cluster, config=None).err


@pytest.mark.parametrize(
    "line", ["scrub --every-days 1 --dry-run", "scrub --every-days 1", "verify --all", "list --keys"]
)
def test_tables_show_the_id_and_the_key(command, world, line):
    """People match the ID with `list`, and scripts read the key."""
    key = world.add(0)
    assert {display_id(key), key} <= set(command(*line.split()).out.split())


def test_a_file_does_not_pass_for_the_backup_with_its_name(command, world):
    """A restore refuses to guess, and readers say which one they took."""
    short = display_id(world.add(0))
    shutil.copy(world.target / world.add(1), short)
    assert f"give --key {short} for the stored backup" in command("restore", short, "--yes").error_line
    assert f"reading the file ./{short}" in command("inspect", short).err


def test_loose_snapshots_do_not_make_a_folder_a_cluster(command, world):
    """Without a receipt, the error only suggests it: `prune` could delete them."""
    key = world.add(0, proven=False)
    target = ("--target", str(world.target / "default/prod"))
    assert f"--target file://{world.target} --cluster" in command("list", *target, config=None).error_line
    assert command("inspect", Path(key).name, *target, config=None).code == 0


def test_a_target_that_is_too_high_names_the_folder(command, world):
    """As a path prefix, the folder would make the backups look moved."""
    world.add(0)
    assert f'"file://{world.target}"' in command("list", "--target", ".", config=None).error_line


def test_the_api_names_the_folder_with_the_backups(world):
    """It opens a target as it is given."""
    short = display_id(world.add(0))
    catalogue = api.open_catalogue(f"file://{world.target}", "default/prod")
    assert catalogue.find(short[:2]).id == short
    with pytest.raises(api.BaoBackupError) as raised:
        api.open_catalogue(catalogue.location, "default/prod").find()
    assert f"there are backups directly in {catalogue.location}:" in raised.value.hint
    with pytest.raises(api.BaoBackupError, match="the folder of the cluster default/prod"):
        api.open_catalogue(catalogue.location, "default/prod").back_up(api.Server(("http://127.0.0.1:1",)))


@pytest.mark.parametrize(
    "url", ["s3://bucket/team?endpoint=https://s3.example", "gs://bucket", "azure://box/a/b?account=acme"]
)
def test_the_location_in_a_bucket_leads_back_to_its_target(url):
    """With the options that reach the store."""
    target, store = parse_target_url(url), MemoryStore()
    folder = f"{target.path_prefix}/default/prod".lstrip("/")
    store.create(f"{folder}/{NAME}", b"-")
    typed = parse_target_url(location_url(target, folder))
    found = find_enclosing_target(OpenTarget(store, typed, CredentialFiles()))
    assert (found.target, found.clusters) == (target, ("default/prod",))


def test_verify_takes_a_file(command, world):
    """It writes nothing. The name of a stored backup still means that backup."""
    key = world.add(0)
    before, name = world.files(), Path(key).name
    shutil.copy(world.target / key, "vault.snap")
    Path(name).write_bytes(Path("vault.snap").read_bytes()[:-20])
    assert command("verify", "vault.snap", "-o", "json", config=None).json[0]["verdict"] == "Proven"
    assert (command("verify", f"./{name}").code, world.files()) == (6, before)
    assert command("verify", name).code == 0
    assert "warning" not in command("verify", f"{world.target}/{key}").err
    assert "the file does not exist" in command("verify", "gone.snap", config=None).error_line


@pytest.mark.parametrize(
    ("line", "sentence"),
    [
        ("list", "no backups found in file://"),
        ("list --others", "no snapshots of other tools"),
        ("list --keys", "no backup"),
        ("scrub", "no backup is due"),
        ("scrub --dry-run", "no backup is due"),
        ("verify --unproven", "nothing to verify"),
        ("prune --max-count 1 --dry-run", "nothing to prune"),
    ],
)
def test_a_sentence_replaces_an_empty_table(command, line, sentence):
    """Standard output stays empty."""
    answer = command(*line.split())
    assert (answer.code, answer.out) == (0, "")
    assert sentence in answer.err
