"""Chooses the target that a restore reads from, if its cluster has several."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from msgspec.structs import replace

from bao_backup.core.catalog.names import plain_key
from bao_backup.core.documents.secondary import PRIMARY
from bao_backup.core.restore.settings import BackupLocation, RestoreSettings
from bao_backup.flows.catalog.across import Targets
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.transfer.impatient import open_impatiently
from bao_backup.ports import Store
from bao_backup.wiring import trusted_keys_of


def with_source(
    settings: RestoreSettings,
    open_store: Callable[[BackupLocation], Store],
    context: RunContext,
    former: str = "",
) -> RestoreSettings:
    """The settings with the target that has the backup as their source.

    `former` is the key of a safety backup that exists already: its target becomes that of safety backups.
    Raises the error of a target that may have a newer backup and is silent, if nobody is there to judge that.
    """
    first, choice = settings.source, settings.choice
    if first is None or not settings.other_sources:
        return settings
    places = {PRIMARY: first} | {each.name: each.location for each in settings.other_sources}
    targets = Targets(
        {
            name: partial(open_impatiently, partial(open_store, each), each.target)
            for name, each in places.items()
        },
        [PRIMARY, *(each.name for each in settings.other_sources if each.fallback)],
        first.prefix,
        trusted_keys_of(settings.trusted_keys),
        context,
    )
    if not choice.key and settings.unattended and targets.silent_deciding:
        name = targets.silent_deciding[0]
        error = targets.silent[name]
        why = f"the target {name} may have a newer one, and did not answer: {error.why}"
        hint = "name a target with --target-name (in an OpenBaoRestore, source.targetName), or a key"
        raise type(error)("find the newest backup", why, hint=hint) from error
    text = choice.key.removeprefix(f"{first.prefix}/")
    found = targets.named(text) if choice.key else targets.newest(choice.before)
    if found is None:
        return settings
    context.reporter.report(f"the backup is in the target {found.target.name}")
    if found.needs_its_key:
        choice = replace(choice, key=found.backup.key, latest=False, before=None)
    elif choice.key and plain_key(choice.key) == plain_key(found.backup.key):
        choice = replace(choice, key=found.backup.key)
    safety = settings.safety
    if safety == first and PRIMARY in targets.silent:
        safety = next((places[each.name] for each in targets.answered if each.decides), safety)
    if former and (holder := targets.named(former.removeprefix(f"{first.prefix}/"))):
        safety = places[holder.target.name]
    return replace(settings, source=places[found.target.name], choice=choice, safety=safety)
