"""An OpenBaoRestore that is recreated, as from Git, does not overwrite the cluster again."""

import pytest
from msgspec.structs import replace
from tests.fakes.store import Fault
from tests.flows.restore.site import PLACE, RestoreSite, hours, pieces, snapshot
from tests.flows.site import EARLIER, PREFIX

from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.names import display_id, receipt_key
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.restore import (
    RestoreRefusedError,
    RestoreRepeatedError,
    RestoreUnknownError,
    SafetyBackupError,
)
from bao_backup.core.errors.storage import StorageDeniedError, StorageError
from bao_backup.core.restore.settings import BackupChoice

LATEST = BackupChoice(latest=True)


def apply(site, hour, **changes):
    """Run a document that was created at this hour, on a server with new data."""
    site.cluster.archive = lambda: pieces(site.new)
    return site.run(**{"restore": "back", "accepted": hours(hour), "uid": f"uid-{hour}", **changes})


def lose_cluster(site, new_id):
    site.cluster.cluster_id, site.cluster.restored_cluster_id = new_id, "memory"


def assert_refused(site, hour, **changes):
    before = site.cluster.submissions, list(site.store.list(PREFIX))
    with pytest.raises(RestoreRepeatedError) as caught:
        apply(site, hour, **changes)
    assert (caught.value.reason, caught.value.exit_code, site.data()) == ("RestoreRepeated", 4, "new")
    assert (site.cluster.submissions, list(site.store.list(PREFIX))) == before
    assert (site.last.safety_key, site.cluster.tokens) == ("", {})


@pytest.fixture
def site():
    return RestoreSite()


@pytest.mark.parametrize("force", [False, True])
@pytest.mark.parametrize("choice", [BackupChoice(key=EARLIER), LATEST, BackupChoice(before=hours(48))])
def test_a_recreated_document_is_refused_before_any_change(site, choice, force):
    apply(site, 2, choice=choice, force=force)
    site.backup(f"{PREFIX}/2020-11-22T01-30-00Z-00000009.snap")
    assert_refused(site, 2.1, choice=choice, force=force)


def test_the_id_of_a_documents_safety_backup_never_changes(site):
    """Documents that ran under earlier releases are recognised by it."""
    assert display_id(apply(site, 2).safety_key) == "68cd9138"


@pytest.mark.parametrize(
    "change",
    [
        {"restore": "back-2"},
        {"force": True},
        {"choice": LATEST},
        {"choice": BackupChoice(key=EARLIER, cluster_id="memory")},
        {"source": replace(PLACE, target=Target(bucket="other"))},
    ],
    ids=["name", "force", "latest", "expected cluster", "source target"],
)
def test_a_document_with_another_name_source_or_force_restores(site, change):
    first = apply(site, 2)
    second = apply(site, 2.1, **change)
    assert (site.data(), site.cluster.submissions) == ("old", 2)
    assert display_id(first.safety_key) != display_id(second.safety_key)


def test_a_recreated_document_is_refused_after_the_clusters_target_has_moved(site):
    apply(site, 2)
    moved = replace(PLACE, target=Target(bucket="moved"))
    assert_refused(site, 2.1, source=moved, safety=moved)


def test_a_document_that_failed_after_its_safety_backup_needs_a_new_name(site):
    """The store does not show whether it restored, and it would overwrite as much either way."""
    site.cluster.refuses = "400, other keys"
    with pytest.raises(RestoreRefusedError):
        apply(site, 2)
    site.cluster.refuses = None
    assert_refused(site, 2.1)


def test_a_document_fills_each_new_cluster_and_its_safety_backups_get_unique_ids(site):
    for number in range(3):
        lose_cluster(site, f"empty-{number}")
        apply(site, 2 + number / 10)
        assert site.data() == "old"
    assert len(set(map(display_id, site.way_back()))) == 3
    assert_refused(site, 2.5)


def test_a_recreated_document_is_refused_after_its_first_safety_backup_was_deleted(site):
    first = apply(site, 2).safety_key
    lose_cluster(site, "empty")
    apply(site, 2.1)
    for key in (first, receipt_key(first)):
        site.store.delete(key)
    assert_refused(site, 2.2)


def test_a_second_start_after_filling_a_new_cluster_does_not_claim_that_nothing_changed(site):
    apply(site, 2)
    lose_cluster(site, "empty")
    key = apply(site, 2.1).safety_key
    with pytest.raises(RestoreUnknownError):
        apply(site, 2.1)
    assert (site.cluster.submissions, site.last.safety_key, len(site.way_back())) == (2, key, 2)


@pytest.mark.parametrize(("hour", "error"), [(2, RestoreUnknownError), (2.1, RestoreRepeatedError)])
def test_a_safety_backup_in_another_target_counts(site, hour, error):
    key = apply(site, 2).safety_key
    site.listed = build_catalog(site.store.list(PREFIX), PREFIX)
    for each in (key, receipt_key(key)):
        site.store.delete(each)
    with pytest.raises(error):
        apply(site, hour)
    assert (site.cluster.submissions, site.way_back()) == (1, [])


def test_without_a_receipt_the_keys_tell_the_backups_cluster_from_a_new_one(site):
    site.store.delete(receipt_key(EARLIER))
    apply(site, 2, force=True)
    assert_refused(site, 2.1, force=True)
    site.new = snapshot(3, keys=2)
    apply(site, 2.2, force=True)
    assert site.data() == "old"


def test_a_store_that_cannot_be_listed_stops_the_document(site):
    with pytest.raises(SafetyBackupError):
        apply(site, 2, safety_faults=[Fault("list", error=StorageError("list", "it is down"))])
    site.check(data="new", submissions=0, safety=False)


def test_keys_that_may_not_list_still_restore_and_warn(site):
    denied = Fault("list", error=StorageDeniedError("list", "no permission"))
    restored = apply(site, 2, safety_faults=[denied])
    assert [warning for warning in restored.warnings if warning.startswith("not checked: ")]
    site.check(data="old", submissions=1, safety=True)


@pytest.mark.parametrize("changes", [{"safety": None}, {"restore": "", "accepted": None}])
def test_without_a_safety_backup_or_a_record_nothing_stops_a_second_restore(site, changes):
    for hour in (2, 2.1):
        apply(site, hour, **changes)
    assert site.cluster.submissions == 2
