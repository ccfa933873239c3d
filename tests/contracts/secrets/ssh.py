"""The SSH scenario: one engine per CA key type, one role per signature algorithm, and OpenBao's issuers."""

import re
from base64 import b64decode

from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ed25519
from tests.contracts.secrets.scenario import Mount, Part, enable, setting

OPENSSH = serialization.Encoding.OpenSSH, serialization.PublicFormat.OpenSSH
USER = ed25519.Ed25519PrivateKey.generate().public_key().public_bytes(*OPENSSH).decode()
ROLE = {"key_type": "ca", "allow_user_certificates": True, "allowed_users": "ada", "ttl": "1h"}


def fill(site, _services):
    """Yield the SSH mounts. The key types are read from the server's API help, which uses OpenSSH's names."""
    enable(site, "ssh-otp/", "ssh")
    described = site.offered("ssh-otp/config/ca", "key_type")["description"]
    algorithms = filter(None, site.offered("ssh-otp/roles/name", "algorithm_signer")["enum"])
    for kind in re.findall(r"[\w@.]+(?:-[\w@.]+)+", re.search(r"identifier \((.+?)\)", described)[1]):
        engine = f"ssh-{kind}/"
        enable(site, engine, "ssh")
        public = site.put_data(f"{engine}config/ca", key_type=kind, key_bits=2048 * (kind == "ssh-rsa"))
        roles = [
            _role(site, engine, algorithm, public["public_key"], algorithm_signer=algorithm)
            for algorithm in (algorithms if kind == "ssh-rsa" else ["default"])
        ]
        yield Mount(engine, [Part("config/ca", roles[0].use), *roles])
    yield _passwords(site, "ssh-otp/")
    yield _issuers(site, "ssh-issuers/")


def _role(site, engine, name, authority, **fields):
    site.put_data(f"{engine}roles/{name}", **ROLE, **fields)

    def sign(site):
        """Sign the user's key, verify the certificate, and return the name of the signature algorithm."""
        signed = site.put_data(f"{engine}sign/{name}", public_key=USER, valid_principals="ada")["signed_key"]
        certificate = serialization.load_ssh_public_identity(signed.strip().encode())
        certificate.verify_cert_signature()
        assert certificate.signature_key().public_bytes(*OPENSSH).decode().split() == authority.split()[:2]
        return re.findall(
            rb"ssh-rsa|rsa-sha2-\d+|ssh-ed25519|ecdsa-sha2-nistp\d+", b64decode(signed.split()[1])
        )[-1]

    algorithm = sign(site)

    def use(site):
        assert sign(site) == algorithm
        assert site.refuses(f"{engine}sign/{name}", public_key=USER, valid_principals="root")

    return Part(f"roles/{name}", use)


def _passwords(site, engine):
    """Create two one-time password roles: one for a network, and one for any address."""
    site.put_data(f"{engine}roles/office", key_type="otp", default_user="ada", cidr_list="10.0.0.0/8")
    site.put_data(f"{engine}roles/anywhere", key_type="otp", default_user="ada")

    def office(site):
        password = site.put_data(f"{engine}creds/office", ip="10.0.0.1")["key"]
        assert site.put_data(f"{engine}verify", otp=password)["username"] == "ada"
        assert site.refuses(f"{engine}creds/office", ip="192.0.2.1")

    def anywhere(site):
        password = site.put_data(f"{engine}creds/anywhere", ip="192.0.2.1")["key"]
        assert site.put_data(f"{engine}verify", otp=password)["ip"] == "192.0.2.1"

    any_address = setting(
        site, engine, "config/zeroaddress", {"roles": "anywhere"}, {"roles": "office"}, anywhere
    )
    return Mount(engine, [Part("roles/office", office), any_address])


def _issuers(site, engine):
    """Create an engine with a default issuer and, on OpenBao, a second one. Vault supports only one."""
    enable(site, engine, "ssh")
    first = site.put_data(f"{engine}config/ca", key_type="ed25519")["public_key"]
    parts = [_role(site, engine, "default", first)]
    if site.cluster.program.is_openbao:
        second = site.put_data(f"{engine}issuers/import/second", key_type="ec")
        by_name = _role(site, engine, "by-name", second["public_key"], issuer_ref="second")
        by_id = _role(site, engine, "by-id", second["public_key"], issuer_ref=second["issuer_id"])
        parts += [
            Part(
                "config/issuers",
                parts[0].use,
                lambda site: site.put_data(f"{engine}config/issuers", default="second"),
            ),
            by_id,
            by_name,
            Part("issuer/second", by_name.use),
        ]
    return Mount(engine, parts)
