"""The questions of `init --production` about a store: its URL, its CA, and the keys of its users."""

import os
from collections.abc import Mapping
from pathlib import Path

from msgspec.structs import replace

from bao_backup.adapters.system import require_credentials
from bao_backup.cli.commands.init.prompts import Prompter, storage_account_of_shell
from bao_backup.cli.selection.target_url import target_url_from_input
from bao_backup.core.catalog.names import cluster_prefix
from bao_backup.core.documents.provider_options import AzureOptions
from bao_backup.core.documents.target import Target
from bao_backup.core.documents.target_url import format_target_url, parse_target_url
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import StorageLoginError, StorageUntrustedError
from bao_backup.core.policies.bundle import ACCESS_TABLE
from bao_backup.core.policies.request import Purpose
from bao_backup.core.setup import layout
from bao_backup.core.setup.layout import SETUP_ACTION
from bao_backup.core.storage.providers import Provider
from bao_backup.core.storage.settings import find_credentials
from bao_backup.executor.setup.certificates import read_ca
from bao_backup.executor.setup.safe import check_apart, overlap
from bao_backup.executor.setup.store import ExistingBackups, find_backups
from bao_backup.host.paths import exists
from bao_backup.terminal.output import print_error, print_message

_USERS = {
    Purpose.BACKUP: "the user that makes backups",
    Purpose.PRUNE: "the user that deletes old backups",
    Purpose.COPY: "the user that stores the offsite copies",
}
_OPTIONS = {
    Purpose.BACKUP: "--credentials",
    Purpose.PRUNE: "--prune-credentials",
    Purpose.COPY: "--offsite-credentials",
}


def parse_typed_target(answer: str) -> Target:
    """Parse a typed target, and add what the shell's variables say of it: a service lacks those."""
    target = parse_target_url(target_url_from_input(answer, os.environ))
    if target.provider is not Provider.S3:
        return target
    endpoint = target.endpoint or os.environ.get(
        "AWS_ENDPOINT_URL_S3", os.environ.get("AWS_ENDPOINT_URL", "")
    )
    region = target.region or find_credentials(os.environ).get("region", "")
    return replace(target, endpoint=endpoint, region=region)


def is_same_target(answer: str, own: Target) -> bool:
    """Whether a typed target is that of a document, which also has what an earlier shell said of it."""
    typed = parse_typed_target(answer)
    completed = replace(typed, region=own.region, azure=typed.azure or own.azure)
    return format_target_url(completed) == format_target_url(own)


def with_account_of_shell(target: Target, credentials: Mapping[str, str]) -> Target:
    """Return the target with the Azure storage account that only the shell names, if there is one."""
    account = storage_account_of_shell(target, credentials)
    return replace(target, azure=AzureOptions(storage_account=account)) if account else target


class StorePrompt:
    """Obtains and tests the keys for a target. The shell's keys are never taken: they may be root's.

    After `ask`, `users` holds the credentials of each user, and `existing` what the first one could see.

    Args:
        prompter: asks the questions.
        key_files: the file that an option names for each user. Only the first may do without keys.
        ca_file: the value of --store-ca.
        safe: the safe, which may have the store's CA.
        name: the target's name.
    """

    def __init__(
        self,
        prompter: Prompter,
        key_files: Mapping[Purpose, Path | None],
        ca_file: Path | None,
        safe: Path,
        name: str,
    ) -> None:
        self._prompter = prompter
        self._given = {purpose: _read_key_file(file) for purpose, file in key_files.items()}
        self._first_user, *self._other_users = key_files
        self._safe = safe
        self._ca_file: str | Path | None = ca_file or _default_ca_file(safe, name)
        self._reset()

    def _reset(self) -> None:
        """Forget the answers for an earlier target."""
        self.users: dict[Purpose, Mapping[str, str]] = {self._first_user: {}}
        self.existing: ExistingBackups | None = ExistingBackups()

    def ask(self, target: Target, cluster: str, *, may_create: bool) -> None:
        """Ask until the store accepts the keys. Raises StorageError if the target itself is wrong.

        `may_create` is false for a safe's folder target: if that is missing, its disk is not mounted.
        """
        self._reset()
        prefix = cluster_prefix(target.path_prefix, *cluster.split("/"))
        if target.path:
            check_apart(self._safe, Path(target.path), "the target")
            if not may_create or exists(target.path, follow_symlinks=False):
                self.existing = find_backups(target, prefix, {})
            return
        self.existing = self._ask_user(self._first_user, target, prefix)
        if self.users[self._first_user]:
            for purpose in self._other_users:
                self._ask_user(purpose, target, prefix)

    def read_untested(self, target: Target) -> dict[str, str]:
        """Return the first user's keys with the store's CA, or nothing if the user skips them."""
        return self._with_ca(self._read_keys(self._first_user, target, " (Enter to add it later)"))

    def _ask_user(self, purpose: Purpose, target: Target, prefix: str) -> ExistingBackups | None:
        while True:
            try:
                may_skip = purpose is self._first_user and not _needs_keys(target)
                skip = " (Enter for this machine's cloud identity)" if may_skip else ""
                keys = self._read_keys(purpose, target, skip)
                self._check_keys(purpose, target, keys)
                return self._try_keys(purpose, target, prefix, keys)
            except (StorageLoginError, ConfigurationError) as error:
                if not self._prompter.interactive:
                    raise
                print_error(error)
                self._given[purpose] = {}

    def _read_keys(self, purpose: Purpose, target: Target, skip: str) -> dict[str, str]:
        if keys := self._given[purpose]:
            return keys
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
            credentials = self._with_ca(keys)
            try:
                existing = find_backups(target, prefix, credentials)
            except StorageUntrustedError as error:
                if not self._prompter.interactive:
                    hint = "name the file with the store's CA in --store-ca"
                    raise StorageUntrustedError(error.doing, error.why, hint=hint) from error
                print_message(error.why)
                self._ca_file = self._prompter.read_ca_file("File with the store's CA")
                if not self._ca_file:
                    raise
            else:
                self.users[purpose] = credentials
                return existing

    def _with_ca(self, keys: dict[str, str]) -> dict[str, str]:
        return {layout.CA_KEY: read_ca(self._ca_file)} | keys if keys and self._ca_file else keys


def _default_ca_file(safe: Path, name: str) -> Path | None:
    """Return the safe's CA of the named target, or else the shell's, unless that is another target's."""
    saved = safe / layout.store_ca_file(name)
    if exists(saved):
        return saved
    of_shell = os.environ.get("AWS_CA_BUNDLE")
    return Path(of_shell) if of_shell and not overlap(safe, of_shell) else None


def _read_key_file(file: str | Path | None) -> dict[str, str]:
    return find_credentials(require_credentials(str(file))) if file else {}


def _needs_keys(target: Target) -> bool:
    """Whether the machine's identity is out of the question.

    Other S3 stores than Amazon's know none. With keys in the shell, a test would pass by those.
    """
    in_shell = find_credentials(os.environ).keys() & set(target.provider.facts.prompted_credentials)
    return bool(in_shell) or (target.provider is Provider.S3 and bool(target.endpoint))
