"""Resolving a name that the user types (key, ID, time or URL) to backups."""

import pytest

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.name_matching import (
    describe_candidates,
    find_backups,
    qualify_key,
    similar_backups,
)
from bao_backup.core.catalog.names import display_id, parse_key

PREFIX = "team/default/prod"
OLD = f"{PREFIX}/2026-11-21T02-00-00Z-5c7ad90e.snap"
NEW = f"{PREFIX}/2026-11-22T02-00-00Z-5cf0000b.snap.age"
SAFETY = f"{PREFIX}/pre-restore-2026-11-23T09-30-00Z-a1b2c3d4.snap"
RESEALED = f"{PREFIX}/break-glass-2026-11-21T02-00-00Z-5c7ad90e.snap"


def stored(*keys):
    """Return good backups with these keys."""
    times = {key: parse_key(key, PREFIX).taken for key in keys}
    return [StoredBackup(key=key, taken=at, size=1, modified=at, proven=True) for key, at in times.items()]


BACKUPS = stored(OLD, NEW, SAFETY, RESEALED)


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (NEW, [NEW]),
        (NEW.removesuffix(".age"), [NEW]),
        (f"{OLD}.age", [OLD]),
        ("2026-11-21T02-00-00Z-5c7ad90e.snap", [OLD]),
        ("2026-11-21t02-00-00z-5c7ad90e", [OLD]),
        ("2026-11-22", [NEW]),
        ("2026-11", [OLD, NEW]),
        ("5c7ad90e", [OLD]),
        ("5C7", [OLD]),
        ("5c", [OLD, NEW]),
        ("a", [SAFETY]),
        ("break-glass-5c7ad90e", [RESEALED]),
        ("break-glass-5", [RESEALED]),
        (f"{PREFIX}/5cf", [NEW]),
        (f"/{OLD}/", [OLD]),
        (f"{OLD}.json", [OLD]),
        (f"{NEW}.verified-2026-11-23T00-00-00Z.json", [NEW]),
        (f"s3://bucket/{OLD}?endpoint=https://s3.example/x", [OLD]),
        (f"azure://account/container/{NEW}.json", [NEW]),
        (f"/var/backups/{OLD}", [OLD]),
        ("2026-11-22 02:00:00Z", [NEW]),
        ("2026-11-21T03:00:00+01:00", [OLD]),
        ("2026", []),
        ("c7ad90e", []),
        ("b", []),
        (OLD.replace("prod", "test"), []),
        (f"s3://bucket/{OLD.replace('prod', 'test')}", []),
        ("team/default/test/5c7", []),
        ("/", []),
        ("", []),
    ],
)
def test_a_backup_is_found_by_key_file_name_id_prefix_time_or_url(text, expected):
    """An ambiguous name matches several backups. A name in another cluster's folder matches none."""
    assert [backup.key for backup in find_backups(BACKUPS, text)] == expected


def test_each_displayed_id_matches_only_its_own_backup():
    """This includes a break-glass copy, whose ID has the same digits as its original's."""
    for backup in BACKUPS:
        assert find_backups(BACKUPS, display_id(backup.key)) == (backup,)
    assert display_id("nightly/vault.snap") == "nightly/vault.snap"


def test_an_id_without_a_class_matches_a_break_glass_copy_whose_original_is_gone():
    """Retention may delete the original."""
    assert [backup.key for backup in find_backups(stored(RESEALED), "5c7")] == [RESEALED]


@pytest.mark.parametrize(
    ("text", "key"),
    [
        ("5c7", f"{PREFIX}/5c7"),
        (f"gs://bucket/{OLD}.json", OLD),
        (f"/{OLD}", OLD),
        ("other/default/test/x.snap", "other/default/test/x.snap"),
        ("s3://bucket/nightly/x.snap", "s3://bucket/nightly/x.snap"),
    ],
)
def test_qualify_key_expands_a_short_name_and_reduces_a_url_to_its_key(text, key):
    """A name or URL outside the cluster's folder is returned unchanged."""
    assert qualify_key(PREFIX, text) == key


def test_candidates_are_listed_by_id_or_by_file_name_if_ids_repeat():
    """The candidates are the backups that an ambiguous name matches."""
    assert describe_candidates(stored(OLD, NEW)) == (
        "5c7ad90e (2026-11-21 02:00:00Z), 5cf0000b (2026-11-22 02:00:00Z)"
    )
    same_id = OLD.replace("11-21", "11-20")
    assert describe_candidates(stored(OLD, same_id)).count("Z-5c7ad90e.snap") == 2


@pytest.mark.parametrize(
    ("text", "expected"), [("a1b2c3d5", [SAFETY]), ("2026-11-22 02:00:07Z", [NEW]), ("ffffffff", [])]
)
def test_a_slightly_wrong_id_or_time_suggests_the_similar_backup(text, expected):
    """An ID that resembles no backup's ID gives no suggestion."""
    assert [backup.key for backup in similar_backups(BACKUPS, text)] == expected
