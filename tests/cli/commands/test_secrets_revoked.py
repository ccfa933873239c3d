"""`secrets diff --revoked` on a real server's snapshot, and a newer one with altered records."""

from datetime import timedelta

import pytest
from tests.cli.world import DAY, FIRST, receipt_of
from tests.core.barrier.altered import altered, encrypted, flipped, seal_wrapped, write_keys
from tests.core.barrier.test_genuine import KEY, RECORDS
from tests.core.snapshot.archives import GENUINE

from bao_backup.adapters.storage.file.store import FolderStore
from bao_backup.core.catalog.names import PRE_RESTORE_KIND, backup_key, display_id
from bao_backup.core.errors.storage import StorageDeniedError
from bao_backup.core.snapshot.contents import Server

CLUSTER = b"core/cluster/local/info"
TOKEN = next(path for path in RECORDS if path.startswith(b"sys/token/id/"))


@pytest.fixture
def revoked(command, world, tmp_path):
    """A function that compares the snapshot with an altered copy, which has no time, like a resealed one."""
    keys = write_keys(tmp_path / "keys", KEY)

    def run(changes, *arguments):
        new = world.add(0, body=altered(changes, index=1_000_000))
        return command("secrets", "diff", str(GENUINE), new, "--revoked", *arguments, "--unseal-keys", keys)

    return run


@pytest.mark.parametrize(
    ("value", "code", "actions"),
    [
        (RECORDS[TOKEN], 0, []),
        (None, 0, ["revoke"]),
        (flipped(RECORDS[TOKEN]), 6, ["review"]),
        (seal_wrapped(RECORDS[TOKEN]), 1, ["review"]),
        (encrypted(TOKEN, b'{"id": 1}'), 1, ["review"]),
    ],
    ids=["kept", "revoked", "damaged", "seal-wrapped", "unknown format"],
)
def test_a_deleted_token_is_listed_to_revoke_and_an_unreadable_one_to_review(revoked, value, code, actions):
    """`secrets diff --revoked` lists nothing for an unchanged token.

    For an unreadable token, it prints the row and then fails.
    """
    answer = revoked({TOKEN: value}, "--output", "json")
    assert (answer.code, [row["action"] for row in answer.json]) == (code, actions)


@pytest.mark.parametrize(
    ("changes", "arguments", "code"),
    [
        ({CLUSTER: encrypted(CLUSTER, b'{"id": "other"}'), TOKEN: None}, [], 1),
        ({CLUSTER: flipped(RECORDS[CLUSTER])}, [], 6),
        ({}, ["--values"], 1),
        ({}, ["secret/"], 1),
    ],
    ids=["other cluster", "damaged cluster ID", "values", "path"],
)
def test_diff_revoked_fails_with_empty_stdout_for_another_cluster_damage_or_bad_options(
    revoked, changes, arguments, code
):
    """It must neither give an all-clear nor list another cluster's tokens."""
    answer = revoked(changes, *arguments)
    assert (answer.code, answer.out) == (code, "")


def store_backup(world, day, kind="", server="vault-0", *, timed=True):
    """Store a backup whose snapshot is two seconds later than the time in its key. Return its path."""
    taken = FIRST + day * DAY
    mtime = int((taken + timedelta(seconds=2)).timestamp()) if timed else 0
    body = altered({}, index=100 + day, mtime=mtime, servers=[Server(id=server, address=f"{server}:8201")])
    key = backup_key("default/prod", taken, f"{day:08}", kind)
    file = world.target / key
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_bytes(body)
    file.with_name(f"{file.name}.json").write_bytes(receipt_of(key, body, taken))
    return file


@pytest.fixture
def compare(command, tmp_path):
    """A function that compares two backups, asserts an empty result, and returns the warnings."""
    keys = write_keys(tmp_path / "keys", KEY)

    def run(old, new):
        answer = command("secrets", "diff", old, new, "--revoked", "--unseal-keys", keys, "--json", "--quiet")
        assert (answer.code, answer.json) == (0, [])
        return answer.err

    return run


SAFETY = {"kind": PRE_RESTORE_KIND}
#: OLD is from day 2, and NEW from day 6. Each case has the backups by day, and the day of the backup that the
#: warning names.
HISTORIES = {
    "one restore": ({2: {}, 4: {}, 6: SAFETY}, None),
    "two restores": ({2: {}, 4: SAFETY, 6: SAFETY}, 4),
    "three restores": ({2: {}, 3: SAFETY, 4: SAFETY, 6: SAFETY}, 3),
    "NEW is from after the restore": ({2: {}, 4: SAFETY, 6: {}}, 4),
    "restores before OLD and after NEW": ({1: SAFETY, 2: {}, 6: SAFETY, 7: SAFETY}, None),
    "an undo": ({2: SAFETY, 6: SAFETY}, None),
    "a restore into staging": ({2: {}, 3: SAFETY | {"server": "staging"}, 4: SAFETY, 6: SAFETY}, 4),
    "replaced servers": ({2: {}, 4: SAFETY, 6: SAFETY | {"server": "vault-3"}}, 4),
    "OLD has no time": ({2: {"timed": False}, 4: SAFETY, 6: SAFETY}, None),
    "NEW has no time": ({2: {}, 4: SAFETY, 6: {"timed": False}}, None),
}


@pytest.mark.parametrize(("history", "named_day"), HISTORIES.values(), ids=HISTORIES)
def test_a_warning_names_the_oldest_safety_backup_between_the_compared_backups(
    world, compare, history, named_day
):
    """`secrets diff --revoked` warns, because the restore after that safety backup undid revocations.

    Safety backups of other servers are ignored. If either compared snapshot has no time, there is no warning.
    """
    ids = {day: display_id(str(store_backup(world, day, **options))) for day, options in history.items()}
    warnings = compare(ids[2], ids[6])
    assert [day for day in ids if ids[day] in warnings] == ([named_day] if named_day else [])
    assert bool(warnings) == bool(named_day)


def test_comparing_local_files_does_not_warn_of_restores_in_the_configured_store(world, compare, tmp_path):
    """`secrets diff --revoked` ignores that store's safety backups, which may be another cluster's."""
    store_backup(world, 4, **SAFETY)
    old, new = (store_backup(world, day).rename(tmp_path / f"{day}.snap") for day in (2, 6))
    assert compare(str(old), str(new)) == ""


def test_a_failed_listing_in_the_search_for_restores_is_only_a_warning(world, compare, monkeypatch):
    """`secrets diff --revoked` finds both backups, but the store then refuses to list safety backups."""
    old, new = (store_backup(world, day).name for day in (2, 6))
    listings = [FolderStore.list] * 2

    def list_twice(store, prefix):
        if not listings:
            raise StorageDeniedError("list the backups", "the keys were revoked")
        return listings.pop()(store, prefix)

    monkeypatch.setattr(FolderStore, "list", list_twice)
    assert "the keys were revoked" in compare(old, new)
