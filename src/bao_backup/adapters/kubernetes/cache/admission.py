"""Parses cached cluster documents, and rejects those that violate the installer's allowlist."""

import asyncio
from collections.abc import Mapping
from contextlib import suppress
from functools import lru_cache
from itertools import islice

from bao_backup.adapters.kubernetes.cache.cluster import DECODE_CACHE_SIZE, CachedCluster
from bao_backup.core.admission.allowlist import Allowlist
from bao_backup.core.admission.violations import cluster_violations
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.errors.configuration import Problem

#: How often to poll for clusters that a list in progress has added.
POLL_INTERVAL_SECONDS = 0.02


class AllowedDocuments:
    """Checks each spec against the allowlist once, however often its status changes. Any thread may read."""

    def __init__(self, allowlist: Allowlist) -> None:
        self._allowlist = allowlist
        #: By uid: the last spec that was checked, and its violations.
        self._checked: dict[str, tuple[bytes, tuple[Problem, ...]]] = {}
        #: Returns a cluster's document, or its problems.
        self.read = lru_cache(maxsize=DECODE_CACHE_SIZE)(self._parse_and_check)

    async def preload(self, clusters: Mapping[str, CachedCluster]) -> None:
        """Parse each cluster that is added to `clusters`, to warm the caches. Runs until it is cancelled.

        Run it while the clusters are being listed: it uses the time spent waiting for the API server's next
        page.
        """
        parsed_count = len(clusters)
        while True:
            await asyncio.sleep(POLL_INTERVAL_SECONDS)
            for cached in list(islice(clusters.values(), parsed_count, None)):
                with suppress(Exception):  # its reconcile hits the error again, and reports it
                    self.read(cached)
                parsed_count += 1
                await asyncio.sleep(0)

    def forget(self, uid: str) -> None:
        """Forget a deleted cluster."""
        self._checked.pop(uid, None)

    def disallowed_fields(self, document: OpenBaoCluster | None) -> tuple[str, ...]:
        """Return the fields that have no effect because the installer does not allow them."""
        rules = document.spec.network.egress_rules if document else ()
        return ("spec.network.egressRules",) if rules and not self._allowlist.egress_rules else ()

    def _parse_and_check(self, cached: CachedCluster) -> tuple[OpenBaoCluster | None, tuple[Problem, ...]]:
        document, problems = cached.read_document()
        if document is None:
            return None, problems
        checked_spec, violations = self._checked.get(cached.uid, (None, ()))
        if checked_spec != cached.spec:
            violations = cluster_violations(document, self._allowlist)
            self._checked[cached.uid] = cached.spec, violations
        return (None, violations) if violations else (document, ())
