"""Decides which run is due now: a slot, the retry of a slot, or a manual request."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.catalog.names import backup_key, cluster_prefix, run_name, short_id, stored_key
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.documents.status import Attempt, BackupStatus
from bao_backup.core.errors.base import InternalError
from bao_backup.core.reconcile.backup.observed import Gate, Observed
from bao_backup.core.reconcile.backup.round import Round
from bao_backup.core.run.request import kind_of_trigger, trigger_of_request
from bao_backup.core.schedule.cron import Schedule
from bao_backup.core.values import Value

_SECOND = timedelta(seconds=1)
_UNKNOWN_DEADLINE = datetime.max.replace(tzinfo=UTC)


class DueRun(Value, frozen=True, kw_only=True):
    """A run that starts now if preflight allows it."""

    slot: datetime
    trigger: Trigger
    number: int = 1
    #: Whether `consecutiveFailures` has the failure of this slot already.
    counted: bool = False
    #: The value of the request, for a manual run.
    request: str = ""
    #: When the slot is given up.
    give_up_at: datetime | None = None


def schedule_stopped(observed: Observed) -> bool:
    """Whether no slot counts now: suspended, or paused as a whole."""
    document = observed.document
    backup = document.spec.backup if document else None
    return document is None or backup is None or backup.suspend or document.spec.paused


def deadline_of_slot(document: OpenBaoCluster | None, slot: datetime) -> datetime:
    """When a slot of the document's schedule is given up."""
    if document is None or document.spec.backup is None:
        raise InternalError("find the deadline of a slot", "the document is not valid, or has no schedule")
    return document.schedule.deadline_of(slot, document.spec.backup.starting_deadline)


def give_up_at(observed: Observed, attempt: Attempt) -> datetime | None:
    """When the attempt's slot is not tried again; None: a manual run is never repeated.

    While no valid document is in force, the deadline is unknown and far away.
    """
    if attempt.trigger is not Trigger.SCHEDULED:
        return None
    if observed.document is None:
        return _UNKNOWN_DEADLINE
    return None if schedule_stopped(observed) else deadline_of_slot(observed.document, attempt.slot)


def handled_until(status: BackupStatus) -> datetime | None:
    """The time up to which all slots were attempted or counted as missed; None while no slot counts."""
    if status.schedule is None:
        return None
    last = status.last_attempt_scheduled_time
    return max(status.schedule.since, last) if last else status.schedule.since


def newest_slot(schedule: Schedule, status: BackupStatus, now: datetime) -> datetime | None:
    """The newest slot that has started, and was neither attempted nor counted as missed."""
    since = handled_until(status)
    return None if since is None else schedule.newest_started(since, now)


def requested_run(current: Round) -> DueRun | None:
    """The manual run that somebody requests, unless that request is accepted already or has ended."""
    observed = current.observed
    ended = observed.trigger if observed.gate is Gate.ENDED else ""
    request = next((r for r in _requests(current) if r != ended and not is_accepted(current, r)), "")
    if not request:
        return None
    moment = current.now.replace(microsecond=0)
    document = observed.document
    if document is not None and document.spec.backup is not None:
        # A run's name is made of its time: the name at a slot's time belongs to the slot.
        is_slot = document.schedule.next_after(moment - _SECOND) == moment
        moment += _SECOND if is_slot else timedelta()
    return DueRun(
        slot=moment,
        trigger=trigger_of_request(request),
        number=first_free_number(current, moment),
        request=request,
    )


def accepted_requests(current: Round, new: str = "") -> str:
    """The value of `acceptedTrigger`: the accepted requests that are still there, one on each line."""
    return "\n".join(each for each in _requests(current) if each == new or is_accepted(current, each))


def is_accepted(current: Round, request: str) -> bool:
    """Whether `acceptedTrigger` has this request, which may have several lines itself."""
    return bool(request) and f"\n{request}\n" in f"\n{current.status.accepted_trigger}\n"


def _requests(current: Round) -> list[str]:
    return [each for each in (current.observed.trigger, current.observed.second_trigger) if each]


def due_run(current: Round, schedule: Schedule) -> DueRun | None:
    """The run that is due: a manual request first, then the newest slot, then the retry of an earlier one."""
    request = requested_run(current)
    if request is not None:
        return request
    slot = newest_slot(schedule, current.status, current.now)
    if slot is not None:
        return DueRun(
            slot=slot,
            trigger=Trigger.SCHEDULED,
            number=first_free_number(current, slot),
            give_up_at=deadline_of_slot(current.document, slot),
        )
    attempt = current.status.attempt
    if attempt is None or attempt.settled or attempt.retry_at is None or current.now < attempt.retry_at:
        return None
    return DueRun(
        slot=attempt.slot,
        trigger=attempt.trigger,
        number=first_free_number(current, attempt.slot, attempt.number + 1),
        counted=attempt.counted,
        give_up_at=give_up_at(current.observed, attempt),
    )


def first_free_number(current: Round, slot: datetime, number: int = 1) -> int:
    """The first number from `number` on that no known run has, and not the last good backup either.

    That one's run may be forgotten already. Another run with its key would find it, and make no backup.
    """
    observed, last = current.observed, current.status.last_successful_backup
    taken = {run.name for run in observed.runs}
    if current.status.attempt is not None:
        taken.add(current.status.attempt.name)
    repeated = current.status.repeated_slots
    if repeated is not None and slot <= repeated.until:
        number = max(number, repeated.number)
    while run_name(observed.name, slot, number) in taken or (
        last is not None and short_id(observed.uid + observed.secret, slot, number) in last.key
    ):
        number += 1
    return number


def new_attempt(current: Round, slot: datetime, trigger: Trigger, number: int, target: str = "") -> Attempt:
    """The attempt with this number, into the primary target or into this fallback target."""
    observed, document = current.observed, current.document
    if document is None or document.spec.backup is None:
        raise InternalError(
            f"start a run of {observed.name}", "its document is not valid, or asks for no backups"
        )
    place = document.spec.backup.at(target or PRIMARY).target
    prefix = cluster_prefix(place.path_prefix, observed.namespace, observed.name)
    digits = short_id(observed.uid + observed.secret, slot, number)
    return Attempt(
        name=run_name(observed.name, slot, number),
        key=stored_key(
            backup_key(prefix, slot, digits, kind_of_trigger(trigger)), encrypted=bool(place.recipients)
        ),
        slot=slot,
        trigger=trigger,
        number=number,
        accepted=current.now,
        target=target,
        folder=place.path,
        # Anyone who asks for a run accepts the folder as it is.
        earlier=current.known_backup if trigger is Trigger.SCHEDULED and not target else "",
    )
