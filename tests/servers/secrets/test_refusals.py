"""Writes that a server refuses or drops: each one is reported, and the rest is restored."""

import json

import pytest
from tests.harness.http_server import HANG_UP, HttpResponse
from tests.harness.openbao.server_program import VAULT
from tests.servers.secrets.accident import SETTINGS
from tests.servers.secrets.authority import WEB, WHOLE, certificate_of, issue, listed, put, restore, root

pytestmark = pytest.mark.servers

JSON = ("-o", "json")


def refusals(answer):
    """Return path -> reason, for each refused write."""
    return {step["path"]: step["note"] for step in json.loads(answer.out)["refused"]}


def test_a_write_that_is_acknowledged_but_not_stored_fails_the_restore(site):
    """A proxy responds with 204 without forwarding the write, which only reading it back can reveal."""
    site.enable("two", 2)
    site.enable("one", 1)
    site.put("value", {"v": 1})
    site.put("limits", {"v": 1}, SETTINGS)
    site.call_api("PUT", "one/plain", {"v": 1})
    site.cluster.policy("dropped", "# dropped")
    site.call_api("PUT", "sys/mounts/hosts", {"type": "ssh"})
    site.call_api("PUT", "hosts/config/ca", {"key_type": "ed25519"})
    site.call_api("PUT", "sys/mounts/empty", {"type": "kv"})
    site.back_up()
    site.lose("value", "limits")
    for path in ("one/plain", "sys/policies/acl/dropped", "hosts/config/ca", "sys/mounts/empty"):
        site.call_api("DELETE", path)

    def drop(request, forward):
        return forward() if request.path.endswith("/data/limits") else HttpResponse(204, b"")

    with site.proxy(drop) as proxy:
        for arguments in (
            ("two/value",),
            ("two/limits",),
            ("one/plain",),
            ("sys/policies/acl/dropped",),
            ("hosts/config/ca",),
            ("empty/", "-r", "--enable"),
        ):
            done = site.restore(*arguments, to=proxy.url)
            words = "stored it with different cas_required" if "two/limits" in arguments else "it is missing"
            assert (done.code, words in done.err) == (1, True), done.err


def test_the_restore_succeeds_if_the_response_to_enabling_a_mount_is_lost(site):
    """Reading the mount back shows that the server has enabled it."""
    site.enable("one", 1)
    site.call_api("PUT", "one/a", {"v": 1})
    site.back_up()
    site.call_api("DELETE", "sys/mounts/one")

    def cut(request, forward):
        answer = forward()
        return HANG_UP if "/sys/mounts/" in request.path else answer

    with site.proxy(cut) as proxy:
        done = site.restore("one/", "-r", "--enable", to=proxy.url)

    assert (done.code, site.read("one/a")) == (0, {"v": 1}), done.err


def test_a_secret_with_a_denied_parameter_is_refused_and_the_others_are_restored(site):
    """The permission check before the restore cannot see `denied_parameters`."""
    site.enable("one", 1)
    names = [f"s{number:02}" for number in range(40)]
    for name in names:
        site.call_api("PUT", f"one/{name}", {"admin" if name == "s00" else "v": 1})
    site.back_up()
    site.call_api("DELETE", "sys/mounts/one")
    site.enable("one", 1)
    site.use_token({})
    rules = {"capabilities": ["create", "read", "list"], "denied_parameters": {"admin": []}}
    site.cluster.policy("roles", json.dumps({"path": {"one/*": rules}}))

    done = site.restore("one/", "-r", *JSON)

    assert (done.code, [*refusals(done)]) == (1, ["one/s00"]), done.err
    assert site.call_api("LIST", "one/")["data"]["keys"] == names[1:]


def test_a_refused_policy_holds_back_only_the_roles_that_could_grant_it(secrets_site):
    """If the server refuses a policy, `secrets restore` does not write those auth roles.

    A role can grant a policy through its own policy list, a CEL program, or a group.
    """
    site, logins = secrets_site, {"bind_secret_id": False, "token_bound_cidrs": "127.0.0.1"}
    site.call_api("PUT", "sys/namespaces/refusing", {})
    site.call_api("PUT", "refusing/sys/auth/apps", {"type": "approle"})
    site.call_api("PUT", "refusing/sys/auth/sso", {"type": "jwt"})
    site.call_api("PUT", "refusing/auth/sso/cel/role/any", {"cel_program": {"expression": "false"}})
    for name in ("web", "batch", "staff"):
        site.call_api("PUT", f"refusing/sys/policies/acl/{name}", {"policy": f"# {name}"})
    for name in ("web", "batch"):
        site.call_api(
            "PUT", f"refusing/auth/apps/role/{name}", logins | {"role_id": name, "token_policies": name}
        )
    site.call_api("PUT", "refusing/identity/group", {"name": "staff", "policies": "staff"})
    site.back_up()
    roles = ["auth/apps/role/batch", "auth/apps/role/web", "auth/sso/cel/role/any"]
    whole = ("refusing/", "-r", "--server-binary", str(site.cluster.binary), *JSON)

    for policy, held_back in (("staff", roles), ("batch", roles[::2])):
        path = f"refusing/sys/policies/acl/{policy}"
        for lost in (path, *(f"refusing/{role}" for role in roles)):
            site.call_api("DELETE", lost)

        def refuse(request, forward, path=path):
            return HttpResponse(400, b'{"errors":["no"]}') if request.path.endswith(path) else forward()

        with site.proxy(refuse) as proxy:
            done = site.restore(*whole, to=proxy.url)

        assert (done.code, [*refusals(done)]) == (1, [path]), done.err
        assert [role for role in roles if site.read(f"refusing/{role}") is None] == held_back
    assert site.call_api("PUT", "refusing/auth/apps/login", {"role_id": "web"})["auth"]["client_token"]
    site.call_api("DELETE", "sys/namespaces/refusing")


@pytest.mark.parametrize("site", [VAULT], indirect=True)
def test_exceeding_vaults_max_crl_entries_fails_the_restore_until_the_limit_is_lifted(site):
    """Vault responds with a 500, although it has stored each revocation."""
    site.call_api("PUT", "sys/mounts/ca", {"type": "pki"})
    root(site, "main")
    put(site, "roles/web", WEB)
    authority, revoked = certificate_of(site, "main"), [issue(site, "web", revoked=True) for _ in range(3)]
    put(site, "config/crl", {"max_crl_entries": 2})
    site.back_up()
    site.call_api("DELETE", "sys/mounts/ca")

    done = restore(site, *WHOLE, "--enable")

    assert (done.code, [*refusals(done)]) == (1, ["ca/crl"]), done.err
    assert "max_crl_entries" in refusals(done)["ca/crl"]
    assert not site.read("ca/config/crl")["auto_rebuild"]
    put(site, "config/crl", {"max_crl_entries": -1})
    assert restore(site, *WHOLE).code == 0
    assert listed(site, "main", authority) == {certificate.serial_number for certificate in revoked}
