"""The questions of `init --production` about the offsite target."""

from pathlib import Path

from msgspec.structs import replace

from bao_backup.cli.commands.init.production_options import ProductionOptions
from bao_backup.cli.commands.init.production_store import (
    StorePrompt,
    is_same_target,
    parse_typed_target,
    with_account_of_shell,
)
from bao_backup.cli.commands.init.prompts import Prompter
from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.secondary_targets import SecondaryTarget, find_target_conflicts
from bao_backup.core.documents.target import SecretName, Target
from bao_backup.core.documents.target_url import format_target_url
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.policies.request import Purpose
from bao_backup.core.setup import layout
from bao_backup.core.setup.layout import SETUP_ACTION
from bao_backup.executor.setup.run import Offsite
from bao_backup.executor.setup.safe import check_offsite_backups, overlap
from bao_backup.executor.setup.store import ExistingBackups
from bao_backup.host.paths import exists
from bao_backup.terminal.output import print_message

_QUESTION = "Offsite target, which keeps a copy of every backup, as a URL or a folder (Enter to skip)"
ADD_LATER_HINT = 'to add a target to an existing set-up, follow "Several targets" in the manual'


def ask_offsite(
    prompter: Prompter, options: ProductionOptions, safe: Path, name: str, primary: Target, cluster_id: str
) -> Offsite | None:
    """Ask for a new set-up's offsite target and its keys, and test them. None if the user wants none."""
    store = _store_prompt(prompter, options, safe, layout.OFFSITE)

    def parse(answer: str) -> Target:
        target = parse_typed_target(answer)
        _check_beside(primary, target)
        return replace(target, path_prefix=primary.path_prefix)

    def validate(answer: str) -> str:
        target = parse(answer)
        print_message(f"Testing the offsite target, {format_target_url(target)}")
        store.ask(target, name, may_create=True)
        check_offsite_backups(store.existing, cluster_id)
        return f"the offsite target is {format_target_url(target)}"

    answer = prompter.read_until_valid(_QUESTION, options.offsite, "--offsite", validate, optional=True)
    if not answer:
        _refuse_unused_keys(options, "give the target's URL in --offsite")
        return None
    keys = store.users[Purpose.COPY]
    target = with_account_of_shell(parse(answer), keys)
    if keys:
        target = replace(target, credentials_secret_ref=SecretName(name=layout.STORE_OFFSITE))
    return Offsite(layout.OFFSITE, target, keys, store.existing)


def ask_saved_offsite(
    prompter: Prompter, options: ProductionOptions, safe: Path, backup: BackupSpec
) -> Offsite | None:
    """Ask for the keys of the safe's offsite target, or else of its first secondary one.

    They are optional and untested: a store that went down with the site must not hold up the backups.
    Returns None if the new host has nothing to set up for that target.
    """
    names = [secondary.name for secondary in backup.secondaries]
    if not names:
        if options.offsite:
            raise ConfigurationError(SETUP_ACTION, "the safe has no offsite target", hint=ADD_LATER_HINT)
        _refuse_unused_keys(options, ADD_LATER_HINT)
        return None
    name = layout.OFFSITE if layout.OFFSITE in names else names[0]
    target = backup.for_target(name).target
    if options.offsite and not is_same_offsite(options.offsite, target):
        why = f"the safe's offsite target is {format_target_url(target)}"
        raise ConfigurationError(SETUP_ACTION, why, hint=f"omit --offsite; {ADD_LATER_HINT}")
    if not target.credentials_secret:
        # A missing folder may be an unmounted disk, on which the script must not create it.
        is_missing = bool(target.path) and not exists(target.path)
        return None if is_missing else Offsite(name, target, {}, ExistingBackups())
    if target.credentials_secret == layout.STORE:
        return None
    keys = _store_prompt(prompter, options, safe, name).read_untested(target)
    return Offsite(name, target, keys, ExistingBackups()) if keys else None


def is_same_offsite(answer: str, own: Target) -> bool:
    """Whether a typed target is this secondary one. It may lack the prefix that all targets share."""
    return is_same_target(answer, own) or is_same_target(answer, replace(own, path_prefix=""))


def _store_prompt(prompter: Prompter, options: ProductionOptions, safe: Path, name: str) -> StorePrompt:
    return StorePrompt(prompter, {Purpose.COPY: options.offsite_credentials}, options.store_ca, safe, name)


def _refuse_unused_keys(options: ProductionOptions, hint: str) -> None:
    if options.offsite_credentials:
        raise ConfigurationError(SETUP_ACTION, "--offsite-credentials needs an offsite target", hint=hint)


def _check_beside(primary: Target, target: Target) -> None:
    """Refuse a target that the document would refuse, or that would be lost with the primary one."""
    doing = f"use {format_target_url(target)} as the offsite target"
    hint = "choose another bucket or disk, and give it no prefix"
    for _, expected in find_target_conflicts(
        primary, None, [SecondaryTarget(name=layout.OFFSITE, target=target)]
    ):
        raise ConfigurationError(doing, expected, hint=hint)
    if primary.path and target.path and overlap(primary.path, target.path):
        raise ConfigurationError(doing, "it overlaps the primary target's folder", hint=hint)
