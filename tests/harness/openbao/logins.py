"""Sets up auth methods and tokens on a Vault or OpenBao cluster."""

import base64
import json
import time
from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import padding, rsa
from cryptography.x509.oid import NameOID
from tests.harness.openbao.cluster import RaftCluster

SNAPSHOT_RULES = 'path "sys/storage/raft/snapshot" { capabilities = ["read"] }'
AUDIENCE = "openbao-internal"
SUBJECT = "system:serviceaccount:default:backup"
#: The key ID (`kid`) in tokens and in the issuer's published keys.
KEY_ID = "the-only-key"
#: Longer than a full test run, because a token that expired midway would change a later test's token count.
TOKEN_TTL = "6h"


@dataclass(frozen=True)
class AppRole:
    """The credentials of an AppRole."""

    role_id: str
    secret_id: str = field(repr=False)


class TokenIssuer:
    """Issues JSON web tokens (RS256, RFC 7519) as a Kubernetes API server does for ServiceAccounts."""

    def __init__(self, issuer: str = "https://issuer.test") -> None:
        self.issuer = issuer
        self._key = rsa.generate_private_key(public_exponent=65537, key_size=2048)

    @property
    def public_key(self) -> str:
        """The public key that verifies the tokens, as PEM."""
        form = serialization.PublicFormat.SubjectPublicKeyInfo
        return self._key.public_key().public_bytes(serialization.Encoding.PEM, form).decode()

    @property
    def certificate(self) -> str:
        """The public key in a self-signed certificate, as PEM."""
        name, now = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "issuer")]), datetime.now(UTC)
        builder = x509.CertificateBuilder(name, name, self._key.public_key(), x509.random_serial_number())
        builder = builder.not_valid_before(now).not_valid_after(now + timedelta(days=1))
        return builder.sign(self._key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM).decode()

    @property
    def public_jwk(self) -> dict[str, str]:
        """The public key as a JSON web key (RFC 7517)."""
        numbers = self._key.public_key().public_numbers()
        return {
            "kty": "RSA",
            "use": "sig",
            "alg": "RS256",
            "kid": KEY_ID,
            "n": _encode(numbers.n.to_bytes(256)),
            "e": _encode(numbers.e.to_bytes(3)),
        }

    def issue(
        self,
        subject: str = SUBJECT,
        audience: str = AUDIENCE,
        seconds: int = 600,
        **more: str,
    ) -> str:
        """Return a token that expires in `seconds`. With a negative value, it has already expired.

        `more` holds additional claims.
        """
        now = int(time.time())
        claims = {
            "iss": self.issuer,
            "sub": subject,
            "aud": [audience],
            "iat": now - 700,
            "exp": now + seconds,
            **more,
        }
        signed = f"{_segment({'alg': 'RS256', 'typ': 'JWT', 'kid': KEY_ID})}.{_segment(claims)}"
        return f"{signed}.{_encode(self._key.sign(signed.encode(), padding.PKCS1v15(), hashes.SHA256()))}"


def allow_snapshots(cluster: RaftCluster, policy: str = "snapshot") -> str:
    """Write a policy that only permits reading snapshots; return its name."""
    cluster.policy(policy, SNAPSHOT_RULES)
    return policy


def enable(cluster: RaftCluster, kind: str, mount: str) -> None:
    """Mount an auth method, if nothing is mounted at this path."""
    if f"{mount}/" not in cluster.call_api("GET", "sys/auth")["data"]:
        cluster.call_api("PUT", f"sys/auth/{mount}", {"type": kind})


def enable_approle(
    cluster: RaftCluster, policies: Sequence[str], *, role: str = "backup", mount: str = "approle"
) -> AppRole:
    """Create an AppRole role, and return its role ID with a new secret ID."""
    enable(cluster, "approle", mount)
    cluster.call_api(
        "PUT", f"auth/{mount}/role/{role}", {"token_policies": list(policies), "token_ttl": TOKEN_TTL}
    )
    role_id = cluster.call_api("GET", f"auth/{mount}/role/{role}/role-id")["data"]["role_id"]
    secret_id = cluster.call_api("PUT", f"auth/{mount}/role/{role}/secret-id")["data"]["secret_id"]
    return AppRole(role_id, secret_id)


def enable_userpass(
    cluster: RaftCluster,
    policies: Sequence[str],
    *,
    name: str,
    password: str,
    mount: str = "userpass",
    token_type: str = "default",
) -> None:
    """Create a user in the userpass auth method."""
    enable(cluster, "userpass", mount)
    settings = {
        "password": password,
        "token_policies": list(policies),
        "token_ttl": TOKEN_TTL,
        "token_type": token_type,
    }
    cluster.call_api("PUT", f"auth/{mount}/users/{name}", settings)


def enable_jwt(
    cluster: RaftCluster,
    policies: Sequence[str],
    issuer: TokenIssuer,
    *,
    role: str = "backup",
    mount: str = "jwt-operator",
    audience: str = AUDIENCE,
    subject: str = SUBJECT,
) -> None:
    """Create a JWT auth role for tokens from `issuer` with this audience and subject.

    With `mount="kubernetes"`, it serves `auth/kubernetes/login` in place of the Kubernetes auth method, which
    accepts the same request but has an API server validate the token (TokenReview).
    """
    enable(cluster, "jwt", mount)
    trusted = {"jwt_validation_pubkeys": [issuer.public_key], "bound_issuer": issuer.issuer}
    cluster.call_api("PUT", f"auth/{mount}/config", trusted)
    settings = {
        "role_type": "jwt",
        "user_claim": "sub",
        "bound_audiences": [audience],
        "bound_subject": subject,
        "token_policies": list(policies),
        "token_ttl": TOKEN_TTL,
    }
    cluster.call_api("PUT", f"auth/{mount}/role/{role}", settings)


def create_token(
    cluster: RaftCluster, policies: Sequence[str], *, ttl: str = "768h", period: str = ""
) -> str:
    """Create a token with these policies. With `period`, it can be renewed indefinitely."""
    lives = {"period": period} if period else {"ttl": ttl}
    answer = cluster.call_api("PUT", "auth/token/create", {"policies": list(policies), **lives})
    token: str = answer["auth"]["client_token"]
    return token


def _segment(value: dict[str, Any]) -> str:
    return _encode(json.dumps(value).encode())


def _encode(raw: bytes) -> str:
    return base64.urlsafe_b64encode(raw).rstrip(b"=").decode()
