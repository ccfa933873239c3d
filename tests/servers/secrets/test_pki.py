"""Restoring PKI engines on real servers: restored CAs issue, and revoked certificates stay revoked."""

import json
import signal
import subprocess
import sys

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding
from tests.harness.http_server import HANG_UP, json_response
from tests.harness.openbao.server_program import OPENBAO, VAULT
from tests.harness.process import SLOWER
from tests.servers.secrets.accident import SecretsSite
from tests.servers.secrets.authority import (
    WEB,
    WHOLE,
    certificate_of,
    intermediate,
    issue,
    listed,
    ocsp_status,
    put,
    restore,
    root,
)

pytestmark = pytest.mark.servers

CONFIG = {
    "cluster": {"path": "http://ca.test/v1/ca"},
    "urls": {"crl_distribution_points": "{{cluster_path}}/crl", "enable_templating": True},
    "crl": {"expiry": "48h", "auto_rebuild": True},
    "auto-tidy": {"enabled": True, "tidy_cert_store": True, "pause_duration": "1500ms"},
    "acme": {"enabled": True, "default_directory_policy": "role:web", "eab_policy": "always-required"},
}
#: Unusual role settings. Each product ignores the fields of the other.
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
#: The capabilities that the command's help lists.
RIGHTS = {
    **{
        f"ca/{path}": ["read", "list", "update"]
        for path in ("issuer/*", "roles/*", "cel/roles/*", "config/*")
    },
    **{f"ca/{path}": ["update"] for path in ("issuers/import/cert", "keys/import", "revoke")},
    **{f"ca/{path}": ["read"] for path in ("key/*", "cert/*", "crl/rotate")},
    **{f"ca/{path}": ["list"] for path in ("issuers", "keys")},
}


def everything(site):
    """Return the engine's issuers, keys, roles and config, with IDs replaced by stable identifiers."""
    found, ids = {}, {}
    for folder, mark in (("issuer", "certificate"), ("key", "subject_key_id")):
        for each in site.call_api("LIST", f"ca/{folder}s")["data"]["keys"]:
            found[each] = site.read(f"ca/{folder}/{each}")
            ids[each] = json.dumps(found[each][mark])
    paths = [f"roles/{name}" for name in site.call_api("LIST", "ca/roles")["data"]["keys"]]
    paths += [f"config/{name}" for name in (*CONFIG, "issuers", "keys")]
    text = json.dumps(found | {path: site.read(f"ca/{path}") for path in paths})
    for each, mark in ids.items():
        text = text.replace(f'"{each}"', mark)
    return {
        path: {name: value for name, value in fields.items() if value and "revocation_time" not in name}
        for path, fields in json.loads(text).items()
    }


@pytest.fixture
def ca(site):
    """Set up a PKI engine with the root `main` and the role `web`."""
    site.call_api("PUT", "sys/mounts/ca", {"type": "pki"})
    root(site, "main")
    put(site, "roles/web", WEB)
    return site


def test_a_disabled_pki_engine_is_restored_with_issuers_roles_config_and_revocations(ca):
    """The engine has several kinds of issuers, and references by ID. A second run changes nothing.

    A single issuer can also be restored into a new engine.
    """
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
    ca.call_api("DELETE", "sys/mounts/ca")

    done = restore(ca, *WHOLE, "--enable", "--verbose")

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
    assert [
        ocsp_status(ca, *pair) for pair in ((issue(ca, "by-id"), middle), (below, middle), (gone, main))
    ] == [
        "GOOD",
        "REVOKED",
        "REVOKED",
    ]
    again = restore(ca, *WHOLE)
    assert (again.code, {*again.plan.values()}) == (0, {"unchanged"}), again.err

    ca.call_api("DELETE", "sys/mounts/ca")
    alone = restore(ca, "ca/issuer/main", "--enable")
    assert alone.code == 0, alone.err
    assert len(ca.call_api("LIST", "ca/issuers")["data"]["keys"]) == 1
    assert listed(ca, "main", main) == {gone.serial_number}
    assert ca.read("ca/config/urls")["crl_distribution_points"] == ["{{cluster_path}}/crl"]


def test_restoring_one_issuer_brings_its_key_revocations_and_roles_and_keeps_the_rest(ca):
    """The roles that refer to the issuer by ID are restored. Edited and unrelated roles are left alone.

    The default issuer does not change, although it is set to follow the latest import.
    """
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
            ca.call_api("DELETE", f"ca/{path}")

        done = restore(ca, "ca/issuer/second")

        assert done.code == 0, done.err
        assert done.plan["ca/roles/by-id"] == "create"
        issue(ca, "by-id").verify_directly_issued_by(authority)
        assert listed(ca, "second", authority) == {revoked.serial_number}
        assert ca.read("ca/config/issuers") == default
        assert (ca.read("ca/roles/edited")["ttl"], ca.read("ca/roles/web")) == (300, None)


def test_a_pki_restore_that_fails_on_an_issuer_or_a_revocation_imports_no_key(ca):
    """A CA must not sign before its revocations are back. The next run finishes the restore.

    A missing permission is reported before any write.
    """
    put(ca, "config/crl", CONFIG["crl"])
    serials = {issue(ca, "web", revoked=True).serial_number for _ in range(3)}
    authority, before = certificate_of(ca, "main"), everything(ca)
    ca.back_up()
    ca.call_api("DELETE", "sys/mounts/ca")
    ca.call_api("PUT", "sys/mounts/ca", {"type": "pki"})
    ca.use_token({path: rights for path, rights in RIGHTS.items() if path != "ca/keys/import"})
    refused = restore(ca, *WHOLE)
    assert refused.code != 0
    assert "update on ca/keys/import" in refused.err
    assert ca.status("LIST", "ca/issuers") == 404
    ca.use_token(RIGHTS)

    for failing in ("/ca/issuer/", "/ca/revoke"):

        def around(request, forward, failing=failing):
            return json_response(502, {}) if failing in request.path else forward()

        with ca.proxy(around) as proxy:
            assert restore(ca, *WHOLE, to=proxy.url).code != 0
        assert (ca.status("LIST", "ca/issuers"), ca.status("LIST", "ca/keys")) == (200, 404)
    done = restore(ca, *WHOLE)

    assert done.code == 0, done.err
    assert done.plan["ca/crl"] == "create"
    assert everything(ca) == before
    assert listed(ca, "main", authority) == serials


def test_restore_refuses_to_replace_a_different_ca_that_has_the_same_name(ca):
    """It fails even with --overwrite. With --into, the backup's CA is restored under another name."""
    old = certificate_of(ca, "main")
    ca.back_up()
    ca.call_api("DELETE", "ca/root")
    new = certificate_of(ca, root(ca, "main"))

    refused, whole = restore(ca, "ca/issuer/main"), restore(ca, *WHOLE)
    for arguments in (("ca/issuer/main",), WHOLE):
        forced = restore(ca, *arguments, "--overwrite")
        assert (forced.code, certificate_of(ca, "main")) == (1, new), forced.err
    done = restore(ca, "ca/issuer/main", "--into", "ca/issuer/former")

    assert refused.code != 0
    assert "a different CA with this name" in refused.err
    assert whole.code != 0
    assert done.code == 0, done.err
    issue(ca, "web").verify_directly_issued_by(new)
    issued = put(ca, "issuer/former/issue/web", {"common_name": "a.web.test"})["certificate"]
    x509.load_pem_x509_certificate(issued.encode()).verify_directly_issued_by(old)


def test_the_path_issuer_default_restores_the_unnamed_default_issuer(ca):
    """The path is `ca/issuer/default`.

    It is needed since most roots have no name, and IDs are hard to recall.
    """
    unnamed = put(ca, "root/generate/internal", {"common_name": "unnamed", "key_type": "ec"})["issuer_id"]
    put(ca, "config/issuers", {"default": unnamed})
    authority, revoked = certificate_of(ca, "default"), issue(ca, "web", revoked=True)
    ca.back_up()
    ca.call_api("DELETE", "ca/root")

    done = restore(ca, "ca/issuer/default")

    assert done.code == 0, done.err
    assert len(ca.call_api("LIST", "ca/issuers")["data"]["keys"]) == 1
    issue(ca, "web").verify_directly_issued_by(authority)
    assert listed(ca, "default", authority) == {revoked.serial_number}


def rotate(site, name, key=""):
    """Create a new default root with the subject of `main`, and return its certificate.

    The root uses `key` if given, and otherwise a new key.
    """
    body = {"common_name": "main", "issuer_name": name, "ttl": "240h"}
    if key:
        put(site, "root/generate/existing", body | {"key_ref": key})
    else:
        put(site, "root/rotate/internal", body | {"key_type": "ec", "key_name": f"{name}-key"})
    put(site, "config/issuers", {"default": name})
    return certificate_of(site, name)


def disable(site):
    """Take a backup, and then disable the engine."""
    site.back_up()
    site.call_api("DELETE", "sys/mounts/ca")


def test_among_cas_with_one_subject_each_revocation_is_restored_to_its_signer(ca):
    """The first of the three CAs was deleted, and is restored from an older backup."""
    first, orphan = certificate_of(ca, "main"), issue(ca, "web")
    ca.back_up()
    older = ca.snapshot.read_bytes()
    put(ca, "revoke", {"certificate": orphan.public_bytes(Encoding.PEM).decode()})
    second, of_second = rotate(ca, "second"), issue(ca, "web", revoked=True)
    child = intermediate(ca, "child")
    put(ca, f"issuer/{child}/revoke")
    child = certificate_of(ca, child)
    third, of_third = rotate(ca, "third"), issue(ca, "web", revoked=True)
    ca.call_api("DELETE", "ca/issuer/main")
    disable(ca)

    done = restore(ca, *WHOLE, "--enable")

    assert done.code == 0, done.err
    assert sum("its issuer was deleted" in note for note in done.notes.values()) == 1
    issue(ca, "web").verify_directly_issued_by(third)
    assert listed(ca, "second", second) == {of_second.serial_number, child.serial_number}
    assert listed(ca, "third", third) == {of_third.serial_number}
    assert {ocsp_status(ca, *pair) for pair in ((of_second, second), (child, second), (of_third, third))} == {
        "REVOKED"
    }

    newer = ca.snapshot.read_bytes()
    for snapshot, arguments in ((older, ("ca/issuer/main",)), (newer, WHOLE)):
        ca.snapshot.write_bytes(snapshot)
        done = restore(ca, *arguments)
        assert done.code == 0, done.err
    assert listed(ca, "main", first) == {orphan.serial_number}


def test_revocations_reach_the_crl_of_a_reissued_root_despite_its_retired_certificate(ca):
    """`secrets restore` recreates a PKI engine whose retired and reissued roots share one key and subject.

    Servers file a revocation under either issuer, and leave those of the retired one off the CRL.
    """
    authority = rotate(ca, "reissued", "main-key")
    retired = certificate_of(ca, "main").public_bytes(Encoding.PEM).decode()
    ca.call_api("DELETE", "ca/issuer/main")
    revoked = [issue(ca, "web", revoked=True) for _ in range(20)]
    [imported] = put(ca, "issuers/import/cert", {"pem_bundle": retired})["imported_issuers"]
    put(ca, f"issuer/{imported}", {"issuer_name": "main", "usage": "read-only"})
    disable(ca)

    done = restore(ca, *WHOLE, "--enable")

    assert done.code == 0, done.err
    assert listed(ca, "reissued", authority) == {certificate.serial_number for certificate in revoked}
    assert {ocsp_status(ca, certificate, authority) for certificate in revoked} == {"REVOKED"}
    assert ca.read("ca/issuer/main")["usage"] == "read-only"


def test_restoring_a_root_or_its_cross_signed_form_brings_the_shared_revocations(ca):
    """Either issuer alone brings the key and all revocations, whichever one the server filed them under."""
    old = certificate_of(ca, "main")
    new = certificate_of(ca, root(ca, "new"))
    request = put(ca, "intermediate/cross-sign", {"common_name": "new", "key_ref": "new-key"})["csr"]
    signed = put(ca, "issuer/main/sign-intermediate", {"csr": request, "common_name": "new", "ttl": "100h"})
    [crossed] = put(ca, "issuers/import/cert", {"pem_bundle": signed["certificate"]})["imported_issuers"]
    put(ca, f"issuer/{crossed}", {"issuer_name": "crossed"})
    put(ca, "config/issuers", {"default": "new"})
    serials = {issue(ca, "web", revoked=True).serial_number for _ in range(4)}
    ca.back_up()

    for arguments in (("ca/issuer/crossed",), ("ca/issuer/new",), WHOLE):
        ca.call_api("DELETE", "sys/mounts/ca")
        done = restore(ca, *arguments, "--enable")
        assert done.code == 0, done.err
        assert listed(ca, "crossed" if "crossed" in arguments[0] else "new", new) == serials

    issued = put(ca, "issuer/crossed/issue/web", {"common_name": "a.web.test"})
    leaf, middle, top = (
        x509.load_pem_x509_certificate(pem.encode())
        for pem in (issued["certificate"], *issued["ca_chain"][:2])
    )
    leaf.verify_directly_issued_by(middle)
    middle.verify_directly_issued_by(top)
    assert top == old


def test_an_intermediate_that_was_revoked_before_its_import_is_restored_as_revoked(ca):
    """A server refuses to revoke its own issuer's certificate, so the restore revokes before it imports."""
    request = put(ca, "intermediate/generate/internal", {"common_name": "child", "key_type": "ec"})["csr"]
    signed = put(ca, "root/sign-intermediate", {"csr": request, "ttl": "100h"})
    put(ca, "revoke", {"serial_number": signed["serial_number"]})
    [child] = put(ca, "intermediate/set-signed", {"certificate": signed["certificate"]})["imported_issuers"]
    child, authority = certificate_of(ca, child), certificate_of(ca, "main")
    disable(ca)

    done = restore(ca, *WHOLE, "--enable")

    assert done.code == 0, done.err
    assert ocsp_status(ca, child, authority) == "REVOKED"


def test_the_plan_warns_that_restoring_a_ca_undoes_revocations_made_after_the_backup(ca):
    """Restoring only a role gives no such warning.

    The request that the warning suggests puts a certificate on the restored CA's CRL.
    """
    later, authority = issue(ca, "web"), certificate_of(ca, "main")
    ca.back_up()
    ca.call_api("DELETE", "ca/roles/web")
    assert "valid again" not in restore(ca, *WHOLE).err
    ca.call_api("DELETE", "sys/mounts/ca")

    for arguments in (WHOLE, ("ca/issuer/main",), ("ca/key/main-key",)):
        planned = restore(ca, *arguments, "--enable", "--dry-run")
        [warning] = (text for text in json.loads(planned.out)["warnings"] if "valid again" in text)
        assert warning.endswith("bao write ca/revoke certificate=@FILE")
    assert "valid again" in ca.restore(*WHOLE, "--enable").err

    put(ca, "revoke", {"certificate": later.public_bytes(Encoding.PEM).decode()})
    assert listed(ca, "main", authority) == {later.serial_number}


@pytest.mark.parametrize("refused", ["revocation", "settings"])
def test_a_refused_write_holds_back_the_key_of_the_affected_ca_but_not_of_the_other(ca, refused):
    """The server refuses one CA's revocation or settings, so `secrets restore` does not import its key.

    The other CA and the roles are restored, and the next run finishes the restore.
    """
    put(ca, "roles/of-second", WEB | {"issuer_ref": "second"})
    second = certificate_of(ca, root(ca, "second"))
    main, of_main = certificate_of(ca, "main"), issue(ca, "web", revoked=True)
    of_second = issue(ca, "of-second", revoked=True)
    disable(ca)

    def around(request, forward):
        body = json.loads(request.body or "{}")
        if refused == "settings" and body.get("issuer_name") == "main":
            return json_response(400, {"errors": ["no"]})
        if refused == "revocation" and body.get("certificate") == of_main.public_bytes(Encoding.PEM).decode():
            return json_response(500, {"errors": ["certificate with same serial but unequal value"]})
        return forward()

    with ca.proxy(around) as proxy:
        done = restore(ca, *WHOLE, "--enable", to=proxy.url)

    assert done.code != 0
    assert "ca/key/main-key" in {step["path"] for step in json.loads(done.out)["heldBack"]}
    assert ca.status("PUT", "ca/issue/web", {"common_name": "a.web.test"}) >= 400
    issue(ca, "of-second").verify_directly_issued_by(second)
    assert listed(ca, "second", second) == {of_second.serial_number}
    again = restore(ca, *WHOLE)
    assert again.code == 0, again.err
    issue(ca, "web").verify_directly_issued_by(main)
    assert listed(ca, "main", main) == {of_main.serial_number}


@pytest.mark.parametrize("config", [None, {"expiry": "1h"}, {"expiry": "3600"}])
def test_auto_rebuild_is_on_while_revocations_are_restored_and_is_reset_after_a_kill(ca, config):
    """Without `auto_rebuild`, the server would rebuild the CRL after every revocation.

    The setting is also turned on for a short-lived CRL. The first run is killed, and the next one restores
    the original config.
    """
    if config:
        put(ca, "config/crl", config)
    serials = {issue(ca, "web", revoked=True).serial_number for _ in range(3)}
    authority, before = certificate_of(ca, "main"), ca.read("ca/config/crl")
    disable(ca)
    flags, running = [], []

    def kill_after_a_revocation(request, forward):
        if not request.path.endswith("/revoke"):
            return forward()
        flags.append(ca.read("ca/config/crl")["auto_rebuild"])
        if len(flags) == 1:
            forward()
            running[0].kill()
        return HANG_UP

    with ca.proxy(kill_after_a_revocation) as proxy:
        files = ("--token-file", ca.token, "--unseal-keys", ca.keys, "--to", proxy.url, "--enable", "--yes")
        command = [sys.executable, "-m", "bao_backup", "secrets", "restore", ca.snapshot, *WHOLE, *files]
        running.append(subprocess.Popen(command, stdin=subprocess.DEVNULL))
        assert running[0].wait(60 * SLOWER) == -signal.SIGKILL
    assert set(flags) == {True}
    assert ca.status("LIST", "ca/keys") == 404

    done = restore(ca, *WHOLE)

    assert done.code == 0, done.err
    assert "this restore resets it" in done.err
    assert ca.read("ca/config/crl") == before
    assert listed(ca, "main", authority) == serials


@pytest.fixture
def other(ca, cluster_of, tmp_path, capfd):
    """Provide a server of the other product, into which the backups of `ca` are restored."""
    (tmp_path / "other").mkdir()
    product = VAULT if ca.cluster.program.is_openbao else OPENBAO
    made = SecretsSite(cluster_of(product, 1), tmp_path / "other", capfd)
    made.snapshot, made.keys = ca.snapshot, ca.keys
    yield made
    made.call_api("DELETE", "sys/mounts/ca")


def test_pki_settings_that_the_other_product_lacks_are_reported_and_the_rest_restored(ca, other):
    """`secrets restore` writes from OpenBao into Vault, or the reverse. Each of two runs exits 1.

    A role with an unsupported setting is not written at all.
    """
    if ca.cluster.program.is_openbao:
        role, crl = {"not_after_bound": "forbid"}, {"allow_expired_cert_revocation": True}
        put(ca, "cel/roles/none", {"cel_program": {"expression": "'refused'"}})
        words = "this server has no cel/roles/"
    else:
        role, crl = {"serial_number_source": "json"}, {"max_crl_entries": 500}
        put(ca, f"issuer/{root(ca, 'strict')}", {"leaf_not_after_behavior": "always_enforce_err"})
        words = "does not support its leaf_not_after_behavior value"
    put(ca, "roles/limited", WEB | role)
    put(ca, "config/crl", crl | {"expiry": "48h"})
    ca.back_up()

    for _ in range(2):
        done = restore(other, *WHOLE, "--enable")
        assert done.code == 1
        assert words in done.err
        assert all(f"does not support {field}" in done.out + done.err for field in (*role, *crl))
        assert other.read("ca/roles/limited") is None

    assert other.read("ca/config/crl")["expiry"] == "48h"
    issue(other, "web").verify_directly_issued_by(certificate_of(ca, "main"))
