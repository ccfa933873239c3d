"""Structs for the fields we use of a Pod (v1): containers, volumes and container states."""

from datetime import datetime
from typing import Any

from bao_backup.adapters.kubernetes.api.objects import (
    ObjectCondition,
    ObjectMetadata,
    ObjectPart,
    find_condition,
    find_true_condition,
)


class Resources(ObjectPart, frozen=True, kw_only=True):
    """`resources` of a container: quantities by name."""

    limits: dict[str, Any] | None = None


class Container(ObjectPart, frozen=True, kw_only=True):
    """`spec.containers[]` of a Pod."""

    name: str = ""
    image: str = ""
    resources: Resources = Resources()


class SecretSource(ObjectPart, frozen=True, kw_only=True):
    """A reference to a Secret: `secretName` in a volume, `name` in a projected volume's source."""

    secret_name: str = ""
    name: str = ""


class Projection(ObjectPart, frozen=True, kw_only=True):
    """`projected.sources[]`."""

    secret: SecretSource | None = None


class Projected(ObjectPart, frozen=True, kw_only=True):
    """A projected volume."""

    sources: tuple[Projection, ...] | None = None


class Volume(ObjectPart, frozen=True, kw_only=True):
    """`spec.volumes[]` of a Pod."""

    name: str = ""
    secret: SecretSource | None = None
    projected: Projected | None = None

    @property
    def secrets(self) -> tuple[str, ...]:
        """Names of the Secrets that it mounts."""
        sources = (self.projected.sources if self.projected else None) or ()
        names = [self.secret.secret_name] if self.secret else []
        names += [source.secret.name for source in sources if source.secret]
        return tuple(names)


class PodSpec(ObjectPart, frozen=True, kw_only=True):
    """`spec` of a Pod."""

    containers: tuple[Container, ...] = ()
    init_containers: tuple[Container, ...] | None = None
    volumes: tuple[Volume, ...] | None = None
    node_name: str | None = None
    termination_grace_period_seconds: int | None = None
    service_account_name: str = ""


class WaitingState(ObjectPart, frozen=True, kw_only=True):
    """`state.waiting` of a container."""

    reason: str = ""
    message: str = ""


class Running(ObjectPart, frozen=True, kw_only=True):
    """`state.running` of a container."""

    started_at: datetime | None = None


class Terminated(ObjectPart, frozen=True, kw_only=True):
    """`state.terminated` of a container; `message` is from the container or from the kubelet."""

    exit_code: int = 0
    signal: int = 0
    reason: str = ""
    message: str = ""
    started_at: datetime | None = None
    finished_at: datetime | None = None


class ContainerState(ObjectPart, frozen=True, kw_only=True):
    """`state` or `lastState` of a container. At most one of its fields is set."""

    waiting: WaitingState | None = None
    running: Running | None = None
    terminated: Terminated | None = None


class ContainerStatus(ObjectPart, frozen=True, kw_only=True):
    """`status.containerStatuses[]`."""

    name: str = ""
    state: ContainerState = ContainerState()
    last_state: ContainerState = ContainerState()

    @property
    def terminations(self) -> tuple[Terminated, ...]:
        """The container's known terminations, newest first."""
        return tuple(
            state.terminated for state in (self.state, self.last_state) if state.terminated is not None
        )


class PodStatus(ObjectPart, frozen=True, kw_only=True):
    """`status` of a Pod."""

    phase: str = ""
    reason: str = ""
    message: str = ""
    start_time: datetime | None = None
    conditions: tuple[ObjectCondition, ...] | None = None
    container_statuses: tuple[ContainerStatus, ...] | None = None
    init_container_statuses: tuple[ContainerStatus, ...] | None = None


class Pod(ObjectPart, frozen=True, kw_only=True):
    """A Pod."""

    metadata: ObjectMetadata = ObjectMetadata()
    spec: PodSpec = PodSpec()
    status: PodStatus = PodStatus()

    @property
    def is_terminal(self) -> bool:
        """Whether the Pod is in a terminal phase."""
        return self.status.phase in ("Succeeded", "Failed")

    def condition(self, type_: str) -> ObjectCondition | None:
        """Return the condition of this type, regardless of its status."""
        return find_condition(self.status.conditions, type_)

    def true_condition(self, type_: str) -> ObjectCondition | None:
        """Return the condition of this type if its status is True."""
        return find_true_condition(self.status.conditions, type_)

    def container_image(self, name: str) -> str:
        """Return the image of the named container or init container."""
        containers = (*self.spec.containers, *(self.spec.init_containers or ()))
        return next((container.image for container in containers if container.name == name), "")

    def container_status(self, name: str) -> ContainerStatus | None:
        """Return the status of the named container."""
        return next((status for status in self.status.container_statuses or () if status.name == name), None)
