"""What `discard` says about whether the retention policy would keep a backup."""

import pytest
from tests.fakes.store import FaultyStore
from tests.flows.backup.test_signatures import LATER, SignedSite
from tests.flows.retention.test_plan import move_in
from tests.flows.retention.test_prune import KEYS, NEWEST_ONLY, crowded
from tests.flows.site import EARLIER, KEY

from bao_backup.core.catalog.receipt import ClusterIdentity
from bao_backup.core.errors.base import InterruptedRunError
from bao_backup.flows.retention.verdicts import PolicyVerdicts


def kept(site, keys, cluster_id="", trusted=()):
    """Return those of the backups that a policy of `maxCount: 1` would keep."""
    verdicts = PolicyVerdicts(site.store, site.catalogue(), NEWEST_ONLY, trusted, site.context)
    return {key for key in keys if verdicts.decide(key, cluster_id).keep}


def test_an_unsigned_backup_does_not_change_the_verdict_on_a_signed_one(tmp_path):
    """The unsigned backup is judged as if it counted, but a prune would keep the newest signed one."""
    site = SignedSite(tmp_path)
    site.store.delete_many(site.catalogue()[0].attestations)
    assert kept(site, (EARLIER, KEY, LATER), trusted=site.trusted()) == {KEY, LATER}


def test_a_moved_backup_is_judged_only_against_the_backups_of_its_own_cluster():
    site = crowded()
    former = ClusterIdentity(namespace="default", name="prod", id="former")
    for key in (EARLIER, KEY):
        move_in(site, key, former)
    assert kept(site, (EARLIER, KEY), "former") == {KEY}


def test_after_a_cancellation_a_verdict_is_interrupted_before_it_reads_any_receipt():
    site = crowded()
    store = FaultyStore(site.store)
    verdicts = PolicyVerdicts(store, site.catalogue(), NEWEST_ONLY, (), site.context)
    site.stop.cancel("ended by SIGTERM")
    with pytest.raises(InterruptedRunError):
        verdicts.decide(KEYS[0], "")
    assert store.calls == []
