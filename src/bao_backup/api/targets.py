"""The primary and secondary targets of a `Catalogue`, and the lookup of backups across them."""

from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple

from bao_backup.core.attestations.statement import PublicKey
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.restore.settings import BackupLocation, OtherSource
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.targets.listings import NamedTarget, TargetListings
from bao_backup.flows.targets.lookup import Lookup
from bao_backup.ports import Store


class OpenLocation(NamedTuple):
    """A cluster's folder in a target, with the open store."""

    location: BackupLocation
    store: Store


class ApiHints:
    """`LookupHints` for the API: they name method calls instead of commands."""

    def read_from(self, target: str) -> str:
        """Return the hint for reading a backup from another target."""
        return f"to read it there, use the catalogue of the target {target}"

    def restore_key(self, key: str) -> str:
        """Return the hint for restoring a specific backup."""
        return f"restore the key {key}"

    def repair(self, backup: StoredBackup, source: str, into: str, *, decrypts: bool) -> str:  # noqa: ARG002
        """Return the hint for repairing a backup in `into` from its copy in `source`."""
        condition = ", opened with its identities," if decrypts else ""
        return f"to repair it, call copy() of the catalogue of {source}{condition} with that of {into}"


class ClusterTargets:
    """The primary target of a catalogue, and its secondary ones by their names.

    Raises ConfigurationError for a secondary target that cannot hold copies of the primary one's backups.
    """

    def __init__(
        self, primary: OpenLocation, secondaries: Mapping[str, OpenLocation], fallbacks: Sequence[str]
    ) -> None:
        doing = "open the secondary targets"
        prefix = primary.location.prefix
        if PRIMARY in secondaries:
            why = f"the name {PRIMARY} is reserved for the first target"
            raise ConfigurationError(doing, why, hint="choose another name")
        if isinstance(fallbacks, str) or not set(fallbacks) <= secondaries.keys():
            hint = "pass a list of names from secondary_targets"
            raise ConfigurationError(doing, "fallbacks names an unknown target", hint=hint)
        for name, target in secondaries.items():
            if target.location.prefix != prefix:
                why = f"a copy keeps its key, which begins with {prefix}/"
                raise ConfigurationError(doing, why, hint=f"open {name} with this prefix and cluster")
        self.primary = primary
        self._targets = {PRIMARY: primary, **secondaries}
        self._authoritative = {PRIMARY, *fallbacks}

    @property
    def other_sources(self) -> tuple[OtherSource, ...]:
        """The secondary targets, for a restore."""
        return tuple(
            OtherSource(name=name, location=target.location, fallback=name in self._authoritative)
            for name, target in self._targets.items()
            if name != PRIMARY
        )

    def store_at(self, location: BackupLocation, _environment: Mapping[str, str]) -> Store:
        """Return the already open store of a target, since each target has its own credentials."""
        return next(target.store for target in self._targets.values() if target.location == location)

    def lookup(
        self, trusted: Sequence[PublicKey], context: RunContext, warn: Callable[[str], None] | None = None
    ) -> Lookup | None:
        """Start listing all targets, and return the lookup. None if there is only the primary one."""
        if len(self._targets) == 1:
            return None

        def to_named_target(name: str, opened: OpenLocation) -> NamedTarget:
            return NamedTarget(
                name, opened.location.target, lambda: opened.store, name in self._authoritative
            )

        named_targets = [to_named_target(name, opened) for name, opened in self._targets.items()]
        targets = TargetListings(named_targets, self.primary.location.prefix, context, warn=warn)
        return Lookup(targets, trusted, ApiHints())
