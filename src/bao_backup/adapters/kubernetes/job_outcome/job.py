"""Structs and parsers for the fields we use of a Job (batch/v1), and of Events about it and its Pods."""

from collections.abc import Iterable
from datetime import datetime

import msgspec

from bao_backup.adapters.kubernetes.api.objects import (
    EPOCH,
    JsonObject,
    ObjectCondition,
    ObjectMetadata,
    ObjectPart,
    find_true_condition,
)
from bao_backup.adapters.kubernetes.job_outcome.pod import Container, Pod, PodSpec


class PodTemplate(ObjectPart, frozen=True, kw_only=True):
    """`spec.template` of a Job."""

    spec: PodSpec = PodSpec()


class JobSpec(ObjectPart, frozen=True, kw_only=True):
    """`spec` of a Job."""

    active_deadline_seconds: int | None = None
    template: PodTemplate = PodTemplate()


class JobStatus(ObjectPart, frozen=True, kw_only=True):
    """`status` of a Job: counts of its Pods."""

    active: int | None = None
    ready: int | None = None
    terminating: int | None = None
    start_time: datetime | None = None
    completion_time: datetime | None = None
    conditions: tuple[ObjectCondition, ...] | None = None


class Job(ObjectPart, frozen=True, kw_only=True):
    """A Job. The first container of its template is the executor. Others may have been added."""

    metadata: ObjectMetadata = ObjectMetadata()
    spec: JobSpec = JobSpec()
    status: JobStatus = JobStatus()

    @property
    def container(self) -> Container:
        """The executor's container."""
        return next(iter(self.spec.template.spec.containers), Container())

    @property
    def started_at(self) -> datetime | None:
        """The Job's start time, or its creation time if the Job controller has not set one."""
        return self.status.start_time or self.metadata.creation_timestamp

    @property
    def terminal_condition(self) -> ObjectCondition | None:
        """The condition that marks the Job as finished. None if it is unfinished."""
        return self.true_condition("Complete") or self.true_condition("Failed")

    def true_condition(self, type_: str) -> ObjectCondition | None:
        """Return the condition of this type if its status is True."""
        return find_true_condition(self.status.conditions, type_)


class InvolvedObject(ObjectPart, frozen=True, kw_only=True):
    """The object of an Event."""

    kind: str = ""
    name: str = ""
    uid: str = ""


class EventSeries(ObjectPart, frozen=True, kw_only=True):
    """`series` of an Event that the newer recorder wrote (the scheduler's)."""

    last_observed_time: datetime | None = None


class Event(ObjectPart, frozen=True, kw_only=True):
    """An Event of core/v1. The older recorder sets first and last timestamps, the newer `eventTime`."""

    metadata: ObjectMetadata = ObjectMetadata()
    involved_object: InvolvedObject = InvolvedObject()
    type: str = ""
    reason: str = ""
    message: str = ""
    first_timestamp: datetime | None = None
    last_timestamp: datetime | None = None
    event_time: datetime | None = None
    series: EventSeries | None = None

    @property
    def first_seen(self) -> datetime:
        """The time of the first occurrence."""
        return self.first_timestamp or self.event_time or self.metadata.creation_timestamp or self.last_seen

    @property
    def last_seen(self) -> datetime:
        """The time of the most recent occurrence."""
        series_time = self.series.last_observed_time if self.series else None
        times = (series_time, self.last_timestamp, self.event_time, self.first_timestamp)
        return max((time for time in times if time is not None), default=EPOCH)


def parse_job(job: JsonObject) -> Job:
    """Parse a Job from its JSON."""
    return msgspec.convert(job, Job)


def parse_owned_pods(job: Job, pods: Iterable[JsonObject]) -> tuple[Pod, ...]:
    """Parse the Pods, and return those that the Job owns, oldest first."""
    parsed = (msgspec.convert(pod, Pod) for pod in pods)
    owned = (pod for pod in parsed if pod.metadata.is_owned_by(job.metadata.uid))
    return tuple(sorted(owned, key=lambda pod: pod.metadata.creation_timestamp or EPOCH))


def parse_related_events(job: Job, pods: Iterable[Pod], events: Iterable[JsonObject]) -> tuple[Event, ...]:
    """Parse the Events, and return those about the Job and its Pods, oldest first.

    Deleted Pods are recognised by their names. An earlier Job may have had the same shortened name, so Events
    from before this Job are ignored.
    """
    uids = {job.metadata.uid, *(pod.metadata.uid for pod in pods)}
    job_created = job.metadata.creation_timestamp or EPOCH
    has_no_pods = len(uids) == 1
    related: list[Event] = []
    for body in events:
        event = msgspec.convert(body, Event)
        subject = event.involved_object
        is_deleted_pod = (
            has_no_pods and subject.kind == "Pod" and _is_pod_name(subject.name, job.metadata.name)
        )
        if subject.uid in uids or (is_deleted_pod and event.last_seen >= job_created):
            related.append(event)
    return tuple(sorted(related, key=lambda event: event.last_seen))


def _is_pod_name(pod: str, job: str) -> bool:
    """Return whether the Job controller could have generated this Pod name for the Job.

    It takes the Job's name and a hyphen, truncated to 58 characters, and adds five random ones.
    """
    return pod[:-5] == f"{job}-"[:58]
