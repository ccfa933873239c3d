"""Restoring auth roles on real servers: each one is compared with what the API returned before."""

import ssl
from contextlib import closing

import pytest
from tests.harness import client
from tests.harness.http_server import HttpResponse, HttpServer, json_response
from tests.harness.openbao.logins import TokenIssuer
from tests.harness.openbao.server_program import OPENBAO

from bao_backup.adapters.openbao.secrets.auth_methods import RoleFolder
from bao_backup.adapters.openbao.secrets.session import Session
from bao_backup.api import Keys, RestoreAction, Server, open_snapshot
from bao_backup.api.server_access import build_server_access
from bao_backup.core.secrets.item import Item
from bao_backup.core.secrets.plan import Presence
from bao_backup.core.secrets.roles import canonical_auth_type
from bao_backup.executor.secrets import branches

pytestmark = pytest.mark.servers

CERTIFICATE = TokenIssuer().certificate
TOKENS = {
    "policies": "a,b",
    "token_ttl": "10m",
    "token_max_ttl": "1h",
    "token_bound_cidrs": "127.0.0.1,10.0.0.0/8",
}
#: Auth type -> its folder of roles, a minimal role, and the extra fields of a full role.
ROLES = {
    "approle": (
        "role",
        {"token_type": "default"},
        {"secret_id_ttl": "1h", "secret_id_bound_cidrs": "10.0.0.0/8"},
    ),
    "kubernetes": (
        "role",
        {"bound_service_account_names": "a,b", "bound_service_account_namespaces": "*"},
        {"audience": "vault", "alias_name_source": "serviceaccount_name", "num_uses": 3},
    ),
    "jwt": (
        "role",
        {"role_type": "jwt", "user_claim": "sub", "bound_subject": "me"},
        {"bound_claims": {"group": ["a", "b"], "admin": True, "level": 2}, "claim_mappings": {"/a/b": "c"}}
        | {"bound_audiences": "x", "clock_skew_leeway": -1, "user_claim_json_pointer": True},
    ),
    "oidc": (
        "role",
        {"user_claim": "sub", "allowed_redirect_uris": "http://localhost/a"},
        {"oidc_scopes": "profile", "max_age": "1h", "callback_mode": "device", "poll_interval": 3},
    ),
    "cert": (
        "certs",
        {"certificate": CERTIFICATE},
        {"allowed_common_names": "a,b", "required_extensions": "1.2.3:x", "display_name": "other"},
    ),
}


def server_of(site):
    """Return the site's server as a `Server` of the Python API."""
    return Server(tuple(site.cluster.addresses), site.token, site.cluster.ca_file)


def filled(fields):
    """Drop empty fields, which a server returns as an empty list or null depending on their history."""
    return {name: value for name, value in fields.items() if value}


@pytest.mark.parametrize("method", ROLES)
def test_writing_a_saved_role_reproduces_its_fields_for_each_auth_method_type(site, method):
    """`RoleFolder` writes an AppRole, Kubernetes, JWT, OIDC or cert role.

    The role is first missing and then changed, and fields that were added since are removed. The token has
    only the capability that `required_capabilities` names, plus read access.
    """
    folder, few, more = ROLES[method]
    site.call_api("PUT", "sys/auth/lost", {"type": method})
    path, kind = f"auth/lost/{folder}/web", canonical_auth_type(method)
    with closing(Session(build_server_access(server_of(site)))) as session:
        roles = RoleFolder(session, "auth/lost/", kind)
        saved = []
        for fields in (few, few | more | TOKENS):
            site.call_api("PUT", path, fields)
            saved.append((Item("web", roles.read("web")), site.read(path)))
            site.call_api("DELETE", path)
        for (item, before), presence in zip(
            (*saved[::-1], saved[1]), (Presence.MISSING, Presence.DIFFERENT, Presence.DIFFERENT), strict=True
        ):
            found = roles.compare(item)
            assert found.presence is presence
            (right,) = roles.required_capabilities(item, found)
            site.use_token({right.path: ["read", right.capability], f"{path}/role-id": ["read"]})
            with closing(Session(build_server_access(server_of(site)))) as limited:
                assert RoleFolder(limited, "auth/lost/", kind).write(item, found) == ""
            assert filled(site.read(path)) == filled(before)
            assert roles.compare(item).presence is Presence.SAME


def test_writing_a_role_returns_a_reason_if_the_server_rejects_or_alters_it(site):
    """`RoleFolder` writes an AppRole with a role ID in use, or an ignored, altered or rejected field."""
    site.call_api("PUT", "sys/auth/lost", {"type": "approle"})
    site.call_api("PUT", "auth/lost/role/renamed", {"role_id": "the-id"})
    with closing(Session(build_server_access(server_of(site)))) as session:
        roles = RoleFolder(session, "auth/lost/", "approle")
        fields = roles.read("renamed")

        def write(name, **changed):
            item = Item(name, fields | changed)
            return roles.write(item, roles.compare(item))

        assert write("a") == "another role already has this role id"
        assert "this server does not support unknown" in write("b", role_id="id-b", unknown=True)
        assert roles.read("b") is None
        assert write("d", role_id="id-d", token_ttl="1m") == "the server stored it with different token_ttl"
        assert "cannot be negative" in write("c", role_id="id-c", secret_id_num_uses=-1)


def test_a_deleted_approle_is_restored_with_its_role_id_and_can_log_in(site):
    """The token has only the documented capabilities.

    A changed role is left alone, and the plan lists a newer one as "only on server".
    """
    site.call_api("PUT", "sys/auth/apps", {"type": "approle"})
    for name in ("web", "changed", "same"):
        site.call_api(
            "PUT", f"auth/apps/role/{name}", {"token_policies": "app", "local_secret_ids": name == "same"}
        )
    before, role_id = site.read("auth/apps/role/web"), site.read("auth/apps/role/web/role-id")["role_id"]
    site.back_up()
    site.call_api("DELETE", "auth/apps/role/web")
    for name in ("changed", "newer"):
        site.call_api("PUT", f"auth/apps/role/{name}", {"token_policies": "other"})
    site.use_token({"auth/apps/role/*": ["create", "read", "update", "list"]})

    done = site.restore("auth/apps/", "-r", "-o", "json", "--server-binary", str(site.cluster.binary))
    assert done.code == 0, done.err
    actions = {"web": "create", "changed": "changed", "same": "unchanged", "newer": "only on server"}
    assert done.plan == {f"auth/apps/role/{name}": action for name, action in actions.items()}
    assert "secret ids cannot be restored" in done.out
    assert role_id not in done.out + done.err
    assert site.read("auth/apps/role/web") == before
    assert site.read("auth/apps/role/changed")["token_policies"] == ["other"]
    secret_id = site.call_api("PUT", "auth/apps/role/web/secret-id")["data"]["secret_id"]
    login = site.call_api("PUT", "auth/apps/login", {"role_id": role_id, "secret_id": secret_id})
    assert login["auth"]["policies"] == ["app", "default"]


def test_restoring_a_role_into_an_unsuitable_path_fails_with_the_reason(site, monkeypatch):
    """The destination is checked before a temporary server starts."""
    monkeypatch.setattr(branches, "serve_backup", lambda *_: pytest.fail("a temporary server was started"))
    site.call_api("PUT", "sys/auth/apps", {"type": "approle"})
    site.call_api("PUT", "auth/apps/role/web", {"token_ttl": 60})  # an empty method needs no server anyway
    site.call_api("PUT", "sys/auth/people", {"type": "jwt"})
    site.back_up()
    for into, why in {
        "auth/people/role/web": "auth/people/ is of type jwt",
        "auth/none/role/web": "there is no auth method",
        "auth/apps/role": "does not keep its roles at that path",
        "secret/web": "a role can only be restored under auth/",
    }.items():
        done = site.restore("auth/apps/role/web", "--into", into)
        assert (done.code != 0, why in done.err) == (True, True), done.err


@pytest.mark.parametrize("site", [OPENBAO], indirect=True)
def test_api_restore_into_another_approle_overwrites_it_and_reports_the_omitted_role_id(site):
    """Two roles cannot have the same role ID. Both are in a namespace, and the original is left alone."""
    site.call_api("PUT", "sys/namespaces/roles", {})
    site.call_api("PUT", "roles/sys/auth/apps", {"type": "approle"})
    path = "roles/auth/apps/role/web"
    site.call_api("PUT", path, {"token_policies": "app"})
    before = site.read(path)
    site.back_up()
    for each in (path, f"{path}-old"):
        site.call_api("PUT", each, {"token_policies": "other"})
    plan = open_snapshot(site.snapshot, Keys(unseal_keys=site.keys)).restore(
        path, server_of(site), confirm=lambda _: True, into=f"{path}-old", server_binary=site.cluster.binary
    )
    (step,) = plan.steps
    assert (step.action, step.path) == (RestoreAction.OVERWRITE, f"{path}-old")
    assert "its role id is not restored" in step.note
    assert (site.read(f"{path}-old"), site.read(path)["token_policies"]) == (before, ["other"])
    site.call_api("DELETE", "sys/namespaces/roles")


def test_a_revoked_client_cannot_log_in_after_a_cert_auth_method_is_restored(site, tmp_path):
    """The CRLs are restored first. If the server refuses one, the trusted certificate is not written."""
    node, binary = site.cluster.leader(), ("--server-binary", str(site.cluster.binary))
    site.call_api("PUT", "sys/mounts/clients", {"type": "pki"})
    root = site.call_api(
        "PUT", "clients/root/generate/internal", {"common_name": "ca", "key_type": "ec", "ttl": "9h"}
    )
    site.call_api("PUT", "clients/roles/any", {"allow_any_name": True, "key_type": "ec", "ttl": "1h"})
    lists, logins = {}, {}
    for name in ("empty", "stolen", "good"):
        lists[name] = node.request("GET", "clients/crl/pem").body.decode()
        issued = site.call_api("PUT", "clients/issue/any", {"common_name": name})["data"]
        (tmp_path / name).write_text(f"{issued['certificate']}\n{issued['private_key']}")
        logins[name] = ssl.create_default_context(cafile=site.cluster.ca_file)
        logins[name].load_cert_chain(tmp_path / name)
        if name == "stolen":
            site.call_api("PUT", "clients/revoke", {"serial_number": issued["serial_number"]})
    site.call_api("DELETE", "sys/mounts/clients")

    def logs_in(name):
        return client.request("POST", f"{node.url}/v1/auth/staff/login", context=logins[name]).status == 200

    with HttpServer(lambda _: HttpResponse(200, lists["empty"])) as publisher:
        site.call_api("PUT", "sys/auth/staff", {"type": "cert"})
        site.call_api("PUT", "auth/staff/certs/all", {"certificate": root["data"]["certificate"]})
        bodies = {
            "empty": {"crl": lists["empty"]},
            "fetched": {"url": publisher.url},
            "old": {"crl": lists["good"]},
        }
        for name, body in bodies.items():
            site.call_api("PUT", f"auth/staff/crls/{name}", body)
        assert (logs_in("good"), logs_in("stolen")) == (True, False)
        site.back_up()
        site.call_api("DELETE", "sys/auth/staff")
        site.call_api("PUT", "sys/auth/staff", {"type": "cert"})
        site.call_api("PUT", "auth/staff/crls/old", bodies["empty"])
        site.use_token({f"auth/staff/{each}/*": ["read", "update", "list"] for each in ("certs", "crls")})

        refusal = json_response(400, {"errors": []})
        with site.proxy(lambda request, forward: refusal if "/old" in request.path else forward()) as proxy:
            refused = site.restore("auth/staff/certs/all", *binary, to=proxy.url)
        assert (refused.code, site.read("auth/staff/certs/all")) == (1, None), refused.err
        done = site.restore("auth/staff/", "-r", "-o", "json", *binary)
        actions = {
            "certs/all": "create",
            "crls/old": "create",
            "crls/empty": "unchanged",
            "crls/fetched": "unchanged",
        }
        assert (done.code, done.plan) == (
            0,
            {f"auth/staff/{name}": action for name, action in actions.items()},
        )
        assert site.read("auth/staff/crls/fetched")["cdp"]["url"] == publisher.url
        assert (logs_in("good"), logs_in("stolen")) == (True, False)


@pytest.mark.parametrize("site", [OPENBAO], indirect=True)
def test_restoring_a_jwt_method_recreates_a_cel_role_although_it_has_no_ordinary_role(site):
    site.call_api("PUT", "sys/auth/people", {"type": "jwt"})
    path, program = (
        "auth/people/cel/role/web",
        {"variables": [{"name": "a", "expression": "1"}], "expression": "false"},
    )
    site.call_api("PUT", path, {"cel_program": program, "bound_audiences": "web", "clock_skew_leeway": 0})
    before = site.read(path)
    site.back_up()
    site.call_api("DELETE", path)
    site.use_token({"auth/people/role/*": ["list"], "auth/people/cel/role/*": ["read", "update", "list"]})
    done = site.restore("auth/people/", "-r", "-o", "json", "--server-binary", str(site.cluster.binary))
    assert (done.code, done.plan, site.read(path)) == (0, {path: "create"}, before), done.err
