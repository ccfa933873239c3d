"""The PKI engine `ca/` of a real server, as administrators and clients use it."""

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.serialization import Encoding
from cryptography.x509 import ocsp
from tests.harness import client

WHOLE = ("ca/", "--recursive")
WEB = {"allowed_domains": "web.test", "allow_subdomains": True, "key_type": "ec", "ttl": "1h"}


def put(site, path, body=None):
    """A write to the engine."""
    return (site.call_api("PUT", f"ca/{path}", body or {}) or {}).get("data")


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


def restore(site, *arguments, to=""):
    """With a plan in JSON."""
    return site.restore(*arguments, "-o", "json", to=to)


def ocsp_status(site, certificate, authority, engine="ca/"):
    """What OCSP says of a certificate: GOOD, REVOKED or UNKNOWN, or else why it refuses."""
    request = ocsp.OCSPRequestBuilder().add_certificate(certificate, authority, hashes.SHA256()).build()
    # Not in the URL: whether a server takes its base64 there depends on the random serial number.
    node, body = site.cluster.leader(), request.public_bytes(Encoding.DER)
    headers = {"Content-Type": "application/ocsp-request"}
    reply = client.request(
        "POST", f"{node.url}/v1/{engine}ocsp", body=body, headers=headers, context=node.context
    )
    response = ocsp.load_der_ocsp_response(reply.body)
    successful = response.response_status is ocsp.OCSPResponseStatus.SUCCESSFUL
    return (response.certificate_status if successful else response.response_status).name
