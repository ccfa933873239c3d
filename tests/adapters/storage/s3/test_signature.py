"""The signatures of the requests that obstore cannot send, as a real store checks them."""

from concurrent.futures import ThreadPoolExecutor
from hashlib import sha256
from urllib.parse import quote

import pytest
from tests.harness import client

from bao_backup.adapters.storage.s3.identity import Keys
from bao_backup.adapters.storage.s3.signature import PAYLOAD_HASH_HEADER, SignableRequest, sign

NAMES = ["a b", "a+b", "a%20b%", "a~b", "a=b&c?d#e", "Zürich/🔑"]


def send(minio, method, target, body=b"", host=""):
    """Send a request to MinIO that was signed for `host`, as a load balancer forwards it."""
    keys = Keys(minio.root.keys.access_key, minio.root.keys.secret_key, None)
    request = SignableRequest(method, (host or minio.url) + target, body, {})
    return client.request(method, minio.url + target, body=body, headers=sign(keys, request, "us-east-1"))


@pytest.mark.servers
def test_threads_sign_keys_and_queries_with_special_characters(minio, bucket):
    def write_and_list(key):
        written = send(minio, "PUT", f"/{bucket}/{quote(key)}?", key.encode())
        listed = send(minio, "GET", f"/{bucket}/?prefix={quote(key, safe='')}&list-type=2")
        return written.status, listed.status

    keys = [f"{number}/{name}" for number in range(8) for name in NAMES]
    with ThreadPoolExecutor(8) as pool:
        assert set(pool.map(write_and_list, keys)) == {(200, 200)}
    assert minio.root.keys_in(bucket) == sorted(keys)


@pytest.mark.servers
def test_a_double_slash_is_signed_as_it_is_sent(minio, bucket):
    """MinIO has no such keys, but it checks the signature first."""
    answer = send(minio, "PUT", f"/{bucket}/a//b?", b"x")
    assert b"<Code>XMinioInvalidObjectName</Code>" in answer.body


@pytest.mark.servers
@pytest.mark.parametrize("host", ["s3.test", "S3.test:80", "s3.test:9000", "[::1]", "[::1]:80", "[::1]:9000"])
def test_the_host_header_that_is_sent_is_the_one_that_was_signed(minio, bucket, host):
    assert send(minio, "GET", f"/{bucket}/?list-type=2", host=f"http://{host}").status == 200


@pytest.mark.parametrize("scheme", ["http", "https"])
def test_a_body_is_signed_even_if_it_has_a_checksum(scheme):
    request = SignableRequest("POST", f"{scheme}://s3.test/b/?delete=", b"<Delete/>", {"content-md5": "AA=="})
    headers = sign(Keys("key", "secret", None), request, "us-east-1")
    assert headers[PAYLOAD_HASH_HEADER] == sha256(b"<Delete/>").hexdigest()
