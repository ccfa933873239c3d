"""PKI engines of real servers: what is restored issues, and what was revoked stays so."""

import json

import pytest
from cryptography import x509
from tests.harness.http_server import json_response

pytestmark = pytest.mark.servers

WHOLE = ("ca/", "--recursive")
CONFIG = {
    "cluster": {"path": "http://ca.test/v1/ca"},
    "urls": {"crl_distribution_points": "{{cluster_path}}/crl", "enable_templating": True},
    "crl": {"expiry": "48h", "auto_rebuild": True},
    "auto-tidy": {"enabled": True, "tidy_cert_store": True, "pause_duration": "1500ms"},
    "acme": {"enabled": True, "default_directory_policy": "role:web", "eab_policy": "always-required"},
}
WEB = {"allowed_domains": "web.test", "allow_subdomains": True, "key_type": "ec", "ttl": "1h"}
#: Each product ignores the fields of the other.
ODD = {
    **dict.fromkeys(("ou", "organization", "country", "locality", "province", "postal_code"), "a,b"),
    **dict.fromkeys(("allow_localhost", "require_cn", "use_csr_sans", "allow_wildcard_certificates"), False),
    **dict.fromkeys(("generate_lease", "use_pss", "allow_glob_domains", "code_signing_flag"), True),
    "max_ttl": "2h",
    "not_before_duration": 0,
    "key_usage": [],
    "ext_key_usage": "ServerAuth",
    "allowed_ip_sans_cidr": "10.0.0.0/8,fd00::/64",
    "not_after_bound": "ttl-limited",
    "serial_number_source": "json",
    "cn_validations": "disabled",
    "allowed_other_sans": "1.2.3;utf8:x",
    "policy_identifiers": '[{"oid": "1.2.3", "cps": "http://ca.test", "notice": "a, b"}]',
}
#: As the help names them.
RIGHTS = {
    **{
        f"ca/{path}": ["read", "list", "update"]
        for path in ("issuer/*", "roles/*", "cel/roles/*", "config/*")
    },
    **{f"ca/{path}": ["update"] for path in ("issuers/import/cert", "keys/import", "revoke")},
    **{f"ca/{path}": ["read"] for path in ("key/*", "cert/*", "crl/rotate")},
    **{f"ca/{path}": ["list"] for path in ("issuers", "keys")},
}


def put(site, path, body=None):
    """A write to the engine."""
    return (site.ask("PUT", f"ca/{path}", body or {}) or {}).get("data")


def root(site, name, key_type="ec"):
    """A new root. Returns its id."""
    body = {"common_name": name, "issuer_name": name, "key_name": f"{name}-key", "key_type": key_type}
    return put(site, "root/generate/internal", body | {"ttl": "240h"})["issuer_id"]


def intermediate(site, name, **settings):
    """A new CA below the default one, with an unnamed key. Returns its id."""
    request = put(site, "intermediate/generate/internal", {"common_name": name, "key_type": "ec"})["csr"]
    signed = put(site, "root/sign-intermediate", {"csr": request, "ttl": "100h"})["certificate"]
    [new] = put(site, "intermediate/set-signed", {"certificate": signed})["imported_issuers"]
    put(site, f"issuer/{new}", settings)
    return new


def issue(site, role, *, revoked=False):
    """A new certificate."""
    issued = put(site, f"issue/{role}", {"common_name": "a.web.test"})
    if revoked:
        put(site, "revoke", {"serial_number": issued["serial_number"]})
    return x509.load_pem_x509_certificate(issued["certificate"].encode())


def certificate_of(site, issuer):
    """That of a CA."""
    return x509.load_pem_x509_certificate(site.read(f"ca/issuer/{issuer}")["certificate"].encode())


def listed(site, issuer, authority):
    """The serial numbers on an issuer's CRL, which that certificate must have signed."""
    crl = x509.load_pem_x509_crl(site.read(f"ca/issuer/{issuer}/crl")["crl"].encode())
    assert crl.is_signature_valid(authority.public_key())
    return {each.serial_number for each in crl}


def everything(site):
    """What the API returns, with certificates and public keys in place of ids."""
    found, ids = {}, {}
    for folder, mark in (("issuer", "certificate"), ("key", "subject_key_id")):
        for each in site.ask("LIST", f"ca/{folder}s")["data"]["keys"]:
            found[each] = site.read(f"ca/{folder}/{each}")
            ids[each] = json.dumps(found[each][mark])
    paths = [f"roles/{name}" for name in site.ask("LIST", "ca/roles")["data"]["keys"]]
    paths += [f"config/{name}" for name in (*CONFIG, "issuers", "keys")]
    text = json.dumps(found | {path: site.read(f"ca/{path}") for path in paths})
    for each, mark in ids.items():
        text = text.replace(f'"{each}"', mark)
    return {
        path: {name: value for name, value in fields.items() if value and "revocation_time" not in name}
        for path, fields in json.loads(text).items()
    }


def restore(site, *arguments, to=""):
    """With a plan in JSON."""
    return site.restore(*arguments, "-o", "json", to=to)


@pytest.fixture
def ca(site):
    """An engine with the root `main` and the role `web`."""
    site.ask("PUT", "sys/mounts/ca", {"type": "pki"})
    root(site, "main")
    put(site, "roles/web", WEB)
    return site


def test_a_disabled_engine_comes_back(ca):
    """With several kinds of issuers, references by id, and its configuration."""
    for name, body in CONFIG.items():
        put(ca, f"config/{name}", body)
    put(
        ca,
        f"issuer/{root(ca, 'old', 'rsa')}",
        {
            "issuer_name": "old",
            "usage": "read-only,crl-signing",
            "revocation_signature_algorithm": "SHA384WithRSAPSS",
        },
    )
    root(ca, "edwards", "ed25519")
    lost = intermediate(
        ca, "lost", issuer_name="lost", ocsp_servers="{{cluster_path}}/x", enable_aia_url_templating=True
    )
    put(ca, f"issuer/{lost}/revoke")
    unnamed = intermediate(ca, "unnamed", manual_chain="self,main", leaf_not_after_behavior="truncate")
    put(ca, "roles/by-id", WEB | {"issuer_ref": unnamed})
    put(ca, "roles/odd", ODD)
    put(ca, "config/issuers", {"default": "edwards", "default_follows_latest_issuer": True})
    if ca.cluster.program.is_openbao:
        put(ca, "cel/roles/none", {"cel_program": {"expression": "'refused'"}})
    valid, revoked, below = issue(ca, "web"), issue(ca, "web", revoked=True), issue(ca, "by-id", revoked=True)
    main, edwards, middle, gone = (certificate_of(ca, each) for each in ("main", "edwards", unnamed, lost))
    before = everything(ca)
    ca.back_up()
    ca.ask("DELETE", "sys/mounts/ca")

    done = restore(ca, *WHOLE, "--enable")

    assert done.code == 0, done.err
    assert "PRIVATE KEY" not in done.out + done.err
    assert "incomplete until" in done.notes["ca/crl"]
    assert "ca/certs/" in done.err
    assert everything(ca) == before
    assert ca.cluster.program.is_openbao == (ca.status("GET", "ca/cel/roles/none") == 200)
    issue(ca, "web").verify_directly_issued_by(edwards)
    issue(ca, "by-id").verify_directly_issued_by(middle)
    for path, name in (
        ("issue", "other.test"),
        *((f"issuer/{each}/issue", "a.web.test") for each in ("old", "lost")),
    ):
        assert ca.status("PUT", f"ca/{path}/web", {"common_name": name}) >= 400
    assert listed(ca, "edwards", edwards) == {revoked.serial_number} != {valid.serial_number}
    assert listed(ca, ca.read("ca/roles/by-id")["issuer_ref"], middle) == {below.serial_number}
    assert listed(ca, "main", main) == {gone.serial_number}
    again = restore(ca, *WHOLE)
    assert (again.code, {*again.plan.values()}) == (0, {"unchanged"}), again.err

    ca.ask("DELETE", "sys/mounts/ca")
    alone = restore(ca, "ca/issuer/main", "--enable")
    assert alone.code == 0, alone.err
    assert len(ca.ask("LIST", "ca/issuers")["data"]["keys"]) == 1
    assert listed(ca, "main", main) == {gone.serial_number}
    assert ca.read("ca/config/urls")["crl_distribution_points"] == ["{{cluster_path}}/crl"]


def test_one_issuer_brings_what_it_needs_and_changes_nothing_else(ca):
    """Its key, its revocations and the roles with its id. The default stays, though it follows imports."""
    second = root(ca, "second")
    put(ca, "roles/by-id", WEB | {"issuer_ref": second})
    put(ca, "roles/edited", WEB | {"issuer_ref": second})
    put(ca, "config/issuers", {"default": "second"})
    revoked, authority = issue(ca, "by-id", revoked=True), certificate_of(ca, second)
    ca.back_up()
    put(ca, "config/issuers", {"default": "main", "default_follows_latest_issuer": True})
    put(ca, "roles/edited", WEB | {"ttl": "5m"})
    default = ca.read("ca/config/issuers")
    for lost in (["issuer/second"], ["issuer/second", "key/second-key"]):
        put(ca, "roles/by-id", WEB | {"issuer_ref": second})
        for path in ("roles/web", *lost):
            ca.ask("DELETE", f"ca/{path}")

        done = restore(ca, "ca/issuer/second")

        assert done.code == 0, done.err
        assert done.plan["ca/roles/by-id"] == "create"
        issue(ca, "by-id").verify_directly_issued_by(authority)
        assert listed(ca, "second", authority) == {revoked.serial_number}
        assert ca.read("ca/config/issuers") == default
        assert (ca.read("ca/roles/edited")["ttl"], ca.read("ca/roles/web")) == (300, None)


def test_a_restore_that_stops_allows_nothing_and_the_next_one_finishes(ca):
    """No key arrives before the revocations, and a missing right is named before any write."""
    put(ca, "config/crl", CONFIG["crl"])
    serials = {issue(ca, "web", revoked=True).serial_number for _ in range(3)}
    authority, before = certificate_of(ca, "main"), everything(ca)
    ca.back_up()
    ca.ask("DELETE", "sys/mounts/ca")
    ca.ask("PUT", "sys/mounts/ca", {"type": "pki"})
    ca.use_token({path: rights for path, rights in RIGHTS.items() if path != "ca/keys/import"})
    refused = restore(ca, *WHOLE)
    assert refused.code != 0
    assert "update on ca/keys/import" in refused.err
    assert ca.status("LIST", "ca/issuers") == 404
    ca.use_token(RIGHTS)

    for failing in ("/ca/issuer/", "/ca/revoke"):

        def around(request, forward, failing=failing):
            return json_response(502, {}) if failing in request.path else forward()

        with ca.front(around) as proxy:
            assert restore(ca, *WHOLE, to=proxy.url).code != 0
        assert (ca.status("LIST", "ca/issuers"), ca.status("LIST", "ca/keys")) == (200, 404)
    done = restore(ca, *WHOLE)

    assert done.code == 0, done.err
    assert done.plan["ca/crl"] == "create"
    assert everything(ca) == before
    assert listed(ca, "main", authority) == serials


def test_a_new_ca_of_the_same_name_is_kept(ca):
    """Also with --overwrite. --into restores the backup's beside it."""
    old = certificate_of(ca, "main")
    ca.back_up()
    ca.ask("DELETE", "ca/root")
    new = certificate_of(ca, root(ca, "main"))

    refused = restore(ca, "ca/issuer/main")
    done = restore(ca, "ca/issuer/main", "--into", "ca/issuer/former")

    assert refused.code != 0
    assert "another CA of this name" in refused.err
    assert done.code == 0, done.err
    issue(ca, "web").verify_directly_issued_by(new)
    issued = put(ca, "issuer/former/issue/web", {"common_name": "a.web.test"})["certificate"]
    x509.load_pem_x509_certificate(issued.encode()).verify_directly_issued_by(old)


def test_the_default_issuer_is_found_as_the_api_names_it(ca):
    """Most roots have no name, and nobody knows their ids."""
    unnamed = put(ca, "root/generate/internal", {"common_name": "unnamed", "key_type": "ec"})["issuer_id"]
    put(ca, "config/issuers", {"default": unnamed})
    authority, revoked = certificate_of(ca, "default"), issue(ca, "web", revoked=True)
    ca.back_up()
    ca.ask("DELETE", "ca/root")

    done = restore(ca, "ca/issuer/default")

    assert done.code == 0, done.err
    assert len(ca.ask("LIST", "ca/issuers")["data"]["keys"]) == 1
    issue(ca, "web").verify_directly_issued_by(authority)
    assert listed(ca, "default", authority) == {revoked.serial_number}
