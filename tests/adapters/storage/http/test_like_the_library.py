"""Our own requests reach a store wherever those of the storage library do."""

from __future__ import annotations

import urllib.request

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from tests.harness.certificates import Authority
from tests.harness.http_server import HttpResponse, HttpServer

from bao_backup.adapters.storage import open_store
from bao_backup.adapters.storage.azure.listing import read_blobs
from bao_backup.adapters.storage.http.link import Route, _connection
from bao_backup.adapters.storage.http.xml import read_xml
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.storage import StorageError

LISTING = (
    "<ListBucketResult><Contents><Key>a</Key><LastModified>2026-01-01T00:00:00Z</LastModified>"
    "<Size>1</Size></Contents></ListBucketResult>"
)
KEYS = {"accessKeyId": "id", "secretAccessKey": "secret"}


def without_key_usage(authority, issuer):
    """The authority's certificate as `openssl req -x509` makes it, from this issuer."""
    own = x509.load_pem_x509_certificate(authority.ca_file.read_bytes())
    builder = x509.CertificateBuilder(
        x509.Name.from_rfc4514_string(issuer),
        own.subject,
        own.public_key(),
        own.serial_number,
        own.not_valid_before_utc.replace(tzinfo=None),
        own.not_valid_after_utc.replace(tzinfo=None),
    ).add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
    # Nobody checks the signature of a trusted certificate.
    certificate = builder.sign(ec.generate_private_key(ec.SECP256R1()), hashes.SHA256())
    return certificate.public_bytes(serialization.Encoding.PEM).decode()


@pytest.mark.parametrize("issuer", ["CN=ours", "CN=unknown"], ids=["root", "intermediate"])
def test_a_private_ca(tmp_path, issuer):
    """By default, Python refuses such a root since 3.13, and an intermediate CA before it."""
    authority = Authority(tmp_path, "ours")
    keys = KEYS | {"caCert": without_key_usage(authority, issuer)}
    with HttpServer(lambda _: HttpResponse(200, LISTING), context=authority.server_context("s3")) as server:
        store = open_store(Target(bucket="bucket", endpoint=server.url), keys)
        assert [each.key for each in store.list("")] == ["a"]
        assert [each.key for each in store.list_tiers("")] == ["a"]


@pytest.mark.parametrize(("proxy", "port"), [("http://127.0.0.1", 80), ("http://u:p@[::1]:3128", 3128)])
def test_the_port_of_a_proxy(proxy, port):
    """Its default is that of the proxy's scheme, not of the store's. Nothing is sent."""
    request = urllib.request.Request("https://store.invalid/bucket")
    assert _connection(request, Route(1, 1, proxy=proxy)).port == port


def test_a_proxy_with_tls(tmp_path, monkeypatch):
    """The library lists. Our own requests are refused, so the password never travels without TLS."""
    monkeypatch.setenv("no_proxy", "")
    authority = Authority(tmp_path, "ours")
    with HttpServer(lambda _: HttpResponse(200, LISTING), context=authority.server_context("s3")) as proxy:
        url = proxy.url.replace("//", "//user:password@")
        target = Target(bucket="bucket", endpoint="http://127.0.0.1:9", proxy=url, max_retries=0)
        store = open_store(target, KEYS | {"caCert": authority.ca_file.read_text()})
        assert [each.key for each in store.list_tiers("")] == ["a"]
        with pytest.raises(StorageError, match="cannot use a proxy with https://") as raised:
            store.exempt("a", None)
    assert (len(proxy.requests), "password" in raised.value.message) == (1, False)


@pytest.mark.parametrize(("year", "listed"), [("1601", 1970), ("9999", 2200)])
def test_an_object_of_a_far_year(year, listed):
    """It does not end the listing."""
    with HttpServer(lambda _: HttpResponse(200, LISTING.replace("2026", year))) as server:
        store = open_store(Target(bucket="bucket", endpoint=server.url), KEYS)
        assert [each.modified.year for each in store.list_tiers("")] == [listed]
    blobs = (
        f"<EnumerationResults><Blob><Name>a</Name><Properties><Last-Modified>Mon, 01 Jan {year} 00:00:00 GMT"
        "</Last-Modified><Content-Length>1</Content-Length></Properties></Blob></EnumerationResults>"
    )
    assert [each.modified.year for each in read_blobs(read_xml(blobs.encode())).objects] == [listed]
