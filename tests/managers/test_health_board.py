"""The health board rereads a cluster only when it has changed, or when time may change its findings."""

from tests.core.reconcile.backup.world import DAY, HOUR, MIDNIGHT, World, _Clock

from bao_backup.adapters.kubernetes.runtime.write_failures import GRACE_PERIOD, WriteFailures
from bao_backup.core.errors.kubernetes import (
    KubernetesDeniedError,
    KubernetesRefusedError,
    KubernetesUnreachableError,
)
from bao_backup.core.health.finding import Code, build_finding
from bao_backup.core.health.fleet import decode_findings, encode_findings
from bao_backup.managers.health_board import HealthBoard, KnownCluster


class OneCluster:
    """A `ClusterSource` that serves the one cluster of a `World`, and counts the reads."""

    complete = True

    def __init__(self, world):
        self.world, self.reads = world, 0

    def versions(self):
        return {"uid": (self.world.generation, self.world.version)}

    def read(self, uids):
        world = self.world
        for uid in uids:
            self.reads += 1
            yield (
                uid,
                KnownCluster(
                    "a", "b", world.generation, world.status, world.problems, lambda: world.document
                ),
            )

    def findings(self):
        return ()


def test_the_health_board_caches_a_cluster_until_time_or_an_edit_changes_its_findings():
    """The cluster becomes critical although no status is written, as when the reconcile loop hangs.

    It recovers when the clock is set back.
    """
    world = World()
    board = HealthBoard(_Clock(world))
    assert not board.fleet().is_leader
    source = board.source = OneCluster(world)
    for later, worst, reads in (
        (0 * HOUR, None, 1),
        (HOUR, None, 1),
        (3 * HOUR, "critical", 2),
        (DAY, "critical", 2),
        (HOUR, None, 3),
    ):
        world.now = MIDNIGHT + later
        assert (board.fleet().worst, source.reads) == (worst, reads)
    world.edit(suspend=True)
    assert (board.fleet().worst, source.reads) == ("warning", 4)


def test_a_manager_finding_that_is_reported_again_keeps_its_first_since_time():
    """Commands decode the same finding from its published form, and skip unknown codes and invalid lines."""
    board = HealthBoard(_Clock(World()))
    for since in (MIDNIGHT, MIDNIGHT + HOUR):
        board.report("notify", [build_finding(Code.RECEIVER_FAILING, since, "no answer", subject="chat")])
    (finding,) = board.fleet().findings
    assert finding.since == MIDNIGHT
    text = encode_findings([finding])
    assert decode_findings(f"{text.replace('ReceiverFailing', 'Newer')}\n[\n{text}") == [finding]


def test_a_refused_status_write_is_reported_at_once_but_an_outage_after_a_grace_period():
    """A refusal means that the Kubernetes API server rejects the object as invalid.

    A permission denial gets the same grace period as an outage, because an API server that has just started
    denies requests. A later successful write clears `all_writes_fail`.
    """
    world = World()
    refusals = WriteFailures(_Clock(world))
    refusals.record_failure("a", KubernetesUnreachableError("write", "no answer"))
    refusals.record_failure("a", KubernetesDeniedError("write", "the API server has just started"))
    assert (refusals.findings(), refusals.all_writes_fail) == ((), False)
    world.now += GRACE_PERIOD
    assert ([each.since for each in refusals.findings()], refusals.all_writes_fail) == ([MIDNIGHT], True)
    refusals.record_success("a")
    refusals.record_failure("b", KubernetesRefusedError("write", "a policy denies it"))
    assert (len(refusals.findings()), refusals.all_writes_fail) == (1, True)
    world.now += HOUR
    refusals.record_success("a")
    assert (len(refusals.findings()), refusals.all_writes_fail) == (1, False)
