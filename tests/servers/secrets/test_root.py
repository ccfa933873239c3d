"""`secrets restore /`: the whole root namespace, on servers that no other test has written to."""

import json

import pytest
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.server_program import OPENBAO, VAULT, program
from tests.harness.process import wait_until
from tests.servers.secrets.accident import SecretsSite

pytestmark = pytest.mark.servers

WHOLE = ("/", "-r", "--enable", "-o", "json")
ADMIN = 'path "*" { capabilities = ["create", "read", "update", "list", "sudo"] }'
APP = 'path "kv/data/db" { capabilities = ["read"] }\npath "cards/decrypt/a" { capabilities = ["update"] }'
PIN = 'length = 4\nrule "charset" { charset = "7" }'
ROLE = {"role_id": "web", "bind_secret_id": False, "token_bound_cidrs": "127.0.0.1", "token_policies": "app"}


@pytest.fixture
def new_site(tmp_path, authority, capfd, request):
    """Return a function that starts a new server of the given product."""

    def start(name):
        cluster = RaftCluster(tmp_path / name.split()[0], program(name), authority=authority)
        request.addfinalizer(cluster.stop)
        cluster.start()
        return SecretsSite(cluster, cluster.folder, capfd)

    return start


def deploy(site, namespace=""):
    """Create an application's mounts, policy and role, and return a ciphertext of its transit key."""
    site.enable("kv", 2, namespace)
    site.put("db", {"password": f"of {namespace}"}, engine=f"{namespace}kv/")
    site.put("other", {"password": "not for the application"}, engine=f"{namespace}kv/")
    site.call_api("PUT", f"{namespace}sys/mounts/cards", {"type": "transit"})
    site.call_api("PUT", f"{namespace}sys/policies/acl/app", {"policy": APP})
    site.call_api("PUT", f"{namespace}sys/auth/apps", {"type": "approle"})
    site.call_api("PUT", f"{namespace}auth/apps/role/web", ROLE)
    return site.call_api("PUT", f"{namespace}cards/encrypt/a", {"plaintext": "YQ=="})["data"]["ciphertext"]


def destroy(site):
    """Remove what `deploy` created in the root namespace, and the `secret/` engine."""
    for path in ("auth/apps", "policies/acl/app", "mounts/kv", "mounts/cards", "mounts/secret"):
        site.call_api("DELETE", f"sys/{path}")


def assert_application_works(site, ciphertext, namespace=""):
    """Assert that the application logs in, reads and decrypts, and is denied another secret."""
    node = site.cluster.leader()
    token = node.call_api("PUT", f"{namespace}auth/apps/login", {"role_id": "web"})["auth"]["client_token"]
    secret = node.call_api("GET", f"{namespace}kv/data/db", token=token)["data"]["data"]
    plain = node.call_api("PUT", f"{namespace}cards/decrypt/a", {"ciphertext": ciphertext}, token=token)[
        "data"
    ]
    assert (secret, plain["plaintext"]) == ({"password": f"of {namespace}"}, "YQ==")
    assert node.request("GET", f"{namespace}kv/data/other", token=token).status == 403


def test_restoring_the_root_of_a_wiped_vault_brings_back_a_working_application(new_site):
    """The administrator's policy is newer than the backup, and the plan lists it as "changed".

    A dry run with --overwrite warns that the token's own policy would be replaced. One warning lists what
    cannot be restored.
    """
    site = new_site(VAULT)
    binary = ("--server-binary", str(site.cluster.binary))
    assert "not restored" not in site.restore(*WHOLE).err
    ciphertext = deploy(site)
    site.cluster.policy("admin", 'path "kv/*" { capabilities = ["read"] }')
    site.call_api("PUT", "auth/token/roles/ci", {"allowed_policies": "app"})
    site.call_api("PUT", "sys/auth/token/tune", {"max_lease_ttl": "8h"})
    site.call_api("PUT", "sys/audit/file", {"type": "file", "options": {"file_path": "discard"}})
    site.call_api("PUT", "sys/policies/password/pin", {"policy": PIN})
    site.call_api(
        "PUT", "sys/quotas/rate-limit/kv", {"path": "kv", "rate": 900}
    )  # quotas are restored, so no warning names this
    site.back_up()
    destroy(site)
    site.call_api("DELETE", "sys/policies/password/pin")
    site.cluster.policy("admin", ADMIN)
    site.cluster.policy("default", site.read("sys/policies/acl/default")["policy"] + "\n# newer")
    site.call_api("PUT", "sys/auth/rescue", {"type": "userpass"})
    site.call_api("PUT", "auth/rescue/users/ada", {"password": "hunter2", "token_policies": "admin"})
    login = site.call_api("PUT", "auth/rescue/login/ada", {"password": "hunter2"})
    site.token.write_text(login["auth"]["client_token"])

    assert "restore /: the path is a namespace" in site.restore("/").err
    assert "nothing is mounted at this path" in site.restore("", "-r", "--enable").err
    assert site.restore("/", "-r", "--dry-run", "-o", "json").plan["kv/"] == "left out"
    risky = site.restore(*WHOLE, *binary, "--overwrite", "--dry-run")
    assert "this restore's token has the policy sys/policies/acl/admin" in risky.err
    assert "the policy sys/policies/acl/app" not in risky.err
    done = site.restore(*WHOLE, *binary)

    assert done.code == 0, done.err
    assert_application_works(site, ciphertext)
    assert site.read("sys/policies/password/pin/generate") == {"password": "7777"}
    assert {path: action for path, action in done.plan.items() if action != "create"} == {
        "sys/policies/acl/admin": "changed",
        "sys/policies/acl/default": "changed",
        "sys/policies/acl/default-ceiling": "unchanged",
    }
    assert "logins get this policy" in done.notes["sys/policies/acl/default"]
    [warning] = (text for text in json.loads(done.out)["warnings"] if "not restored in" in text)
    assert "root namespace: the audit devices; the token roles; the tuning of auth/token/." in warning
    assert "this restore's token" not in done.err


def test_restoring_the_root_of_openbao_brings_back_the_applications_in_its_namespaces(new_site):
    """One namespace was deleted, and one only lost a mount.

    Restored into Vault, the same backup brings back the root namespace's application, and leaves out the
    namespaces.
    """
    site = new_site(OPENBAO)
    binary = ("--server-binary", str(site.cluster.binary))
    assert "not restored" not in site.restore(*WHOLE).err
    for path in ("sys/namespaces/shop", "shop/sys/namespaces/eu"):
        site.call_api("PUT", path, {})
    ciphertexts = {namespace: deploy(site, namespace) for namespace in ("", "shop/", "shop/eu/")}
    site.back_up()
    destroy(site)
    site.call_api("DELETE", "shop/sys/mounts/cards")
    child = "shop/sys/namespaces/eu"
    wait_until("the deletion", lambda: site.status("DELETE", child) and site.read(child) is None, seconds=60)

    done = site.restore(*WHOLE, *binary)

    assert done.code == 0, done.err
    for namespace, ciphertext in ciphertexts.items():
        assert_application_works(site, ciphertext, namespace)
    site.call_api("PUT", "shop/sys/policies/acl/app", {"policy": ADMIN})
    admin = site.call_api("PUT", "shop/auth/token/create", {"policies": "app"})["auth"]["client_token"]
    site.token.write_text(admin)
    risky = site.restore("shop/sys/policies/acl/app")
    assert "this restore's token has the policy shop/sys/policies/acl/app" in risky.out + risky.err

    vault = new_site(VAULT)
    vault.snapshot, vault.keys = site.snapshot, site.keys
    moved = vault.restore(*WHOLE, *binary)
    assert (moved.code, moved.plan["shop/"]) == (1, "left out"), moved.err
    assert "this server does not support namespaces" in moved.notes["shop/"]
    assert_application_works(vault, ciphertexts[""])
