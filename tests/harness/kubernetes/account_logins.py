"""Sets up logins to Vault or OpenBao with ServiceAccount tokens from a real API server."""

from collections.abc import Sequence

from tests.harness.kubernetes.control_plane import ControlPlane
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.logins import AUDIENCE, enable

REVIEWER = "token-reviewer"


def trust_issuer(
    cluster: RaftCluster,
    policies: Sequence[str],
    control_plane: ControlPlane,
    *,
    subject: str,
    role: str = "backup",
    mount: str = "jwt-operator",
    audience: str = AUDIENCE,
) -> None:
    """Create a JWT auth role for one ServiceAccount, which trusts the keys that the API server publishes.

    `subject` is the result of `ControlPlane.create_service_account`: "system:serviceaccount:NAMESPACE:NAME".
    """
    enable(cluster, "jwt", mount)
    ca = control_plane.ca_file.read_text(encoding="ascii")
    trusted = {
        "oidc_discovery_url": control_plane.issuer,
        "oidc_discovery_ca_pem": ca,
        "bound_issuer": control_plane.issuer,
    }
    cluster.call_api("PUT", f"auth/{mount}/config", trusted)
    settings = {
        "role_type": "jwt",
        "user_claim": "sub",
        "bound_audiences": [audience],
        "bound_subject": subject,
        "token_policies": list(policies),
        "token_ttl": "10m",
    }
    cluster.call_api("PUT", f"auth/{mount}/role/{role}", settings)


def review_tokens(
    cluster: RaftCluster,
    policies: Sequence[str],
    control_plane: ControlPlane,
    *,
    account: str,
    namespace: str = "default",
    role: str = "backup",
    mount: str = "kubernetes",
    audience: str = AUDIENCE,
) -> None:
    """Create a Kubernetes auth role for one ServiceAccount. Each login sends the API server a TokenReview.

    OpenBao has this auth method built in.
    """
    enable(cluster, "kubernetes", mount)
    config = {
        "kubernetes_host": control_plane.url,
        "kubernetes_ca_cert": control_plane.ca_file.read_text(encoding="ascii"),
        "token_reviewer_jwt": _reviewer(control_plane),
    }
    cluster.call_api("PUT", f"auth/{mount}/config", config)
    settings = {
        "bound_service_account_names": [account],
        "bound_service_account_namespaces": [namespace],
        "audience": audience,
        "token_policies": list(policies),
        "token_ttl": "10m",
    }
    cluster.call_api("PUT", f"auth/{mount}/role/{role}", settings)


def _reviewer(control_plane: ControlPlane) -> str:
    """Return the token of a ServiceAccount that may request token reviews (`system:auth-delegator`)."""
    subject = control_plane.create_service_account(REVIEWER)
    control_plane.apply(
        {
            "apiVersion": "rbac.authorization.k8s.io/v1",
            "kind": "ClusterRoleBinding",
            "metadata": {"name": REVIEWER},
            "roleRef": {
                "apiGroup": "rbac.authorization.k8s.io",
                "kind": "ClusterRole",
                "name": "system:auth-delegator",
            },
            "subjects": [
                {"kind": "User", "apiGroup": "rbac.authorization.k8s.io", "name": subject},
            ],
        }
    )
    return control_plane.token(REVIEWER, seconds=24 * 3600)
