"""`--enable` on real servers: engines, auth methods and namespaces are recreated, and work again."""

import json

import pytest
from tests.harness.http_server import json_response
from tests.harness.openbao.logins import TokenIssuer
from tests.harness.openbao.server_program import OPENBAO
from tests.harness.process import wait_until

pytestmark = pytest.mark.servers

WHOLE = ("-r", "--enable", "-o", "json")
TUNING = {
    "description": "for the apps",
    "default_lease_ttl": "1h",
    "max_lease_ttl": "90m",
    "listing_visibility": "unauth",
    "audit_non_hmac_request_keys": ["a"],
    "passthrough_request_headers": ["X-A"],
}


def entry(site, table, path):
    """Return a mount's table entry, without the UUID and accessor that the server generates."""
    return {name: value for name, value in site.read(table)[path].items() if name not in ("uuid", "accessor")}


def left_out(answer):
    """Return the paths that a plan leaves out."""
    return {path for path, action in answer.plan.items() if action == "left out"}


def delete_namespace(site, path):
    """Delete a namespace, and wait until the server has finished deleting it in the background."""
    wait_until("the deletion", lambda: site.status("DELETE", path) and site.read(path) is None, seconds=60)


def test_enable_recreates_a_deleted_kv_engine_with_its_tuning_config_and_secrets(site):
    """After a failure halfway, the same command resumes.

    Restoring a single secret also recreates the engine, but keeps a config that has changed on the server.
    For the token auth method, and for a path that now has another type of engine, stderr names the type.
    """
    site.enable("apps", 2)
    site.call_api("PUT", "sys/mounts/apps/tune", TUNING)
    site.call_api(
        "PUT", "apps/config", {"max_versions": 3, "cas_required": True, "delete_version_after": "800h"}
    )
    for name in ("config", "db"):
        site.put(name, {"password": name}, engine="apps/")
    before = entry(site, "sys/mounts", "apps/"), site.read("apps/config")
    site.back_up()
    site.call_api("DELETE", "sys/mounts/apps")

    dry = site.restore("apps/", *WHOLE, "--dry-run")
    assert "is deleted 2880000 s after the write" in dry.notes["apps/db"]
    assert "apps/" not in site.read("sys/mounts")
    refusal = json_response(400, {"errors": []})
    with site.proxy(
        lambda request, forward: refusal if request.path == "/v1/apps/config" else forward()
    ) as proxy:
        assert site.restore("apps/", *WHOLE, to=proxy.url).code == 1
    assert site.secret("db", "apps/") is None
    done = site.restore("apps/", *WHOLE)
    assert (done.code, json.loads(done.out)["written"]) == (0, 3), done.err
    assert (entry(site, "sys/mounts", "apps/"), site.read("apps/config")) == before
    assert [site.secret(name, "apps/")[0] for name in ("config", "db")] == [
        {"password": "config"},
        {"password": "db"},
    ]

    site.call_api("DELETE", "sys/mounts/apps")
    assert site.restore("apps/db", "--enable").code == 0
    assert (site.call_api("LIST", "apps/metadata/")["data"]["keys"], site.read("apps/config")) == (
        ["db"],
        before[1],
    )
    site.call_api("PUT", "apps/config", {"max_versions": 7})
    site.put("db", {"password": "wrong"}, engine="apps/")
    one = site.restore("apps/db", "--enable", "-o", "json")
    assert one.plan == {"apps/config": "changed", "apps/db": "overwrite"}
    assert (one.code, site.read("apps/config")["max_versions"]) == (0, 7)
    assert "the auth method is of type token" in site.restore("auth/token/", *WHOLE).err
    site.call_api("DELETE", "sys/mounts/apps")
    site.call_api("PUT", "sys/mounts/apps", {"type": "transit"})
    assert "a mount of type transit at this path" in site.restore("apps/", *WHOLE).err


def test_enable_recreates_deleted_auth_methods_with_their_tuning_and_config(site):
    """One config has a `token_reviewer_jwt`, which `secrets restore` does not print.

    userpass is enabled too, but its users cannot be restored, so that command exits 1.
    """
    issuer = TokenIssuer()
    cluster = {"kubernetes_host": "https://127.0.0.1:9", "kubernetes_ca_cert": issuer.certificate}
    configs = {
        "jwt": {"jwt_validation_pubkeys": [issuer.public_key], "default_role": "web"},
        "kubernetes": cluster | {"token_reviewer_jwt": "e30.e30.c2VjcmV0", "disable_local_ca_jwt": True},
        "cert": {"disable_binding": True},
        "userpass": None,
    }
    for kind, config in configs.items():
        site.call_api("PUT", f"sys/auth/by-{kind}", {"type": kind})
        site.call_api("PUT", f"sys/auth/by-{kind}/tune", TUNING | {"token_type": "batch"})
        if config:
            site.call_api("PUT", f"auth/by-{kind}/config", config)
    lockout = {"lockout_threshold": "2", "lockout_duration": "1h"}
    site.call_api("PUT", "sys/auth/by-userpass/tune", {"user_lockout_config": lockout})
    site.call_api("PUT", "auth/by-userpass/users/ada", {"password": "hunter2"})
    site.call_api(
        "PUT", "auth/by-jwt/role/web", {"role_type": "jwt", "user_claim": "sub", "bound_audiences": "web"}
    )

    def state():
        tuned = [site.read(f"sys/auth/by-{kind}/tune") for kind in configs]
        return tuned, [site.read(f"auth/by-{kind}/config") for kind, config in configs.items() if config]

    def logs_in(audience):
        return (
            site.status("PUT", "auth/by-jwt/login", {"jwt": issuer.issue(subject="me", audience=audience)})
            == 200
        )

    before = state()
    site.back_up()
    for kind in configs:
        site.call_api("DELETE", f"sys/auth/by-{kind}")
    assert "--enable" in site.restore("auth/by-jwt/", "-r").err
    site.use_token(
        {
            "sys/auth": ["read"],
            "sys/auth/*": ["read", "update", "sudo"],
            "auth/by-*": ["create", "read", "update", "list"],
        }
    )
    for kind in configs:
        done = site.restore(f"auth/by-{kind}/", *WHOLE, "--server-binary", str(site.cluster.binary))
        assert done.code == (kind == "userpass"), done.err
        assert "new accessor" in done.notes[f"sys/auth/by-{kind}"]
        assert "c2VjcmV0" not in done.out + done.err
    assert (done.plan["auth/by-userpass/"], json.loads(done.out)["refused"]) == ("left out", [])
    assert state() == before
    assert (logs_in("web"), logs_in("other")) == (True, False)


@pytest.mark.parametrize(
    ("path", "call", "kind", "item", "body"),
    [
        ("auth/people/", "sys/auth/people", "userpass", "users/ada", {"password": "hunter2"}),
        ("codes/", "sys/mounts/codes", "totp", "keys/a", {"key": "GEZDGNBVGY3TQOJQ"}),
    ],
)
def test_a_mount_with_unrestorable_items_fails_the_restore_only_while_they_are_missing(
    site, path, call, kind, item, body
):
    """The items are userpass users and TOTP keys.

    Once they have been recreated by hand, `secrets restore` exits 0 and shows the mount as "not compared".
    """

    def outcome():
        answer = site.restore(path, *WHOLE)
        return answer.code, answer.plan[path]

    site.call_api("PUT", call, {"type": kind})
    site.call_api("PUT", path + item, body)
    site.back_up()
    assert outcome() == (0, "not compared")
    for lost in (path + item, call):
        site.call_api("DELETE", lost)
        assert outcome() == (1, "left out")
        site.call_api("PUT", path + item, body)
        assert outcome() == (0, "not compared")


@pytest.mark.parametrize(
    ("path", "call", "kind"), [("ca/", "sys/mounts/ca", "pki"), ("auth/apps/", "sys/auth/apps", "approle")]
)
def test_the_plan_warns_if_a_manually_enabled_mount_lacks_the_backups_max_lease_ttl(site, path, call, kind):
    """The warning matters because restored roles could otherwise issue 32-day credentials unnoticed."""
    site.call_api("PUT", call, {"type": kind, "config": {"max_lease_ttl": "1h"}})
    site.back_up()
    assert "max_lease_ttl" not in site.restore(path, *WHOLE).err
    site.call_api("DELETE", call)
    assert "max_lease_ttl" not in site.restore(path, *WHOLE, "--dry-run").err
    site.call_api("PUT", call, {"type": kind})
    done = site.restore(path, *WHOLE, "--dry-run")
    assert f"{path} lacks the backup's tuning max_lease_ttl=3600s" in done.err
    assert "default_lease_ttl" not in done.err


@pytest.mark.parametrize("site", [OPENBAO], indirect=True)
def test_enable_recreates_a_deleted_namespace_with_its_mounts_policy_and_children(site):
    """The namespace's default policy is restored too, although it allows less than a new one would.

    Its group is left out, which fails the restore after the writes.
    """
    rules = 'path "kv/data/db" { capabilities = ["read"] }'
    site.call_api("PUT", "sys/namespaces/shop", {"custom_metadata": {"owner": "ada"}})
    site.call_api("PUT", "shop/sys/namespaces/eu", {})
    site.call_api("PUT", "shop/sys/policies/acl/default", {"policy": rules})
    site.enable("kv", 2, "shop/")
    site.enable("empty", 1, "shop/eu/")
    site.put("db", {"password": "old"}, engine="shop/kv/")
    site.call_api("PUT", "shop/eu/sys/mounts/cards", {"type": "transit"})
    ciphertext = site.call_api("PUT", "shop/eu/cards/encrypt/a", {"plaintext": "YQ=="})["data"]["ciphertext"]
    site.call_api("PUT", "shop/sys/auth/apps", {"type": "approle"})
    site.call_api(
        "PUT",
        "shop/auth/apps/role/web",
        {"role_id": "web", "bind_secret_id": False, "token_bound_cidrs": "127.0.0.1"},
    )
    site.call_api("PUT", "shop/identity/group", {"name": "staff"})
    site.back_up()

    delete_namespace(site, "shop/sys/namespaces/eu")
    binary = ("--server-binary", str(site.cluster.binary))
    assert "--enable" in site.restore("shop/eu/cards/keys/a").err
    assert "--enable" in site.restore("shop/eu", "-r").err
    assert site.restore("shop/eu/cards/keys/a", "--enable").code == 0
    partly = site.restore("/", "--namespace", "shop/eu", "-r", "-o", "json")
    assert (partly.code, partly.plan["shop/eu/empty/"]) == (1, "left out"), partly.err
    delete_namespace(site, "shop/sys/namespaces/eu")
    delete_namespace(site, "sys/namespaces/shop")

    done = site.restore("shop/", *WHOLE, *binary)
    assert (done.code, left_out(done)) == (1, {"shop/identity/group/name/staff"}), done.err
    assert site.read("sys/namespaces/shop")["custom_metadata"] == {"owner": "ada"}
    assert site.read("shop/sys/policies/acl/default")["policy"] == rules
    assert "empty/" in site.read("shop/eu/sys/mounts")
    assert (
        site.call_api("PUT", "shop/eu/cards/decrypt/a", {"ciphertext": ciphertext})["data"]["plaintext"]
        == "YQ=="
    )
    token = site.call_api("PUT", "shop/auth/apps/login", {"role_id": "web"})["auth"]["client_token"]
    assert site.cluster.leader().call_api("GET", "shop/kv/data/db", token=token)["data"]["data"] == {
        "password": "old"
    }
    again = site.restore("shop/eu/", *WHOLE)
    assert (again.code, set(again.plan.values())) == (0, {"unchanged"}), again.err
    delete_namespace(site, "shop/sys/namespaces/eu")
    delete_namespace(site, "sys/namespaces/shop")


@pytest.mark.parametrize("site", [OPENBAO], indirect=True)
def test_restoring_a_recreated_namespace_fails_until_its_unrestorable_objects_are_back(site):
    """The parent was never deleted, so its deleted group is no loss. Nor is an entity that a login made."""
    objects = {
        f"club/eu/{path}"
        for path in (
            "identity/group/name/Admins",
            "identity/entity/name/ada",
            "identity/oidc/client/wiki",
            "auth/token/roles/ci",
        )
    }
    for path in ("sys/namespaces/club", "club/sys/namespaces/eu", "club/identity/group/name/old", *objects):
        site.call_api("PUT", path, {})
    site.call_api("PUT", "club/eu/identity/entity", {})
    site.call_api("PUT", "club/eu/sys/policies/acl/default", {"policy": "# nothing"})
    site.back_up()
    site.call_api("DELETE", "club/identity/group/name/old")
    delete_namespace(site, "club/sys/namespaces/eu")
    rights = {
        "sys/namespaces/*": ["read"],
        "club/sys/namespaces/*": ["read", "update"],
        "club/sys/*": ["read", "update", "list"],
        "club/eu/sys/*": ["read", "update", "list"],
    }
    site.use_token(rights)

    def refuse_policies(request, forward):
        return json_response(400, {"errors": ["no"]}) if "/policies/" in request.path else forward()

    with site.proxy(refuse_policies) as proxy:
        first = site.restore("club/", *WHOLE, to=proxy.url)
    assert (first.code, left_out(first)) == (1, objects), first.err
    unlisted = site.restore("club/", *WHOLE)
    assert (unlisted.code, left_out(unlisted)) == (1, objects), unlisted.err
    assert site.read("club/eu/sys/policies/acl/default")["policy"] == "# nothing"

    site.use_token(rights | {path.rpartition("/")[0]: ["list"] for path in objects})
    for path in sorted(objects):
        again = site.restore("club/eu/", "-r", "-o", "json")
        assert (again.code, min(left_out(again))) == (1, path), again.err
        site.call_api("PUT", path.lower(), {})
    site.call_api("PUT", "club/eu/sys/policies/acl/default", {"policy": "# theirs"})
    done = site.restore("club/", *WHOLE)
    assert (done.code, done.plan["club/eu/sys/policies/acl/default"]) == (0, "changed"), done.err
    delete_namespace(site, "club/sys/namespaces/eu")
    delete_namespace(site, "sys/namespaces/club")


@pytest.mark.parametrize("site", [OPENBAO], indirect=True)
def test_enable_refuses_to_recreate_a_namespace_that_had_its_own_seal(site, tmp_path):
    """Without its seal, the namespace would be open to anyone who unseals the cluster."""
    seal = {"seal": 'seal "shamir" {\n shares = 1\n threshold = 1\n}'}
    shares = site.call_api("PUT", "sys/namespaces/bank", seal)["data"]["key_shares"]
    key = (shares if isinstance(shares, list) else next(iter(shares.values())))[0]
    (tmp_path / "bank").write_text(key)
    site.status("PUT", "sys/namespaces/bank/unseal", {"key": key})
    site.enable("kv", 1, "bank/")
    site.back_up()
    delete_namespace(site, "sys/namespaces/bank")
    assert "pass --namespace-keys bank=FILE" in site.restore("bank/", *WHOLE).err
    refused = site.restore("bank/", *WHOLE, "--namespace-keys", f"bank={tmp_path}/bank")
    assert (refused.code, "had its own seal" in refused.err) == (1, True), refused.err
    assert site.read("sys/namespaces/bank") is None
