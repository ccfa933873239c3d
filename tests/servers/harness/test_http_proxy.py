"""Tests of each fault of the harness's HTTP proxy, with real servers behind it."""

import threading
import time
import zlib
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPException, IncompleteRead, RemoteDisconnected

import pytest
from tests.harness import client
from tests.harness.certificates import Authority
from tests.harness.errors import HarnessError
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.proxies.calls import Call, CallFault, CallFaultKind, classify
from tests.harness.proxies.http_proxy import FaultyProxy
from tests.harness.storage.minio import Minio
from tests.harness.storage.s3 import S3

BODY = bytes(range(256)) * 4_000


@pytest.mark.parametrize(
    ("method", "target", "call"),
    [
        ("POST", "/bucket/key?uploads=", Call.INITIATE),
        ("PUT", "/bucket/a/key?partNumber=1&uploadId=x", Call.PART),
        ("POST", "/bucket/key?uploadId=x", Call.COMPLETE),
        ("DELETE", "/bucket/key?uploadId=x", Call.ABORT),
        ("PUT", "/bucket/key", Call.PUT),
        ("PUT", "/bucket", Call.OTHER),
        ("GET", "/bucket/a/key", Call.GET),
        ("GET", "/bucket?list-type=2&prefix=a%2F", Call.LIST),
        ("GET", "/bucket/?list-type=2", Call.LIST),
        ("GET", "/bucket?uploads", Call.LIST_UPLOADS),
        ("HEAD", "/bucket/key", Call.HEAD),
        ("DELETE", "/bucket/key", Call.DELETE),
        ("POST", "/bucket?delete", Call.DELETE_MANY),
        ("GET", "/v1/sys/storage/raft/snapshot", Call.SNAPSHOT),
        ("POST", "/v1/sys/storage/raft/snapshot-force", Call.RESTORE),
        ("GET", "/v1/sys/health?standbyok=true", Call.HEALTH),
        ("POST", "/v1/auth/jwt-operator/login", Call.LOGIN),
        ("POST", "/v1/auth/userpass/login/name", Call.LOGIN),
        ("POST", "/v1/auth/token/revoke-self", Call.REVOKE),
    ],
)
def test_s3_and_vault_requests_are_classified_by_method_path_and_query(
    method: str, target: str, call: Call
) -> None:
    """The harness's HTTP proxy uses these classes to pick the requests that get a fault."""
    assert classify(method, target) is call


# --- in front of a store -----------------------------------------------------------------------


@pytest.fixture
def store_proxy(minio: Minio) -> Iterator[FaultyProxy]:
    """A proxy in front of MinIO."""
    with FaultyProxy(minio.url) as proxy:
        yield proxy


@pytest.fixture
def store(store_proxy: FaultyProxy, minio: Minio) -> S3:
    """An S3 client that reaches MinIO through the proxy."""
    return S3(store_proxy.url, minio.root.keys)


@pytest.mark.servers
def test_without_faults_the_http_proxy_passes_and_records_signed_s3_requests(
    store: S3, store_proxy: FaultyProxy, bucket: str
) -> None:
    store.put(bucket, "key", BODY)
    assert store.get(bucket, "key") == BODY
    assert store.keys_in(bucket) == ["key"]
    assert store.request("HEAD", f"/{bucket}/key").status == 200
    assert store.uploads(bucket) == []
    assert [seen.call for seen in store_proxy.seen] == [
        *(Call.PUT, Call.GET, Call.LIST, Call.HEAD, Call.LIST_UPLOADS),
    ]
    assert {seen.status for seen in store_proxy.seen} == {200}


@pytest.mark.servers
@pytest.mark.parametrize("status", [403, 500, 503])
def test_an_answer_fault_fails_the_nth_put_without_forwarding_it(
    store: S3, store_proxy: FaultyProxy, minio: Minio, bucket: str, status: int
) -> None:
    """The harness's HTTP proxy answers the second of three PUTs itself, with the configured error."""
    store_proxy.set(CallFault(CallFaultKind.ANSWER, Call.PUT, nth=2, status=status, code="Spoiled"))
    answers = [store.request("PUT", f"/{bucket}/{name}", body=b"x") for name in "abc"]
    assert [answer.status for answer in answers] == [200, status, 200]
    assert b"<Code>Spoiled</Code>" in answers[1].body
    assert store_proxy.reached.is_set()
    assert minio.root.keys_in(bucket) == ["a", "c"]


@pytest.mark.servers
def test_a_fault_with_unlimited_repeats_hits_every_matching_request_until_cleared(
    store: S3, store_proxy: FaultyProxy, bucket: str
) -> None:
    """The harness's HTTP proxy answers each HEAD with 503, and still forwards a listing."""
    store_proxy.set(CallFault(CallFaultKind.ANSWER, Call.HEAD, times=None, status=503))
    assert [store.request("HEAD", f"/{bucket}/key").status for _ in range(3)] == [503] * 3
    assert store.keys_in(bucket) == []
    store_proxy.set()
    assert store.request("HEAD", f"/{bucket}/key").status == 404


@pytest.mark.servers
def test_a_drop_fault_breaks_the_connection_mid_upload_and_stores_nothing(
    store: S3, store_proxy: FaultyProxy, minio: Minio, bucket: str
) -> None:
    """The harness's HTTP proxy injects the fault into a PUT to MinIO."""
    store_proxy.set(CallFault(CallFaultKind.DROP, Call.PUT, at=0.3))
    with pytest.raises(HarnessError) as failure:
        store.put(bucket, "key", BODY)
    assert isinstance(failure.value.__cause__, OSError)
    assert minio.root.keys_in(bucket) == []


@pytest.mark.servers
def test_a_lose_fault_stores_the_object_but_loses_the_response(
    store: S3, store_proxy: FaultyProxy, minio: Minio, bucket: str
) -> None:
    """The harness's HTTP proxy injects the fault into a PUT to MinIO."""
    store_proxy.set(CallFault(CallFaultKind.LOSE, Call.PUT))
    with pytest.raises(HarnessError) as failure:
        store.put(bucket, "key", BODY)
    assert isinstance(failure.value.__cause__, OSError)
    assert minio.root.get(bucket, "key") == BODY


@pytest.mark.servers
def test_a_request_held_by_the_http_proxy_reaches_the_store_only_after_its_release(
    store: S3, store_proxy: FaultyProxy, minio: Minio, bucket: str
) -> None:
    store_proxy.set(CallFault(CallFaultKind.HOLD, Call.PUT))
    with ThreadPoolExecutor(1) as pool:
        upload = pool.submit(store.put, bucket, "key", BODY)
        assert store_proxy.reached.wait(5)
        assert minio.root.keys_in(bucket) == []
        store_proxy.release()
        upload.result()
    assert minio.root.keys_in(bucket) == ["key"]


@pytest.mark.servers
def test_a_delayed_request_succeeds_after_the_delay(store: S3, store_proxy: FaultyProxy, bucket: str) -> None:
    """The harness's HTTP proxy delays a PUT to MinIO by half a second."""
    store_proxy.set(CallFault(CallFaultKind.DELAY, Call.PUT, seconds=0.5))
    started = time.monotonic()
    store.put(bucket, "key", BODY)
    assert time.monotonic() - started > 0.45


@pytest.mark.servers
def test_an_end_early_fault_returns_a_truncated_object_without_an_error(
    store: S3, store_proxy: FaultyProxy, bucket: str
) -> None:
    """The harness's HTTP proxy ends the body of a GET from MinIO after a quarter."""
    store.put(bucket, "key", BODY)
    store_proxy.set(CallFault(CallFaultKind.END_EARLY, Call.GET, at=0.25))
    assert store.get(bucket, "key") == BODY[: len(BODY) // 4]


@pytest.mark.servers
def test_requests_through_the_proxy_fail_while_the_store_is_down_and_then_recover(
    minio: Minio, bucket: str
) -> None:
    with FaultyProxy(minio.url) as proxy:
        store = S3(proxy.url, minio.root.keys)
        store.put(bucket, "key", b"x")
        minio.kill()
        with pytest.raises(HarnessError):
            store.get(bucket, "key")
        minio.start()
        assert store.get(bucket, "key") == b"x"


# --- in front of a server ----------------------------------------------------------------------


@pytest.fixture
def vault_proxy(openbao: RaftCluster, authority: Authority) -> Iterator[FaultyProxy]:
    """A proxy in front of the server, with TLS on both sides."""
    with FaultyProxy(openbao.leader().url, authority) as proxy:
        yield proxy


class Received:
    """Downloads a snapshot through the proxy, and records the data and any error."""

    def __init__(self, proxy: FaultyProxy, openbao: RaftCluster, silence: float = client.TIMEOUT) -> None:
        """Download the snapshot. `silence` is the timeout in seconds for each further piece of the body."""
        self.body = bytearray()
        self.error: Exception | None = None
        connection = client.connect(proxy.url, openbao.leader().context)
        try:
            connection.request(
                "GET", "/v1/sys/storage/raft/snapshot", headers={"X-Vault-Token": openbao.root_token}
            )
            response = connection.getresponse()
            self.status = response.status
            self.chunked = response.chunked
            while piece := response.read1(4096):
                self.body += piece
                connection.sock.settimeout(silence)
        except (OSError, HTTPException) as error:
            self.error = error
        finally:
            connection.close()


def is_whole(body: bytearray) -> bool:
    """Return whether the data is a complete gzip stream with nothing after it."""
    reader = zlib.decompressobj(31)
    reader.decompress(body)
    return reader.eof and not reader.unused_data


@pytest.mark.servers
def test_without_faults_a_snapshot_passes_complete_and_chunked_over_tls(
    vault_proxy: FaultyProxy, openbao: RaftCluster
) -> None:
    """Vault sends a snapshot in chunks and without a length, and the proxy must keep it that way."""
    received = Received(vault_proxy, openbao)
    assert received.error is None
    assert (received.status, received.chunked) == (200, True)
    assert is_whole(received.body)
    assert vault_proxy.count(Call.SNAPSHOT) == 1


@pytest.mark.servers
@pytest.mark.parametrize("at", [0.01, 0.5, 0.99, 0.9999])
@pytest.mark.parametrize(
    ("kind", "error"),
    [
        # Python's TLS layer may report a reset as an end of stream if the last record is incomplete.
        (CallFaultKind.RESET, (ConnectionResetError, IncompleteRead)),
        (CallFaultKind.CLOSE, IncompleteRead),
        (CallFaultKind.END_EARLY, None),
    ],
)
def test_reset_close_and_end_early_faults_cut_a_snapshot_at_the_given_fraction(
    vault_proxy: FaultyProxy,
    openbao: RaftCluster,
    at: float,
    kind: CallFaultKind,
    error: type[Exception] | tuple[type[Exception], ...] | None,
) -> None:
    """The harness's HTTP proxy injects the faults.

    A reset or a closed connection raises an error in the client, but an early end of the body does not.
    """
    vault_proxy.set(CallFault(kind, Call.SNAPSHOT, at=at))
    received = Received(vault_proxy, openbao)
    assert vault_proxy.reached.is_set()
    assert received.error is None if error is None else isinstance(received.error, error)
    expected = int(vault_proxy.round.length * at)
    assert not is_whole(received.body)
    assert len(received.body) <= expected
    if kind is not CallFaultKind.RESET:  # a reset discards what the client has not read yet
        assert len(received.body) == expected
    assert Received(vault_proxy, openbao).error is None


@pytest.mark.servers
def test_a_stall_fault_stops_a_snapshot_midway_until_the_client_times_out(
    vault_proxy: FaultyProxy, openbao: RaftCluster
) -> None:
    """The harness's HTTP proxy injects the fault."""
    vault_proxy.set(CallFault(CallFaultKind.STALL, Call.SNAPSHOT, at=0.5))
    received = Received(vault_proxy, openbao, silence=0.5)
    assert isinstance(received.error, TimeoutError)
    assert len(received.body) > 100


@pytest.mark.servers
def test_a_snapshot_stalled_by_the_http_proxy_completes_after_its_release(
    vault_proxy: FaultyProxy, openbao: RaftCluster
) -> None:
    vault_proxy.set(CallFault(CallFaultKind.STALL, Call.SNAPSHOT, at=0.5))
    threading.Timer(0.3, vault_proxy.release).start()
    received = Received(vault_proxy, openbao)
    assert received.error is None
    assert is_whole(received.body)


@pytest.mark.servers
def test_a_flip_fault_changes_exactly_one_bit_at_the_given_position(
    store: S3, store_proxy: FaultyProxy, bucket: str
) -> None:
    """The harness's HTTP proxy injects the fault into a GET from MinIO."""
    store.put(bucket, "key", BODY)
    for at, place in ((0.0, 0), (0.5, len(BODY) // 2), (1.0, len(BODY) - 1)):
        store_proxy.set(CallFault(CallFaultKind.FLIP, Call.GET, at=at))
        received = store.get(bucket, "key")
        assert [index for index in range(len(BODY)) if received[index] != BODY[index]] == [place]
        assert received[place] == BODY[place] ^ 1


@pytest.mark.servers
def test_an_injected_error_for_a_vault_request_has_vaults_json_error_format(
    vault_proxy: FaultyProxy, openbao: RaftCluster
) -> None:
    """The harness's HTTP proxy answers one health request itself, and forwards the next."""
    vault_proxy.set(CallFault(CallFaultKind.ANSWER, Call.HEALTH, status=503, code="Vault is sealed"))
    context = openbao.leader().context
    answer = client.request("GET", f"{vault_proxy.url}/v1/sys/health", context=context)
    assert (answer.status, answer.json()) == (503, {"errors": ["Vault is sealed"]})
    assert client.request("GET", f"{vault_proxy.url}/v1/sys/health", context=context).status == 200


@pytest.mark.servers
def test_a_lose_fault_on_a_health_request_closes_the_connection_unanswered(
    vault_proxy: FaultyProxy, openbao: RaftCluster
) -> None:
    """The harness's HTTP proxy injects the fault."""
    vault_proxy.set(CallFault(CallFaultKind.LOSE, Call.HEALTH))
    with pytest.raises(HarnessError) as failure:
        client.request("GET", f"{vault_proxy.url}/v1/sys/health", context=openbao.leader().context)
    assert isinstance(failure.value.__cause__, ConnectionResetError | RemoteDisconnected)
