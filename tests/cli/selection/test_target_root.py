"""The IDs, keys, URLs, times and locations that a command prints are accepted as input."""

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
    """Return the URL in the last line that `list` printed."""
    return answer.err.splitlines()[-1].partition(" in ")[2].rpartition(", ")[0]


@pytest.fixture
def backup(command, server: DevelopmentServer, world: World):
    """A function that runs `backup` into a target, without a document."""
    login = ("--address", server.address, "--token-file", str(world.folder / "secrets/token/token"))
    return lambda target, *more: command("backup", "--target", str(target), *login, *more, config=None)


@pytest.mark.parametrize("line", ["show", "verify", "inspect", "pin", "diff latest"])
def test_an_id_prefix_a_listed_time_or_a_receipt_url_selects_the_same_backup(command, world, line):
    """`show`, `verify`, `inspect`, `pin` and `diff` print the same as they do for the backup's key."""
    key = world.add(0)
    world.add(1)
    short, day, time, *_ = command("list").out.splitlines()[2].split()
    assert command("list", "-o", "json").json["backups"][1]["id"] == short == display_id(key)
    by_key = command(*line.split(), key)
    for name in (short[:3], f"{day} {time}", f"file://{world.target}/{key}.json"):
        answer = command(*line.split(), name)
        assert (answer.code, answer.out) == (0, by_key.out), name


def test_an_id_prefix_that_matches_backups_in_two_targets_is_refused_by_pin(command, world):
    """Neither target gets a pin. A longer prefix selects the backup that only the secondary target has."""
    far = world.folder / "far"
    world.configure(
        world.document(secondaryTargets=[{"name": "far", "target": {"provider": "file", "path": str(far)}}])
    )
    for folder, name in ((world.target, NAME), (far, NAME.replace("22T", "23T").replace("7ad", "f00"))):
        (folder / "default/prod").mkdir(parents=True)
        (folder / "default/prod" / name).write_bytes(b"-")
    answer = command("pin", "5c")
    assert (answer.code, len(world.files())) == (1, 1)
    assert len([file for file in far.rglob("*") if file.is_file()]) == 1
    assert "2 backups match: 5c7ad90e (2020-11-22 02:00:00Z), 5cf0090e (2020-11-23" in answer.error_line
    assert "5cf0090e" in command("download", "5cf", "got.snap", "--unverified", "-o", "json").json["key"]


def test_a_foreign_objects_exact_name_wins_over_a_matching_id_prefix(command, world):
    """`download` fetches an object that is not a backup, although a backup's ID starts with its name."""
    prefix = display_id(world.add(0))[:2]
    shutil.copy(world.target / world.add(1), world.target / prefix)
    assert command("download", prefix, "got.snap", "-o", "json").json["key"] == prefix


@pytest.mark.parametrize("below", ["default/prod", "default/prod/", "default", "KEY"])
def test_a_target_url_that_points_too_deep_still_finds_the_backups(command, world, below):
    """The URL may name the cluster's folder, the namespace's folder, or the backup itself."""
    key = world.add(0)
    url = f"file://{world.target}/{below.replace('KEY', key)}"
    answer = command("show", "latest", "--target", url, "-o", "json", config=None)
    assert (answer.json["key"], "movedFrom" in answer.json) == (key, False)
    assert key in command("list", "--all-clusters", "--target", url, config=None).out


def test_verify_by_url_needs_no_target_and_show_by_id_needs_no_cluster_option(command, world):
    """If the ID belongs to another cluster than the document's, the error says where the backup is."""
    key = world.add(0)
    (world.target / "default/test").mkdir()
    (world.target / "default/test" / NAME).write_bytes(b"-")
    assert key in command("verify", f"file://{world.target}/{key}", config=None).out
    assert key in command("show", display_id(key), "--target", str(world.target), config=None).out
    assert f"is in file://{world.target}/default/test" in command("show", "5c7ad90e").error_line


def test_a_backup_into_the_location_that_list_prints_joins_the_existing_backups(command, world, backup):
    """In a folder target, only a receipt reveals the path prefix.

    Another cluster name, or the namespace's folder, is refused, and the error names the options to use.
    """
    first = f"file://{world.target}?pathPrefix=team"
    assert backup(first, "--cluster", "a/b").code == 0
    location = printed_location(command("list", "--target", first, config=None))
    assert backup(location).out.startswith("team/a/b/")
    assert {str(Path(key).parent) for key in world.files()} == {"team/a/b"}
    for refused in (backup(location, "--cluster", "a/c"), backup(world.target / "team/a")):
        assert f"give --target '{first}' --cluster a/b" in refused.error_line


def test_a_target_nested_in_a_clusters_folder_still_works_with_a_warning(command, world, backup):
    """An earlier release created such folders."""
    folder = world.target / "default/prod"
    folder.mkdir(parents=True)
    nested = backup(folder).out.split()[0]
    world.add(0)
    for answer in (command("show", "latest", "--target", str(folder), config=None), backup(folder)):
        assert f"for the others, give --target file://{world.target} --cluster default/prod" in answer.err
        assert nested.rpartition("/")[0] in answer.out


@pytest.mark.usefixtures("server")
def test_a_document_whose_target_is_a_clusters_folder_backs_up_with_a_warning(command, world):
    """`show` and `restore` find no backup at first, and their error says how to correct the path."""
    world.add(0)
    world.configure(world.document(target={"provider": "file", "path": str(world.target / "default/prod")}))
    for line in ("show latest", "restore latest --dry-run"):
        assert "remove NAMESPACE/NAME from the end" in command(*line.split()).error_line
    for line in ("check", "backup", "backup"):
        answer = command(line)
        assert (answer.code, "remove default/prod from the end" in answer.err) == (0, True)


def test_a_cluster_in_another_namespace_or_prefix_is_suggested_when_not_found(command, world):
    world.add(0)
    (world.target / "team/a/b").mkdir(parents=True)
    (world.target / "team/a/b" / NAME).write_bytes(b"-")
    for cluster, hint in (("x/prod", "did you mean --cluster default/prod?"), ("a/b", 'team" --cluster a/b')):
        assert hint in command("list", "--target", str(world.target), "--cluster", cluster, config=None).err


@pytest.mark.parametrize(
    "line", ["scrub --every-days 1 --dry-run", "scrub --every-days 1", "verify --all", "list --keys"]
)
def test_scrub_verify_and_list_keys_show_both_the_id_and_the_key(command, world, line):
    """People match the ID against `list`, and scripts read the key."""
    key = world.add(0)
    assert {display_id(key), key} <= set(command(*line.split()).out.split())


def test_a_local_file_named_like_a_backup_id_stops_restore_and_is_noted_by_inspect(command, world):
    """`restore` refuses to guess which is meant. `inspect` reads the file and says so."""
    short = display_id(world.add(0))
    shutil.copy(world.target / world.add(1), short)
    assert f"give --key {short} for the stored backup" in command("restore", short, "--yes").error_line
    assert f"reading the file ./{short}" in command("inspect", short).err


def test_a_folder_of_snapshots_without_receipts_is_not_taken_for_a_cluster(command, world):
    """The error only suggests the enclosing target, because `prune` could delete such snapshots."""
    key = world.add(0, proven=False)
    target = ("--target", str(world.target / "default/prod"))
    assert f"--target file://{world.target} --cluster" in command("list", *target, config=None).error_line
    assert command("inspect", Path(key).name, *target, config=None).code == 0


def test_a_target_above_the_real_one_suggests_the_folder_not_a_path_prefix(command, world):
    """Using the folder as a path prefix would make the backups look moved."""
    world.add(0)
    assert f'"file://{world.target}"' in command("list", "--target", ".", config=None).error_line


def test_the_api_raises_an_explanatory_error_for_a_clusters_folder_as_target(world):
    """Unlike the commands, the API opens a target exactly as it is given."""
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
def test_a_clusters_location_url_in_a_bucket_resolves_back_to_its_target(url):
    """The URL keeps the options that are needed to reach the store."""
    target, store = parse_target_url(url), MemoryStore()
    folder = f"{target.path_prefix}/default/prod".lstrip("/")
    store.create(f"{folder}/{NAME}", b"-")
    typed = parse_target_url(location_url(target, folder))
    found = find_enclosing_target(OpenTarget(store, typed, CredentialFiles()))
    assert (found.target, found.clusters) == (target, ("default/prod",))


def test_verify_checks_a_local_file_without_adding_anything_to_the_target(command, world):
    """A stored backup's bare name still means that backup, even if a local file has the same name."""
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
def test_an_empty_result_prints_a_sentence_to_stderr_instead_of_a_table(command, line, sentence):
    answer = command(*line.split())
    assert (answer.code, answer.out) == (0, "")
    assert sentence in answer.err
