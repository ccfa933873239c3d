"""`spec.backup.auth`: how a run logs in to OpenBao or Vault. It holds no secret."""

from collections.abc import Iterator
from typing import Annotated, ClassVar

from msgspec import Meta
from msgspec.structs import replace

from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.documents.schema.checks import check_folder, check_mount
from bao_backup.core.documents.schema.part import DocumentPart, with_rule
from bao_backup.core.documents.schema.rules import ExactlyOne, IsSet, OneOf, Rule, only_if
from bao_backup.core.documents.target import SecretName
from bao_backup.core.server.auth_methods import (
    AuthMethod,
    CredentialKind,
    methods_with_credential,
    methods_with_field,
)
from bao_backup.core.server.connection import CERTIFICATE_KEY, PRIVATE_KEY
from bao_backup.core.server.nodes import DOCUMENT_STANDBY_HINT, StandbyHint
from bao_backup.core.values import Value


def _format_methods(methods: tuple[AuthMethod, ...], conjunction: str = "or") -> str:
    """Join method names for a message, such as "jwt, aws or gcp"."""
    return f"{', '.join(methods[:-1])} {conjunction} {methods[-1]}" if methods[1:] else methods[0]


def _method_rules() -> Iterator[Rule]:
    """Yield the rules for the fields that only some auth methods accept or require."""
    for field in ("role", "audience", "region"):
        methods = methods_with_field(field)
        yield only_if(
            field, OneOf("method", methods), f"expected only with method {_format_methods(methods)}"
        )
    for field, expected in (
        ("role", "expected a role, which this method requires"),
        ("audience", "expected the resource that is configured in the auth method"),
    ):
        required_by = tuple(method for method in AuthMethod if field in method.facts.required_fields)
        yield Rule(field, IsSet(field) | ~OneOf("method", required_by), expected)


_USES_SECRET = OneOf("method", methods_with_credential(CredentialKind.SECRET))
_SECRET_METHODS_TEXT = f"method {_format_methods(methods_with_credential(CredentialKind.SECRET))}"


class Auth(DocumentPart, frozen=True, kw_only=True):
    """An auth method and its settings."""

    rules: ClassVar[tuple[Rule, ...]] = (
        *_method_rules(),
        only_if("secretRef.name", _USES_SECRET, f"expected only with {_SECRET_METHODS_TEXT}"),
        only_if(
            "file",
            ~OneOf("method", methods_with_credential(CredentialKind.CLOUD)),
            "expected no value with this method, which uses the cloud identity of the run",
        ),
        Rule(
            "",
            ~_USES_SECRET | ExactlyOne(("secretRef.name", "file")),
            f"expected either secretRef or file, for {_SECRET_METHODS_TEXT}",
        ),
    )

    method: Annotated[AuthMethod, Meta(description="Auth method to log in with.")]
    mount_path: Annotated[
        str,
        Meta(max_length=512),
        with_rule(
            check_mount,
            "Mount of the auth method, without auth/. "
            f"Default: {AuthMethod.JWT.default_mount} for jwt, else the method's name.",
        ),
    ] = ""
    role: Annotated[
        str,
        Meta(
            max_length=512,
            description=(
                "Role to log in as, for the methods "
                f"{_format_methods(methods_with_field('role'), 'and')}. Optional for "
                "cert."
            ),
        ),
    ] = ""
    audience: Annotated[
        str,
        Meta(
            max_length=512,
            description=(
                "Audience of the token, for the methods "
                f"{_format_methods(methods_with_field('audience'), 'and')}. For aws, "
                "the value of the X-Vault-AWS-IAM-Server-ID header, if the server requires it. "
                "Default: for jwt and kubernetes, selfInit.oidc.audience."
            ),
        ),
    ] = ""
    region: Annotated[
        str,
        Meta(
            max_length=64,
            description=(
                "Region of the STS endpoint that the server calls, for the method aws. Default: the global "
                "endpoint."
            ),
        ),
    ] = ""
    secret_ref: Annotated[
        SecretName | None,
        Meta(
            description="Secret with role_id and secret_id (approle), username and password (userpass, "
            "ldap), tls.crt and tls.key (cert), or token (token)."
        ),
    ] = None
    file: Annotated[
        str,
        Meta(max_length=4096),
        with_rule(
            check_folder,
            "Outside Kubernetes: the file with the JWT or token, or a folder with one file for each key of "
            "the Secret.",
        ),
    ] = ""

    @property
    def secret(self) -> str:
        """The name of the Secret. Empty if there is none."""
        return self.secret_ref.name if self.secret_ref else ""

    @property
    def mount(self) -> str:
        """The configured mount path, or the method's default. Empty for a token, which needs none."""
        return self.mount_path.strip("/") or self.method.default_mount


class ServerAccess(Value, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A run's connection and login settings: the document's parts, with files in place of Secrets.

    The files are reread at each login, so that a rotated credential takes effect immediately.
    """

    connection: ConnectionSpec
    auth: Auth
    #: For method token, instead of a file: the environment variable that holds it. Command line only.
    token_variable: str = ""
    #: For method token, instead of a file: the program that prints it. Command line only.
    token_helper: str = ""
    #: Where the login is configured. Errors about its files name it.
    login_source: str = "spec.backup.auth"
    standby_hint: StandbyHint = DOCUMENT_STANDBY_HINT
    #: Whether to accept any certificate. Documents cannot set this.
    skip_verify: bool = False
    #: Whether the address comes from the shell or from options. Only then do HTTPS_PROXY and HTTP_PROXY
    #: apply.
    from_shell: bool = False
    #: The timeout that applies separately to connecting, the TLS handshake and the response to a small
    #: request.
    connect_seconds: float = 5.0
    #: How long a snapshot download may stall.
    stall_seconds: float = 60.0

    def has_login_of(self, other: ServerAccess) -> bool:
        """Whether both log in with the same credentials."""
        return (self.auth, self.token_variable, self.token_helper) == (
            other.auth,
            other.token_variable,
            other.token_helper,
        )

    @property
    def client_certificate(self) -> tuple[str, str]:
        """The paths of the TLS client certificate and of its private key.

        With the auth method cert, they are in the folder `auth.file`. Otherwise they come from `connection`.
        """
        if self.auth.method is AuthMethod.CERT:
            return f"{self.auth.file}/{CERTIFICATE_KEY}", f"{self.auth.file}/{PRIVATE_KEY}"
        return self.connection.client_cert_file, self.connection.client_key_file


#: The shorthands for `auth`, which cluster and restore documents share.
JwtAuthRole = Annotated[
    str, Meta(max_length=512, description="Shorthand for auth with method jwt and this role.")
]
TokenSecretRef = Annotated[
    SecretName | None,
    Meta(
        description=(
            "Shorthand for auth with method token and this Secret (key token). jwtAuthRole takes precedence."
        )
    ),
]


#: A document may have either `auth` or its shorthands.
SINGLE_LOGIN_RULES = (
    only_if("jwtAuthRole", ~IsSet("auth"), "expected only one login, but auth is also set"),
    only_if("tokenSecretRef.name", ~IsSet("auth"), "expected only one login, but auth is also set"),
)


def resolve_login(
    auth: Auth | None, jwt_role: str, token_secret: str, *, default_role: str, audience: str
) -> Auth | None:
    """Return the login that `auth` or its shorthands give, else one with `default_role`, else None.

    A login with the pod's token gets `audience`, unless it has its own.
    """
    if auth is None and token_secret and not jwt_role:
        auth = Auth(method=AuthMethod.TOKEN, secret_ref=SecretName(name=token_secret))
    role = jwt_role or default_role
    if auth is None and role:
        auth = Auth(method=AuthMethod.JWT, role=role)
    if (
        auth is not None
        and auth.method.facts.credential_kind is CredentialKind.POD_TOKEN
        and not auth.audience
    ):
        return replace(auth, audience=audience)
    return auth
