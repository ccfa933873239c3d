"""The result of a restore drill."""

from enum import StrEnum

from bao_backup.core.values import Value

#: The name of the first step. Step names are part of the JSON output; `step_label` gives the display text.
READ_STEP = "read and prove the backup"
_STEP_LABELS = {
    READ_STEP: "read and verify the backup",
    "copy it with a key of the drill": "reseal a copy with a temporary key",
    "start again, unseal, and wait for a leader": "restart, unseal, and wait for a leader",
    "compare its records with the backup's": "compare the server's records with the backup's",
    "ask each mount of the backup": "query each mount",
}


class DrillLevel(StrEnum):
    """How far a drill got. Each level includes those before it."""

    #: A server accepted the backup and applied it. Without keys a drill ends here.
    LOADED = "Loaded"
    #: The server was unsealed, became leader, held the backup's records, and served its mounts.
    UNSEALED = "Unsealed"
    #: It returned every canary. Without canaries a drill ends at the level before.
    ANSWERED = "Answered"


class DrillStep(Value, frozen=True, kw_only=True, omit_defaults=False):
    """One step of a drill."""

    name: str
    seconds: float
    #: Whether a real restore needs this step, too: then it counts for the recovery time.
    recovery: bool = True


def step_label(name: str) -> str:
    """Return the display text of a step, for progress messages and the summary."""
    return _STEP_LABELS.get(name, name)


class DrillResult(Value, frozen=True, kw_only=True, omit_defaults=False):
    """A drill that succeeded up to its level. A failed drill is an error."""

    #: The backup's key, or the file.
    key: str
    size: int
    sha256: str
    level: DrillLevel
    #: The version of the server that loaded it.
    server_version: str
    #: "OpenBao" or "Vault": that server, and the one that made the backup. Empty if it is unknown.
    product: str = ""
    backup_product: str = ""
    steps: tuple[DrillStep, ...]
    #: Records of the backup, and those that the restored server held unchanged; 0 at the level Loaded.
    records: int = 0
    records_held: int = 0
    #: Secret engines and auth methods of the backup, and those that responded; 0 at the level Loaded.
    mounts: int = 0
    mounts_answered: int = 0
    #: The paths of the secrets that it returned as expected. Never their values or digests.
    canaries: tuple[str, ...] = ()
    #: What the drill skipped, and why.
    not_checked: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()

    @property
    def recovery_seconds(self) -> float:
        """The measured recovery time (RTO): the steps that a real restore needs."""
        return sum(step.seconds for step in self.steps if step.recovery)
