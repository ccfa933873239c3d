"""Restore records: their format, where they are written, and that nothing else stumbles over them."""

import json
from contextlib import nullcontext

import pytest
from msgspec.structs import replace
from tests.fakes.store import MemoryStore
from tests.flows.restore.site import RestoreSite, hours
from tests.flows.site import EARLIER, PREFIX, plan_of

from bao_backup.core.catalog.listing import build_cluster_catalogs
from bao_backup.core.catalog.names import receipt_key
from bao_backup.core.catalog.unmanaged import foreign_snapshots
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.restore import RestoreRepeatedError
from bao_backup.core.errors.storage import BackupsMissingError
from bao_backup.core.restore.records import KEPT_RECORDS, FirstAttempt, RecordedRestore, RestoreRecord
from bao_backup.core.restore.repetition import DocumentHistory, check_not_repeated
from bao_backup.core.retention.policy import RetentionPolicy
from bao_backup.flows.backup.write_probe import probe_empty_folder
from bao_backup.flows.restore.records import RecordFolder
from bao_backup.flows.retention.prune import execute_plan

ATTEMPT = f"{PREFIX}/restores/2020-11-22T02-00-00Z-0000000a-attempted.snap.json"
SUCCESS = f"{PREFIX}/restores/2020-11-22T03-00-00Z-0000000b-succeeded.snap.json"


def attempt(store):
    RecordFolder(store, PREFIX).record_attempt("0000000a", RestoreRecord(document="back", tool=""), hours(2))


def succeed(store, hour=3):
    record = RestoreRecord(
        servers=("node:8201",), backup=EARLIER, by="anna", outcome="RestoreSealed", tool="t"
    )
    RecordFolder(store, PREFIX).record_success("0000000b", record, hours(hour), has_document=True)


def record_keys(store):
    return [stored.key for stored in store.list(f"{PREFIX}/restores")]


@pytest.fixture
def site():
    return RestoreSite()


def test_records_have_the_documented_keys_and_fields(site):
    attempt(site.store)
    succeed(site.store)
    assert record_keys(site.store) == [ATTEMPT, SUCCESS]
    assert json.loads(site.body(SUCCESS)) == {
        "restore": 1,
        "document": None,
        "servers": ["node:8201"],
        "backup": EARLIER,
        "safetyBackup": None,
        "by": "anna",
        "outcome": "RestoreSealed",
        "tool": "t",
    }


@pytest.mark.parametrize(
    ("body", "servers"),
    [
        (b'{"restore": 1, "servers": ["a"], "tool": "", "new": 1}', ("a",)),
        (b'{"restore": 2, "servers": ["a"], "tool": ""}', ()),
        (b"\xff", ()),
    ],
)
def test_an_unreadable_record_counts_with_unknown_servers(site, body, servers):
    site.store.create(SUCCESS, body)
    (restore,) = RecordFolder(site.store, PREFIX).restores_since(hours(2))
    assert (restore.time, restore.servers) == (hours(3), servers)


def test_a_restore_from_a_machine_whose_clock_is_behind_counts(site):
    attempt(site.store)
    succeed(site.store, hour=1)
    assert RecordFolder(site.store, PREFIX).restores_since(hours(2))


@pytest.mark.parametrize(
    ("servers", "cluster_id", "is_refused"),
    [
        ((), "memory", True),
        (("gone:8201", "same"), "memory", True),
        (("rehearsal:8201",), "memory", False),
        ((), "empty", False),
    ],
)
def test_only_a_restore_into_these_servers_protects_the_backups_cluster(
    site, servers, cluster_id, is_refused
):
    site.cluster.cluster_id = cluster_id
    with site.flow() as flow:
        proposal = replace(flow.prepare(), members=("same", "new:8201"))
    settings = site.settings(restore="back", accepted=hours(4))
    attempts = [
        FirstAttempt(hours(2), (RecordedRestore(hours(3), RestoreRecord(servers=servers, tool="t")),))
    ]
    with pytest.raises(RestoreRepeatedError) if is_refused else nullcontext():
        check_not_repeated(settings, hours(4), DocumentHistory("0000000a", None, None), attempts, proposal)


@pytest.mark.parametrize(
    ("created", "cluster_id", "is_refused"),
    [(49, "memory", False), (50, "memory", True), (50, "empty", False)],
)
def test_a_document_is_abandoned_two_days_after_its_first_attempt_in_any_target(
    site, created, cluster_id, is_refused
):
    site.cluster.cluster_id = cluster_id
    with site.flow() as flow:
        proposal = flow.prepare()
    settings = site.settings(restore="back", accepted=hours(created))
    attempts = [FirstAttempt(hours(40), ()), FirstAttempt(hours(2), ())]
    with pytest.raises(RestoreRepeatedError) if is_refused else nullcontext():
        check_not_repeated(
            settings, hours(created), DocumentHistory("0000000a", None, None), attempts, proposal
        )


def test_the_folder_of_the_openbao_operator_gets_no_record(site):
    site.store.delete(receipt_key(EARLIER))
    attempt(site.store)
    with pytest.raises(ConfigurationError):
        succeed(site.store)
    assert record_keys(site.store) == []


def test_a_record_in_an_empty_folder_does_not_hide_that_its_backups_are_gone():
    store = MemoryStore()
    attempt(store)
    assert record_keys(store) == [ATTEMPT]
    with pytest.raises(BackupsMissingError):
        probe_empty_folder(store, PREFIX, 1, EARLIER)


def test_records_are_neither_backups_nor_foreign_snapshots(site):
    before = build_cluster_catalogs(site.store.list(""), "")
    attempt(site.store)
    succeed(site.store)
    assert build_cluster_catalogs(site.store.list(""), "") == before
    assert list(foreign_snapshots(site.store.list(""))) == []


@pytest.mark.parametrize(("days_ago", "deleted"), [(300, 0), (500, 1)])
def test_a_prune_keeps_the_newest_records_of_each_event_and_all_recent_ones(site, days_ago, deleted):
    for hour in range(KEPT_RECORDS + 1):
        succeed(site.store, hour - 24 * days_ago)
    attempt(site.store)
    before = record_keys(site.store)
    site.backup(f"{PREFIX}/2020-11-22T01-30-00Z-00000009.snap")
    plan = plan_of(site.store, RetentionPolicy(max_count=1), site.clock.now())
    assert execute_plan(site.store, plan).dropped == (EARLIER,)
    assert record_keys(site.store) == before[deleted:]
