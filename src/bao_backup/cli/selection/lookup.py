"""Opens the lookup among all targets of the selected document."""

from __future__ import annotations

from functools import partial
from pathlib import Path

from bao_backup.adapters.system import SystemClock
from bao_backup.cli.selection.advice import advice_for
from bao_backup.cli.selection.cluster import ClusterSelection, open_document, secrets_beside
from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.secondary import PRIMARY
from bao_backup.core.restore.settings import BackupLocation
from bao_backup.core.storage.settings import CredentialFiles
from bao_backup.executor.selected import SelectedBackups
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.catalog.across import NamedTarget, Targets
from bao_backup.flows.catalog.lookup import Lookup
from bao_backup.flows.catalog.source import Recorder
from bao_backup.flows.run_context import RunContext
from bao_backup.terminal.progress import LogReporter
from bao_backup.wiring import credentials_for_commands, store_of_location


def lookup_of(
    source: ClusterSelection,
    selected: SelectedBackups,
    context: RunContext | None = None,
    *,
    tiers: bool = False,
) -> Lookup | None:
    """Begin to list the document's targets. None if there is only one, or if the options pick one."""
    spec = selected.spec
    if source.target_name or spec is None or not spec.secondaries:
        return None
    return _open(source, spec, selected, context, tiers=tiers)


def lookup_in_document(source: ClusterSelection, selected: SelectedBackups) -> Lookup | None:
    """The same also where --target-name has picked a target, for errors that name a better one."""
    if source.config is None:
        return None
    with open_document(source.config, source.cluster) as document:
        spec = document.spec.backup
    return _open(source, spec, selected, None, tiers=False) if spec is not None and spec.secondaries else None


def _open(
    source: ClusterSelection,
    spec: BackupSpec,
    selected: SelectedBackups,
    context: RunContext | None,
    *,
    tiers: bool,
) -> Lookup:
    secrets = secrets_beside(source.config or Path(), source.secrets)

    def named(name: str) -> NamedTarget:
        target = spec.at(name).target
        folder = f"{secrets}/{target.credentials_secret}" if target.credentials_secret else ""
        place = BackupLocation(target=target, credentials=CredentialFiles(folder=folder), prefix=prefix)
        decides = name == PRIMARY or name in spec.fallback_names
        credentials = credentials_for_commands(place.credentials)
        recorder = Recorder(target, lambda: selected.signing_key, credentials=credentials, target_name=name)
        return NamedTarget(name, target, partial(store_of_location, place), decides, recorder)

    prefix, clock = selected.prefix, SystemClock()
    context = context or RunContext(clock, Cancellation(clock), LogReporter())
    targets = Targets([named(name) for name in spec.target_names], prefix, context, tiers=tiers)
    return Lookup(targets, selected.trusted, advice_for(source))
