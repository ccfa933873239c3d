"""A fictional month of a few clusters, for the screenshot and the tests of the status page.

Only the statuses are fictional. The findings and the pages come from the manager's own code.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from functools import reduce
from typing import Any

from msgspec.structs import replace

from bao_backup.adapters.system import SystemClock
from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.documents.slot_history import MAX_HISTORY_SLOTS, PastSlot, SlotState, with_slot
from bao_backup.core.documents.status import BackupStatus, MaintenanceStatus, ObservedSchedule
from bao_backup.core.health.finding import Finding
from bao_backup.core.health.fleet import Delivery
from bao_backup.core.notify.ledger import build_notice
from bao_backup.core.schedule.credential_expiry import Credential, Expiry
from bao_backup.managers.health_board import HealthBoard, KnownCluster
from bao_backup.managers.http import serve_http
from bao_backup.managers.status_page import StatusPage
from bao_backup.pages.status import Event

DAY = timedelta(days=1)


def cluster(place: str, schedule: str = "0 2 * * *", /, failures: int = 0, **status: Any) -> KnownCluster:
    """Return a cluster with a full history whose last `failures` slots failed. `status` overrides fields."""
    namespace, _, name = place.partition("/")
    backup = {"schedule": schedule, "jwtAuthRole": "backup", "target": {"bucket": "backups"}}
    document = parse_cluster(
        {
            "apiVersion": "openbao.org/v1alpha1",
            "kind": "OpenBaoCluster",
            "metadata": {"namespace": namespace, "name": name},
            "spec": {"connection": {"addresses": ["https://bao.example:8200"]}, "backup": backup},
        },
        strict=True,
    )
    now = datetime.now(UTC)
    coming = document.schedule.next_after(now)
    period = document.schedule.next_after(coming) - coming
    slots = [_slot(coming - back * period, back, failures) for back in range(MAX_HISTORY_SLOTS, 0, -1)]
    good = slots[-1 - failures]
    made = BackupStatus(
        history=reduce(with_slot, slots, ""),
        schedule=ObservedSchedule(expression=schedule, time_zone="UTC", since=slots[0].slot),
        next_scheduled_backup=coming,
        last_backup_time=good.slot,
        last_backup_size=good.size,
        last_backup_name=f"{place}/{good.slot:%Y-%m-%dT%H-%M-%SZ}-5c7ad90e.snap",
        consecutive_failures=failures,
        last_failure_time=slots[-failures].slot if failures else None,
        last_failure_reason="NoLeader",
        last_failure_message="no node leads: all 3 are sealed",
        scrub=MaintenanceStatus(last_success_time=good.slot - DAY),
        last_verified_time=good.slot - DAY,
        restore_test=MaintenanceStatus(last_success_time=good.slot - 4 * DAY),
        last_recovery_duration=f"{20 + 3 * len(place)}s",
    )
    return KnownCluster(namespace, name, 1, replace(made, **status), (), lambda: document)


def _slot(slot: datetime, back: int, failures: int) -> PastSlot:
    if back <= failures or back == 12:
        return PastSlot(slot, SlotState.FAILED)
    if back == 21:
        return PastSlot(slot, SlotState.MISSED, 2)
    return PastSlot(slot, SlotState.DONE, 1, (210 - 2 * back) << 20, timedelta(seconds=9 + back * 7 % 5))


def clusters() -> list[KnownCluster]:
    """Return three healthy clusters, one whose token expires soon, and one whose backups fail."""
    token = Expiry(subject=Credential.TOKEN, time=datetime.now(UTC) + 9 * DAY)
    return [
        cluster("identity/openbao", "0 */6 * * *"),
        cluster("payments/vault", "0 * * * *"),
        cluster("platform/pki", expiries=(token,)),
        cluster("production/openbao", "*/30 * * * *"),
        cluster("staging/vault", failures=3, restore_test=None),
    ]


def deliveries(health: HealthBoard) -> tuple[Delivery, ...]:
    """Return a notification for each finding, as a manager would have sent it."""
    found = ((each.full_name, finding) for each in health.fleet().clusters for finding in each.findings)
    return tuple(
        Delivery(
            each.since, "pager" if each.critical else "chat", ((place, build_notice(place, each).heading),)
        )
        for place, each in sorted(found, key=lambda pair: pair[1].since)
    )


class _Source:
    complete = True

    def __init__(self, known: Sequence[KnownCluster]) -> None:
        self._known = {str(number): each for number, each in enumerate(known)}

    def versions(self) -> Mapping[str, object]:
        return dict.fromkeys(self._known, 1)

    def findings(self) -> Iterable[Finding]:
        return ()

    def read(self, uids: Iterable[str]) -> Iterator[tuple[str, KnownCluster]]:
        return ((uid, self._known[uid]) for uid in uids)


@contextmanager
def showing(known: Sequence[KnownCluster], events: Sequence[Event] = ()) -> Iterator[tuple[str, HealthBoard]]:
    """Serve the status page of these clusters on loopback, and yield its URL and the health board."""
    health = HealthBoard(SystemClock())
    health.source = _Source(known)
    page = StatusPage(health.fleet, lambda _: events, ["--kubernetes"], any_host=False)
    with serve_http(
        "127.0.0.1:0", alive=lambda: True, ready=lambda: True, read_metrics=list, page=page
    ) as address:
        yield f"http://{address}/", health
