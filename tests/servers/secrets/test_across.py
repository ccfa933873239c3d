"""Restoring one product's backup into the other, with fields and tuning that only one of them supports."""

import json

import pytest
from tests.harness.openbao.logins import TokenIssuer
from tests.harness.openbao.server_program import OPENBAO, VAULT
from tests.servers.secrets.accident import SecretsSite
from tests.servers.secrets.test_ssh import ROLE, signer

pytestmark = pytest.mark.servers

ISSUER = TokenIssuer()
JWT_ROLE = {"role_type": "jwt", "user_claim": "sub", "bound_audiences": "web"}


@pytest.fixture
def other(site, cluster_of, tmp_path, capfd):
    """Provide a server of the other product, into which the backups of `site` are restored."""
    (tmp_path / "other").mkdir()
    product = VAULT if site.cluster.program.is_openbao else OPENBAO
    made = SecretsSite(cluster_of(product, 1), tmp_path / "other", capfd)
    made.snapshot, made.keys = site.snapshot, site.keys
    before = {table: set(made.read(table)) for table in ("sys/auth", "sys/mounts")}
    yield made
    for table, paths in before.items():
        for path in set(made.read(table)) - paths:
            made.call_api("DELETE", f"{table}/{path}")


def migrate(site, other, path):
    """Restore a mount of `site` into `other`. Return the result, and path -> reason for each refusal."""
    done = other.restore(path, "-r", "--enable", "-o", "json", "--server-binary", str(site.cluster.binary))
    assert done.out, done.err
    return done, {step["path"]: step["note"] for step in json.loads(done.out)["refused"]}


def test_a_role_that_sets_a_field_the_other_product_lacks_is_refused(site, other):
    """`secrets restore` writes a JWT method from OpenBao into Vault, or the reverse, and exits 1.

    A second role, which leaves such fields at their defaults, is restored and can log in.
    """
    is_openbao = site.cluster.program.is_openbao
    field, value = ("token_strictly_bind_ip", True) if is_openbao else ("alias_metadata", {"team": "a"})
    site.call_api("PUT", "sys/auth/people", {"type": "jwt"})
    site.call_api("PUT", "auth/people/config", {"jwt_validation_pubkeys": [ISSUER.public_key]})
    site.call_api("PUT", "auth/people/role/plain", JWT_ROLE)
    site.call_api("PUT", "auth/people/role/strict", JWT_ROLE | {field: value})
    expected = {"auth/people/role/strict": f"does not support {field}"}
    if is_openbao:
        site.call_api("PUT", "auth/people/cel/role/own", {"cel_program": {"expression": "false"}})
        expected["auth/people/cel/role/own"] = "this server has no cel/role/"
    site.back_up()

    done, refused = migrate(site, other, "auth/people/")

    assert (done.code, refused.keys()) == (1, expected.keys()), done.err
    assert all(words in refused[path] for path, words in expected.items()), refused
    jwt = ISSUER.issue(subject="me", audience="web")
    statuses = [
        other.status("PUT", "auth/people/login", {"role": role, "jwt": jwt}) for role in ("plain", "strict")
    ]
    assert statuses == [200, 400]


def test_auth_configs_are_restored_across_products_if_unshared_fields_have_defaults(site, other):
    """The fields that only OpenBao or only Vault has are at their defaults.

    Vault stores its default `role_cache_size` even if nobody has set it. A second run changes nothing.
    """
    cluster = {"kubernetes_host": "https://127.0.0.1:9", "kubernetes_ca_cert": ISSUER.certificate}
    configs = {"cert": {"disable_binding": True, "role_cache_size": 200}, "kubernetes": cluster}
    for kind, config in configs.items():
        site.call_api("PUT", f"sys/auth/by-{kind}", {"type": kind})
        site.call_api("PUT", f"auth/by-{kind}/config", config)
    site.back_up()

    for kind in configs:
        for action in ("create", "unchanged"):
            done, _ = migrate(site, other, f"auth/by-{kind}/")
            assert (done.code, done.plan[f"auth/by-{kind}/config"]) == (0, action), done.err
    assert other.read("auth/by-cert/config")["disable_binding"]


def test_a_kv_engine_is_restored_across_products_except_for_an_unsupported_setting(site, other):
    """`secrets restore` writes from OpenBao into Vault, or the reverse.

    It exits 1 and names the setting, and a second run names it again.
    """
    tuning = {"max_lease_ttl": "1h", "trim_request_trailing_slashes": True}
    site.enable("apps", 2)
    site.call_api("PUT", "sys/mounts/apps/tune", tuning)
    site.put("db", {"v": 1}, engine="apps/")
    site.call_api("PUT", "apps/config", {"max_versions": 3, "metadata_cas_required": True})
    site.back_up()
    is_openbao = site.cluster.program.is_openbao
    path, field = (
        ("apps/config", "metadata_cas_required") if is_openbao else ("sys/mounts/apps", [*tuning][1])
    )

    done, refused = migrate(site, other, "apps/")

    assert (done.code, [*refused], field in refused[path]) == (1, [path], True), done.err
    assert other.secret("db", "apps/")[0] == {"v": 1}
    assert other.read("apps/config")["max_versions"] == 3
    assert other.read("sys/mounts/apps/tune")["max_lease_ttl"] == 3600
    again, _ = migrate(site, other, "apps/")
    assert field in again.out + again.err


def test_an_ssh_ca_restored_into_the_other_product_signs_with_the_same_key(site, other):
    """OpenBao's backup is restored into Vault, and the reverse.

    Vault gets OpenBao's default issuer. A role that uses another issuer is not written.
    """
    site.call_api("PUT", "sys/mounts/hosts", {"type": "ssh"})
    made = site.call_api("PUT", "hosts/config/ca", {"key_type": "ed25519"})["data"]
    roles, lost = {"staff": ROLE}, set()
    if site.cluster.program.is_openbao:
        site.call_api("PUT", "hosts/issuers/import/next", {"key_type": "ed25519"})
        site.call_api("PUT", "hosts/roles/next", ROLE | {"issuer_ref": "next"})
        roles["by-id"], lost = ROLE | {"issuer_ref": made["issuer_id"]}, {"hosts/roles/next"}
    for name, role in roles.items():
        site.call_api("PUT", f"hosts/roles/{name}", role)
    site.back_up()

    done, refused = migrate(site, other, "hosts/")

    held_back = {step["path"] for step in json.loads(done.out)["heldBack"]}
    assert (done.code, refused, held_back) == (bool(lost), {}, lost), done.err
    assert any("holds back 1 write" in text for text in json.loads(done.out)["warnings"]) == bool(lost)
    assert {signer(other, name) for name in roles} == {signer(site, "staff")}
    assert other.read("hosts/roles/next") is None


@pytest.mark.parametrize("site", [OPENBAO], indirect=True)
def test_a_secret_over_vaults_json_array_limit_is_refused_and_a_smaller_one_is_restored(site, other):
    """OpenBao has no such limit. Vault responds to the write with a 500."""
    site.enable("one", 1)
    site.call_api("PUT", "one/long", {"list": [1] * 20_000})
    site.call_api("PUT", "one/short", {"list": [1]})
    site.back_up()

    done, refused = migrate(site, other, "one/")

    assert (done.code, [*refused], other.read("one/short")) == (1, ["one/long"], {"list": [1]}), done.err
    assert "max_json_array_element_count" in refused["one/long"]
