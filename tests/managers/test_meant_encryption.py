"""A request for encryption that has no effect stops the backups of its cluster, with a critical finding."""

import asyncio
from contextlib import closing
from datetime import UTC, datetime

import pytest
from tests.managers.site import UID, Site

from bao_backup.adapters.devserver import DevelopmentCluster, DevelopmentServer
from bao_backup.adapters.system import SystemClock
from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.health.cluster import assess
from bao_backup.core.health.finding import Severity
from bao_backup.core.reconcile.backup.preflight import HEALTH_UNKNOWN, preflight
from bao_backup.flows.manager.reconcile import reconcile

RECIPIENT = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"
ENCRYPTION = {"recipients": [RECIPIENT]}


def state_of(runtime, uid):
    """Reconcile a cluster. Return whether a backup may start, and the codes of its critical findings."""
    asyncio.run(reconcile(runtime, SystemClock(), uid))
    observed = asyncio.run(runtime.observe(uid))[0]
    findings = assess(observed.document, observed.status, datetime.now(UTC)).findings
    critical = [finding.code for finding in findings if finding.severity is Severity.CRITICAL]
    return preflight(observed, Trigger.MANUAL) is HEALTH_UNKNOWN, critical


@pytest.mark.parametrize("where", ["spec", "spec.backup", "the environment"])
def test_serve_stops_only_the_plain_cluster_until_its_target_encrypts(tmp_path, monkeypatch, where):
    """Under spec.backup, the field makes the document invalid, and the last valid one stays in effect."""
    site = Site(tmp_path, DevelopmentServer(DevelopmentCluster(), port=8200))
    plain, mended, other = site.document(), site.document(), site.document("other")
    for document in (mended, other):
        document["spec"]["backup"]["target"]["encryption"] = ENCRYPTION
    with closing(site.runtime()) as runtime:
        runtime.apply_documents([site.document(), other], [])
        assert state_of(runtime, UID) == (True, [])
        if where == "the environment":
            monkeypatch.setenv("BAO_BACKUP_ENCRYPT_TO", RECIPIENT)
        else:
            (plain["spec"] if where == "spec" else plain["spec"]["backup"])["encryption"] = ENCRYPTION
        runtime.apply_documents([plain, other], [])
        assert state_of(runtime, UID) == (False, ["InvalidDocument"])
        assert state_of(runtime, "default/other") == (True, [])
        runtime.apply_documents([mended, other], [])
        assert state_of(runtime, UID) == (True, [])
