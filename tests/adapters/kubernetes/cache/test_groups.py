"""Documents of both API groups: which are listed, and which takes effect if two have the same name."""

import pytest
from tests.adapters.kubernetes.api.in_memory import ApiInMemory, with_api
from tests.adapters.kubernetes.cache.updates import ObservedCache
from tests.harness.kubernetes.api_rules import failure

from bao_backup.adapters.kubernetes.api.client import CLUSTER_KINDS
from bao_backup.adapters.kubernetes.cache.reader import list_clusters, served_groups
from bao_backup.core.documents.api_groups import API_VERSIONS

OLD, NEW = API_VERSIONS
RUNNING = {"phase": "Running"}
LOCKED = RUNNING | {"operationLock": {"operation": "Backup", "holder": "openbaocluster/backup"}}


def document(group, version=1, *, backup=True, status=RUNNING, name="bao", **metadata):
    """Return a document of this API version, which also serves as its uid."""
    names = {"namespace": "vault", "name": name, "uid": group, "resourceVersion": str(version)}
    return {
        "apiVersion": group,
        "metadata": names | {"creationTimestamp": "2026-01-01T00:00:00Z"} | metadata,
        "spec": {"backup": {"schedule": "@daily"}} if backup else {},
        "status": status,
    }


@pytest.mark.parametrize(
    ("old", "new", "counts"),
    [
        ({}, {}, NEW),
        ({}, {"backup": False}, OLD),
        ({"backup": False}, {"status": {}}, NEW),
        ({}, {"status": {}}, OLD),
        ({}, {"status": {"phase": "Upgrading"}}, NEW),
        ({"status": LOCKED}, {}, OLD),
        ({"status": LOCKED}, {"status": LOCKED}, NEW),
    ],
)
@pytest.mark.parametrize("order", [1, -1])
def test_the_cache_keeps_only_the_preferred_of_two_same_named_clusters_in_both_groups(
    old, new, counts, order
):
    """Of two OpenBaoClusters with one name in the old and the new API group, only one takes effect.

    That is the new group's, unless only the old one holds our backup's lock, or has a backup section or a
    phase. A backup section outweighs a phase. The order in which the two arrive does not matter.
    """
    observed = ObservedCache()
    for body in [document(OLD, **old), document(NEW, **new)][::order]:
        observed.cache.store_cluster(body)
    assert list(observed.cache.clusters) == [counts]
    assert observed.cache.find_cluster_by_name("vault", "bao").uid == counts


def test_a_document_in_the_new_group_takes_over_after_a_run_and_inherits_status_and_hold():
    """The old API group's document applies while it holds the lock, and again if the new one is deleted.

    When the lock is released, the new document inherits the backup status and the restore hold.
    """
    observed, done = ObservedCache(), {"backup": {"observedGeneration": 1, "successfulBackups": 5}}
    hold = {"openbao.org/restore-hold": "uid"}
    observed.cache.store_cluster(document(OLD, status=LOCKED))
    observed.cache.store_cluster(document(NEW, 2))
    assert set(observed.changed) == {OLD}
    observed.cache.store_cluster(document(OLD, 3, status=RUNNING | done, annotations=hold), own_write=True)
    assert (observed.gone, observed.changed[-1]) == ([OLD], NEW)
    new = observed.cache.clusters[NEW]
    assert (new.read_status().successful_backups, dict(new.hold), new.twin) == (5, hold, OLD)
    observed.cache.remove_cluster(document(NEW, 4))
    assert (list(observed.cache.clusters), observed.changed[-1]) == ([OLD], OLD)


@pytest.mark.parametrize("installed", [False, True])
def test_a_forbidden_new_api_group_is_skipped_and_also_reported_if_it_is_installed(installed):
    """The API server checks permissions first, so it answers 403 even if the CRD is not installed."""
    server, observed = ApiInMemory(), ObservedCache()
    server.put(CLUSTER_KINDS[0], document(OLD))

    async def inject_fault(request):
        if request.place.group == "kubebao.org":
            return 403, failure(403)
        return (404, failure(404)) if request.path == f"/apis/{NEW}" and not installed else None

    server.inject_fault = inject_fault
    refused = with_api(server, lambda api: observed.cache.relist(api, ("vault",)))
    assert (list(observed.cache.clusters), bool(refused)) == ([OLD], installed)
    assert {version for version, _ in observed.cache.kinds} == {OLD}
    assert [each.uid for each in with_api(server, list_clusters)] == [OLD]
    assert len(with_api(server, served_groups)) == 1 + installed


def test_the_later_of_two_same_named_restores_in_both_groups_is_a_duplicate():
    """A restore that the OpenBao operator migrated to the new group counts as a copy, not a new request."""
    observed = ObservedCache()
    observed.cache.store_restore(document(NEW))
    observed.cache.store_restore(document(OLD, creationTimestamp="2026-01-02T00:00:00Z"))
    assert [observed.cache.is_duplicate_restore(observed.cache.get_restore(uid)) for uid in (NEW, OLD)] == [
        False,
        True,
    ]
    moved = {"migration.kubebao.org/source-uid": "1"}
    observed.cache.store_restore(document(NEW, name="moved", uid="moved", annotations=moved))
    assert [observed.cache.get_restore(uid).is_copy for uid in (NEW, "moved")] == [False, True]
