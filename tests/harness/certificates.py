"""A private certificate authority that issues certificates for servers on loopback."""

import ipaddress
import ssl
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from enum import StrEnum
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

#: Long enough to avoid an expiry warning, even with a yearly schedule.
DAYS = 3650
LOOPBACK = ("localhost", "127.0.0.1")


class Quirk(StrEnum):
    """An unusual kind of CA that kubectl accepts."""

    #: As on MicroK8s.
    NO_KEY_USAGE = "no key usage"
    #: As on old EKS clusters.
    NO_KEY_IDENTIFIERS = "no key identifiers"
    #: Clients trust it without its root.
    INTERMEDIATE = "intermediate"


@dataclass(frozen=True)
class Certificate:
    """A certificate and its key, as PEM files."""

    certificate: Path
    key: Path


class Authority:
    """A certificate authority that keeps its files in one folder. Clients trust its `ca.crt`."""

    def __init__(
        self, folder: Path, name: str = "test authority", *, days: float = DAYS, quirk: Quirk | None = None
    ) -> None:
        folder.mkdir(parents=True, exist_ok=True)
        self.folder = folder
        self.ca_file = folder / "ca.crt"
        self._key = ec.generate_private_key(ec.SECP256R1())
        self._name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)])
        self._quirk = quirk
        root = Authority(folder / "root", f"root of {name}") if quirk is Quirk.INTERMEDIATE else self
        public_key = self._key.public_key()
        builder = _builder(self._name, root._name, public_key, days)
        builder = builder.add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        if quirk is not Quirk.NO_KEY_USAGE:
            builder = builder.add_extension(_key_usage(signs_certificates=True), critical=True)
        if quirk is not Quirk.NO_KEY_IDENTIFIERS:
            identifier = x509.SubjectKeyIdentifier.from_public_key(public_key)
            builder = builder.add_extension(identifier, critical=False)
        self.ca_file.write_bytes(_pem(builder.sign(root._key, hashes.SHA256())))

    def issue(
        self,
        name: str,
        hosts: tuple[str, ...] = LOOPBACK,
        *,
        user: str = "",
        group: str = "",
        days: float = DAYS,
    ) -> Certificate:
        """Issue a certificate for the DNS names and IP addresses in `hosts`, as NAME.crt and NAME.key.

        `user` and `group` are the holder's Kubernetes identity. They become the common name (by default
        `name`) and the organisation.
        """
        key = ec.generate_private_key(ec.SECP256R1())
        organisation = [x509.NameAttribute(NameOID.ORGANIZATION_NAME, group)] if group else []
        subject = x509.Name([*organisation, x509.NameAttribute(NameOID.COMMON_NAME, user or name)])
        issuer = x509.AuthorityKeyIdentifier.from_issuer_public_key(self._key.public_key())
        usages = [ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH]
        builder = (
            _builder(subject, self._name, key.public_key(), days)
            .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
            .add_extension(_key_usage(signs_certificates=False), critical=True)
            .add_extension(x509.ExtendedKeyUsage(usages), critical=False)
        )
        if self._quirk is not Quirk.NO_KEY_IDENTIFIERS:
            builder = builder.add_extension(issuer, critical=False)
        if hosts:
            names = x509.SubjectAlternativeName([_general_name(host) for host in hosts])
            builder = builder.add_extension(names, critical=False)
        issued = Certificate(self.folder / f"{name}.crt", self.folder / f"{name}.key")
        issued.certificate.write_bytes(_pem(builder.sign(self._key, hashes.SHA256())))
        issued.key.touch(mode=0o600)
        issued.key.write_bytes(
            key.private_bytes(
                serialization.Encoding.PEM,
                serialization.PrivateFormat.PKCS8,
                serialization.NoEncryption(),
            )
        )
        return issued

    def client_context(self) -> ssl.SSLContext:
        """Return a TLS context for a client that trusts only this authority."""
        return ssl.create_default_context(cafile=str(self.ca_file))

    def server_context(self, name: str, hosts: tuple[str, ...] = LOOPBACK) -> ssl.SSLContext:
        """Return a TLS context for a server, with a new certificate from this authority."""
        issued = self.issue(name, hosts)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(issued.certificate, issued.key)
        return context


def _builder(
    subject: x509.Name, issuer: x509.Name, key: ec.EllipticCurvePublicKey, days: float
) -> x509.CertificateBuilder:
    now = datetime.now(UTC)
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer)
        .public_key(key)
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - timedelta(hours=1))
        .not_valid_after(now + timedelta(days=days))
    )


def _key_usage(*, signs_certificates: bool) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=True,
        key_cert_sign=signs_certificates,
        crl_sign=signs_certificates,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        encipher_only=False,
        decipher_only=False,
    )


def _general_name(host: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ipaddress.ip_address(host))
    except ValueError:
        return x509.DNSName(host)


def _pem(certificate: x509.Certificate) -> bytes:
    return certificate.public_bytes(serialization.Encoding.PEM)
