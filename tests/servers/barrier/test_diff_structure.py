"""`secrets diff` for data other than secrets: it reports every loss, and ignores the traces of normal use."""

import json
from pathlib import Path

import pytest
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.server_program import OPENBAO, VAULT, program
from tests.servers.secrets.accident import SecretsSite

from bao_backup.api import Keys, open_snapshot
from bao_backup.cli.main import main

pytestmark = pytest.mark.servers

ENGINES = ("pki", "transit", "ssh", "totp")
METHODS = ("userpass", "approle")
PASSWORD = {"password": "correct horse"}
#: The path of a setting -> its content, and the area under which the diff reports it.
SETTINGS = {
    "auth/token/roles/used": ({"orphan": True}, "auth/token/roles/"),
    "identity/group/name/used": ({"policies": "ops"}, "identity/group/"),
    "identity/oidc/key/used": ({"algorithm": "ES256"}, "identity/oidc/"),
    "sys/quotas/rate-limit/used": ({"rate": 10_000}, "sys/quotas/"),
    "sys/policies/password/used": (
        {"policy": 'length = 24\nrule "charset" { charset = "abcdefgh" }'},
        "sys/policies/password/",
    ),
    "used-totp/keys/k": ({"generate": True, "issuer": "i", "account_name": "a"}, "used-totp/"),
    "auth/used-userpass/users/eve": (PASSWORD, "auth/used-userpass/users/"),
}


class Server(SecretsSite):
    """A server that can save and diff its own snapshots."""

    def save(self, name: str) -> Path:
        self.snapshot = self.snapshot.with_name(name)
        self.back_up()
        return self.snapshot

    def diff(self, old: Path, new: Path, *arguments: str) -> str:
        self._capfd.readouterr()
        assert main(["secrets", "diff", str(old), str(new), *arguments, "--unseal-keys", str(self.keys)]) == 0
        out, err = self._capfd.readouterr()
        assert "warning" not in err
        return out

    def changes(self, old: Path, new: Path, *arguments: str) -> dict[str, tuple[str, str]]:
        rows = json.loads(self.diff(old, new, *arguments, "-o", "json"))
        return {row["namespace"] + row["path"]: (row["change"], row["kind"]) for row in rows}


@pytest.fixture(params=[OPENBAO, VAULT])
def server(request, cluster_of, tmp_path, capfd):
    """Provide a shared server of each product, with the mounts and settings above."""
    server = Server(cluster_of(request.param, 1), tmp_path, capfd)
    server.product = request.param
    mounts = [(f"sys/mounts/used-{kind}", kind) for kind in ENGINES]
    mounts += [(f"sys/auth/used-{kind}", kind) for kind in METHODS]
    for path, kind in mounts:
        server.call_api("PUT", path, {"type": kind})
    for path, (content, _) in SETTINGS.items():
        server.call_api("PUT", path, content)
    server.call_api("PUT", "auth/used-userpass/users/bob", PASSWORD)
    yield server
    for path in (*SETTINGS, *dict(mounts), "sys/auth/used-local"):
        server.status("DELETE", path)


def test_diff_ignores_normal_use_but_reports_a_deleted_entity_alias(server):
    """Normal use writes records too.

    Logins create entities and tokens, engines issue credentials and rebuild CRLs, and a rotated key encrypts
    the later writes.
    """
    server.call_api(
        "PUT", "used-pki/root/generate/internal", {"common_name": "ca", "key_type": "ec", "ttl": "9h"}
    )
    server.call_api("PUT", "used-pki/roles/r", {"allow_any_name": True, "key_type": "ec", "ttl": "1h"})
    server.call_api("PUT", "used-transit/keys/k", {})
    server.call_api(
        "PUT", "used-ssh/roles/r", {"key_type": "otp", "default_user": "u", "cidr_list": "127.0.0.0/8"}
    )
    server.call_api("PUT", "auth/used-approle/role/r", {"secret_id_num_uses": 5})
    login = {"role_id": server.read("auth/used-approle/role/r/role-id")["role_id"]}

    def log_in(origin):
        body = {"metadata": json.dumps({"origin": origin})}  # it ends up in the alias
        secret_id = server.call_api("PUT", "auth/used-approle/role/r/secret-id", body)["data"]["secret_id"]
        server.call_api("PUT", "auth/used-approle/login", login | {"secret_id": secret_id})

    log_in("before")
    server.call_api("PUT", "sys/auth/used-local", {"type": "userpass", "local": True})
    server.call_api("PUT", "auth/used-local/users/bob", PASSWORD)
    old = server.save("old.snap")
    server.call_api("PUT", "sys/rotate")
    local = server.call_api("PUT", "auth/used-local/login/bob", PASSWORD)["auth"]["entity_id"]
    log_in("after")
    server.call_api("PUT", "auth/used-userpass/login/bob", PASSWORD)
    server.call_api("PUT", "auth/token/create/used", {"policies": ["default"]})
    server.call_api("PUT", "cubbyhole/used", {"a": 1})
    server.call_api("PUT", "used-pki/issue/r", {"common_name": "leaf"})
    server.call_api("GET", "used-pki/crl/rotate")
    server.call_api("PUT", "used-transit/encrypt/k", {"plaintext": "YQ=="})
    server.call_api("PUT", "used-ssh/creds/r", {"ip": "127.0.0.1"})
    server.call_api("PUT", "identity/oidc/key/used/rotate")
    server.call_api("PUT", "auth/token/roles/used", SETTINGS["auth/token/roles/used"][0])
    new = server.save("new.snap")
    assert server.changes(old, new) == {}

    [alias] = server.read(f"identity/entity/id/{local}")["aliases"]
    server.call_api("DELETE", f"identity/entity-alias/id/{alias['id']}")
    lost = server.changes(new, server.save("later.snap"))
    assert lost == {"identity/entity-alias/": ("changed", "area")}


def test_diff_reports_only_the_addition_when_vault_gets_its_first_auth_method(tmp_path, authority, capfd):
    """Vault stores its default token type only at that moment, so a shared server cannot show this."""
    with RaftCluster(tmp_path / "new", program(VAULT), authority=authority) as cluster:
        server = Server(cluster, tmp_path, capfd)
        old = server.save("old.snap")
        server.call_api("PUT", "sys/auth/first", {"type": "userpass"})
        assert server.changes(old, server.save("new.snap")) == {"auth/first/": ("added", "auth method")}


def test_diff_reports_deleted_settings_mounts_and_identities_in_table_json_and_api(server):
    """A path argument limits the diff to the area that contains the path."""
    entity = server.call_api("PUT", "auth/used-userpass/login/bob", PASSWORD)["auth"]["entity_id"]
    method = server.call_api("PUT", "identity/mfa/method/totp", {"issuer": "used"})["data"]["method_id"]
    if server.product == VAULT:  # OpenBao accepts audit devices only in its configuration
        server.call_api("PUT", "sys/audit/used", {"type": "file", "options": {"file_path": "discard"}})
        extra, expected = "sys/audit/used", {"sys/audit/used/": ("removed", "audit device")}
    else:
        extra, expected = "sys/namespaces/used", {"used/": ("added", "namespace")}
        expected["used/sys/policies/acl/default"] = ("added", "item")
    old = server.save("old.snap")
    for path in (*SETTINGS, f"identity/entity/id/{entity}", f"identity/mfa/method/totp/{method}"):
        server.call_api("DELETE", path)
    server.call_api("DELETE" if server.product == VAULT else "PUT", extra)
    server.call_api("DELETE", "sys/auth/used-approle")
    server.call_api("DELETE", "sys/mounts/used-ssh")
    server.call_api("PUT", "sys/mounts/used-pki/tune", {"max_lease_ttl": "1h"})
    new = server.save("new.snap")
    server.call_api("DELETE", extra)

    areas = [area for _, area in SETTINGS.values()] + ["identity/entity/", "identity/mfa/"]
    expected |= dict.fromkeys(areas, ("changed", "area")) | {
        "auth/used-approle/": ("removed", "auth method"),
        "used-ssh/": ("removed", "engine"),
        "used-pki/": ("changed", "engine"),
    }
    assert server.changes(old, new) == expected
    table = server.diff(old, new)
    assert all(path in table for path in expected)
    assert "the users (2 before, 1 after); not compared individually" in table
    keys = Keys(unseal_keys=server.keys)
    by_api = open_snapshot(old, keys).diff(open_snapshot(new, keys))
    assert {row.path: (row.change, row.kind) for row in by_api} == expected
    for path in ("auth/used-userpass", "auth/used-userpass/users/eve"):
        assert list(server.changes(old, new, path)) == ["auth/used-userpass/users/"]
    assert server.changes(new, new, "identity/group") == {}
