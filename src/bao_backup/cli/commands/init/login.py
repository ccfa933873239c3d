"""The login step of `init`: finds or prompts for credentials, and tests them against the server."""

import os
import tempfile
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from bao_backup.adapters.new_file import NewFiles
from bao_backup.adapters.openbao.login import read_token
from bao_backup.cli.commands.init.prompts import INIT_ACTION, Prompter
from bao_backup.cli.selection.server_options import ServerOptions, select_login
from bao_backup.core.check.server_checks import accepted_login_line, evaluate_token
from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.server import LeaderLostError, LoginError
from bao_backup.core.restore.preconditions import SNAPSHOT_PATH, Capabilities
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.core.setup.addresses import lacking_standbys
from bao_backup.host.paths import exists
from bao_backup.terminal.output import print_message
from bao_backup.wiring import connect

#: The methods whose credentials the user can type, with the keys of their Secrets.
SECRET_KEYS_BY_METHOD: Mapping[str, tuple[str, ...]] = {
    AuthMethod.TOKEN.value: ("token",),
    AuthMethod.APPROLE.value: ("role_id", "secret_id"),
    AuthMethod.USERPASS.value: ("username", "password"),
    AuthMethod.LDAP.value: ("username", "password"),
}


def login_secret_name(method: AuthMethod) -> str:
    """Return the name of the Secret with this method's credentials."""
    return f"openbao-{method}"


class LoginPrompt:
    """Obtains the credentials for a login method, and tests them against the server.

    After `try_login`, `credentials` holds the values that must be saved in the method's Secret. It is empty
    if they were read from that Secret. `lacking_nodes` has the nodes that the connection does not name, if
    the login may list them.
    """

    def __init__(
        self, prompter: Prompter, connection: ConnectionSpec, options: ServerOptions, secrets: Path
    ) -> None:
        self._prompter = prompter
        self._connection = connection
        self._options = options
        self._secrets = secrets
        self._tried_existing_token = False
        self.credentials: dict[str, str] = {}
        self.lacking_nodes: tuple[str, ...] = ()

    def try_login(self, name: str) -> str:
        """Log in with this method, and return a status message. Raises ConfigurationError or LoginError."""
        if name not in SECRET_KEYS_BY_METHOD:
            # Do not echo the answer: the user may have pasted a token.
            hint = (
                f"choose one of {', '.join(SECRET_KEYS_BY_METHOD)}; "
                "set any other method in spec.backup.auth afterwards"
            )
            raise ConfigurationError(INIT_ACTION, "init does not support this login method", hint=hint)
        method = AuthMethod(name)
        folder = self._secrets / login_secret_name(method)
        self.credentials = {}
        if method is AuthMethod.TOKEN:
            self.credentials = {"token": self._find_token()}
        elif self._prompter.interactive and not exists(folder / SECRET_KEYS_BY_METHOD[name][0]):
            self.credentials = {
                key: self._prompter.read_secret(f"Login: {key}") for key in SECRET_KEYS_BY_METHOD[name]
            }
        else:
            print_message(
                f"reading the login from {folder}; at a terminal, init prompts for it if that folder is empty"
            )
            return self._log_in(method, folder)
        # Logins read files, and nothing is written next to the document until every answer works.
        with tempfile.TemporaryDirectory() as temporary:
            files = NewFiles()
            files.add_secret(Path(temporary), self.credentials)
            files.write()
            return self._log_in(method, Path(temporary))

    def _find_token(self) -> str:
        """Return the user's existing token. Prompt for one if there is none, or if it was already tried."""
        if not self._tried_existing_token:
            self._tried_existing_token = True
            try:
                return read_token(
                    select_login(self._connection, self._options, os.environ, Path.home())
                ).value
            except ConfigurationError as error:
                if not self._prompter.interactive:
                    raise
                print_message(error.why)
        return self._prompter.read_secret("Token for backups")

    def _log_in(self, method: AuthMethod, folder: Path) -> str:
        """Log in with the credentials in `folder`, and return a description of the login."""
        auth = Auth(method=method, file=str(folder))
        bao = connect(ServerAccess(connection=self._connection, auth=auth, login_source="the login"))
        leader = bao.find_leader()
        bao.login(leader)
        try:
            # Raises for a token that the server does not know.
            capabilities = bao.capabilities(leader, [SNAPSHOT_PATH])
            facts = bao.look_up_token(leader) if method is AuthMethod.TOKEN else None
            with suppress(LeaderLostError):  # only advice, which check gives too
                status = bao.read_without_forwarding(leader, "sys/ha-status").data
                self.lacking_nodes = lacking_standbys(self._connection.addresses, status)
        finally:
            try:
                bao.revoke(leader)
            except LoginError as error:
                print_message(f"warning: {error.message}")
        line = (
            evaluate_token(facts, bao.lifetimes())
            if facts and facts.valid
            else accepted_login_line(method, leader.address)
        )
        return "login: " + "; ".join(filter(None, (line.words, line.remedy, _permission_hint(capabilities))))


def _permission_hint(capabilities: Capabilities) -> str:
    """Return a hint about the login's missing permissions, or "" if it may read snapshots."""
    if capabilities is None:
        return "cannot read its permissions: bao-backup check shows whether it can take snapshots"
    if capabilities[SNAPSHOT_PATH] & {"read", "root"}:
        return ""
    return "it needs the policy printed below, and must belong to the root namespace"
