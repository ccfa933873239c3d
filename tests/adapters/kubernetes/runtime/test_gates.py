"""A pre-upgrade gate counts as waiting only after the manager has seen its heartbeat change."""

from tests.adapters.kubernetes.runtime.hand_clock import HandClock

from bao_backup.adapters.kubernetes.api.objects import GATE_ANNOTATION, GATE_ENDED, TRIGGER_ANNOTATION
from bao_backup.adapters.kubernetes.cache.cluster import CachedCluster
from bao_backup.adapters.kubernetes.runtime.gates import HEARTBEAT_TIMEOUT_SECONDS, GateTracker
from bao_backup.core.reconcile.backup.observed import Gate
from bao_backup.core.run.request import GATE_SUFFIX

FIRST, SECOND = (f"pre-upgrade-{number}{GATE_SUFFIX}" for number in (1, 2))
TIME = "2026-11-22T02:00:00Z"
ATTEMPT = {"name": "run", "key": "key", "slot": TIME, "accepted": TIME, "trigger": "PreUpgrade"}


def cluster(trigger, gate, running=""):
    """Return a cluster with these annotations and, if `running` names a request, a run for that request."""
    metadata = {"namespace": "n", "name": "c", "uid": "u", "resourceVersion": "1"}
    status = {"backup": {"attempt": ATTEMPT, "lastHandledManualTrigger": running}} if running else {}
    annotations = {TRIGGER_ANNOTATION: trigger, GATE_ANNOTATION: gate}
    return CachedCluster.from_json({"metadata": metadata | {"annotations": annotations}, "status": status})


def test_a_gate_counts_as_waiting_only_when_its_heartbeat_has_changed():
    """A gate is the command that waits for a pre-upgrade backup, and writes heartbeats to an annotation.

    The first heartbeat that is seen does not count, because a killed gate may have left it.
    """
    gates = GateTracker(HandClock())
    found = [
        gates.poll_pending_request(cluster(FIRST, f"{FIRST} {beat}")) for beat in (7, 8, 8, 9, GATE_ENDED)
    ]
    assert found == [Gate.SILENT, Gate.WAITS, Gate.SILENT, Gate.WAITS, Gate.ENDED]


def test_a_request_that_is_not_from_a_gate_needs_no_heartbeat_to_count_as_waiting():
    """A gate is the command that waits for a pre-upgrade backup.

    The annotation that an earlier gate left behind is ignored.
    """
    assert (
        GateTracker(HandClock()).poll_pending_request(cluster("pre-upgrade-1", f"{FIRST} {GATE_ENDED}"))
        is Gate.WAITS
    )


def test_a_run_is_abandoned_when_its_gate_is_silent_although_another_gate_sends_heartbeats():
    """A gate is the command that waits for a pre-upgrade backup. Both gates write to the same annotation."""
    clock = HandClock()
    gates = GateTracker(clock)
    for beat, abandoned in enumerate(("", "", "run")):
        seen = cluster(SECOND, f"{SECOND} {beat}", running=FIRST)
        assert gates.abandoned_run(seen) == abandoned
        assert gates.poll_pending_request(seen) is (Gate.WAITS if beat else Gate.SILENT)
        clock.advance(HEARTBEAT_TIMEOUT_SECONDS * 0.6)
