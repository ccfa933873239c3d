"""Enables the features that a server's API offers without an external service.

A feature that needs an address gets a loopback port on which nothing listens, and never connects to it.
"""

from collections.abc import Mapping
from typing import Any

from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.logins import TokenIssuer, enable_approle, enable_jwt, enable_userpass
from tests.harness.process import wait_until

NOWHERE = "127.0.0.1:9"
#: Maps mount paths to engine types, for the engines other than KV.
ENGINES = {
    "pki": "pki",
    "transit": "transit",
    "ssh": "ssh",
    "totp": "totp",
    "database": "database",
    "rabbitmq": "rabbitmq",
    "kubernetes": "kubernetes",
}
#: Maps the path of each KV secret to its fields.
SECRETS: Mapping[str, Mapping[str, Any]] = {
    "secret/app/db": {"password": "of version 1"},
    "kv/app/db": {"password": "of version 2"},
    "local/app": {"password": "of a local mount"},
    "moved/here/app": {"password": "of a moved mount"},
    "upgraded/app": {"password": "of an upgraded mount"},
}


def write_all(cluster: RaftCluster, requests: Mapping[str, Any]) -> None:
    """PUT each body at its path."""
    for path, body in requests.items():
        cluster.call_api("PUT", path, body)


def wait_for(cluster: RaftCluster, method: str, path: str, body: Any = None) -> None:
    """Retry a request until it succeeds, since engines are upgraded and moved in the background."""
    leader = cluster.leader()
    wait_until(
        f"{method} {path}",
        lambda: leader.request(method, path, body, token=cluster.root_token).status,
        equals=200,
        seconds=60,
        log=leader.process.log,
    )


def add_kv(cluster: RaftCluster) -> None:
    """Add KV v1 and v2 engines, including local, moved and upgraded ones.

    KV v2 also gets a deleted version, a destroyed version, and metadata without any version.
    """
    versioned = {"type": "kv", "options": {"version": "2"}}
    write_all(
        cluster,
        {
            "sys/mounts/kv": versioned,
            "sys/mounts/local": {"type": "kv", "local": True, "seal_wrap": True},
            "sys/mounts/before": {"type": "kv"},
            "sys/mounts/upgraded": {"type": "kv"},
            "secret/app/db": SECRETS["secret/app/db"],
            "local/app": SECRETS["local/app"],
            "before/app": SECRETS["moved/here/app"],
            "upgraded/app": SECRETS["upgraded/app"],
            "sys/remount": {"from": "before", "to": "moved/here"},
            "sys/mounts/upgraded/tune": {"options": {"version": "2"}},
            "cubbyhole/note": {"of": "root"},
        },
    )
    wait_for(cluster, "PUT", "kv/data/app/db", {"data": SECRETS["kv/app/db"]})
    for name in ("deleted", "destroyed"):
        cluster.call_api("PUT", f"kv/data/{name}", {"data": {"was": name}})
    cluster.call_api("DELETE", "kv/data/deleted")
    write_all(
        cluster,
        {
            "kv/destroy/destroyed": {"versions": [1]},
            "kv/metadata/never-written": {"custom_metadata": {"owner": "team"}},
            "kv/config": {"max_versions": 20},
        },
    )
    wait_for(cluster, "GET", "moved/here/app")
    wait_for(cluster, "GET", "upgraded/data/app")


def add_engines(cluster: RaftCluster) -> None:
    """Add the engines in `ENGINES`, with keys, roles, a revoked certificate and a lease."""
    write_all(cluster, {f"sys/mounts/{path}": {"type": kind} for path, kind in ENGINES.items()})
    write_all(
        cluster,
        {
            "pki/root/generate/internal": {"common_name": "example.test", "key_type": "ec", "ttl": "720h"},
            "pki/roles/web": {"allow_any_name": True, "key_type": "ec", "generate_lease": True},
            "pki/config/auto-tidy": {"enabled": True, "tidy_cert_store": True},
            "pki/issue/web": {"common_name": "leased.example.test", "ttl": "24h"},
            "transit/keys/app": {"auto_rotate_period": "24h"},
            "transit/keys/app/rotate": {},
            "transit/keys/signing": {"type": "ed25519"},
            "ssh/config/ca": {"generate_signing_key": True, "key_type": "ssh-ed25519"},
            "ssh/roles/otp": {"key_type": "otp", "default_user": "app", "cidr_list": "127.0.0.0/8"},
            "ssh/creds/otp": {"ip": "127.0.0.1"},
            "totp/keys/app": {"generate": True, "issuer": "example", "account_name": "app"},
            "database/config/main": {
                "plugin_name": "postgresql-database-plugin",
                "connection_url": f"postgresql://app:app@{NOWHERE}/app",
                "verify_connection": False,
                "allowed_roles": "*",
            },
            "database/roles/app": {"db_name": "main", "creation_statements": 'CREATE ROLE "{{name}}";'},
            "rabbitmq/roles/app": {"tags": "management"},
        },
    )
    issued = cluster.call_api("PUT", "pki/issue/web", {"common_name": "revoked.example.test", "ttl": "1h"})
    cluster.call_api("PUT", "pki/revoke", {"serial_number": issued["data"]["serial_number"]})


def add_logins(cluster: RaftCluster) -> None:
    """Add auth methods, tokens (periodic, use-limited and wrapped), and a locked-out user."""
    cluster.policy("app", 'path "kv/data/app/*" { capabilities = ["read"] }')
    issuer = TokenIssuer()
    role = enable_approle(cluster, ["app"])
    enable_jwt(cluster, ["app"], issuer)
    for name in ("ada", "locked"):
        enable_userpass(cluster, ["app"], name=name, password="a password")
    write_all(
        cluster,
        {
            "sys/auth/cert": {"type": "cert", "local": True},
            "auth/cert/certs/app": {"certificate": issuer.certificate},
            "sys/auth/kubernetes": {"type": "kubernetes"},
            "auth/kubernetes/role/app": {
                "bound_service_account_names": "app",
                "bound_service_account_namespaces": "default",
            },
            "auth/approle/login": {"role_id": role.role_id, "secret_id": role.secret_id},
            "auth/userpass/login/ada": {"password": "a password"},
            "auth/token/roles/periodic": {"period": "24h", "orphan": True},
            "auth/token/create/periodic": {"policies": ["app"]},
            "auth/token/create": {"policies": ["app"], "num_uses": 5},
        },
    )
    for _ in range(6):
        cluster.leader().request("PUT", "auth/userpass/login/locked", {"password": "wrong"})
    cluster.command("token", "create", "-policy=app", "-wrap-ttl=24h")


def add_identity(cluster: RaftCluster) -> None:
    """Add entities, groups, the OpenID provider and multi-factor authentication."""
    entity = cluster.call_api("PUT", "identity/entity", {"name": "grace"})["data"]["id"]
    accessor = cluster.call_api("GET", "sys/auth")["data"]["userpass/"]["accessor"]
    method = cluster.call_api("PUT", "identity/mfa/method/totp", {"issuer": "example"})["data"]["method_id"]
    write_all(
        cluster,
        {
            "identity/entity-alias": {"name": "grace", "canonical_id": entity, "mount_accessor": accessor},
            "identity/group": {"name": "operators", "member_entity_ids": [entity], "policies": ["app"]},
            "identity/oidc/key/app": {"algorithm": "ES256", "allowed_client_ids": ["*"]},
            "identity/oidc/role/app": {"key": "app"},
            "identity/oidc/scope/groups": {"template": '{"groups": {{identity.entity.groups.names}}}'},
            "identity/oidc/client/app": {"key": "app", "assignments": ["allow_all"]},
            "identity/oidc/provider/app": {"scopes_supported": ["groups"]},
            "identity/mfa/method/totp/admin-generate": {"method_id": method, "entity_id": entity},
            "identity/mfa/login-enforcement/grace": {
                "mfa_method_ids": [method],
                "identity_entity_ids": [entity],
            },
        },
    )


def add_system(cluster: RaftCluster) -> None:
    """Configure auditing, quotas, the web UI and autopilot under `sys`, and rotate the encryption key."""
    rule = 'length = 20\nrule "charset" { charset = "abcdefgh" }'
    write_all(
        cluster,
        {
            "sys/audit/file": {"type": "file", "options": {"file_path": str(cluster.folder / "audit.log")}},
            "sys/audit/local": {"type": "file", "local": True, "options": {"file_path": "discard"}},
            "sys/config/auditing/request-headers/X-Forwarded-For": {"hmac": True},
            "sys/config/cors": {"allowed_origins": ["https://app.example.test"]},
            "sys/config/ui/headers/X-Frame-Options": {"values": ["DENY"]},
            "sys/policies/password/short": {"policy": rule},
            "sys/quotas/config": {"enable_rate_limit_response_headers": True},
            "sys/quotas/rate-limit/all": {"rate": 10000},
            "sys/rotate/config": {"interval": "720h"},
            "sys/rotate": {},
        },
    )
    if cluster.program.is_openbao:  # Vault's single nodes run without autopilot: see `autopilot_can_hang`
        cluster.call_api(
            "PUT", "sys/storage/raft/autopilot/configuration", {"server_stabilization_time": "5s"}
        )


def add_vault_features(cluster: RaftCluster) -> None:
    """Add features that only Vault has built in.

    Cloud plugins are omitted: they would request credentials.
    """
    write_all(
        cluster,
        {
            "sys/internal/counters/config": {"enabled": "enable"},
            "sys/auth/ldap": {"type": "ldap"},
            "auth/ldap/groups/operators": {"policies": ["app"]},
            "sys/auth/radius": {"type": "radius"},
            "auth/radius/users/ada": {"policies": ["app"]},
            "sys/mounts/ldap": {"type": "ldap"},
        },
    )
