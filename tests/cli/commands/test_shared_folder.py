"""Whose backups `prune` and `copy` delete in a folder that clusters share.

A history has a letter for each backup, oldest first: s is staging, whose commands run, and p is production.
What is left of it has a dot for each deleted backup.
"""

import shutil
import socket
import time
from collections import Counter

import pytest
from msgspec.structs import replace
from tests.cli.commands.test_copy_retention import add
from tests.cli.conftest import move_to_closed_port
from tests.cli.world import World
from tests.harness.process import SLOWER

from bao_backup.adapters.storage.file.store import FolderStore
from bao_backup.api import RetentionPolicy, open_catalogue
from bao_backup.cli.selection.cluster import load_settings
from bao_backup.core.catalog.names import receipt_key
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import ObjectArchivedError, StorageDeniedError
from bao_backup.core.run.environment import SETTINGS_VARIABLE, to_environment
from bao_backup.executor.own_cluster import SERVER_TIMEOUT

ONE = {"maxCount": 1}


def fill(world, history):
    """Store the backups, and return a function that says what is left of them."""
    keys = [add(world, day, letter) for day, letter in enumerate(history)]

    def left(target=world):
        files = target.files()
        return "".join(letter if key in files else "." for key, letter in zip(keys, history, strict=True))

    left.keys = keys
    return left


@pytest.fixture
def staging(world, server):
    server.cluster.id = "s"
    world.configure(world.document(retention=ONE))
    shutil.rmtree(world.folder / "secrets")  # the question needs no login
    return server


@pytest.mark.parametrize(
    ("history", "expected"),
    [("pspspp", "p.pspp"), ("sspp", ".spp"), ("ppss", "pp.s"), ("ppp", "ppp"), ("ssps", "..ps")],
)
@pytest.mark.usefixtures("staging")
def test_prune_deletes_only_backups_of_the_cluster_that_the_server_reports(command, world, history, expected):
    left = fill(world, history)
    preview = command("prune", "--dry-run", "--json").json["plan"]
    assert [each["keep"] for each in reversed(preview)] == [letter != "." for letter in expected]
    assert (command("prune").code, left()) == (0, expected)


@pytest.mark.parametrize(
    ("by", "history", "code", "expected"),
    [
        ("document", "sss", 0, "..s"),
        ("document", "ppss", 1, "ppss"),
        ("document", "sppp", 1, "sppp"),
        ("document", "ssps", 1, "ssps"),
        ("url", "sss", 0, "..s"),
        ("url", "ppss", 0, "pp.s"),
        ("url", "pspspp", 1, "pspspp"),
        ("url", "ssps", 1, "ssps"),
        ("url", "spsx", 1, "spsx"),
    ],
)
def test_without_an_id_prune_goes_by_the_newest_backup_unless_it_may_be_a_neighbours(
    command, world, by, history, code, expected
):
    left = fill(world, history)
    world.configure(world.document(retention=ONE))
    options = ("--target", str(world.target), "--max-count", "1") if by == "url" else ()
    config = None if by == "url" else world.config
    assert command("prune", *options, "--dry-run", config=config).code == code
    answer = command("prune", *options, config=config)
    assert (answer.code, left()) == (code, expected)
    assert ("--cluster-id of" in answer.err) is bool(code)
    assert command("prune", *options, "--cluster-id", "s", config=config).code == 0
    assert Counter(left().replace(".", "")) == Counter(history.replace("s", "") + "s")


@pytest.mark.parametrize(("history", "code"), [("ppp", 1), ("pxpx", 1), ("sppp", 0)])
@pytest.mark.parametrize("options", [(), ("--dry-run",)])
def test_prune_fails_if_only_other_clusters_than_the_given_one_have_backups(
    command, world, history, code, options
):
    left = fill(world, history)
    world.configure(world.document(retention=ONE))
    assert (command("prune", "--cluster-id", "s", *options).code, left()) == (code, history)


def test_prune_by_url_asks_no_server_that_the_shell_names(command, world, staging, monkeypatch):
    left = fill(world, "sspp")
    monkeypatch.setenv("BAO_ADDR", staging.address)
    assert command("prune", "--target", str(world.target), "--max-count", "1", config=None).code == 0
    assert left() == "ss.p"


def test_the_api_needs_a_cluster_id_if_clusters_took_turns(world):
    left = fill(world, "pspspp")
    catalogue = open_catalogue(world.target.as_uri(), "default/prod")
    for operation in (catalogue.plan_prune, catalogue.prune):
        with pytest.raises(ConfigurationError):
            operation(RetentionPolicy(max_count=1))
    catalogue.prune(RetentionPolicy(max_count=1), cluster_id="s")
    assert left() == "p.pspp"


def test_a_managers_prune_uses_the_id_that_it_is_given(command, world, monkeypatch):
    left = fill(world, "pspspp")
    world.configure(world.document(retention=ONE))
    settings = load_settings(world.config, None, None)
    for name, value in to_environment(settings).items():
        monkeypatch.setenv(name, value)
    assert (command("prune", config=None).code, left()) == (1, "pspspp")
    monkeypatch.setenv(
        SETTINGS_VARIABLE, to_environment(replace(settings, cluster_id="s"))[SETTINGS_VARIABLE]
    )
    answer = command("prune", config=None)
    assert (answer.code, left()) == (0, "p.pspp")
    assert "cannot ask" not in answer.err


@pytest.mark.parametrize("state", ["down", "hanging", "no CA"])
def test_a_server_that_does_not_answer_neither_fails_nor_holds_up_a_prune(command, world, state):
    left = fill(world, "sss")
    move_to_closed_port(world)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        address = f"https://127.0.0.1:{silent.getsockname()[1]}"
        if state == "hanging":
            world.spec["connection"] = {"addresses": [address]}
        elif state == "no CA":
            world.spec["connection"] = {"addresses": [address], "caSecretRef": {"name": "missing"}}
        world.configure(world.document(retention=ONE))
        started = time.monotonic()
        answer = command("prune")
    assert (answer.code, left()) == (0, "..s")
    assert "warning" not in answer.err
    assert time.monotonic() - started < SERVER_TIMEOUT + 3 * SLOWER


@pytest.mark.parametrize(
    ("error", "code", "expected"), [(StorageDeniedError, 5, "ppspp"), (ObjectArchivedError, 0, ".pspp")]
)
def test_a_receipt_that_may_be_readable_later_may_hide_a_turn(
    command, world, monkeypatch, error, code, expected
):
    left = fill(world, "ppspp")
    get = FolderStore.get

    def failing_get(store, key, **options):
        if key == receipt_key(left.keys[2]):
            raise error(f"read {key}", "refused")
        return get(store, key, **options)

    monkeypatch.setattr(FolderStore, "get", failing_get)
    assert (command("prune", "--max-count", "3").code, left()) == (code, expected)


def test_a_safety_backup_of_an_empty_successor_is_no_turn(command, world):
    left = fill(world, "ss")
    folder, _, name = add(world, 2, "empty").rpartition("/")
    for file in list((world.target / folder).glob(f"{name}*")):
        file.rename(file.with_name(f"pre-restore-{file.name}"))
    receipt = world.target / folder / receipt_key(f"pre-restore-{name}")
    receipt.write_text(receipt.read_text().replace(name, f"pre-restore-{name}"))
    add(world, 3, "s")
    assert (command("prune", "--max-count", "1").code, left()) == (0, "..")
    assert receipt.exists()


def test_looking_for_turns_reads_no_receipt_twice_and_none_without_deletions(command, world, monkeypatch):
    left = fill(world, "s" * 30)
    reads, get = Counter(), FolderStore.get

    def counting_get(store, key, **options):
        reads[key] += 1
        return get(store, key, **options)

    monkeypatch.setattr(FolderStore, "get", counting_get)
    answer = command("prune", "--dry-run", "--max-count", "30")
    assert (answer.code, reads, "cannot ask" in answer.err) == (0, {}, False)
    assert command("prune", "--dry-run", "--max-count", "29").code == 0
    assert reads == dict.fromkeys(map(receipt_key, left.keys), 1)


def share_offsite(world, history):
    """Give both targets the same backups, and the secondary one a retention."""
    left = fill(world, history)
    offsite = World(world.folder / "offsite")
    shutil.copytree(world.target, offsite.target)
    target = {"provider": "file", "path": str(offsite.target)}
    world.configure(
        world.document(secondaryTargets=[{"name": "offsite", "retention": ONE, "target": target}])
    )
    return lambda: left(offsite)


@pytest.mark.parametrize("arguments", [("copy",), ("prune", "--target-name", "offsite")])
@pytest.mark.parametrize(("history", "expected"), [("pspspp", "p.pspp"), ("sspp", ".spp"), ("ppp", "ppp")])
@pytest.mark.usefixtures("staging")
def test_a_secondary_targets_retention_goes_by_the_servers_id(command, world, arguments, history, expected):
    left = share_offsite(world, history)
    assert (command(*arguments).code, left()) == (0, expected)


@pytest.mark.parametrize(
    ("history", "code", "expected"),
    [
        pytest.param("ssxxs", 0, "..xxs", id="a recovery"),
        pytest.param("sxsys", 0, ".x.ys", id="two recoveries"),
        pytest.param("sss", 0, "..s", id="one cluster"),
        pytest.param("pspspp", 1, "pspspp", id="neighbours"),
        pytest.param("sppp", 1, "sppp", id="a neighbour that lives on"),
    ],
)
def test_without_an_id_copy_prunes_after_a_recovery_but_not_among_neighbours(
    command, world, history, code, expected
):
    left = share_offsite(world, history)
    assert (command("copy").code, left()) == (code, expected)


@pytest.mark.parametrize("arguments", [("copy",), ("prune",), ("prune", "--target-name", "offsite")])
def test_without_an_id_a_secondary_target_with_only_the_neighbours_copies_is_not_pruned(
    command, world, arguments
):
    left = share_offsite(world, "sppp")
    own = min((world.folder / "offsite").rglob("*.snap"))
    for file in list(own.parent.glob(f"{own.name}*")):
        file.unlink()
    assert (command(*arguments).code, left()) == (1, ".ppp")


@pytest.mark.parametrize("is_mount_point", [False, True])
def test_without_an_id_and_without_the_primary_target_no_copies_are_pruned(command, world, is_mount_point):
    left = share_offsite(world, "ppp")
    shutil.rmtree(world.target)
    if is_mount_point:
        world.target.mkdir()
    assert (command("prune", "--target-name", "offsite").code, left()) == (1, "ppp")
    assert (command("prune", "--target-name", "offsite", "--cluster-id", "p").code, left()) == (0, "..p")
