"""Builds login requests from the credential files, and reads the token from the response."""

import os
import re
import subprocess
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import NoReturn
from urllib.parse import quote

from bao_backup.adapters.openbao.calls import ApiResponse
from bao_backup.adapters.openbao.responses import classify_error_response
from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.errors.server import LoginError, ServerFailedError
from bao_backup.core.server.auth_methods import AuthMethod, CredentialKind
from bao_backup.host.paths import may_exist
from bao_backup.host.pipes import read_once_per_command
from bao_backup.user_input import read_text

#: The prefixes of tokens. A secret id with such a prefix is still wrapped.
_TOKEN_PREFIXES = ("s.", "b.", "hvs.", "hvb.")
#: How long a token helper may take, in seconds. Some prompt the user.
_HELPER_TIMEOUT = 60
_LOG_IN_HINT = "run bao login, or pass --token-file FILE"
_ROOT_NAMESPACE_HINT = (
    "also check that the auth method is mounted in the root namespace: it must be set up without "
    "BAO_NAMESPACE or VAULT_NAMESPACE"
)
#: How both products say that a JWT does not match a role's `bound_subject` or `bound_claims`.
_OTHER_IDENTITY = re.compile("invalid subject|error validating claims")
#: The login fields that are not secret, and may appear in an error.
_PUBLIC_FIELDS = {"role", "name", "iam_http_request_method"}

#: Returns the fields that prove the identity of this machine or pod, for a method of its cloud.
type ProveIdentity = Callable[[Auth], Mapping[str, str]]


@dataclass(frozen=True, slots=True)
class LoginToken:
    """A token, and whether to revoke it."""

    value: str = field(repr=False)
    revocable: bool


@dataclass(frozen=True, slots=True)
class LoginRequest:
    """The request of a login."""

    method: AuthMethod
    path: str
    body: dict[str, str] = field(repr=False)


def read_token(server: ServerAccess) -> LoginToken:
    """Read the configured token from a helper, a variable or a file. It is never revoked.

    Raises LoginError naming the file, the variable or the program.
    """
    if server.token_helper:
        value = read_once_per_command(
            server.token_helper, lambda: _run_token_helper(server).encode()
        ).decode()
    elif server.token_variable:
        value = os.environ.get(server.token_variable, "").strip() or _raise_empty_variable(server)
    else:
        value = _read_credential(server, Path(server.auth.file), "the token")
    name, separator, _ = value.partition("=")
    if value[0] in "'\"" or (separator and name.strip().isidentifier()):
        raise _malformed_token_error(server, "the value contains quotes, or a name before the token")
    if not value.isascii() or not value.isprintable() or " " in value:
        raise _malformed_token_error(
            server, "the value contains white space or characters other than printable ASCII"
        )
    return LoginToken(value, revocable=False)


def _raise_empty_variable(server: ServerAccess) -> NoReturn:
    raise LoginError(
        f"read the token from {server.token_variable}",
        "the variable is empty",
        hint="set the variable, or log in again",
    )


def _run_token_helper(server: ServerAccess) -> str:
    """Run the token helper, and return the token that it prints. Its standard error goes to the user."""
    helper = server.token_helper
    address = server.connection.addresses[0]
    doing = f"read the token from {helper} get"
    try:
        process = subprocess.run(  # noqa: S603 - no shell
            [helper, "get"],
            env={**os.environ, "BAO_ADDR": address, "VAULT_ADDR": address},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            timeout=_HELPER_TIMEOUT,
            check=False,
        )
    except subprocess.TimeoutExpired:
        # The cause would quote what it printed so far.
        raise LoginError(doing, f"the token helper timed out after {_HELPER_TIMEOUT} s") from None
    except OSError as error:
        why = (error.strerror or "the token helper could not be started").lower()
        raise LoginError(doing, why, hint=f"correct {server.login_source}") from error
    if process.returncode:
        raise LoginError(
            doing, f"the token helper failed with exit code {process.returncode}", hint=_LOG_IN_HINT
        )
    value = process.stdout.decode(errors="replace").strip()
    if not value:
        raise LoginError(doing, "the token helper printed nothing", hint=_LOG_IN_HINT)
    return value


def _malformed_token_error(server: ServerAccess, why: str) -> LoginError:
    source = server.token_helper or server.token_variable or server.auth.file
    remedy = "make the helper print only the token" if server.token_helper else "store only the token there"
    hint = f"{remedy}, or {_correct_source_hint(server)}"
    return LoginError(f"read the token from {source}", why, hint=hint)


def build_login_request(server: ServerAccess, prove_identity: ProveIdentity) -> LoginRequest:
    """Read the credentials, and build the request that exchanges them for a token.

    Raises LoginError, which names the missing, empty or invalid file. The secret id of an AppRole is
    optional.
    """
    auth = server.auth
    file = Path(auth.file)
    path = f"/v1/auth/{quote(auth.mount)}/login"
    credential_kind = auth.method.facts.credential_kind
    if credential_kind is CredentialKind.POD_TOKEN:
        body = {"role": auth.role, "jwt": _read_credential(server, file, "the JWT")}
    elif credential_kind is CredentialKind.CLOUD:
        body = {"role": auth.role, **prove_identity(auth)}
    elif auth.method is AuthMethod.APPROLE:
        body = {"role_id": _read_credential(server, file / "role_id", "the AppRole's role_id")}
        if may_exist(file / "secret_id"):
            body["secret_id"] = _read_credential(server, file / "secret_id", "the AppRole's secret_id")
    elif auth.method is AuthMethod.CERT:
        # The TLS handshake presents the certificate. Without a role, the server tries all roles.
        body = {"name": auth.role} if auth.role else {}
    else:
        user = quote(_read_credential(server, file / "username", "the user name"), safe="")
        path = f"{path}/{user}"
        body = {"password": _read_credential(server, file / "password", "the password")}
    return LoginRequest(auth.method, path, body)


def parse_login_response(doing: str, response: ApiResponse, request: LoginRequest) -> LoginToken:
    """Read the token from the response.

    Raises LoginError if the login is refused, LeaderLostError if this node does not serve logins now.
    """
    secrets = tuple(value for name, value in request.body.items() if name not in _PUBLIC_FIELDS)
    # The request had no token, so a 403 is about the credentials.
    error = classify_error_response(doing, response, secrets) if response.status not in (200, 403) else None
    if error and not (isinstance(error, ServerFailedError) and request.method.facts.denies_with_500):
        raise error
    if response.status != 200:
        reply = response.describe(secrets)
        denied = LoginError(doing, f"the server returned {reply}", hint=_denied_login_hint(response, request))
        if response.status == 403:  # also the response if nothing is mounted at the path
            denied.hint = f"{denied.hint}; {_ROOT_NAMESPACE_HINT}"
        denied.is_for_another_identity = bool(_OTHER_IDENTITY.search(reply))
        raise denied
    auth = response.decode().get("auth")
    if not isinstance(auth, dict) or not auth.get("client_token"):
        needs_mfa = isinstance(auth, dict) and auth.get("mfa_requirement")
        raise LoginError(
            doing,
            "the login requires a second factor (MFA)" if needs_mfa else "the response contains no token",
        )
    # A batch token cannot be revoked. It expires by itself.
    return LoginToken(str(auth["client_token"]), revocable=auth.get("token_type") != "batch")


def _denied_login_hint(response: ApiResponse, request: LoginRequest) -> str | None:
    """Return a hint for a denied login, or None to use the default hint of LoginError.

    The server's response rarely names the cause, so the hint lists the likely ones for the auth method.
    """
    if request.method is AuthMethod.APPROLE:
        if response.status == 403:  # a wrong secret id gets 400
            return (
                "if several failed logins have locked the role out, correct their cause, and wait 15 "
                "minutes or unlock it: bao write -namespace=/ -f "
                "sys/locked-users/MOUNT_ACCESSOR/unlock/ROLE_ID (bao read -namespace=/ sys/locked-users "
                "lists both); otherwise check that approle is mounted at that path"
            )
        secret_id = request.body.get("secret_id")
        if secret_id is None:
            return "the AppRole requires a secret id: put it in the file secret_id, next to role_id"
        if secret_id.startswith(_TOKEN_PREFIXES):
            unwrap = "bao unwrap -format=table -field=secret_id"
            return f"the secret id is still wrapped: store the output of {unwrap}"
        return (
            "create a new secret id (bao write -namespace=/ -f auth/MOUNT/role/ROLE/secret-id): this one may "
            "be expired, used up or bound to other addresses; otherwise check role_id"
        )
    if response.status == 403 and request.method is AuthMethod.USERPASS:
        return (
            "if several wrong passwords have locked the user out, wait 15 minutes; otherwise check that "
            "userpass is mounted at that path"
        )
    return request.method.facts.hint


def _read_credential(server: ServerAccess, path: Path, label: str) -> str:
    doing = f"read {label} from {path}"
    hint = f"create the file and make it readable, or {_correct_source_hint(server)}"
    content = read_text(path, doing, hint=hint, error_type=LoginError, strict=True).strip()
    if not content:
        raise LoginError(doing, "the file is empty", hint=hint)
    return content


def _correct_source_hint(server: ServerAccess) -> str:
    return f"correct {server.login_source}"
