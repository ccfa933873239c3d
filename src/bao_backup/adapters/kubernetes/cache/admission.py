"""The documents of clusters as the manager may use them: within what the installer allows."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from contextlib import suppress
from functools import lru_cache
from itertools import islice

from bao_backup.adapters.kubernetes.cache.cluster import DECODED, CachedCluster
from bao_backup.core.admission.allowlist import Allowlist
from bao_backup.core.admission.violations import cluster_violations
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.errors.configuration import Problem

#: Seconds between two looks for clusters that a listing has added.
LOOK_EVERY = 0.02


class AllowedDocuments:
    """Checks each spec once, however often its status changes. Any thread may read."""

    def __init__(self, allowlist: Allowlist) -> None:
        self._allowlist = allowlist
        #: uid -> the spec that was checked last, and its fields that are not allowed
        self._checked: dict[str, tuple[bytes, tuple[Problem, ...]]] = {}
        #: The document, or its problems.
        self.read = lru_cache(maxsize=DECODED)(self._read)

    async def read_ahead(self, clusters: Mapping[str, CachedCluster]) -> None:
        """Read the clusters that a listing adds, until cancelled: the API server takes long for each page."""
        done = len(clusters)
        while True:
            await asyncio.sleep(LOOK_EVERY)
            for cached in list(islice(clusters.values(), done, None)):
                with suppress(Exception):  # its reconciliation meets the error again, and reports it
                    self.read(cached)
                done += 1
                await asyncio.sleep(0)

    def forget(self, uid: str) -> None:
        """Forget a deleted cluster."""
        self._checked.pop(uid, None)

    def ignored(self, document: OpenBaoCluster | None) -> tuple[str, ...]:
        """Fields that have no effect, since the installer does not allow them."""
        rules = document.spec.network.egress_rules if document else ()
        return ("spec.network.egressRules",) if rules and not self._allowlist.egress_rules else ()

    def _read(self, cached: CachedCluster) -> tuple[OpenBaoCluster | None, tuple[Problem, ...]]:
        document, problems = cached.read_document()
        if document is None:
            return None, problems
        spec, refused = self._checked.get(cached.uid, (None, ()))
        if spec != cached.spec:
            refused = cluster_violations(document, self._allowlist)
            self._checked[cached.uid] = cached.spec, refused
        return (None, refused) if refused else (document, ())
