"""Our own HTTP requests work in the same environments as those of the storage library."""

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from tests.adapters.storage.errors.answering import open_vendor
from tests.contracts.storage.operations import KEY
from tests.harness.certificates import Authority
from tests.harness.http_server import HttpResponse, HttpServer
from tests.harness.ports import free_ports

from bao_backup.adapters.storage import open_store
from bao_backup.adapters.storage.azure.listing import parse_blob_listing
from bao_backup.adapters.storage.http.request import parse_xml
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import StorageUnreachableError

LISTING = (
    "<ListBucketResult><Contents><Key>a</Key><LastModified>2026-01-01T00:00:00Z</LastModified>"
    "<Size>1</Size></Contents></ListBucketResult>"
)
KEYS = {"accessKeyId": "id", "secretAccessKey": "secret"}


def without_key_usage(authority, issuer):
    """Return the CA's certificate from this issuer, without key usage, as `openssl req -x509` makes it."""
    own = x509.load_pem_x509_certificate(authority.ca_file.read_bytes())
    builder = x509.CertificateBuilder(
        x509.Name.from_rfc4514_string(issuer),
        own.subject,
        own.public_key(),
        own.serial_number,
        own.not_valid_before_utc.replace(tzinfo=None),
        own.not_valid_after_utc.replace(tzinfo=None),
    ).add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
    # The signature of a trust anchor is not verified, so any key will do.
    certificate = builder.sign(ec.generate_private_key(ec.SECP256R1()), hashes.SHA256())
    return certificate.public_bytes(serialization.Encoding.PEM).decode()


@pytest.mark.parametrize("issuer", ["CN=ours", "CN=unknown"], ids=["root", "intermediate"])
def test_a_private_root_or_intermediate_ca_without_key_usage_is_trusted_by_both_clients(tmp_path, issuer):
    """The clients are the storage library's and our own.

    By default, Python refuses such a root.
    """
    authority = Authority(tmp_path, "ours")
    keys = KEYS | {"caCert": without_key_usage(authority, issuer)}
    with HttpServer(lambda _: HttpResponse(200, LISTING), context=authority.server_context("s3")) as server:
        store = open_store(Target(bucket="bucket", endpoint=server.url), keys)
        assert [each.key for each in store.list("")] == ["a"]
        assert [each.key for each in store.list_tiers("")] == ["a"]


def test_library_and_own_requests_use_an_https_proxy_and_send_its_password_over_tls(tmp_path, monkeypatch):
    """An S3 listing is a request of the storage library, and a sweep is one of our own."""
    monkeypatch.setenv("no_proxy", "")
    authority = Authority(tmp_path, "ours")
    with HttpServer(lambda _: HttpResponse(200, LISTING), context=authority.server_context("s3")) as proxy:
        url = proxy.url.replace("//", "//user:password@")
        target = Target(bucket="bucket", endpoint="http://127.0.0.1:9", proxy=url, max_retries=0)
        store = open_store(target, KEYS | {"caCert": authority.ca_file.read_text()})
        assert [each.key for each in store.list("")] == ["a"]
        assert store.sweep("") == 0
    assert [each.headers["proxy-authorization"] for each in proxy.requests] == [
        "Basic dXNlcjpwYXNzd29yZA=="
    ] * 2


@pytest.mark.parametrize(("year", "listed"), [("1601", 1970), ("9999", 2200)])
def test_s3_and_azure_listings_clamp_an_extreme_year_to_1970_or_2200(year, listed):
    with HttpServer(lambda _: HttpResponse(200, LISTING.replace("2026", year))) as server:
        store = open_store(Target(bucket="bucket", endpoint=server.url), KEYS)
        assert [each.modified.year for each in store.list_tiers("")] == [listed]
    blobs = (
        f"<EnumerationResults><Blob><Name>a</Name><Properties><Last-Modified>Mon, 01 Jan {year} 00:00:00 GMT"
        "</Last-Modified><Content-Length>1</Content-Length></Properties></Blob></EnumerationResults>"
    )
    assert [each.modified.year for each in parse_blob_listing(parse_xml(blobs.encode())).objects] == [listed]


@pytest.mark.parametrize("act", ["head", "sweep"])
def test_a_connection_error_names_the_proxy_but_not_its_password(
    monkeypatch: pytest.MonkeyPatch, act: str
) -> None:
    """On S3, `head` is a request of the storage library, and `sweep` one of our own."""
    proxy = f"127.0.0.1:{free_ports(1)[0]}"
    monkeypatch.setenv("no_proxy", "")
    monkeypatch.setenv("http_proxy", f"http://user:password@{proxy}")
    store = open_vendor("s3", "http://store.invalid:9000", allow_insecure=True)
    with pytest.raises(StorageUnreachableError) as raised:
        store.head(KEY) if act == "head" else store.sweep("backups")
    assert f"through the proxy {proxy}" in raised.value.why
    assert "NO_PROXY" in raised.value.hint
    assert "password" not in f"{raised.value!r} {raised.value.details}"


def test_a_socks_proxy_is_refused_as_a_configuration_error(monkeypatch):
    """Opening a store fails if https_proxy names one. The library would fail as if the proxy were down."""
    monkeypatch.setenv("no_proxy", "")
    monkeypatch.setenv("https_proxy", "socks5://127.0.0.1:9")
    with pytest.raises(ConfigurationError, match=r"https_proxy.*SOCKS"):
        open_store(Target(bucket="bucket", endpoint="https://store.invalid"), KEYS)
