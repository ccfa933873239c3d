"""Parts carry a CRC-64 instead of a signed SHA-256 only where that is safe.

A probe upload first checks that the store refuses a corrupted part.
"""

from collections.abc import Iterator, Mapping

import pytest
from tests.contracts.storage.operations import KEY, MIB, blocks
from tests.contracts.storage.stores import s3_credentials
from tests.harness.proxies.calls import Call, CallFault, CallFaultKind
from tests.harness.proxies.http_proxy import FaultyProxy

from bao_backup.adapters.storage import open_store
from bao_backup.adapters.storage.s3.identity import Keys
from bao_backup.adapters.storage.s3.part_checksums import PROBE_THRESHOLD_BYTES
from bao_backup.adapters.storage.s3.signature import (
    PAYLOAD_HASH_HEADER,
    UNSIGNED_PAYLOAD,
    SignableRequest,
    sign,
)
from bao_backup.core.documents.provider_options import Checksum, S3Options
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.storage import StorageUnavailableError

pytestmark = pytest.mark.servers

BUCKET = "part-checksums"
BODY = b"".join(blocks(PROBE_THRESHOLD_BYTES // MIB + 1))
SIGNED, CHEAP = (False, False), (True, True)


class RecordingProxy(FaultyProxy):
    """A proxy that terminates TLS, and records how the parts of the real upload are protected."""

    def __init__(self, *arguments) -> None:
        super().__init__(*arguments)
        #: For each part: (whether its payload is unsigned, whether it has a CRC-64).
        self.parts = set()
        #: Whether to flip a bit in each part of the real upload.
        self.spoils = False

    def refuse(self, call: Call, _path: str, headers: Mapping[str, str]) -> None:
        given = {name.lower(): value for name, value in headers.items()}
        if call is Call.PART and int(given["content-length"]) > MIB:
            self.parts.add(
                (given[PAYLOAD_HASH_HEADER] == UNSIGNED_PAYLOAD, "x-amz-checksum-crc64nvme" in given)
            )

    def connect(self):
        connection = super().connect()
        send = connection.send
        connection.send = lambda data: send(
            bytes([data[0] ^ 1]) + data[1:] if self.spoils and len(data) > MIB else data
        )
        return connection


@pytest.fixture
def recorder(minio_tls, authority) -> Iterator[RecordingProxy]:
    """A proxy in front of an empty bucket. Fails the test if it leaves an unfinished upload."""
    minio_tls.root.make_bucket(BUCKET)
    with RecordingProxy(minio_tls.url, authority) as started:
        yield started
    left = minio_tls.root.uploads(BUCKET)
    minio_tls.root.remove_bucket(BUCKET)
    assert left == []


@pytest.fixture
def put(recorder, minio_tls):
    """A function that uploads chunks through the proxy, with the given target options."""

    def put(chunks=(BODY[:MIB], BODY[MIB:]), **options):
        patient = {"max_retries": 0, "connect_timeout_seconds": 120, "request_timeout_seconds": 300}
        target = Target(bucket=BUCKET, endpoint=recorder.url, **(patient | options))
        credentials = {**s3_credentials(minio_tls), "caCert": minio_tls.ca_file.read_text()}
        return open_store(target, credentials).put(KEY, iter(chunks))

    return put


@pytest.mark.parametrize(
    ("options", "parts"),
    [
        ({"part_size": 5 * MIB}, CHEAP),
        ({"s3": S3Options(checksum=Checksum.CRC64NVME)}, CHEAP),
        ({"s3": S3Options(checksum=Checksum.SHA256)}, SIGNED),
        ({"insecure_skip_verify": True}, SIGNED),
    ],
)
def test_large_tls_uploads_use_crc64_unless_sha256_is_set_or_verification_is_off(
    recorder, put, minio_tls, options, parts
):
    """In those two cases, the payload of each S3 part is signed instead.

    The object is complete either way.
    """
    put(**options)
    assert recorder.parts == {parts}
    assert minio_tls.root.get(BUCKET, KEY) == BODY


def test_an_object_at_the_size_threshold_is_uploaded_signed_without_a_probe(recorder, put):
    """Only a larger S3 upload first sends a probe: a small upload that checks whether CRC-64 is enforced.

    Here the payload of each part is signed instead.
    """
    assert put([BODY[:PROBE_THRESHOLD_BYTES]]).size == PROBE_THRESHOLD_BYTES
    assert (recorder.parts, recorder.count(Call.INITIATE), recorder.count(Call.HEAD)) == ({SIGNED}, 1, 0)


def test_parts_over_plain_http_are_signed_even_with_aws_unsigned_payload_set(minio, bucket, monkeypatch):
    """Without TLS, only the signature protects a part from changes in transit."""
    monkeypatch.setenv("AWS_UNSIGNED_PAYLOAD", "true")
    with RecordingProxy(minio.url) as recorder:
        open_store(Target(bucket=bucket, endpoint=recorder.url), s3_credentials(minio)).put(KEY, iter([BODY]))
    assert (recorder.parts, recorder.count(Call.HEAD)) == ({SIGNED}, 0)


def test_a_crc64_part_corrupted_in_transit_is_refused_and_nothing_is_stored(recorder, put, minio_tls):
    recorder.spoils = True
    with pytest.raises(StorageUnavailableError, match="corrupted in transit"):
        put()
    assert recorder.parts == {CHEAP}
    assert minio_tls.root.keys_in(BUCKET) == []


def answer(call, status, code="", nth=1):
    """Return a fault in which the proxy itself responds to one call, without a `Server` header."""
    return CallFault(CallFaultKind.ANSWER, call, nth=nth, status=status, code=code)


DOUBTS = {
    "an unknown server": answer(Call.HEAD, 404),
    "it does not know the algorithm": answer(Call.INITIATE, 400, "InvalidArgument"),
    "it names no upload": answer(Call.INITIATE, 200),
    "a policy forbids unsigned payloads": answer(Call.PART, 403, "AccessDenied"),
    "it refuses the right part": answer(Call.PART, 400, "BadDigest"),
    "it takes the changed part": answer(Call.PART, 200, nth=2),
    "it refuses that for another reason": answer(Call.PART, 400, "InvalidRequest", nth=2),
    "the connection breaks, and so does a new one": CallFault(CallFaultKind.LOSE, Call.PART, times=2),
}


@pytest.mark.parametrize("doubt", DOUBTS)
def test_if_the_probe_does_not_prove_crc64_safe_the_upload_succeeds_with_signed_parts(recorder, put, doubt):
    """The probe is a small upload that checks whether an S3 store refuses a corrupted part."""
    recorder.set(DOUBTS[doubt])
    assert put().size == len(BODY)
    assert recorder.parts == {SIGNED}
    assert recorder.count(Call.DELETE) == recorder.count(Call.PUT) == 0


def test_a_source_that_fails_before_the_first_request_is_not_retried(recorder, put):
    """The source supplies the data of an S3 upload, and its error is raised unchanged.

    A second attempt would store only a part of the data.
    """
    error = StorageUnavailableError("read", "the other store broke off")

    def chunks():
        yield BODY[:MIB]
        raise error

    with pytest.raises(StorageUnavailableError) as raised:
        put(chunks(), max_retries=2)
    assert raised.value is error
    assert recorder.seen == []


@pytest.mark.parametrize("token", [None, "of-a-session"])
def test_signing_keeps_the_probes_payload_unsigned_with_or_without_a_session_token(token):
    """The probe is a small upload that checks whether an S3 store accepts parts protected by CRC-64 alone.

    If its payload were signed, it would not detect a policy that forbids unsigned payloads.
    """
    request = SignableRequest(
        "PUT", "https://s3.test/b/k?partNumber=1", b"1", {PAYLOAD_HASH_HEADER: UNSIGNED_PAYLOAD}
    )
    assert sign(Keys("key", "secret", token), request, "us-east-1")[PAYLOAD_HASH_HEADER] == UNSIGNED_PAYLOAD
