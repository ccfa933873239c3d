"""The questions of `init --production` about the store: its CA, and the keys of its two users."""

import os
from collections.abc import Mapping
from pathlib import Path

from bao_backup.adapters.system import require_credentials
from bao_backup.cli.commands.init.production_options import ProductionOptions
from bao_backup.cli.commands.init.prompts import Prompter
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import StorageLoginError, StorageUntrustedError
from bao_backup.core.policies.bundle import ACCESS_TABLE
from bao_backup.core.policies.request import Purpose
from bao_backup.core.setup.layout import SETUP_ACTION
from bao_backup.core.storage.providers import Provider
from bao_backup.core.storage.settings import find_credentials
from bao_backup.executor.setup.certificates import read_ca
from bao_backup.executor.setup.store import ExistingBackups, find_backups
from bao_backup.terminal.output import print_error, print_message

_USERS = {Purpose.BACKUP: "the user that makes backups", Purpose.PRUNE: "the user that deletes old backups"}
_OPTIONS = {Purpose.BACKUP: "--credentials", Purpose.PRUNE: "--prune-credentials"}


class StorePrompt:
    """Obtains and tests the keys for a target. The shell's keys are never taken: they may be root's.

    After `ask`, `users` holds the credentials of each user, and `existing` what the first one could see.
    """

    def __init__(self, prompter: Prompter, options: ProductionOptions, ca_file: str | Path | None) -> None:
        self._prompter = prompter
        files = {Purpose.BACKUP: options.credentials, Purpose.PRUNE: options.prune_credentials}
        self._given = {purpose: _read_key_file(file) for purpose, file in files.items()}
        self._ca_file = ca_file
        self.reset()

    def reset(self) -> None:
        """Forget the answers for an earlier target."""
        self.users: dict[Purpose, Mapping[str, str]] = {Purpose.BACKUP: {}}
        self.existing: ExistingBackups | None = ExistingBackups()

    def ask(self, target: Target, prefix: str) -> None:
        """Ask until the store accepts the keys. Raises StorageError if the target itself is wrong."""
        self.reset()
        if not target.provider.facts.remote:
            self.existing = find_backups(target, prefix, {})
            return
        self.existing = self._ask_user(Purpose.BACKUP, target, prefix)
        if self.users[Purpose.BACKUP]:
            self._ask_user(Purpose.PRUNE, target, prefix)

    def _ask_user(self, purpose: Purpose, target: Target, prefix: str) -> ExistingBackups | None:
        while True:
            try:
                keys = self._read_keys(purpose, target)
                self._check_keys(purpose, target, keys)
                return self._try_keys(purpose, target, prefix, keys)
            except (StorageLoginError, ConfigurationError) as error:
                if not self._prompter.interactive:
                    raise
                print_error(error)
                self._given[purpose] = {}

    def _read_keys(self, purpose: Purpose, target: Target) -> dict[str, str]:
        if keys := self._given[purpose]:
            return keys
        may_skip = purpose is Purpose.BACKUP and not _needs_keys(target)
        skip = " (Enter for this machine's cloud identity)" if may_skip else ""
        if target.provider is not Provider.S3:
            typed = self._prompter.read_optional(f"File with the credentials of {_USERS[purpose]}{skip}")
            return _read_key_file(os.path.expanduser(typed))
        access_key = self._prompter.read_optional(f"Access key ID of {_USERS[purpose]}{skip}", hidden=True)
        if not access_key:
            return {}
        return {"accessKeyId": access_key, "secretAccessKey": self._prompter.read_secret("Its secret key")}

    def _check_keys(self, purpose: Purpose, target: Target, keys: Mapping[str, str]) -> None:
        is_second_user = purpose is Purpose.PRUNE
        if not keys and (is_second_user or _needs_keys(target)):
            why = f"the keys of {_USERS[purpose]} are missing, and those of your shell are never saved"
            hint = f"type them at the prompt, or name their file with {_OPTIONS[purpose]}"
            raise ConfigurationError(SETUP_ACTION, why, hint=hint)
        if is_second_user and keys.items() <= self.users[Purpose.BACKUP].items():
            why = "both users have the same keys, so the keys that make backups could delete them"
            hint = f"create a second user in the store: see {ACCESS_TABLE}"
            raise ConfigurationError(SETUP_ACTION, why, hint=hint)

    def _try_keys(
        self, purpose: Purpose, target: Target, prefix: str, keys: dict[str, str]
    ) -> ExistingBackups | None:
        while True:
            ca = {"caCert": read_ca(self._ca_file)} if keys and self._ca_file else {}
            try:
                existing = find_backups(target, prefix, ca | keys)
            except StorageUntrustedError as error:
                if not self._prompter.interactive:
                    hint = "name the file with the store's CA in --store-ca"
                    raise StorageUntrustedError(error.doing, error.why, hint=hint) from error
                print_message(error.why)
                self._ca_file = self._prompter.read_ca_file("File with the store's CA")
                if not self._ca_file:
                    raise
            else:
                self.users[purpose] = ca | keys
                return existing


def _read_key_file(file: str | Path | None) -> dict[str, str]:
    return find_credentials(require_credentials(str(file))) if file else {}


def _needs_keys(target: Target) -> bool:
    """Whether the machine's identity is out of the question.

    Other S3 stores than Amazon's know none. With keys in the shell, a test would pass by those.
    """
    in_shell = find_credentials(os.environ).keys() & set(target.provider.facts.prompted_credentials)
    return bool(in_shell) or (target.provider is Provider.S3 and bool(target.endpoint))
