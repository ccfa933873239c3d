"""The PKI engine `ca/` of a real server, as administrators and clients use it."""

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.serialization import Encoding
from cryptography.x509 import ocsp
from tests.harness import client

WHOLE = ("ca/", "--recursive")
WEB = {"allowed_domains": "web.test", "allow_subdomains": True, "key_type": "ec", "ttl": "1h"}


def put(site, path, body=None):
    """Write to a path of the engine, and return the response's data."""
    return (site.call_api("PUT", f"ca/{path}", body or {}) or {}).get("data")


def root(site, name, key_type="ec"):
    """Generate a root CA, and return its issuer ID."""
    body = {"common_name": name, "issuer_name": name, "key_name": f"{name}-key", "key_type": key_type}
    return put(site, "root/generate/internal", body | {"ttl": "240h"})["issuer_id"]


def intermediate(site, name, **settings):
    """Create an intermediate CA with an unnamed key under the default issuer, and return its issuer ID."""
    request = put(site, "intermediate/generate/internal", {"common_name": name, "key_type": "ec"})["csr"]
    signed = put(site, "root/sign-intermediate", {"csr": request, "ttl": "100h"})["certificate"]
    [new] = put(site, "intermediate/set-signed", {"certificate": signed})["imported_issuers"]
    put(site, f"issuer/{new}", settings)
    return new


def issue(site, role, *, revoked=False):
    """Issue a certificate, revoke it if requested, and return it."""
    issued = put(site, f"issue/{role}", {"common_name": "a.web.test"})
    if revoked:
        put(site, "revoke", {"serial_number": issued["serial_number"]})
    return x509.load_pem_x509_certificate(issued["certificate"].encode())


def certificate_of(site, issuer):
    """Return an issuer's certificate."""
    return x509.load_pem_x509_certificate(site.read(f"ca/issuer/{issuer}")["certificate"].encode())


def listed(site, issuer, authority):
    """Return the serial numbers on an issuer's CRL, and assert that `authority` signed the CRL."""
    crl = x509.load_pem_x509_crl(site.read(f"ca/issuer/{issuer}/crl")["crl"].encode())
    assert crl.is_signature_valid(authority.public_key())
    return {each.serial_number for each in crl}


def restore(site, *arguments, to=""):
    """Run `secrets restore` with JSON output."""
    return site.restore(*arguments, "-o", "json", to=to)


def ocsp_status(site, certificate, authority, engine="ca/"):
    """Return a certificate's OCSP status (GOOD, REVOKED or UNKNOWN), or the responder's error status."""
    request = ocsp.OCSPRequestBuilder().add_certificate(certificate, authority, hashes.SHA256()).build()
    # Use POST: whether a server accepts the base64 request in the URL depends on the random serial number.
    node, body = site.cluster.leader(), request.public_bytes(Encoding.DER)
    headers = {"Content-Type": "application/ocsp-request"}
    reply = client.request(
        "POST", f"{node.url}/v1/{engine}ocsp", body=body, headers=headers, context=node.context
    )
    response = ocsp.load_der_ocsp_response(reply.body)
    successful = response.response_status is ocsp.OCSPResponseStatus.SUCCESSFUL
    return (response.certificate_status if successful else response.response_status).name
