"""A snapshot's inventory: record counts by area, the seal, the key term and the server version.

An inventory holds the names of areas, and no other part of a record's key.
"""

import hashlib
import random
import struct
from itertools import pairwise

import pytest
from hypothesis import given
from hypothesis import strategies as st
from tests.core.snapshot.archives import GENUINE, MOUNT, cut, prove, records_of, state_of

from bao_backup.core.snapshot.areas import MAX_AREAS
from bao_backup.core.snapshot.contents import Area, Inventory, Seal
from bao_backup.core.snapshot.inventory import (
    MAX_CACHED_LAYOUTS,
    MAX_SEAL_BLOB_BYTES,
    SEAL_BLOB_KEY,
    SEAL_CONFIG_KEY,
    InventoryReader,
    version_sort_key,
)
from bao_backup.core.snapshot.writer import Record, varint

UUID = "c0f7965e-fdd8-6df8-c8fa-9a5380de59ba"


def read(state: bytes, *sizes: int) -> Inventory:
    """Return the inventory of a `state.bin`, fed in pieces of these sizes and then the rest at once."""
    reader = InventoryReader()
    for piece in cut(state, sizes):
        reader.feed(piece)
    return reader.finish()


def of(*records: Record) -> Inventory:
    """Return the inventory of these records."""
    return read(state_of(records))


def encrypted(term: int, version: int = 2, size: int = 28) -> bytes:
    """Return a value in the barrier's format: term, version, and `size` bytes in place of the ciphertext."""
    return struct.pack(">IB", term, version) + bytes(size)


def test_a_real_snapshots_inventory_has_the_expected_areas_seal_and_server_version() -> None:
    inventory = prove(GENUINE.read_bytes()).inventory
    assert inventory == Inventory(
        entries=95,
        size=36630,
        areas=(
            Area(name="auth/bff3ea64-111c-354c-282f-78f6f19969f7", entries=5, size=1709),
            Area(name="auth/c2508843-4a7b-b99f-ac5f-7d76a814bc01", entries=1, size=485),
            Area(name="core", entries=24, size=9031),
            Area(name="logical/26df1b52-36a9-5ff4-5322-06a794f5067e", entries=5, size=1586),
            Area(name=f"logical/{UUID}", entries=44, size=12838),
            Area(name="sys/expire/id", entries=3, size=3831),
            Area(name="sys/policy", entries=3, size=3381),
            Area(name="sys/token", entries=1, size=88),
            Area(name="sys/token/accessor", entries=4, size=816),
            Area(name="sys/token/id", entries=4, size=2677),
            Area(name="sys/token/parent", entries=1, size=188),
        ),
        parts=(
            Area(name="auth/bff3ea64-111c-354c-282f-78f6f19969f7/passing", entries=2, size=778),
            Area(name=f"logical/{UUID}/names", entries=20, size=6170),
            Area(name=f"logical/{UUID}/values", entries=20, size=4670),
        ),
        kinds={
            "auth/bff3ea64-111c-354c-282f-78f6f19969f7": "approle",
            "logical/26df1b52-36a9-5ff4-5322-06a794f5067e": "identity",
            "logical/864c7116-34ee-5418-395b-7579fd02fb08": "cubbyhole",
            f"logical/{UUID}": "kv2",
        },
        seal=Seal(type="shamir", shares=1, threshold=1),
        barrier_term=1,
        server_version="2.0.0",
        product="OpenBao",
        key_generation=hashlib.sha256(records_of(GENUINE.read_bytes())[SEAL_BLOB_KEY]).hexdigest(),
        complete=True,
    )


def test_the_key_generation_is_the_sha256_of_the_seal_blob_however_input_is_split() -> None:
    """The key generation identifies the unseal keys that open the snapshot.

    A record with a similar key is ignored. A missing or oversized blob gives no key generation.
    """
    blob = bytes(range(200))
    state = state_of(
        [(b"core/a", b"v"), (SEAL_BLOB_KEY, blob), (SEAL_BLOB_KEY + b"x", b"another"), (b"core/z", b"")]
    )
    digest = hashlib.sha256(blob).hexdigest()
    assert read(state).key_generation == digest
    for at in range(len(state)):
        assert read(state, at).key_generation == digest
    reader, seen = InventoryReader(), []
    for each in state:
        reader.feed(bytes([each]))
        seen.append(reader.key_generation)
    assert seen.index(digest) == len(state_of([(b"core/a", b"v"), (SEAL_BLOB_KEY, blob)])) - 1
    assert of((b"core/a", b"v")).key_generation == ""
    assert of((SEAL_BLOB_KEY, bytes(MAX_SEAL_BLOB_BYTES + 1))).key_generation == ""
    assert of((SEAL_BLOB_KEY, bytes(MAX_SEAL_BLOB_BYTES))).key_generation != ""


def seal_blob(key_id: str) -> bytes:
    """Return a `go-kms-wrapping` BlobInfo with this key ID."""
    name = key_id.encode()
    key_info = b"\x1a" + varint(len(name)) + name
    return b"\x0a\x04text\x2a" + varint(len(key_info)) + key_info


def test_an_automatic_seals_key_id_is_read_from_the_seal_blob() -> None:
    """The blob stores the key ID unencrypted."""
    config = b'{"type":"awskms","secret_shares":1,"secret_threshold":1}'
    state = state_of([(SEAL_BLOB_KEY, seal_blob("arn:aws:kms:x:1:key/k")), (SEAL_CONFIG_KEY, config)])
    for at in range(len(state)):
        inventory = read(state, at)
        assert inventory.seal_keys == ("arn:aws:kms:x:1:key/k",)
        assert inventory.seal_in_words == "awskms, key arn:aws:kms:x:1:key/k"
    assert of((SEAL_BLOB_KEY, seal_blob(""))).seal_keys == ()
    assert of((SEAL_BLOB_KEY, b"no blob")).seal_keys == ()


def test_namespaces_with_their_own_seal_are_counted_and_each_namespace_is_one_area() -> None:
    first, plain, second = (f"namespaces/{UUID[:-1]}{number}/".encode() for number in range(3))
    records = [
        (first + b"core/hsm/barrier-unseal-keys", seal_blob("")),
        (first + b"core/keyring", b"v"),
        (first + b"logical/core/hsm/barrier-unseal-keys", b"no seal"),
        (plain + b"core/mounts/x", b"v"),
        (plain + b"sys/policy/default", b"v"),
        (second + b"core/hsm/barrier-unseal-keys", seal_blob("")),
    ]
    state = state_of(records)
    whole = read(state)
    assert (whole.sealed_namespaces, whole.entries, whole.seal_keys) == (2, 6, ())
    assert [area.entries for area in whole.areas] == [3, 2, 1]
    assert "2 namespaces" in whole.sealed_namespaces_in_words
    for at in range(len(state)):
        assert read(state, at) == whole


@pytest.mark.parametrize(
    ("key", "area"),
    [
        (f"logical/{UUID}/a/b", f"logical/{UUID}"),
        (f"auth/{UUID}/role/x", f"auth/{UUID}"),
        (f"audit/{UUID}/salt", f"audit/{UUID}"),
        (f"namespaces/{UUID}/logical/{UUID}/x", f"namespaces/{UUID}"),
        ("sys/expire/id/auth/token/create/h1", "sys/expire/id"),
        ("sys/expire/token/h1", "sys/expire"),
        ("sys/token/id/h1", "sys/token/id"),
        ("sys/token/salt", "sys/token"),
        ("sys/policy/default", "sys/policy"),
        ("sys/quotas/rate-limit/x", "sys/quotas"),
        ("sys/what-comes/next", "sys"),
        ("core/mounts/x", "core"),
        (f"logical/{UUID}", "other"),
        (f"logical/{UUID.upper()}/x", "other"),
        (f"logical/{UUID}0/x", "other"),
        (f"logical/{UUID[:-1]}/x", "other"),
        (f"secret/{UUID}/x", "other"),
        ("logical/my-password/x", "other"),
        ("sys", "other"),
        ("corex/y", "other"),
        ("\0", "other"),
    ],
)
def test_a_snapshots_inventory_groups_keys_by_system_folder_mount_or_namespace(key: str, area: str) -> None:
    """For example, `logical/UUID/a/b` counts under `logical/UUID`, and an unknown path under "other".

    Only a well-formed, lower-case UUID names a mount or a namespace.
    """
    state = state_of([(key.encode(), b"v")])
    assert read(state).areas == (Area(name=area, entries=1, size=len(state)),)


def test_a_slash_byte_right_after_a_key_does_not_change_the_keys_area() -> None:
    """The next record's length byte happens to equal "/", and must not be read as part of the key."""
    last = (b"k" * 40, b"123")
    state = state_of([(b"sys/policy/a", b"v"), (b"sys/policy", b""), last])
    assert state_of([last])[:1] == b"/"
    inventory = read(state)
    assert [(area.name, area.entries) for area in inventory.areas] == [
        ("other", 1),
        ("sys", 1),
        ("sys/policy", 1),
    ]
    assert read(state, *[1] * len(state)) == inventory


def test_the_inventory_counts_mounts_beyond_its_area_limit_in_the_area_other() -> None:
    count = MAX_AREAS + 500
    mounts = [(b"logical/%08x-0000-0000-0000-000000000000/k" % i, b"") for i in range(count)]
    inventory = of(*mounts, *mounts[:10], (b"sys/policy/x", b""))
    assert len(inventory.areas) == MAX_AREAS + 1
    assert inventory.areas[-1] == Area(
        name="other", entries=501, size=501 * 49 - 49 + len(state_of([(b"sys/policy/x", b"")]))
    )
    assert inventory.areas[0].entries == 2
    assert inventory.entries == count + 11


@pytest.mark.parametrize(
    ("values", "term"),
    [
        ([], 0),
        ([encrypted(1)], 1),
        ([encrypted(3), encrypted(258), encrypted(2)], 258),
        ([encrypted(5, version=1)], 5),
        ([encrypted(5, version=3)], 0),
        ([encrypted(5, size=27)], 0),
        ([encrypted(2), b"\x0aLbC\2" + bytes(40)], 2),
        ([b'{"type":"shamir"}' + bytes(40)], 0),
    ],
)
def test_the_barrier_term_is_the_highest_term_among_encrypted_values(values: list[bytes], term: int) -> None:
    """Values that are not in the barrier's format are ignored."""
    assert of(*((MOUNT + b"%d" % i, value) for i, value in enumerate(values))).barrier_term == term


@pytest.mark.parametrize(
    ("config", "seal"),
    [
        (
            b'{"type":"shamir","secret_shares":5,"secret_threshold":3}',
            Seal(type="shamir", shares=5, threshold=3),
        ),
        (
            b'{"type":"awskms","secret_shares":1,"secret_threshold":1,"new":[{}]}',
            Seal(type="awskms", shares=1, threshold=1),
        ),
        (b'{"type":"shamir","secret_shares":"5","secret_threshold":3}', None),
        (b'{"type":"shamir","secret_shares":256,"secret_threshold":3}', None),
        (b'{"type":"","secret_shares":5,"secret_threshold":3}', None),
        (b'{"type":"%s","secret_shares":5,"secret_threshold":3}' % (b"x" * 65), None),
        (b'{"secret_shares":5,"secret_threshold":3}', None),
        (b'{"new":' + b"[" * 16_000, None),
        (b'{"type":"shamir","secret_shares":5,"secret_threshold":3}'.ljust(16_385), None),
        (b"\xff", None),
        (b"", None),
        (encrypted(1), None),
    ],
)
def test_a_valid_seal_config_is_parsed_and_an_invalid_one_gives_no_seal(
    config: bytes, seal: Seal | None
) -> None:
    """The record is unencrypted. Unknown fields are ignored, and the inventory is complete in either case."""
    state = state_of([(b"core/seal-config", config), (b"core/x", b"")])
    inventory = read(state)
    assert (inventory.seal, inventory.complete) == (seal, True)
    assert read(state, *[1] * len(state)) == inventory


@pytest.mark.parametrize(
    ("versions", "newest"),
    [
        ([], ""),
        (["1.9.0", "1.21.2", "1.3.10"], "1.21.2"),
        (["2.4.4", "2.10.0", "2.9.9"], "2.10.0"),
        (["2.0.0-rc1", "2.0.0", "2.0.0-beta2"], "2.0.0"),
        (["2.0.0-rc9", "2.0.0-rc10"], "2.0.0-rc9"),
        (["2.0.0-rc.9", "2.0.0-rc.10"], "2.0.0-rc.10"),
        (["1.2.3+ent", "1.2.2"], "1.2.3+ent"),
        (["my-password", "1.2", "v1.2.3", "1.2.3/x", "1.2.3\n", "9" * 90], ""),
    ],
)
def test_the_server_version_is_the_highest_valid_version_under_core_versions(
    versions: list[str], newest: str
) -> None:
    assert of(*((f"core/versions/{v}".encode(), encrypted(1)) for v in versions)).server_version == newest
    assert of(*((f"core/versions/{v}".encode(), b"") for v in reversed(versions))).server_version == newest


def test_versions_sort_in_semver_order() -> None:
    """The example list is from semver.org."""
    listed = [
        "1.0.0-alpha",
        "1.0.0-alpha.1",
        "1.0.0-alpha.beta",
        "1.0.0-beta",
        "1.0.0-beta.2",
        "1.0.0-beta.11",
    ]
    listed += ["1.0.0-rc.1", "1.0.0", "1.0.1", "1.1.0", "2.0.0"]
    assert all(version_sort_key(older) < version_sort_key(newer) for older, newer in pairwise(listed))


GOOD = state_of([(MOUNT + b"a", b"v")])


@pytest.mark.parametrize(
    ("state", "entries"),
    [
        (GOOD + b"no records", 1),
        (GOOD + GOOD[:-1], 1),
        (GOOD + state_of([(MOUNT, bytes(100))])[:-1], 2),
        (GOOD + GOOD[:20], 1),
        (GOOD + b"\0", 1),
        (GOOD + GOOD + b"\x02\x0a\x00" + GOOD, 2),
        (b"\x04\x0a\x05ab", 0),
        (b"\x06\x0a\x01a\x12\x05b", 0),
        (varint(40_000) + b"\x0a" + varint(32_769) + bytes(40_000), 0),
        (b"\xff" * 5 + b"\x01", 0),
        (varint(1 << 31), 0),
        (b"\x07\x12\x01v\x0a\x01k", 0),
    ],
    ids=[
        "something else",
        "no value yet",
        "a value cut off",
        "a key cut off",
        "an empty record",
        "an empty key",
        "a key beyond its record",
        "a value beyond its record",
        "a key longer than the server's storage takes",
        "a length without end",
        "a record longer than the server reads",
        "another field first",
    ],
)
def test_a_malformed_record_marks_the_inventory_incomplete_without_an_error(
    state: bytes, entries: int
) -> None:
    inventory = read(state)
    assert (inventory.complete, inventory.entries, inventory.size) == (False, entries, len(state))
    assert read(state, *[1] * min(len(state), 50_000)) == inventory


def test_an_unknown_field_after_a_records_value_is_ignored() -> None:
    """A later server version may add fields."""
    body = b"\x0a\x04core\x12\x01v\x18\x01"
    state = varint(len(body)) + body
    inventory = read(state + GOOD)
    assert (inventory.complete, inventory.entries) == (True, 2)


def test_a_value_spanning_many_pieces_is_skipped_and_the_next_record_is_counted() -> None:
    state = state_of([(MOUNT + b"a", bytes(3_000_000)), (MOUNT + b"b", b"")])
    inventory = read(state, *[65_536] * 40)
    assert (inventory.entries, inventory.size, inventory.complete) == (2, len(state), True)
    assert sum(area.size for area in inventory.areas) == len(state)


@given(
    state=st.one_of(
        st.binary(max_size=300),
        st.lists(st.tuples(st.binary(min_size=1, max_size=300), st.binary(max_size=300)), max_size=20).map(
            state_of
        ),
        st.binary(max_size=40).map(lambda junk: GOOD * 3 + junk + GOOD),
    ),
    sizes=st.lists(st.integers(0, 200), max_size=40),
)
def test_any_split_of_the_input_gives_the_same_inventory_with_consistent_totals(
    state: bytes, sizes: list[int]
) -> None:
    inventory = read(state, *sizes)
    assert inventory == read(state)
    assert sum(area.entries for area in inventory.areas) == inventory.entries
    counted = sum(area.size for area in inventory.areas)
    assert counted == inventory.size if inventory.complete else counted < inventory.size


@pytest.mark.parametrize("seed", range(20))
def test_the_layout_cache_does_not_change_the_inventory_even_of_damaged_records(seed: int) -> None:
    """The cache lets the reader count a record without parsing it if an earlier one had the same layout.

    A reader with `on_key` does not use the cache, so it serves as the reference.
    """
    rng = random.Random(seed)
    records = [
        (prefix + b"k" * rng.choice((1, 2, 90)), encrypted(term, rng.choice((2, 2, 3)), size))
        for prefix in (MOUNT, b"sys/policy/", b"core/", MOUNT)
        for term in (1, 1, rng.randrange(2, 9))
        for size in rng.choices((0, 28, 200), k=12)
    ]
    whole = state_of(records)
    for _ in range(15):
        state = bytearray(whole[: rng.choice((len(whole), rng.randrange(1, len(whole))))])
        state[rng.randrange(len(state))] ^= rng.choice((0, 1, 2, 128))
        parsing = InventoryReader(on_key=lambda _key, _size: None)
        parsing.feed(bytes(state))
        assert read(bytes(state), *rng.choices(range(900), k=20)) == parsing.finish()


def test_the_inventory_counts_all_records_when_their_layouts_overflow_the_cache() -> None:
    """The reader caches the layouts of parsed records, to count similar records without parsing them."""
    records = [(MOUNT + b"k" * (1 + n % 70), bytes(5 + n // 70)) for n in range(MAX_CACHED_LAYOUTS + 100)]
    inventory = of(*records, *records)
    assert (inventory.entries, inventory.complete) == (2 * len(records), True)
