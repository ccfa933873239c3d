"""Only a heartbeat that the manager has seen change proves that a gate waits."""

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
    """A cluster with these annotations, and the run of the request `running`."""
    metadata = {"namespace": "n", "name": "c", "uid": "u", "resourceVersion": "1"}
    status = {"backup": {"attempt": ATTEMPT, "lastHandledManualTrigger": running}} if running else {}
    annotations = {TRIGGER_ANNOTATION: trigger, GATE_ANNOTATION: gate}
    return CachedCluster.from_json({"metadata": metadata | {"annotations": annotations}, "status": status})


def test_each_heartbeat_counts_once():
    """Except the first, which a killed gate may have left."""
    gates = GateTracker(HandClock())
    found = [
        gates.poll_pending_request(cluster(FIRST, f"{FIRST} {beat}")) for beat in (7, 8, 8, 9, GATE_ENDED)
    ]
    assert found == [Gate.SILENT, Gate.WAITS, Gate.SILENT, Gate.WAITS, Gate.ENDED]


def test_other_requests_need_no_heartbeat():
    """Whatever an earlier gate has left in the annotation."""
    assert (
        GateTracker(HandClock()).poll_pending_request(cluster("pre-upgrade-1", f"{FIRST} {GATE_ENDED}"))
        is Gate.WAITS
    )


def test_the_heartbeat_of_one_gate_does_not_keep_another_alive():
    """Both write the same annotation."""
    clock = HandClock()
    gates = GateTracker(clock)
    for beat, abandoned in enumerate(("", "", "run")):
        seen = cluster(SECOND, f"{SECOND} {beat}", running=FIRST)
        assert gates.abandoned_run(seen) == abandoned
        assert gates.poll_pending_request(seen) is (Gate.WAITS if beat else Gate.SILENT)
        clock.advance(HEARTBEAT_TIMEOUT_SECONDS * 0.6)
