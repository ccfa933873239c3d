"""Building and parsing backup keys, receipt keys and run names, and building a catalog from a listing."""

import re
import tracemalloc
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta, timezone
from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from bao_backup.core.catalog.listing import build_catalog, build_cluster_catalogs
from bao_backup.core.catalog.names import (
    BackupName,
    backup_key,
    backup_key_of_receipt,
    cluster_prefix,
    parse_key,
    receipt_key,
    restore_run_name,
    run_name,
    short_id,
)
from bao_backup.core.errors.base import InternalError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.storage.objects import Stored

SLOT = datetime(2026, 11, 22, 2, 0, tzinfo=UTC)
PREFIX = "team/vault/prod"
KEY = f"{PREFIX}/2026-11-22T02-00-00Z-1a2b3c4d.snap"

slots = st.integers(0, 10**13).map(
    lambda milliseconds: datetime(1971, 1, 1, tzinfo=UTC) + timedelta(milliseconds=milliseconds)
)
object_names = st.from_regex(r"[a-z]([-a-z0-9]{0,60}[a-z0-9])?", fullmatch=True)
kinds = st.from_regex(r"([a-z][a-z0-9]{0,8}(-[a-z0-9]{1,8}){0,3})?", fullmatch=True)
ids = st.from_regex(r"[0-9a-f]{8}", fullmatch=True)


def stored(key: str) -> Stored:
    """Return a listed object of seven bytes with this key."""
    return Stored(key=key, size=7, modified=SLOT)


def test_an_empty_object_is_listed_as_a_backup_only_if_it_has_a_receipt() -> None:
    """Stores list the folder marker "<backup>.snap/" as an empty object without the slash."""
    marker = Stored(key=KEY, size=0, modified=SLOT)
    assert build_catalog([marker], PREFIX) == ()
    assert build_cluster_catalogs([marker], "team") == ()
    (truncated,) = build_catalog([marker, stored(receipt_key(KEY))], PREFIX)
    assert (truncated.proven, truncated.size, truncated.lost) == (True, 0, False)


@pytest.mark.parametrize(
    ("path_prefix", "expected"),
    [
        ("", "vault/prod"),
        ("/", "vault/prod"),
        ("team", "team/vault/prod"),
        ("/team/a/", "team/a/vault/prod"),
        ("backups (old)", "backups (old)/vault/prod"),
    ],
)
def test_cluster_prefix_strips_slashes_around_the_path_prefix(path_prefix: str, expected: str) -> None:
    assert cluster_prefix(path_prefix, "vault", "prod") == expected


@pytest.mark.parametrize(
    "parts",
    [
        ("..", "vault", "prod"),
        ("a/../b", "vault", "prod"),
        ("a//b", "vault", "prod"),
        ("a/./b", "vault", "prod"),
        ("a\nb", "vault", "prod"),
        ("a" * 300 + "/" + "b" * 300, "vault", "prod"),
        ("", "", "prod"),
        ("", "vault", ""),
        ("", "..", "prod"),
        ("", "vault", "prod/other"),
        ("", "vault", "Prod"),
        ("", "vault", "a" * 254),
    ],
)
def test_cluster_prefix_refuses_unsafe_or_invalid_parts(parts: tuple[str, str, str]) -> None:
    """Dot segments, empty parts and a slash in a name could lead outside the cluster's folder.

    Control characters, upper case in a name and overlong parts are refused too.
    """
    with pytest.raises(ConfigurationError):
        cluster_prefix(*parts)


@pytest.mark.parametrize("path_prefix", [" ", " a", "a ", "a /", "\u00a0a"])
def test_a_path_prefix_with_leading_or_trailing_white_space_is_refused(path_prefix: str) -> None:
    """The executor strips white space from environment variables, so it would write to a different key."""
    with pytest.raises(ConfigurationError, match="white space"):
        cluster_prefix(path_prefix, "vault", "prod")


def test_a_backup_key_consists_of_prefix_class_slot_and_id() -> None:
    """The receipt's key is the backup's key plus `.json`."""
    assert backup_key(PREFIX, SLOT, "1a2b3c4d") == KEY
    assert backup_key(PREFIX, SLOT, "1a2b3c4d", "pre-upgrade") == (
        "team/vault/prod/pre-upgrade-2026-11-22T02-00-00Z-1a2b3c4d.snap"
    )
    assert receipt_key(KEY) == f"{KEY}.json"


def test_a_slot_in_another_time_zone_gives_a_key_in_utc_and_whole_seconds() -> None:
    elsewhere = SLOT.astimezone(timezone(timedelta(hours=5, minutes=30))).replace(microsecond=900_000)
    assert backup_key(PREFIX, elsewhere, "1a2b3c4d") == KEY


def test_backup_key_refuses_a_slot_without_a_time_zone() -> None:
    """A naive time would mean a different instant on another machine."""
    with pytest.raises(InternalError):
        backup_key(PREFIX, SLOT.replace(tzinfo=None), "1a2b3c4d")


@pytest.mark.parametrize("kind", ["Pre", "pre upgrade", "pre_upgrade", "-pre", "pre-", "pre--upgrade", "1"])
def test_backup_key_refuses_a_class_that_is_not_dash_separated_lower_case_words(kind: str) -> None:
    """A key with such a class could not be parsed again."""
    with pytest.raises(ConfigurationError):
        backup_key(PREFIX, SLOT, "1a2b3c4d", kind)


@given(slots, ids, kinds)
def test_parsing_a_generated_key_returns_its_slot_id_and_class(slot: datetime, id_: str, kind: str) -> None:
    name = parse_key(backup_key(PREFIX, slot, id_, kind), PREFIX)
    assert name == BackupName(prefix=PREFIX, taken=slot.replace(microsecond=0), id=id_, kind=kind)


@pytest.mark.parametrize(
    "key",
    [
        f"{KEY}.json",
        f"{KEY}~",
        f"x{KEY}",
        KEY.removesuffix(".snap"),
        KEY.replace("1a2b3c4d", "1A2B3C4D"),
        KEY.replace("1a2b3c4d", "1a2b3c4"),
        KEY.replace("1a2b3c4d", "1a2b3c4de"),
        KEY.replace("T02-00-00Z", "T24-00-00Z"),
        KEY.replace("T02-00-00Z", "T02-00-60Z"),
        KEY.replace("T02-00-00Z", "T02:00:00Z"),
        KEY.replace("2026-11-22", "2026-02-30"),
        KEY.replace("2026-11-22", "0000-11-22"),
        KEY.replace("2026", "２０２６"),  # noqa: RUF001 - non-ASCII digits
        KEY.replace("2026-11", "Pre-2026-11"),
        f"{PREFIX}/deeper/2026-11-22T02-00-00Z-1a2b3c4d.snap",
        "team/vault/prod2/2026-11-22T02-00-00Z-1a2b3c4d.snap",
        "2026-11-22T02-00-00Z-1a2b3c4d.snap",
        PREFIX,
        "",
        f"{KEY}\n",
    ],
)
def test_parse_key_returns_none_for_a_name_that_only_resembles_a_backup_key(key: str) -> None:
    assert parse_key(key, PREFIX) is None


@given(st.integers(len(PREFIX) + 1, len(KEY)), st.integers(0, 1), st.text("0159afAF-:TZ. ", max_size=1))
def test_a_key_with_one_character_edited_is_rejected_or_formats_back_to_itself(
    at: int, removed: int, inserted: str
) -> None:
    """The test edits a real key, since random text would never come close enough to be parsed."""
    key = KEY[:at] + inserted + KEY[at + removed :]
    name = parse_key(key, PREFIX)
    assert name is None or backup_key(PREFIX, name.taken, name.id, name.kind) == key


@pytest.mark.parametrize(
    ("key", "expected"),
    [
        (f"{KEY}.json", KEY),
        (KEY, None),
        (f"{PREFIX}/notes.json", None),
        (f"{PREFIX}/notes.snap.json", None),
        (f"{KEY}.json.json", None),
    ],
)
def test_only_a_backup_key_plus_json_is_recognized_as_a_receipt_key(key: str, expected: str | None) -> None:
    assert backup_key_of_receipt(key) == expected


def test_the_short_id_changes_with_cluster_slot_or_attempt_but_not_time_zone() -> None:
    first = short_id("uid", SLOT, 1)
    assert re.fullmatch(r"[0-9a-f]{8}", first)
    assert first == short_id("uid", SLOT.astimezone(timezone(timedelta(hours=-3))), 1)
    others = [
        short_id("uid", SLOT, 2),
        short_id("other", SLOT, 1),
        short_id("uid", SLOT + timedelta(seconds=1), 1),
    ]
    assert len({first, *others}) == 4


@pytest.mark.parametrize(
    ("cluster", "attempt", "expected"),
    [
        ("prod", 1, "backup-prod-20261122-020000"),
        ("prod", 2, "backup-prod-20261122-020000-r2"),
        ("a" * 40, 1, f"backup-{'a' * 40}-20261122-020000"),
    ],
)
def test_a_run_name_consists_of_cluster_slot_and_a_suffix_for_retries(
    cluster: str, attempt: int, expected: str
) -> None:
    assert run_name(cluster, SLOT, attempt) == expected


@given(st.from_regex(r"[a-z]([-a-z0-9.]{0,150}[a-z0-9])?", fullmatch=True), slots, st.integers(1, 99))
def test_a_run_name_is_a_dns_label_with_the_slot_even_for_long_cluster_names(
    cluster: str, slot: datetime, attempt: int
) -> None:
    """Kubernetes must accept the run name for every cluster name."""
    name = run_name(cluster, slot, attempt)
    assert re.fullmatch(r"[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?", name)
    assert name == run_name(cluster, slot, attempt)
    assert slot.strftime("-%Y%m%d-%H%M%S") in name


def test_a_restore_name_with_dots_gives_a_dns_label_that_differs_from_the_dashed_one() -> None:
    """An object's name may contain dots, but a DNS label may not."""
    name = restore_run_name("back.to.monday")
    assert re.fullmatch(r"[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?", name)
    assert name != restore_run_name("back-to-monday")


def test_a_restore_run_is_named_restore_plus_the_restores_name_if_that_fits() -> None:
    assert restore_run_name("back-to-monday") == "restore-back-to-monday"
    assert restore_run_name("a" * 55) == f"restore-{'a' * 55}"


@given(object_names, object_names)
def test_different_restores_get_distinct_valid_run_names_even_when_shortened(one: str, other: str) -> None:
    for name in (one, "long-" * 12 + one):
        assert re.fullmatch(r"[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?", restore_run_name(name))
    for before in ("", "long-" * 12):
        same = restore_run_name(before + one) == restore_run_name(before + other)
        assert same == (one == other)


@given(object_names, object_names, slots, st.integers(1, 3), st.integers(1, 3))
def test_shortened_run_names_differ_if_the_cluster_or_the_attempt_differs(
    one: str, other: str, slot: datetime, first: int, second: int
) -> None:
    same = run_name("long-" * 10 + one, slot, first) == run_name("long-" * 10 + other, slot, second)
    assert same == ((one, first) == (other, second))


def test_the_catalog_lists_backups_newest_first_with_class_and_receipt_state() -> None:
    """A receipt without its snapshot is listed as a lost backup. Foreign objects are skipped."""
    older = backup_key(PREFIX, SLOT - timedelta(days=1), "00000001")
    upgrade = backup_key(PREFIX, SLOT - timedelta(hours=1), "00000002", "pre-upgrade")
    gone = backup_key(PREFIX, SLOT - timedelta(days=2), "00000003")
    receipts = [receipt_key(key) for key in (older, upgrade, gone)]
    keys = [older, KEY, upgrade, *receipts, f"{PREFIX}/README.txt"]
    found = build_catalog([stored(key) for key in keys], PREFIX)
    assert [(backup.key, backup.proven, backup.kind) for backup in found] == [
        (KEY, False, ""),
        (upgrade, True, "pre-upgrade"),
        (older, True, ""),
        (gone, False, ""),
    ]
    assert [backup.key for backup in found if backup.lost] == [gone]
    assert (found[0].taken, found[0].size, found[0].modified) == (SLOT, 7, SLOT)


@given(st.lists(st.tuples(slots, ids), unique=True, max_size=8))
def test_the_catalog_does_not_depend_on_the_order_of_the_listing(names: list[tuple[datetime, str]]) -> None:
    """Stores list in different orders."""
    objects = [stored(backup_key(PREFIX, slot, id_)) for slot, id_ in names]
    assert build_catalog(objects, PREFIX) == build_catalog(reversed(objects), PREFIX)


NAME = KEY.rpartition("/")[2]


@pytest.mark.parametrize(
    ("path_prefix", "folders", "expected"),
    [
        ("", ["b/x", "a/y", "a/b"], [("", "a", "b"), ("", "a", "y"), ("", "b", "x")]),
        ("team", ["team/a/b", "a/b", "teams/a/b", "team/a"], [("team", "a", "b")]),
        ("team/a", ["team/a/n/c", "team/b/n/c", "team/a/c"], [("team/a", "n", "c")]),
        ("", ["z/z", "a/b/c", "a/b/c/d"], [("", "z", "z"), ("a", "b", "c"), ("a/b", "c", "d")]),
        ("a b", ["a b/n/c", "a b/N/c", "a b/n/-c", "a b/n"], [("a b", "n", "c")]),
        ("", ["", "a"], []),
    ],
)
def test_a_listing_is_grouped_into_one_catalog_per_cluster_below_the_prefix(
    path_prefix: str, folders: list[str], expected: list[tuple[str, str, str]]
) -> None:
    """Clusters under longer path prefixes are included. Folders with invalid cluster names are skipped."""
    objects = [stored(f"{folder}/{NAME}".lstrip("/")) for folder in folders]
    found = build_cluster_catalogs(
        [*objects, stored(f"{path_prefix}/n/c/notes.txt".lstrip("/"))], path_prefix
    )
    assert [(each.path_prefix, each.namespace, each.cluster) for each in found] == expected


@given(
    st.sampled_from(["", "team", "a b/c"]),
    st.dictionaries(st.tuples(object_names, object_names), st.lists(st.tuples(slots, ids)), max_size=4),
    st.randoms(),
)
def test_one_listing_of_all_clusters_gives_the_same_catalogs_as_separate_ones(
    path_prefix: str, written: dict[tuple[str, str], list[tuple[datetime, str]]], random: Random
) -> None:
    prefixes = {names: cluster_prefix(path_prefix, *names) for names in written}
    keys = {backup_key(prefixes[names], *each) for names, backups in written.items() for each in backups}
    keys |= {receipt_key(key) for key in sorted(keys)[::2]}
    objects = [stored(key) for key in sorted(keys)]
    random.shuffle(objects)
    found = build_cluster_catalogs(objects, path_prefix)
    assert {(each.namespace, each.cluster): each.backups for each in found} == {
        names: backups for names, prefix in prefixes.items() if (backups := build_catalog(objects, prefix))
    }


def test_cataloging_10000_backups_from_a_streamed_listing_takes_under_16_mib() -> None:
    def listed() -> Iterator[Stored]:
        for number in range(10_000):
            key = backup_key(f"n/c{number % 7}", SLOT + timedelta(hours=number), f"{number:08x}")
            yield stored(key)
            yield stored(receipt_key(key))

    tracemalloc.start()
    try:
        found = build_cluster_catalogs(listed(), "")
        peak = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    assert sum(len(each.backups) for each in found) == 10_000
    assert all(backup.proven for each in found for backup in each.backups)
    assert peak < 16 << 20
