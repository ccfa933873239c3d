"""The methods of logging in to a server, their properties, and those of the resulting token.

Code that depends on a method reads its `facts`. The login requests are in `adapters/openbao/login.py`.
"""

from enum import Enum, StrEnum, auto
from typing import NamedTuple

from bao_backup.core.values import Value


class CredentialKind(Enum):
    """The kind of credential with which a run authenticates."""

    #: Stored credentials: a Secret on Kubernetes, and files elsewhere.
    SECRET = auto()
    #: A token of the pod's ServiceAccount.
    POD_TOKEN = auto()
    #: The identity that a cloud gives to the machine or the pod.
    CLOUD = auto()


class MethodFacts(NamedTuple):
    """The properties of one auth method."""

    credential_kind: CredentialKind
    #: The required and the optional fields of `spec.backup.auth`.
    required_fields: tuple[str, ...] = ()
    optional_fields: tuple[str, ...] = ()
    #: The hint for a denied login. None: use the general hint.
    hint: str | None = None
    #: Whether the server denies a login with status 500.
    denies_with_500: bool = False


class AuthMethod(StrEnum):
    """How to log in (`spec.backup.auth.method`)."""

    TOKEN = "token"  # noqa: S105 - the name of a method
    JWT = "jwt"
    KUBERNETES = "kubernetes"
    APPROLE = "approle"
    USERPASS = "userpass"
    LDAP = "ldap"
    CERT = "cert"
    AWS = "aws"
    AZURE = "azure"
    GCP = "gcp"

    @property
    def facts(self) -> MethodFacts:
        """The properties of this method."""
        return _FACTS[self]

    @property
    def default_mount(self) -> str:
        """The method's default mount path. Empty for a token, which needs no mount."""
        return {AuthMethod.TOKEN: "", AuthMethod.JWT: "jwt-operator"}.get(self, self.value)


_FACTS = {
    AuthMethod.TOKEN: MethodFacts(CredentialKind.SECRET),
    AuthMethod.JWT: MethodFacts(
        CredentialKind.POD_TOKEN, required_fields=("role",), optional_fields=("audience",)
    ),
    AuthMethod.KUBERNETES: MethodFacts(
        CredentialKind.POD_TOKEN,
        required_fields=("role",),
        optional_fields=("audience",),
        hint=(
            "check spec.backup.auth: method, mount, role and audience; bao-backup policy server prints how "
            "to create mount and role, for restores with --for restore; if the role is another tool's, use "
            "a new role name; otherwise, the server's own ServiceAccount may lack a ClusterRoleBinding to "
            "system:auth-delegator"
        ),
    ),
    AuthMethod.APPROLE: MethodFacts(CredentialKind.SECRET),
    AuthMethod.USERPASS: MethodFacts(CredentialKind.SECRET),
    AuthMethod.LDAP: MethodFacts(CredentialKind.SECRET),
    AuthMethod.CERT: MethodFacts(
        CredentialKind.SECRET,
        optional_fields=("role",),
        hint=(
            "check that a role of the auth method trusts the certificate, and that no proxy in front of the "
            "server terminates TLS"
        ),
    ),
    AuthMethod.AWS: MethodFacts(
        CredentialKind.CLOUD,
        required_fields=("role",),
        optional_fields=("audience", "region"),
        hint="check which identity the role is bound to, and that auth.region is the region of the server's "
        "sts_endpoint",
    ),
    AuthMethod.AZURE: MethodFacts(
        CredentialKind.CLOUD,
        required_fields=("role", "audience"),
        hint=(
            "check which identity the role is bound to, and that auth.audience is the resource in the "
            "method's config; for a pod identity, bind the role only to its service principal"
        ),
        denies_with_500=True,
    ),
    AuthMethod.GCP: MethodFacts(
        CredentialKind.CLOUD,
        required_fields=("role",),
        hint=(
            "check which service account or instance the role is bound to; for a pod identity, a role of "
            "type iam also needs max_jwt_exp=1h"
        ),
        denies_with_500=True,
    ),
}


def methods_with_credential(kind: CredentialKind) -> tuple[AuthMethod, ...]:
    """Return the methods that use this kind of credential."""
    return tuple(method for method in AuthMethod if method.facts.credential_kind is kind)


def methods_with_field(field: str) -> tuple[AuthMethod, ...]:
    """Return the methods for which this field of `spec.backup.auth` is required or optional."""
    return tuple(
        method
        for method in AuthMethod
        if field in method.facts.required_fields + method.facts.optional_fields
    )


class TokenInfo(Value, frozen=True, kw_only=True):
    """What the server reports about the login token."""

    #: Whether the server recognises the token. None if the token may not look itself up.
    valid: bool | None = None
    #: The remaining uses of the token. None: unlimited or unknown.
    uses_left: int | None = None
    #: The remaining lifetime in seconds. None: unlimited or unknown.
    seconds_left: int | None = None
