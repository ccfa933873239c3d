"""Comparing records to decide whether a server holds the backup's data or its data from before a restore."""

from collections.abc import Iterator, Mapping

import pytest
from hypothesis import given
from hypothesis import strategies as st

from bao_backup.core.errors.verification import ArchiveError
from bao_backup.core.snapshot.record_comparison import (
    SERVER_MANAGED_PREFIXES,
    DataOrigin,
    RecordComparison,
    compare_records,
    is_server_managed,
)
from bao_backup.core.snapshot.records import Record

#: Maps each key to a number that identifies the write. A negative number marks an unencrypted value.
Side = Mapping[str, int]


def stream(side: Side) -> Iterator[Record]:
    """Yield the side's records sorted by key, as in a snapshot."""
    for key, number in sorted(side.items()):
        yield Record(key.encode(), b"%016d" % abs(number), number > 0)


def compare(server: Side, backup: Side, before: Side | None = None) -> RecordComparison:
    """Compare the server's records with the backup's and, if given, with those from before the restore."""
    return compare_records(stream(server), stream(backup), None if before is None else stream(before))


# --- situations ---------------------------------------------------------------------------------

#: Since the backup, "l/b" was overwritten, "l/c" was deleted, and "l/d" was added.
BACKUP = {
    "core/seal": -1,
    "core/leader/1": 1,
    "l/a": 2,
    "l/b": 3,
    "l/c": 4,
    "sys/token/id/1": 5,
    "sys/expire/1": 6,
}
BEFORE = {"core/seal": -1, "core/leader/2": 11, "l/a": 2, "l/b": 13, "l/d": 14, "sys/token/id/2": 15}
#: The records that a leader writes as soon as it becomes active.
ACTIVE = {"core/leader/3": 21, "core/cluster/feature-flags": -22, "core/raft/tls": 23, "core/versions/2": 24}
#: Only server-managed records have changed since the backup.
SAME = {"core/seal": -1, "core/leader/2": 11, "l/a": 2, "l/b": 3, "l/c": 4}
#: A record was added since the backup, and none was overwritten or deleted by a client.
MORE = {**SAME, "l/d": 14}


def without(side: Side, *keys: str) -> dict[str, int]:
    """Return the side without the records whose keys start with one of `keys`."""
    return {key: number for key, number in side.items() if not key.startswith(keys)}


RESTORED = without(BACKUP, "core/leader") | ACTIVE
KEPT = without(BEFORE, "core/leader") | ACTIVE
U = "0f8fad5b-d9cb-469f-a165-70867728950e"


def many(folder: str, count: int, first: int) -> dict[str, int]:
    """Return `count` records in `folder`, with writes numbered from `first`."""
    return {f"{folder}/{number}": first + number for number in range(count)}


EXPIRING = many(f"namespaces/{U}/sys/token/id", 50, 100)
SECRETS = many("l/s", 100, 200)
SITUATIONS: dict[str, tuple[Side, Side, Side | None, DataOrigin]] = {
    "the backup itself": (BACKUP, BACKUP, BEFORE, DataOrigin.BACKUP),
    "the data from before itself": (BEFORE, BACKUP, BEFORE, DataOrigin.BEFORE),
    "restored": (RESTORED, BACKUP, BEFORE, DataOrigin.BACKUP),
    "not restored, and another leader": (KEPT, BACKUP, BEFORE, DataOrigin.BEFORE),
    "restored, and somebody has written since": (
        RESTORED | {"l/a": 31, "l/c": 32, "l/n": 33},
        BACKUP,
        BEFORE,
        DataOrigin.BACKUP,
    ),
    "not restored, and somebody has written since": (
        without(KEPT, "l/d") | {"l/a": 31, "l/n": 33},
        BACKUP,
        BEFORE,
        DataOrigin.BEFORE,
    ),
    "restored, and tokens and leases ended by themselves": (
        without(RESTORED, "sys/"),
        BACKUP,
        BEFORE,
        DataOrigin.BACKUP,
    ),
    "not restored, and tokens ended by themselves": (
        without(KEPT, "sys/"),
        BACKUP,
        BEFORE,
        DataOrigin.BEFORE,
    ),
    "another backup was restored": ({"l/a": 41, "l/x": 42} | ACTIVE, BACKUP, BEFORE, DataOrigin.UNKNOWN),
    "another cluster's, with a record of before": ({"l/a": 2} | ACTIVE, BACKUP, BEFORE, DataOrigin.UNKNOWN),
    "nothing at all": ({}, BACKUP, BEFORE, DataOrigin.UNKNOWN),
    "of both": ({"l/c": 4, "l/d": 14}, BACKUP, BEFORE, DataOrigin.UNKNOWN),
    "only plain values differ: the backup's": ({"p": -1}, {"p": -1}, {"p": -2}, DataOrigin.BACKUP),
    "only plain values differ: of before": ({"p": -2}, {"p": -1}, {"p": -2}, DataOrigin.BEFORE),
    "only plain values differ, and of neither": ({"p": -3}, {"p": -1}, {"p": -2}, DataOrigin.UNKNOWN),
    "a plain value of the backup is no witness": (
        KEPT | {"p": -1},
        {**BACKUP, "p": -1},
        BEFORE,
        DataOrigin.BEFORE,
    ),
    "nothing was changed since the backup": (SAME | ACTIVE, SAME, SAME, DataOrigin.BACKUP),
    "nothing was, and somebody has written": (SAME | {"l/n": 33}, SAME, SAME, DataOrigin.UNKNOWN),
    "only written since the backup; restored": (SAME | ACTIVE, SAME, MORE, DataOrigin.BACKUP),
    "only written since the backup; not restored": (MORE | ACTIVE, SAME, MORE, DataOrigin.BEFORE),
    "only written since; restored, and written again": (SAME | {"l/n": 33}, SAME, MORE, DataOrigin.BACKUP),
    "restored, and most witnesses have expired": (RESTORED, BACKUP | EXPIRING, BEFORE, DataOrigin.BACKUP),
    "restored, and most witnesses were written again": (
        RESTORED | many("l/hot", 9, 500),
        BACKUP | many("l/hot", 9, 300),
        BEFORE | many("l/hot", 9, 400),
        DataOrigin.BACKUP,
    ),
    "restored, and versions took the place of older ones": (
        RESTORED | SECRETS | many("l/new", 40, 500),
        BACKUP | SECRETS | many("l/old", 40, 300),
        BEFORE,
        DataOrigin.BACKUP,
    ),
    "all that differed was written again": (SAME | {"l/b": 33}, SAME, SAME | {"l/b": 13}, DataOrigin.UNKNOWN),
    "a backup that lacks 40 secrets": (
        RESTORED | many("l/s", 60, 200),
        BACKUP | SECRETS,
        BEFORE,
        DataOrigin.UNKNOWN,
    ),
    "a backup with 40 other values": (
        RESTORED | SECRETS | many("l/s", 40, 900),
        BACKUP | SECRETS,
        BEFORE,
        DataOrigin.UNKNOWN,
    ),
    "only removed since the backup; restored": (MORE | ACTIVE, MORE, SAME, DataOrigin.BACKUP),
    "only removed since the backup; not restored": (SAME | ACTIVE, MORE, SAME, DataOrigin.BEFORE),
    "only removed since; not restored, and written": (SAME | {"l/n": 33}, MORE, SAME, DataOrigin.UNKNOWN),
    "without the data from before: equal": (BACKUP, BACKUP, None, DataOrigin.BACKUP),
    "without it: equal but for own records": (RESTORED, BACKUP, None, DataOrigin.BACKUP),
    "without it: one record more": (RESTORED | {"l/n": 33}, BACKUP, None, DataOrigin.UNKNOWN),
    "without it: one record less": (without(RESTORED, "l/a"), BACKUP, None, DataOrigin.UNKNOWN),
    "without it: one record is another": (RESTORED | {"l/a": 33}, BACKUP, None, DataOrigin.UNKNOWN),
    "without it: not restored": (KEPT, BACKUP, None, DataOrigin.UNKNOWN),
    "an empty backup, and an empty server": ({}, {}, BEFORE, DataOrigin.BACKUP),
    "an empty server before": (RESTORED, BACKUP, {}, DataOrigin.BACKUP),
    "an empty server before, and now": ({}, BACKUP, {}, DataOrigin.BEFORE),
}


@pytest.mark.parametrize(("server", "backup", "before", "origin"), SITUATIONS.values(), ids=SITUATIONS)
def test_a_servers_data_is_attributed_to_the_backup_the_previous_data_or_neither(
    server: Side, backup: Side, before: Side | None, origin: DataOrigin
) -> None:
    """The main evidence is the encrypted records that only the backup or only the previous data has.

    The number of differences counts too. Without the previous data, the server must equal the backup, apart
    from server-managed records.
    """
    assert compare(server, backup, before).origin is origin


OWN_IN_MOUNT = [
    "Zk3vQ0pXb7Lw9TdR2sYc5HnM/response",
    "packer/buckets/7",
    f"secret_id/{'0a' * 32}/{'1b' * 32}",
    f"accessor/{'0a' * 32}",
    f"otp/{'0a' * 32}",
    f"wal/{U}",
    f"oidc_tokens/public_keys/{U}",
    "oidc_tokens/named_keys/default",
    f"revoked/{'0a-' * 19}0a",
    f"crls/{U}-delta",
    "static-role/app",
]


@pytest.mark.parametrize("namespace", ["", f"namespaces/{U}/"])
@pytest.mark.parametrize(
    "key",
    [
        *(f"{each.decode()}x" for each in SERVER_MANAGED_PREFIXES),
        *(f"logical/{U}/{each}" for each in OWN_IN_MOUNT),
    ],
)
def test_adding_removing_or_changing_a_server_managed_record_is_not_a_difference(
    namespace: str, key: str
) -> None:
    """A key that merely ends with a server-managed path does count as a difference."""
    own = namespace + key
    for server, backup in (({own: 9}, {}), ({}, {own: 9}), ({own: 9}, {own: 8})):
        assert compare(SAME | server, SAME | backup).origin is DataOrigin.BACKUP
    assert compare(SAME | {f"l/{own}": 9}, SAME).origin is DataOrigin.UNKNOWN


@pytest.mark.parametrize("path", ["certs/web", "wal/key", "otp/alice", "build/packer/aws", "sys/token/x"])
def test_a_missing_secret_whose_path_resembles_a_server_managed_one_counts_as_lost(path: str) -> None:
    """A KV v1 engine stores the user's paths unchanged."""
    assert compare(SAME, SAME | {f"logical/{U}/{path}": 9}).backup_lost == 1


def test_records_differ_by_their_value_but_not_by_the_encrypted_flag() -> None:
    one, longer = Record(b"l/a", bytes(40), encrypted=True), Record(b"l/a", bytes(41), encrypted=True)
    assert compare_records([one], [longer]).backup_held == 0
    assert compare_records([one], [one._replace(encrypted=False)]).backup_held == 1


# --- descriptions -------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("comparison", "words"),
    [
        (
            RecordComparison(
                backup=132, backup_held=131, with_before=True, before_witnesses=60, before_differences=1
            ),
            "131 of the 132 records of the backup; the server itself changed the other one",
        ),
        (
            RecordComparison(backup=1_132, backup_held=32),
            "32 of the 1,132 records of the backup; the server itself changed the other 1,100",
        ),
        (
            RecordComparison(
                backup=132,
                backup_held=130,
                backup_missing=1,
                backup_differences=1,
                backup_witnesses=60,
                backup_witnesses_held=59,
                with_before=True,
                before_witnesses=60,
                before_differences=1,
            ),
            "130 of the 132 records of the backup, and none of the 60 that only the previous data has",
        ),
        (
            RecordComparison(
                backup=12_346,
                backup_held=112,
                with_before=True,
                before_witnesses=1_060,
                before_witnesses_held=1_058,
            ),
            "112 of the 12,346 records of the backup, and 1,058 of the 1,060 that only the previous data has",
        ),
        (
            RecordComparison(backup=1, backup_held=1, with_before=True, before_witnesses=1),
            "all records of the backup",
        ),
        (RecordComparison(backup=9, backup_held=9, with_before=True), "all records of the backup"),
        (
            RecordComparison(backup=9, backup_held=8, backup_differences=1),
            "8 of the 9 records of the backup, and 1 record that differs",
        ),
        (
            RecordComparison(backup=9, backup_held=8, backup_differences=12_000),
            "8 of the 9 records of the backup, and 12,000 records that differ",
        ),
    ],
)
def test_a_comparison_is_described_by_how_many_of_the_backups_records_the_server_holds(
    comparison: RecordComparison, words: str
) -> None:
    """Messages put this text after the word "holds"."""
    assert comparison.describe() == words


# --- the merge ----------------------------------------------------------------------------------

sides = st.dictionaries(
    st.sampled_from(
        ["a", "b", "ba", "c", "core/leader/x", "core/lock", "d", "sys/token/1", "sys/tokens", "z"]
    ),
    st.integers(-2, 3).filter(bool),
)


@given(sides, sides, st.none() | sides)
def test_compare_records_gives_the_same_counts_as_a_comparison_of_dictionaries(
    server: Side, backup: Side, before: Side | None
) -> None:
    def own(key: str) -> bool:
        return is_server_managed(key.encode())

    def differences(one: Side, other: Side) -> int:
        return len(
            {
                key
                for key in one.keys() | other.keys()
                if abs(one.get(key, 0)) != abs(other.get(key, 0)) and not own(key)
            }
        )

    def held(side: Side) -> int:
        return len({key for key in side if abs(server.get(key, 0)) == abs(side[key])})

    def witnesses(side: Side, other: Side) -> Side:
        return {
            key: number
            for key, number in side.items()
            if number > 0 and abs(other.get(key, 0)) != number and before is not None
        }

    was = before or {}
    of_backup, of_before = witnesses(backup, was), witnesses(was, backup)
    assert compare(server, backup, before) == RecordComparison(
        backup=len(backup),
        backup_held=held(backup),
        backup_differences=differences(server, backup),
        backup_missing=len(
            {key for key in backup if abs(server.get(key, 0)) != abs(backup[key]) and not own(key)}
        ),
        backup_lost=len({key for key in backup if key not in server and not own(key)}),
        backup_encrypted_held=held({key: number for key, number in backup.items() if number > 0}),
        backup_witnesses=len(of_backup),
        backup_witnesses_held=held(of_backup),
        with_before=before is not None,
        before_differences=differences(server, was) if before is not None else 0,
        before_witnesses=len(of_before),
        before_witnesses_held=held(of_before),
    )


@given(sides, sides)
def test_a_server_with_the_backups_records_is_always_attributed_to_the_backup(
    backup: Side, before: Side
) -> None:
    """A server with the previous records is attributed to those, if enough differs to tell them apart."""
    fresh = {"core/leader/fresh": 99}
    restored, kept = (
        compare({**backup, **fresh}, backup, before),
        compare({**before, **fresh}, backup, before),
    )
    assert restored.origin is DataOrigin.BACKUP
    if kept.backup_differences or kept.before_witnesses:
        assert kept.origin is DataOrigin.BEFORE


def test_compare_records_reads_its_three_streams_in_step_and_to_their_ends() -> None:
    """The streams are the server's records, the backup's, and those from before the restore.

    Reading in step keeps the memory use low.
    """
    read = {"server": 0, "backup": 0, "before": 0}

    def counted(name: str, count: int) -> Iterator[Record]:
        for number in range(count):
            read[name] += 1
            assert max(read.values()) - min(read.values()) <= 2 or read[name] > 50
            yield Record(b"%03d" % number, b"x", encrypted=False)

    compare_records(counted("server", 50), counted("backup", 50), counted("before", 70))
    assert read == {"server": 50, "backup": 50, "before": 70}


@pytest.mark.parametrize("which", ["server", "backup", "before"])
def test_compare_records_propagates_an_error_at_the_end_of_any_of_its_streams(which: str) -> None:
    """A snapshot with a corrupt end is not evidence."""

    def broken() -> Iterator[Record]:
        yield from stream(SAME)
        raise ArchiveError("read", "cut off")

    sides: dict[str, Iterator[Record]] = {name: stream(SAME) for name in ("server", "backup", "before")}
    with pytest.raises(ArchiveError, match="cut off"):
        compare_records(**(sides | {which: broken()}))


@pytest.mark.parametrize(
    ("key", "lasting"),
    [
        (f"logical/{U}/app/db", True),
        (f"logical/{U}/{U}/versions/0a1/b2c3", True),
        (f"logical/{U}/{U}/metadata/wal/otp/certs", True),
        (f"namespaces/{U}/logical/{U}/app", True),
        (f"auth/{U}/role/app", True),
        (f"logical/{U}/policy/transit-key", True),
        (f"logical/{U}/config/issuer/1", True),
        (f"auth/{U}/secret_id/0a1b/2c3d", False),
        (f"auth/{U}/accessor/0a1b", False),
        (f"namespaces/{U}/auth/{U}/accessor_local/0a1b", False),
        (f"logical/{U}/Zk3vQ0pXb7Lw9TdR2sYc5HnM/response", False),
        (f"logical/{U}/{'0a' * 20}/response", False),
        (f"logical/{U}/h{'0a' * 32}/response", False),
        (f"logical/{U}/wal/{U}", False),
        (f"logical/{U}/otp/0a1b", False),
        (f"logical/{U}/certs/0a-1b", False),
        (f"logical/{U}/crl", False),
        (f"logical/{U}/packer/buckets/7", False),
        ("core/mounts", False),
        ("sys/policy/default", False),
        (f"namespaces/{U}/sys/expire/id/x", False),
    ],
)
def test_a_missing_record_is_a_lasting_loss_only_if_it_is_non_expiring_mount_data(
    key: str, lasting: bool
) -> None:
    """A server's records are compared with a backup's. A record that was overwritten is not lost.

    Expiring records do not count, since the server may delete them by itself.
    """

    def lasting_of(server: Side) -> tuple[int, int, int]:
        found = compare(server, {key: 1})
        return found.lasting, found.lasting_held, found.lasting_lost

    assert lasting_of({}) == (lasting, 0, lasting)
    assert lasting_of({key: 2}) == (lasting, 0, 0)
    assert lasting_of({key: 1}) == (lasting, lasting, 0)
    assert compare({key: 1}, {}).lasting == 0
