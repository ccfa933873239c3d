"""The allowlist's verdict is cached, but follows changes to a cluster's spec."""

import asyncio

from bao_backup.adapters.kubernetes.cache.admission import AllowedDocuments
from bao_backup.adapters.kubernetes.cache.cluster import CachedCluster
from bao_backup.core.admission.allowlist import Allowlist


def _cached(version, uid="one", **backup):
    spec = {"schedule": "@daily", "target": {"bucket": "backups"}, "jwtAuthRole": "backup", **backup}
    metadata = {"namespace": "team", "name": "bao", "uid": uid, "resourceVersion": str(version)}
    return CachedCluster.from_json({"metadata": metadata, "spec": {"backup": spec}})


def test_a_changed_spec_is_checked_against_the_allowlist_again():
    """The generation does not change here, which can happen after a restore of etcd."""
    allowed = AllowedDocuments(Allowlist(images=("ours:*",)))
    images = ["ours:1", "theirs:1", "theirs:1", "ours:2"]
    found = [allowed.read(_cached(version, image=image)) for version, image in enumerate(images)]
    assert [document and document.spec.backup.image for document, _ in found] == [
        "ours:1",
        None,
        None,
        "ours:2",
    ]
    refused = ["spec.backup.image"]
    assert [[each.path for each in problems] for _, problems in found] == [[], refused, refused, []]


def test_preload_parses_each_newly_listed_cluster_once_and_skips_those_already_cached():
    """The operator parses clusters and applies the allowlist while their list is still arriving."""
    allowed, clusters = AllowedDocuments(Allowlist()), {"old": _cached(1, "old")}

    async def list_pages():
        reading = asyncio.create_task(allowed.preload(clusters))
        await asyncio.sleep(0)
        for page in (("a", "b"), ("c",)):
            clusters.update({uid: _cached(1, uid) for uid in page})
            while allowed.read.cache_info().misses < len(clusters) - 1:  # noqa: ASYNC110
                await asyncio.sleep(0.01)
        reading.cancel()

    asyncio.run(asyncio.wait_for(list_pages(), 60))
    assert allowed.read.cache_info()[:2] == (0, 3)
