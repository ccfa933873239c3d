"""OpenBao's `pagination_limit` silently truncates every list response."""

import json

import pytest
from tests.harness.openbao.logins import create_token
from tests.harness.openbao.server_program import OPENBAO
from tests.servers.secrets.authority import WEB, put, root

pytestmark = [pytest.mark.servers, pytest.mark.parametrize("site", [OPENBAO], indirect=True)]

NAMES = ("a", "a-b", "b")


def test_the_plans_are_the_same_with_a_token_limited_to_one_entry_per_page(site):
    """`secrets restore` needs list requests to find issuers, keys, and the items that only the server has.

    The plans of a token with OpenBao's `pagination_limit` are compared with those of the root token.
    """
    site.enable("two", 2)
    site.enable("one", 1)
    for path, kind in {"ca": "pki", "hosts": "ssh", "cards": "transit", "db": "database"}.items():
        site.call_api("PUT", f"sys/mounts/{path}", {"type": kind})
    for kind in ("approle", "jwt", "cert", "kubernetes"):
        site.call_api("PUT", f"sys/auth/by-{kind}", {"type": kind})
    for name in NAMES:
        root(site, name)
        site.call_api("PUT", f"hosts/issuers/import/{name}", {"key_type": "ed25519"})
    site.back_up()
    certificate, crl = site.read("ca/issuer/a")["certificate"], site.read("ca/issuer/a/crl")["crl"]
    bodies = {
        "one/": {"v": 1},
        "one/a/": {"v": 1},
        "two/data/": {"data": {"v": 1}},
        "two/data/a/": {"data": {"v": 1}},
        "cards/keys/": {},
        "db/roles/": {"db_name": "pg"},
        "db/config/": {"plugin_name": "postgresql-database-plugin", "verify_connection": False}
        | {"connection_url": "postgresql://127.0.0.1:9/none"},
        "hosts/roles/": {"key_type": "otp", "default_user": "ada"},
        "sys/policies/acl/paged-": {"policy": "# none"},
        "auth/by-approle/role/": {"token_ttl": 60},
        "auth/by-jwt/role/": {"role_type": "jwt", "user_claim": "sub", "bound_subject": "me"},
        "auth/by-kubernetes/role/": {
            "bound_service_account_names": "a",
            "bound_service_account_namespaces": "b",
        },
        "auth/by-cert/certs/": {"certificate": certificate},
        "auth/by-cert/crls/": {"crl": crl},
    }
    for name in NAMES:
        put(site, f"roles/{name}", WEB)
        for folder, body in bodies.items():
            site.call_api("PUT", folder + name, body)
    engines = ("one/", "two/", "ca/", "hosts/", "cards/", "db/", "sys/policies/acl/")
    paths = (*engines, *(f"auth/by-{kind}/" for kind in ("approle", "jwt", "kubernetes", "cert")))

    def plans():
        return [site.restore(path, "-r", "--enable", "--dry-run", "-o", "json").plan for path in paths]

    rules = {"capabilities": ["read", "list", "update", "sudo"], "pagination_limit": 1}
    site.cluster.policy("paged", json.dumps({"path": {"*": rules}}))
    whole = plans()
    site.token.write_text(create_token(site.cluster, ["paged"]))
    cut = site.cluster.leader().call_api("LIST", "cards/keys", token=site.token.read_text())

    assert cut["data"]["keys"] == ["a"]
    assert all([*plan.values()].count("only on server") >= len(NAMES) for plan in whole)
    assert plans() == whole
    for name in ("paged", *(f"paged-{name}" for name in NAMES)):
        site.call_api("DELETE", f"sys/policies/acl/{name}")
