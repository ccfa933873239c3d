"""The PKI scenario: one engine per key type and size, one for signature algorithms, and one for settings."""

import re
from datetime import timedelta
from functools import cache

from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import rsa
from tests.contracts.secrets.scenario import Mount, Part, enable, setting
from tests.servers.secrets.authority import WEB, ocsp_status

NAME = {"common_name": "a.web.test"}
URL = "http://ca.test/v1/ca"
#: For each RSA key size: the offsets of two primes of half that size from 0b1100... and 0b1110...
PRIMES = {3072: (1837, 3069), 4096: (439, 263), 8192: (3389, 135)}


def fill(site, _services):
    """Yield the PKI mounts. The key types, key sizes and digests are read from the server's API help."""
    enable(site, "pki-settings/", "pki")
    generate = "pki-settings/root/generate/internal"
    sizes = site.offered(generate, "key_bits")["description"]
    for kind in site.offered(generate, "key_type")["enum"]:
        listed = re.search(rf"with {kind} key_type: ([^;.]+)", sizes)
        assert listed or f"ignored with {kind}" in sizes, f"the help has no sizes of {kind}"
        for bits in map(int, re.findall(r"\d+", listed[1])) if listed else [0]:
            yield _authority(site, kind, bits)
    digests = re.findall(r"(\d+) for SHA-2", site.offered(generate, "signature_bits")["description"])
    yield _algorithms(site, digests)
    yield _settings(site, "pki-settings/")


def _authority(site, kind, bits):
    """Create an engine with a root CA and its key, a role, a revoked certificate and the CRL."""
    engine = f"pki-{kind}-{bits}/"
    enable(site, engine, "pki")
    if kind == "rsa" and bits in PRIMES:
        key = _large_rsa_key(bits)
        site.put_data(f"{engine}keys/import", pem_bundle=key, key_name="key")
    else:
        key = site.put_data(f"{engine}keys/generate/exported", key_type=kind, key_bits=bits, key_name="key")
        key = key["private_key"]
    pem = _root(site, engine, "main", key_ref="key")
    root = _certificate(pem)
    # Generating a large RSA key for each certificate would take seconds.
    leaves = {} if kind == "rsa" and bits in PRIMES else {"key_type": kind, "key_bits": bits}
    site.put_data(f"{engine}roles/web", **WEB | leaves)
    first, revoked = (site.put_data(f"{engine}issue/web", **NAME) for _ in range(2))
    site.put_data(f"{engine}revoke", serial_number=revoked["serial_number"])

    def issues(site):
        new, old = _issue(site, f"{engine}issue/web"), _certificate(first["certificate"])
        new.verify_directly_issued_by(root)
        assert _algorithm(new) == _algorithm(old)
        assert new.public_key_algorithm_oid == old.public_key_algorithm_oid
        assert site.refuses(f"{engine}issue/web", common_name="other.test")

    def stays_revoked(site):
        certificate, crl = _certificate(revoked["certificate"]), _crl(site, engine, "default", root)
        assert [entry.serial_number for entry in crl] == [certificate.serial_number]
        if kind in ("rsa", "ec"):  # servers sign OCSP responses only with these key types
            assert ocsp_status(site, certificate, root, engine) == "REVOKED"

    def everything(site):
        issues(site)
        stays_revoked(site)

    def lose_key(site):
        """Delete the key and keep its issuer's certificate. A server refuses to delete a key in use."""
        for path in ("issuer/main", "key/key"):
            site.call_api("DELETE", engine + path)
        site.put_data(f"{engine}issuers/import/cert", pem_bundle=pem)

    def set_up_by_hand(site):
        """Recreate the engine without the revocation, because no API deletes one.

        With `auto_rebuild`, a new revocation does not immediately appear in the CRL.
        """
        site.call_api("DELETE", f"sys/mounts/{engine}")
        enable(site, engine, "pki")
        site.put_data(f"{engine}issuers/import/bundle", pem_bundle=f"{key}\n{pem}")
        site.put_data(f"{engine}config/crl", auto_rebuild=True)

    def leave_crl_behind(site):
        set_up_by_hand(site)
        site.put_data(f"{engine}revoke", certificate=revoked["certificate"])

    parts = [
        Part("issuer/main", everything),
        Part("roles/web", issues),
        Part("key/key", everything, lose_key),
        Part(f"cert/{revoked['serial_number']}", stays_revoked, set_up_by_hand, name="cert/revoked"),
    ]
    if (kind, bits) == ("ec", 256):  # one type is enough: the other parts rebuild the CRL of every type
        parts.append(Part("crl", stays_revoked, leave_crl_behind))
    return Mount(engine, parts, family=f"pki-{kind}/")


def _algorithms(site, digests):
    """Create an issuer and a role for each RSA digest and padding. With ECDSA, the curve sets the digest."""
    engine = "pki-algorithms/"
    enable(site, engine, "pki")
    site.put_data(f"{engine}keys/generate/internal", key_type="rsa", key_bits=2048, key_name="key")
    _root(site, engine, "default-one", key_ref="key")

    def parts(bits, pss):
        name, algorithm = f"sha{bits}{'-pss' * pss}", {"signature_bits": int(bits), "use_pss": pss}
        root = _certificate(_root(site, engine, name, key_ref="key", **algorithm))
        for_crls = f"SHA{bits}WithRSA{'PSS' * pss}"
        site.put_data(f"{engine}issuer/{name}", issuer_name=name, revocation_signature_algorithm=for_crls)
        site.put_data(f"{engine}roles/{name}", **WEB, **algorithm, issuer_ref=name)

        def use(site):
            issued = _issue(site, f"{engine}issue/{name}")
            issued.verify_directly_issued_by(root)
            site.read(f"{engine}crl/rotate")
            assert _algorithm(issued) == _algorithm(_crl(site, engine, name, root)) == _algorithm(root)
            assert root.signature_hash_algorithm.name == f"sha{bits}"

        return [Part(f"issuer/{name}", use), Part(f"roles/{name}", use)]

    return Mount(engine, [part for bits in digests for pss in (False, True) for part in parts(bits, pss)])


def _settings(site, engine):
    """Create two roots, with the second as the default, and write each configuration path."""
    _root(site, engine, "first", key_type="ec", key_name="first-key")
    second = _certificate(_root(site, engine, "second", key_type="ec", key_name="second-key"))
    site.put_data(f"{engine}roles/web", **WEB)
    site.put_data(f"{engine}issuer/second", issuer_name="second", manual_chain="self,first")

    def names_its_crl(site):
        points = _issue(site, f"{engine}issue/web").extensions.get_extension_for_class(
            x509.CRLDistributionPoints
        )
        assert [point.full_name[0].value for point in points.value] == [f"{URL}/crl"]

    def crl_lasts(site):
        site.read(f"{engine}crl/rotate")
        crl = _crl(site, engine, "second", second)
        assert crl.next_update_utc - crl.last_update_utc == timedelta(hours=48)

    def second_issues(site):
        assert _issue(site, f"{engine}issue/web").issuer == second.subject

    def sends_chain(site):
        assert len(site.put_data(f"{engine}issuer/second/issue/web", **NAME)["ca_chain"]) == 2

    def second_key_is_default(site):
        assert site.read(f"{engine}key/default")["key_name"] == "second-key"

    def acme_asks_for_binding(site):
        directory = site.cluster.leader().call_api("GET", f"{engine}acme/directory")
        assert directory["meta"]["externalAccountRequired"]

    urls = {"crl_distribution_points": "{{cluster_path}}/crl", "enable_templating": True}
    acme = {"enabled": True, "default_directory_policy": "role:web", "eab_policy": "always-required"}
    settings = {
        "cluster": ({"path": URL}, {"path": "http://other.test"}, names_its_crl),
        "urls": (urls, {"crl_distribution_points": "http://other.test"}, names_its_crl),
        "crl": ({"expiry": "48h"}, {"expiry": "24h"}, crl_lasts),
        "issuers": ({"default": "second"}, {"default": "first"}, second_issues),
        "keys": ({"default": "second-key"}, {"default": "first-key"}, second_key_is_default),
        "auto-tidy": ({"enabled": True, "tidy_cert_store": True}, {"enabled": False}),
        "acme": (acme, {"eab_policy": "not-required"}, acme_asks_for_binding),
    }
    parts = [setting(site, engine, f"config/{name}", *rest) for name, rest in settings.items()]
    parts.append(
        Part(
            "manual_chain/second",
            sends_chain,
            lambda site: site.put_data(f"{engine}issuer/second", issuer_name="second"),
        )
    )
    if site.cluster.program.is_openbao:
        parts.append(_cel_role(site, engine))
    return Mount(engine, parts)


def _cel_role(site, engine):
    site.put_data(f"{engine}cel/roles/none", cel_program={"expression": "'refused by the program'"})

    def use(site):
        node, token = site.cluster.leader(), site.cluster.root_token
        assert (
            b"refused by the program"
            in node.request("PUT", f"{engine}cel/issue/none", NAME, token=token).body
        )

    return Part("cel/roles/none", use)


def _root(site, engine, name, **body):
    path = f"{engine}root/generate/{'existing' if 'key_ref' in body else 'internal'}"
    return site.put_data(path, common_name=name, issuer_name=name, ttl="240h", **body)["certificate"]


def _certificate(pem):
    return x509.load_pem_x509_certificate(pem.encode())


def _issue(site, path):
    return _certificate(site.put_data(path, **NAME)["certificate"])


def _crl(site, engine, issuer, root):
    crl = x509.load_pem_x509_crl(site.call_api("GET", f"{engine}issuer/{issuer}/crl")["data"]["crl"].encode())
    assert crl.issuer == root.subject
    assert crl.is_signature_valid(root.public_key())
    return crl


def _algorithm(signed):
    return signed.signature_algorithm_oid, type(signed.signature_hash_algorithm)


@cache
def _large_rsa_key(bits):
    """Return an RSA key in PEM, built from known primes. A server can take a minute to find random ones."""
    p, q, e = (3 << bits // 2 - 2) + PRIMES[bits][0], (7 << bits // 2 - 3) + PRIMES[bits][1], 65537
    d = pow(e, -1, (p - 1) * (q - 1))
    numbers = rsa.RSAPrivateNumbers(
        p, q, d, d % (p - 1), d % (q - 1), pow(q, -1, p), rsa.RSAPublicNumbers(e, p * q)
    )
    form = (serialization.Encoding.PEM, serialization.PrivateFormat.TraditionalOpenSSL)
    key = numbers.private_key(unsafe_skip_rsa_key_validation=True)
    return key.private_bytes(*form, serialization.NoEncryption()).decode()
