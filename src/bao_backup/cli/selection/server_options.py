"""Selects a server and a token without a document, from options or the BAO_* and VAULT_* variables.

Only manual commands use this. Jobs and managers never read these variables.

The token may also come from a token helper: a program that stores the token of `bao login` instead of a file.
As in the `bao` and `vault` clients, its path is read from a dedicated HCL or JSON file.
"""

import functools
import json
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, fields
from pathlib import Path
from typing import Any

import click
from msgspec.structs import replace

from bao_backup.cli.printed_commands import standby_hint
from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.core.server.connection import BROWSING_VARIABLE, parse_address
from bao_backup.host.file_names import absolute_or_empty, may_be_secret, redact_path
from bao_backup.host.paths import is_file
from bao_backup.user_input import read_text

#: The file in which `bao login` and `vault login` store their token.
TOKEN_FILE = ".vault-token"  # noqa: S105 - the name of a file
#: OpenBao's variables take precedence over Vault's.
_VARIABLE_PREFIXES = ("BAO_", "VAULT_")
_SKIP_VERIFY = "SKIP_VERIFY"
_TRUE_VALUES = {"1", "t", "true"}

allow_insecure_option = click.option(
    "--allow-insecure", is_flag=True, help="Allow plain HTTP to a server on another machine."
)

#: The default files that name the token helper, in the home directory: OpenBao's, then Vault's.
CLIENT_CONFIG_FILES = (".bao", ".vault")
_CLIENT_CONFIG_VARIABLES = ("BAO_CONFIG_PATH", "VAULT_CONFIG_PATH")
_BLOCK_COMMENT_PATTERN = re.compile(r"^[ \t]*/\*.*?\*/", re.MULTILINE | re.DOTALL)
_TOKEN_HELPER_PATTERN = re.compile(r'^[ \t{]*"?token_helper"?\s*[=:]?\s*(.*)', re.MULTILINE)


@dataclass(frozen=True)
class ServerOptions:
    """Servers and login from the options."""

    addresses: tuple[str, ...] = ()
    ca_file: Path | None = None
    server_name: str = ""
    token_file: Path | None = None
    allow_insecure: bool = False
    #: The name of the command's option for `addresses`.
    address_option: str = field(default="--to", compare=False)


@dataclass(frozen=True)
class SelectedServer:
    """Servers and login, with the source of each setting."""

    settings: ServerAccess
    #: (setting, value, source), such as ("address", "https://vault-0:8200", "BAO_ADDR").
    sources: tuple[tuple[str, str, str], ...]


_Command = Callable[..., Any]
_OTHER_TOKEN_HINT = "give this user access to that file, or give --token-file FILE, or set BAO_TOKEN"  # noqa: S105
_FILE_TYPE = click.Path(path_type=Path, dir_okay=False)


def server_options(
    address_option: str = "--address", *, login: bool = True
) -> Callable[[_Command], _Command]:
    """Return a decorator that adds the server options, passed as the single argument `server`.

    `address_option` is the name of the option for the address. Without `login` there is no --token-file.
    """
    token_help = "File with the token. Default: BAO_TOKEN, or the token of `bao login`."  # noqa: S105 - no secret
    options = [
        click.option(
            address_option,
            "addresses",
            metavar="URL",
            multiple=True,
            help="Address of a server. Repeatable. Default: BAO_ADDR.",
        ),
        click.option(
            "--ca-file",
            type=_FILE_TYPE,
            help="CA of the servers, in PEM. Default: BAO_CACERT, or the folder BAO_CAPATH.",
        ),
        click.option(
            "--server-name",
            default="",
            metavar="NAME",
            help="Server name in the certificates. Default: BAO_TLS_SERVER_NAME.",
        ),
    ]
    if login:
        options.append(click.option("--token-file", type=_FILE_TYPE, help=token_help))
    options.append(allow_insecure_option)

    def decorate(command: _Command) -> _Command:
        @functools.wraps(command)
        def with_server(**kwargs: Any) -> Any:
            kwargs["address_option"] = address_option
            values = {field.name: kwargs.pop(field.name, field.default) for field in fields(ServerOptions)}
            return command(server=ServerOptions(**values), **kwargs)

        for option in reversed(options):
            option(with_server)
        return with_server

    return decorate


def select_connection(options: ServerOptions, environment: Mapping[str, str]) -> ConnectionSpec:
    """Build the connection from options and variables, with absolute paths. It may have no addresses.

    Raises ConfigurationError for a client certificate without its key, and if BAO_ADDR is the
    throwaway server of a `browse` shell.
    """
    variables = _ClientVariables(environment)
    if not options.addresses and variables.get("ADDR") == environment.get(BROWSING_VARIABLE):
        why = "in this shell, BAO_ADDR is the throwaway server of the browse command"
        raise ConfigurationError("find the server", why, hint="exit this shell, and run the command again")
    certificate, key = client_certificate_files(environment)
    return ConnectionSpec(
        addresses=options.addresses or tuple(filter(None, [variables.get("ADDR")])),
        ca_file=absolute_or_empty(options.ca_file or variables.get("CACERT") or variables.get("CAPATH")),
        client_cert_file=absolute_or_empty(certificate),
        client_key_file=absolute_or_empty(key),
        server_name=options.server_name or variables.get("TLS_SERVER_NAME"),
        allow_insecure=options.allow_insecure,
    )


def require_connection(options: ServerOptions, environment: Mapping[str, str]) -> ConnectionSpec:
    """Like `select_connection`, but raise ConfigurationError without an address. For commands with --to."""
    connection = select_connection(options, environment)
    if not connection.addresses:
        raise ConfigurationError(
            "find the server", "no address is given", hint="set BAO_ADDR, or give --to URL"
        )
    return connection


def select_login(
    connection: ConnectionSpec,
    options: ServerOptions,
    environment: Mapping[str, str],
    home: Path,
    *,
    no_login_hint: str = "",
) -> ServerAccess:
    """Find the token's source in the same order as the `bao` client, without reading the token yet.

    Certificates are verified regardless of BAO_SKIP_VERIFY. Raises ConfigurationError if there is no token.
    Its hint ends with `no_login_hint`, which says how to run the command without a login.
    """

    def access(source: str, file: Path | str = "") -> ServerAccess:
        auth = Auth(method=AuthMethod.TOKEN, file=absolute_or_empty(file))
        return ServerAccess(
            connection=connection,
            auth=auth,
            login_source=source,
            standby_hint=standby_hint(options.address_option),
            from_shell=True,
        )

    if options.token_file is not None:
        return access("--token-file", options.token_file)
    variable = _ClientVariables(environment).effective_name("TOKEN")
    if environment.get(variable):
        return replace(access(variable), token_variable=variable)
    helper, config_file = find_token_helper(environment, home)
    if helper:
        return replace(access(f"the token helper {helper} in {config_file}"), token_helper=helper)
    if not is_file(home / TOKEN_FILE, hint=_OTHER_TOKEN_HINT):
        why = "no token found in --token-file, BAO_TOKEN, a token helper or ~/.vault-token"
        hint = "; ".join(filter(None, ("run bao login, or give --token-file FILE", no_login_hint)))
        raise ConfigurationError("log in to the server", why, hint=hint)
    return access("~/.vault-token", home / TOKEN_FILE)


def select_server(
    options: ServerOptions, environment: Mapping[str, str], home: Path, *, no_login_hint: str = ""
) -> SelectedServer | None:
    """Return the servers and the login, or None if no server is specified.

    Raises ConfigurationError for an invalid address, and for a missing token.
    """
    variables = _ClientVariables(environment)
    connection = select_connection(options, environment)
    if not connection.addresses:
        return None
    for address in connection.addresses:
        parse_address(address)
    skip_verify = variables.get(_SKIP_VERIFY).lower() in _TRUE_VALUES
    login = select_login(connection, options, environment, home, no_login_hint=no_login_hint)
    settings = replace(login, skip_verify=skip_verify)
    variable_name = variables.effective_name
    ca_variable = "CACERT" if variables.get("CACERT") else "CAPATH"
    sources = (
        (
            "address",
            " ".join(connection.addresses),
            "--address" if options.addresses else variable_name("ADDR"),
        ),
        (
            "ca",
            redact_path(connection.ca_file),
            "--ca-file" if options.ca_file is not None else variable_name(ca_variable),
        ),
        (
            "server name",
            connection.server_name,
            "--server-name" if options.server_name else variable_name("TLS_SERVER_NAME"),
        ),
        ("client certificate", redact_path(connection.client_cert_file), variable_name("CLIENT_CERT")),
        ("accepted certificates", "any" if skip_verify else "", variable_name(_SKIP_VERIFY)),
        ("token", "(not shown)", settings.login_source),
    )
    return SelectedServer(settings, tuple(source for source in sources if source[1]))


def client_certificate_files(environment: Mapping[str, str]) -> tuple[str, str]:
    """Return the paths of the client certificate and its key; both empty if neither is set.

    Raises ConfigurationError if only one of them is set.
    """
    variables = _ClientVariables(environment)
    certificate = variables.get("CLIENT_CERT")
    key = variables.get("CLIENT_KEY")
    if bool(certificate) != bool(key):
        missing = variables.effective_name("CLIENT_KEY" if certificate else "CLIENT_CERT")
        why = f"{missing} is not set"
        raise ConfigurationError("find the client certificate and its key", why, hint="set both, or neither")
    return certificate, key


def reject_server_options(options: ServerOptions) -> None:
    """Raise ConfigurationError if any server option is set. For runs whose document names the servers."""
    if options != ServerOptions():
        why = "the document names the servers, and server options only work with --target"
        raise ConfigurationError(
            "find the server",
            why,
            hint="omit the server options, or correct spec.connection and spec.backup.auth",
        )


class _ClientVariables:
    """The environment variables that OpenBao's and Vault's tools use."""

    def __init__(self, environment: Mapping[str, str]) -> None:
        self._environment = environment

    def get(self, name: str) -> str:
        """Return the value of BAO_<name>, else of VAULT_<name>, else ""."""
        return self._environment.get(self.effective_name(name), "")

    def effective_name(self, name: str) -> str:
        """Return the first of BAO_<name> and VAULT_<name> that is set, or BAO_<name> if neither is."""
        names = [f"{prefix}{name}" for prefix in _VARIABLE_PREFIXES]
        return next((candidate for candidate in names if self._environment.get(candidate)), names[0])


def find_token_helper(environment: Mapping[str, str], home: Path) -> tuple[str, str]:
    """Return the token helper's path and the file that configures it; both empty if there is none.

    Raises ConfigurationError if the file cannot be read, or does not name a program by its absolute path.
    """
    config_path = next((environment[name] for name in _CLIENT_CONFIG_VARIABLES if environment.get(name)), "")
    files = [Path(config_path).expanduser()] if config_path else [home / name for name in CLIENT_CONFIG_FILES]
    for file in files:
        if helper := _read_token_helper_path(file):
            return helper, str(file)
    return "", ""


def _read_token_helper_path(file: Path) -> str:
    """Return the `token_helper` setting of a client configuration file, or "" if it has none.

    Unrecognised content is not an error, since other tools use files of the same name. Raises
    ConfigurationError if the setting is not an absolute path.
    """
    doing = f"read the token helper from {file}"
    if may_be_secret(file):
        return ""  # it may even be too long to stat
    if not is_file(file, hint=_OTHER_TOKEN_HINT):
        return ""
    match = _TOKEN_HELPER_PATTERN.search(_BLOCK_COMMENT_PATTERN.sub("", read_text(file, doing)))
    if match is None:
        return ""
    try:
        # HCL and JSON quote such strings in the same way.
        helper, _ = json.JSONDecoder().raw_decode(match[1])
    except ValueError, RecursionError:
        helper = None
    if not isinstance(helper, str):
        raise ConfigurationError(
            doing, "token_helper does not name a program", hint='write: token_helper = "/PATH"'
        )
    if helper and not Path(helper).is_absolute():
        why = f"{helper} is not an absolute path, so the program would depend on the working directory"
        raise ConfigurationError(doing, why, hint='write: token_helper = "/PATH"')
    return helper
