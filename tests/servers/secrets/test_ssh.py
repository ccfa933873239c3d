"""Restoring SSH CAs on real servers: each restored CA signs, and its roles keep their restrictions."""

import pytest
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ed25519
from tests.harness.openbao.server_program import OPENBAO

pytestmark = pytest.mark.servers

OPENSSH = serialization.Encoding.OpenSSH, serialization.PublicFormat.OpenSSH
USER = ed25519.Ed25519PrivateKey.generate().public_key().public_bytes(*OPENSSH).decode()
ROLE = {
    "key_type": "ca",
    "allow_user_certificates": True,
    "allowed_users": "ada",
    "ttl": "1h",
    "not_before_duration": "0s",
    "default_extensions": {"permit-pty": ""},
    "allowed_user_key_lengths": {"ed25519": 0, "rsa": [3072, 4096]},
}
RIGHTS = {
    "sys/mounts": ["read"],
    "sys/mounts/hosts": ["update"],
    "hosts/config/*": ["read", "update"],
    "hosts/roles/*": ["read", "update", "list"],
    "hosts/issuers/": ["list"],
    "hosts/issuer/*": ["read"],
    "hosts/issuers/import*": ["update"],
}


def signer(site, role):
    """Sign a key with a role, and return the public key of the signing CA."""
    signed = site.call_api("PUT", f"hosts/sign/{role}", {"public_key": USER, "valid_principals": "ada"})
    certificate = serialization.load_ssh_public_identity(signed["data"]["signed_key"].strip().encode())
    certificate.verify_cert_signature()
    return certificate.signature_key().public_bytes(*OPENSSH)


def test_a_disabled_ssh_engine_is_restored_and_signs_with_the_same_cas(site):
    """The token has only the documented capabilities. OpenBao's roles keep their issuers.

    A deleted CA can also be restored alone, but a newer CA is not replaced, even with --overwrite. It must be
    deleted first.
    """
    site.call_api("PUT", "sys/mounts/hosts", {"type": "ssh"})
    site.call_api("PUT", "hosts/config/ca", {"key_type": "ed25519"})
    roles = {"staff": ROLE}
    if "issuer_id" in site.read("hosts/config/ca"):
        made = [
            site.call_api("PUT", f"hosts/issuers/import{n}", {"key_type": "ec"})["data"]
            for n in ("", "/next")
        ]
        roles |= {
            "by-id": ROLE | {"issuer_ref": made[0]["issuer_id"]},
            "by-name": ROLE | {"issuer_ref": "next"},
        }
    for name, role in (roles | {"otp": {"key_type": "otp", "default_user": "ada", "port": 2222}}).items():
        site.call_api("PUT", f"hosts/roles/{name}", role)
    site.call_api("PUT", "hosts/config/zeroaddress", {"roles": "otp"})
    site.call_api("PUT", "hosts/creds/otp", {"ip": "10.0.0.1"})

    def state():
        return (
            {name: signer(site, name) for name in roles},
            site.read("hosts/roles/staff"),
            site.read("hosts/roles/otp"),
        )

    before = state()
    assert len(set(before[0].values())) == len(roles)
    site.back_up()
    whole = ("hosts/", "-r", "--enable", "-o", "json", "--server-binary", str(site.cluster.binary))
    untouched = site.restore(*whole)
    assert (untouched.code, "warning" in untouched.err) == (0, False), untouched.err
    site.call_api("DELETE", "sys/mounts/hosts")
    site.use_token(RIGHTS)
    done = site.restore(*whole)
    assert (done.code, set(done.plan.values())) == (0, {"create"}), done.err
    assert "1 record cannot be restored: unused one-time passwords" in done.err
    assert "PRIVATE" not in done.out + done.err
    assert state() == before
    assert site.status("PUT", "hosts/sign/staff", {"public_key": USER, "valid_principals": "root"}) == 400
    assert site.call_api("PUT", "hosts/creds/otp", {"ip": "10.0.0.1"})["data"]["port"] == 2222

    assert "nothing to restore" in site.restore("hosts/config/ca").out
    site.call_api("DELETE", "hosts/config/ca")
    assert site.restore("hosts/config/ca").code == 0
    assert signer(site, "staff") == before[0]["staff"]
    site.call_api("DELETE", "hosts/config/ca")
    site.call_api("PUT", "hosts/config/ca", {"key_type": "ed25519"})
    newer = signer(site, "staff")
    refused = site.restore("hosts/config/ca", "--overwrite")
    assert (refused.code, "a different CA" in refused.err, signer(site, "staff")) == (1, True, newer)
    site.call_api("DELETE", "hosts/config/ca")
    assert site.restore("hosts/config/ca").code == 0
    assert signer(site, "staff") == before[0]["staff"]


@pytest.mark.parametrize("site", [OPENBAO], indirect=True)
def test_an_ssh_issuer_whose_name_is_taken_is_restored_beside_the_newer_one_with_into(site):
    """The server keeps its default issuer, and the issuer that has taken the name."""
    site.call_api("PUT", "sys/mounts/hosts", {"type": "ssh"})
    body = {"key_type": "ed25519", "set_default": True}
    old = site.call_api("PUT", "hosts/issuers/import/main", body)["data"]["public_key"]
    site.back_up()
    site.call_api("DELETE", "hosts/issuer/main")
    new = site.call_api("PUT", "hosts/issuers/import/main", body)["data"]["public_key"]
    assert "a different issuer with this name" in site.restore("hosts/issuer/main").err
    done = site.restore("hosts/issuer/main", "--into", "hosts/issuer/old")
    assert (done.code, "the server keeps its current default" in done.out) == (0, True), done.err
    assert [site.read(f"hosts/{path}")["public_key"] for path in ("issuer/old", "config/ca")] == [old, new]
    again = site.restore("hosts/", "-r", "-o", "json")
    assert again.plan == {
        "hosts/config/issuers": "changed",
        "hosts/issuer/main": "changed",
        "hosts/issuer/old": "only on server",
    }
    site.call_api("PUT", "hosts/issuer/main", {"issuer_name": "newer"})
    assert site.restore("hosts/issuer/main").code == 0
    assert site.read("hosts/issuer/main")["public_key"] == old
    site.call_api("DELETE", "hosts/issuer/main")
    assert site.restore("hosts/issuer/default", "--into", "hosts/issuer/former").code == 0
    assert site.read("hosts/issuer/former")["public_key"] == old


@pytest.mark.parametrize("site", [OPENBAO], indirect=True)
def test_a_recreated_ssh_ca_is_reported_and_stays_default_until_the_config_is_restored(site):
    """The backup's CA is restored beside the new one, and signs again once `config/issuers` is restored."""
    site.call_api("PUT", "sys/mounts/hosts", {"type": "ssh"})
    site.call_api("PUT", "hosts/config/ca", {"key_type": "ed25519"})
    site.back_up()
    site.call_api("PUT", "hosts/roles/staff", ROLE)
    old = signer(site, "staff")
    site.call_api("DELETE", "hosts/config/ca")
    site.call_api("PUT", "hosts/config/ca", {"key_type": "ed25519"})

    for arguments in (("hosts/", "-r"), ("hosts/", "-r"), ("hosts/issuer/default",)):
        done = site.restore(*arguments)
        assert (done.code, "a different CA is the default" in done.out) == (0, True), done.err
        assert done.out.endswith("1 changed on the server and not overwritten\n")
    assert signer(site, "staff") != old

    assert site.restore("hosts/config/issuers").code == 0
    assert signer(site, "staff") == old
    assert len(site.call_api("LIST", "hosts/issuers")["data"]["keys"]) == 2
    assert site.restore("hosts/", "-r").out.endswith("nothing to restore\n")
