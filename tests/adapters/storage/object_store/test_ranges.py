"""Reading a large object in concurrent ranges, from stores that support that more or less."""

import re
import threading
import time
from collections import deque
from concurrent.futures import ThreadPoolExecutor
from itertools import islice

import pytest
from tests.contracts.storage.operations import (
    MIB,
    blocks,
    favour_ranges,
    read_after_probe,
    wait_for_probes,
)
from tests.harness.http_server import HttpResponse, HttpServer

from bao_backup.adapters.storage import open_store
from bao_backup.adapters.storage.object_store import download as downloading
from bao_backup.adapters.storage.object_store import ranges
from bao_backup.adapters.storage.object_store.ranges import MAX_RANGES, RANGE_BYTES, RangedRead
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.storage import ObjectChangedError, StorageDeniedError, StorageUnavailableError

BODY = b"".join(blocks(48)) + b"the last range is short"
PROBE = "bytes=0-0"


@pytest.fixture(autouse=True)
def _alone_on_a_fast_line(monkeypatch):
    favour_ranges(monkeypatch)


def serve(request, etag='"1"', body=BODY):
    """Answer a GET like S3."""
    headers = {"Last-Modified": "Sun, 22 Nov 2026 02:00:00 GMT", **({"ETag": etag} if etag else {})}
    if not (wanted := re.fullmatch(r"bytes=(\d+)-(\d*)", request.headers.get("range", ""))):
        return HttpResponse(200, body, headers)
    start, last = int(wanted[1]), int(wanted[2] or len(body) - 1)
    headers["Content-Range"] = f"bytes {start}-{last}/{len(body)}"
    return HttpResponse(206, body[start : last + 1], headers)


def is_range(request):
    """Whether this is a request for one range, rather than the probe or a stream."""
    wanted = request.headers.get("range", PROBE)
    return wanted != PROBE and not wanted.endswith("-")


def store_at(server, max_retries=0):
    target = Target(bucket="b", endpoint=server.url, use_path_style=True, max_retries=max_retries)
    return open_store(target, {"accessKeyId": "a", "secretAccessKey": "b"})


def download(server):
    return b"".join(read_after_probe(store_at(server)))


def test_a_large_object_is_read_in_concurrent_ranges_that_are_bound_to_its_etag():
    together = threading.Barrier(MAX_RANGES, timeout=30)
    first_ranges = threading.Semaphore(MAX_RANGES)

    def answer(request):
        if is_range(request) and first_ranges.acquire(blocking=False):
            together.wait()
        return serve(request)

    with HttpServer(answer) as server:
        assert download(server) == BODY
    assert len(list(filter(is_range, server.requests))) > MAX_RANGES
    assert {request.headers.get("if-match") for request in server.requests[1:]} == {'"1"'}


@pytest.mark.parametrize(("etag", "size"), [("", len(BODY)), ('"1"', 15 * MIB)], ids=["no ETag", "small"])
def test_a_small_object_or_one_without_an_etag_takes_one_request(etag, size):
    with HttpServer(lambda request: serve(request, etag, BODY[:size])) as server:
        assert download(server) == BODY[:size]
    assert len(server.requests) == 1


@pytest.mark.parametrize("status", [200, 403, 416, 501, 503])
def test_the_stream_goes_on_if_the_store_ignores_or_refuses_a_range(status):
    def answer(request):
        if "range" in request.headers:
            return HttpResponse(status, BODY if status == 200 else b"")
        return serve(request)

    with HttpServer(answer) as server:
        assert download(server) == BODY
    assert [request.headers.get("range") for request in server.requests] == [None, PROBE]


@pytest.mark.parametrize("status", [412, 206], ids=["refused", "condition ignored"])
def test_an_object_that_is_replaced_between_two_ranges_raises_object_changed(status):
    def answer(request):
        if not is_range(request):
            return serve(request)
        return serve(request, '"2"') if status == 206 else HttpResponse(status)

    with HttpServer(answer) as server, pytest.raises(ObjectChangedError):
        download(server)


@pytest.mark.parametrize("status", [429, 503])
def test_one_refused_range_is_not_retried_and_the_read_goes_on_in_one_stream(status):
    """If the store limits its connections, another program's upload needs the others."""
    once = threading.Semaphore()

    def answer(request):
        return HttpResponse(status) if is_range(request) and once.acquire(blocking=False) else serve(request)

    with HttpServer(answer) as server:
        assert b"".join(read_after_probe(store_at(server, max_retries=3))) == BODY
    wanted = [request.headers.get("range", "") for request in server.requests]
    assert len(set(wanted)) == len(wanted)
    assert sum(text.endswith("-") for text in wanted) == 1
    assert sum(map(is_range, server.requests)) < 2 * MAX_RANGES


def test_a_read_returns_to_ranges_after_a_failure_that_follows_steady_progress(monkeypatch):
    monkeypatch.setattr(downloading, "STEADY_BYTES", MIB)
    once = threading.Semaphore()
    probed_again = threading.Event()

    def answer(request):
        if not is_range(request):
            return serve(request)
        start, last = map(int, re.findall(r"\d+", request.headers["range"]))
        if start == last:
            probed_again.set()
        return HttpResponse(503) if start < 16 * MIB and once.acquire(blocking=False) else serve(request)

    with HttpServer(answer) as server:
        assert download(server) == BODY
        assert probed_again.wait(30)


def test_a_range_that_ends_early_is_read_again():
    once = threading.Semaphore()

    def answer(request):
        response = serve(request)
        if is_range(request) and once.acquire(blocking=False):
            return HttpResponse(206, response.body[:-1], response.headers)
        return response

    with HttpServer(answer) as server:
        assert download(server) == BODY


@pytest.mark.parametrize(("status", "error"), [(503, StorageUnavailableError), (403, StorageDeniedError)])
def test_a_store_that_fails_for_good_ends_the_read_with_its_error(status, error):
    def answer(request):
        is_start = request.headers.get("range", PROBE) == PROBE
        return serve(request) if is_start else HttpResponse(status)

    with HttpServer(answer) as server, pytest.raises(error):
        download(server)


def test_a_read_keeps_its_one_connection_while_the_process_uploads():
    """A store may limit its connections, and a copy's upload must get some."""
    uploading, downloaded = threading.Event(), threading.Event()

    def answer(request):
        if request.method == "GET":
            return serve(request)
        uploading.set()
        downloaded.wait(30)
        return HttpResponse(403)

    with HttpServer(answer) as server, ThreadPoolExecutor() as pool:
        upload = pool.submit(store_at(server).put, "copy", iter([BODY]))
        assert uploading.wait(30)
        assert download(server) == BODY
        downloaded.set()
        assert isinstance(upload.exception(), StorageDeniedError)
        assert not any(map(is_range, server.requests))
        assert download(server) == BODY
    assert any(map(is_range, server.requests))


class Source:
    """An endless object whose stream lets the probe finish. It records the ranges that are requested."""

    def __init__(self, seconds_per_chunk=0.0):
        self.ends = []
        self._read = 0
        self._earlier = set(threading.enumerate())
        self._seconds = seconds_per_chunk
        self.chunks = RangedRead(self._read_range, 0, 1 << 34).chunks(self._stream())

    def _stream(self):
        while True:
            wait_for_probes(self._earlier)
            time.sleep(self._seconds)
            yield bytes(MIB)

    def _read_range(self, start, end):
        self.ends.append(end)
        return deque([bytes(MIB)] * ((end - start) // MIB))

    def ahead_after(self, count):
        """Read so many chunks, and return how many more bytes were requested."""
        self._read += sum(map(len, islice(self.chunks, count)))
        wait_for_probes(self._earlier)
        return max(self.ends) - self._read


def test_a_reader_that_stops_holds_up_the_requests():
    assert RANGE_BYTES < Source().ahead_after(50) <= MAX_RANGES * RANGE_BYTES


def test_two_reads_side_by_side_share_the_memory_of_one():
    sources = [Source(), Source()]
    for source in sources:
        source.ahead_after(5)
    assert sum(source.ahead_after(50) for source in sources) <= MAX_RANGES * RANGE_BYTES


def test_a_slow_line_keeps_its_one_connection(monkeypatch):
    monkeypatch.setattr(ranges, "MAX_SECONDS_AHEAD", 0.01)
    source = Source(seconds_per_chunk=0.01)
    assert len(list(islice(source.chunks, 10))) == 10
    assert source.ends == []
