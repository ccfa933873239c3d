"""The operator's notifications: only the leader sends them, and its successor knows which were sent."""

import zlib
from base64 import b64decode

import pytest
from tests.harness.receivers import SECRET, Hook

from bao_backup.core.notify.ledger import decode_ledger

pytestmark = pytest.mark.servers


def recorded(site, path):
    """Return how many findings were sent to the receiver `team`, by the ledger in this ConfigMap."""
    stored = site.plane.request("GET", path).json().get("binaryData", {}).values()
    ledger = decode_ledger(b"".join(zlib.decompress(b64decode(each)) for each in stored))
    return sum(entry.told is not None for entry in ledger.get("team", {}).values())


def test_a_new_leader_sends_the_resolution_without_repeating_earlier_notifications(site):
    """One manager reports two suspended clusters and stops. One of the clusters is then resumed.

    The next manager sends only "resolved" for it. The managers have only the chart's permissions on the
    ConfigMap that records which notifications were sent.
    """
    path = f"/api/v1/namespaces/{site.namespace}/configmaps"
    site.plane.create(path, {"metadata": {"name": "told"}})
    site.bind(site.namespace, {("", "configmaps", "get"), ("", "configmaps", "patch")}, ["told"])
    for name in ("bao", "other"):
        site.add(name, suspend=True, notify=["team"])
    with Hook() as hook, Hook() as default:
        options = [f"--notify=team={hook.address}", f"--notify={default.address}", "--notify-config-map=told"]
        first, second = (site.operator(name, lease=True, options=options) for name in ("first", "second"))
        first.start()
        site.until("the ledger to have both messages", lambda: recorded(site, f"{path}/told") == 2)
        assert first.logged("Notified")
        second.start()
        site.until_at_rest(quiet=1.5)
        first.stop()
        site.change({"spec": {"backup": {"suspend": False}}})
        site.until("the end", lambda: len(hook.notifications()) > 2)
    bao, other = f"{site.namespace}/bao", f"{site.namespace}/other"
    assert hook.notifications() == [
        ("firing", "Suspended", bao),
        ("firing", "Suspended", other),
        ("resolved", "Suspended", bao),
    ]
    assert default.notifications() == []
    assert SECRET not in str((first.lines(), second.lines(), site.clusters()))


def test_a_cluster_deleted_while_no_manager_ran_is_reported_to_its_own_receiver(site):
    path = f"/api/v1/namespaces/{site.namespace}/configmaps"
    site.plane.create(path, {"metadata": {"name": "told"}})
    site.bind(site.namespace, {("", "configmaps", "get"), ("", "configmaps", "patch")}, ["told"])
    site.add(notify=["team"])
    with Hook() as hook, Hook() as default:
        options = [f"--notify=team={hook.address}", f"--notify={default.address}", "--notify-config-map=told"]
        with site.managed(lease=True, options=options):
            site.until("the roster", lambda: "binaryData" in site.plane.request("GET", f"{path}/told").json())
        site.delete(f"/apis/openbao.org/v1alpha1/namespaces/{site.namespace}/openbaoclusters/bao")
        with site.managed(lease=True, options=options):
            site.until("the message", hook.notifications)
    assert (hook.notifications(), default.notifications()) == (
        [("firing", "DocumentRemoved", f"{site.namespace}/bao")],
        [],
    )
