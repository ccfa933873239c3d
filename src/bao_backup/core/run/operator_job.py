"""Parses the settings of a run from the environment of the OpenBao operator's Jobs."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import TypeVar

from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.catalog.names import (
    PRE_UPGRADE_KIND,
    is_object_name,
    parse_key,
    validate_kind,
    validate_path_prefix,
)
from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.documents.provider_options import AzureOptions
from bao_backup.core.documents.target import MIB, Target
from bao_backup.core.errors.base import one_line
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.run.settings import (
    DEFAULT_CA_FILE,
    DEFAULT_JWT_FILE,
    DEFAULT_TOKEN_FOLDER,
    RunSettings,
)
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.core.storage.providers import Provider
from bao_backup.core.storage.settings import CredentialFiles

T = TypeVar("T")


def settings_from_operator_environment(environment: Mapping[str, str]) -> RunSettings:
    """Read the settings of the run.

    Raises ConfigurationError, which names all missing and invalid variables.
    """
    reader = _EnvironmentReader(environment)
    namespace = reader.object_name("CLUSTER_NAMESPACE")
    name = reader.object_name("CLUSTER_NAME")
    kind = reader.validated_text("BACKUP_FILENAME_PREFIX", validate_kind).removesuffix("-")
    settings = RunSettings(
        namespace=namespace,
        name=name,
        kind=kind,
        key=reader.text("BACKUP_KEY"),
        trigger=Trigger.PRE_UPGRADE if kind == PRE_UPGRADE_KIND else Trigger.SCHEDULED,
        bao=_read_server_access(reader, namespace, name),
        target=_read_target(reader),
        credentials=CredentialFiles(
            folder=reader.text("BACKUP_CREDENTIALS_PATH"),
            role_token=reader.text("AWS_WEB_IDENTITY_TOKEN_FILE"),
        ),
    )
    if settings.key and not reader.problems and parse_key(settings.key, settings.prefix) is None:
        reader.add_problem(
            f"BACKUP_KEY is {settings.key!r}, expected {settings.prefix}/[KIND-]TIMESTAMP-ID.snap, "
            "with a time like 2026-11-22T02-00-00Z and 8 hex digits"
        )
    if reader.problems:
        raise reader.build_error()
    return settings


def _read_server_access(reader: _EnvironmentReader, namespace: str, name: str) -> ServerAccess:
    """Read the addresses of the StatefulSet's pods, and the JWT or token login."""
    replicas = reader.number("CLUSTER_REPLICAS", 1, 1, 99)
    stateful_set = reader.text("STATEFULSET_NAME") or name
    suffix = reader.text("CLUSTER_DOMAIN_SUFFIX").strip(".")
    domain = f"{name}.{namespace}.svc" + (f".{suffix}" if suffix else "")
    addresses = tuple(f"https://{stateful_set}-{index}.{domain}:8200" for index in range(replicas))
    method = reader.one_of("BACKUP_AUTH_METHOD", ("jwt", "token"), "jwt")
    if method == "token":
        # The operator's Jobs set either the file, or the folder with the file `token`.
        file = reader.text("BACKUP_TOKEN_PATH") or DEFAULT_TOKEN_FOLDER
        auth = Auth(method=AuthMethod.TOKEN, file=file)
    else:
        auth = Auth(
            method=AuthMethod.JWT,
            role=reader.required_text("BACKUP_JWT_AUTH_ROLE"),
            file=reader.text("JWT_TOKEN_PATH") or DEFAULT_JWT_FILE,
        )
    return ServerAccess(
        connection=ConnectionSpec(addresses=addresses, ca_file=reader.text("TLS_CA_PATH") or DEFAULT_CA_FILE),
        auth=auth,
    )


def _read_target(reader: _EnvironmentReader) -> Target:
    provider = Provider(reader.one_of("BACKUP_PROVIDER", tuple(Provider), Provider.S3))
    account = reader.text("BACKUP_AZURE_STORAGE_ACCOUNT")
    return Target(
        provider=provider,
        bucket=reader.text("BACKUP_AZURE_CONTAINER") or reader.required_text("BACKUP_BUCKET"),
        azure=AzureOptions(storage_account=account) if account else None,
        endpoint=reader.text("BACKUP_ENDPOINT"),
        region=reader.text("BACKUP_REGION"),
        path_prefix=reader.validated_text("BACKUP_PATH_PREFIX", validate_path_prefix),
        use_path_style=reader.flag("BACKUP_USE_PATH_STYLE"),
        insecure_skip_verify=reader.flag("BACKUP_INSECURE_SKIP_VERIFY"),
        allow_insecure=reader.flag("BACKUP_ALLOW_INSECURE"),
        role_arn=reader.text("AWS_ROLE_ARN"),
        part_size=reader.number("BACKUP_PART_SIZE", 10 * MIB, 5 * MIB, 5 * 1024 * MIB),
        concurrency=reader.number("BACKUP_CONCURRENCY", 3, 1, 10),
    )


class _EnvironmentReader:
    """Reads variables, and collects all problems for one error."""

    def __init__(self, environment: Mapping[str, str]) -> None:
        self._environment = environment
        self.problems: list[str] = []

    def add_problem(self, message: str) -> None:
        self.problems.append(one_line(message))

    def text(self, name: str) -> str:
        return self._environment.get(name, "").strip()

    def required_text(self, name: str) -> str:
        value = self.text(name)
        if not value:
            self.add_problem(f"{name} is not set")
        return value

    def validated_text(self, name: str, check: Callable[[str], object]) -> str:
        """Return a variable's value, and record a problem if `check` raises ConfigurationError for it."""
        value = self.text(name)
        try:
            check(value)
        except ConfigurationError as error:
            self.add_problem(f"{name} is {value!r}: {error.why}")
        return value

    def object_name(self, name: str) -> str:
        value = self.required_text(name)
        if value and not is_object_name(value):
            self.add_problem(
                f"{name} is {value!r}, expected a Kubernetes name: lower-case letters, digits, - and ."
            )
        return value

    def number(self, name: str, default: int, minimum: int, maximum: int) -> int:
        def read(value: str) -> int:
            number = int(value)
            if not minimum <= number <= maximum:
                raise ValueError
            return number

        return self._parse(name, default, read, f"a whole number from {minimum} to {maximum}")

    def flag(self, name: str) -> bool:
        booleans = {"true": True, "1": True, "false": False, "0": False}
        return self._parse(name, False, lambda value: booleans[value.lower()], "true or false")

    def one_of(self, name: str, choices: tuple[str, ...], default: str) -> str:
        def read(value: str) -> str:
            return choices[choices.index(value)]

        return self._parse(name, default, read, " or ".join(choices))

    def _parse(self, name: str, default: T, parse: Callable[[str], T], expected: str) -> T:
        """Parse a variable. Return `default` if it is unset or invalid, and record a problem if invalid."""
        value = self.text(name)
        if not value:
            return default
        try:
            return parse(value)
        except (ValueError, KeyError):
            self.add_problem(f"{name} is {value!r}, expected {expected}")
            return default

    def build_error(self) -> ConfigurationError:
        return ConfigurationError(
            "read the environment",
            "; ".join(self.problems),
            hint="set these variables, or use --config FILE --cluster NAMESPACE/NAME",
        )
