"""A stub for resumable uploads to Google Cloud Storage that follows Google's rules, unlike fake-gcs-server.

A test decides what happens to each part. Source: Cloud Storage documentation, "Resumable uploads", for the
requests and responses, the persisted bytes, and the rule that each part except the last is a multiple of 256
KiB.
"""

import base64
import hashlib
import json
import re
import ssl
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any
from urllib.parse import parse_qs, unquote, urlsplit

from tests.harness.http_server import HANG_UP, HttpRequest, HttpResponse, HttpServer

QUANTUM = 256 * 1024
_EXTENT = re.compile(r"bytes (?:(\d+)-(\d+)|\*)/(\d+|\*)")


class UploadFault(StrEnum):
    """What happens to a request that uploads part of an object."""

    NOTHING = "nothing"
    #: The first 256 KiB are stored, and the response reports that.
    TAKES_LITTLE = "takes little"
    #: Everything is stored, but the connection closes without a response.
    LOSES_ANSWER = "loses its answer"
    #: The first 512 KiB are stored, and the connection closes.
    CUTS = "cuts"
    #: Nothing is stored, and the response is 503.
    BUSY = "busy"
    #: The upload session is discarded, and the response is 410.
    FORGETS = "forgets"
    #: Nothing is stored, and the response reports no progress.
    STANDS_STILL = "stands still"


@dataclass
class Upload:
    """An upload in progress."""

    name: str
    kept: bytearray = field(default_factory=bytearray)
    #: Whether the service reports the upload as complete.
    whole: bool = False
    #: The object metadata and the query parameters of the request that started the upload.
    about: dict[str, Any] = field(default_factory=dict)
    query: dict[str, list[str]] = field(default_factory=dict)


class ResumableService(HttpServer):
    """The stub service. It supports only uploads, deletions, and `head` of an object through the XML API."""

    def __init__(self, *faults: UploadFault, context: ssl.SSLContext | None = None) -> None:
        """`faults` holds one fault for each request that uploads a part, in order.

        Later requests get none.
        """
        self.faults = list(faults)
        self.uploads: dict[str, Upload] = {}
        self.objects: dict[str, bytes] = {}
        #: The metadata and the query parameters with which each object was uploaded.
        self.object_metadata: dict[str, dict[str, Any]] = {}
        self.queries: dict[str, dict[str, list[str]]] = {}
        #: Whether responses confirm an object's metadata. If False, they omit all of it.
        self.heeds = True
        #: Whether the service stores different bytes than it was sent.
        self.spoils = False
        #: The generation that HEAD reports. "7" is the upload's own, and any other value means a later write.
        self.there = "7"
        self.aborted: list[str] = []
        self.deleted: list[str] = []
        self.request_summaries: list[str] = []
        #: The Authorization header values received.
        self.shown: set[str] = set()
        #: The content types with which parts were uploaded.
        self.types: set[str] = set()
        super().__init__(self._reply, context=context)

    def _reply(self, request: HttpRequest) -> HttpResponse:
        extent = request.headers.get("content-range", "")
        self.shown.add(request.headers.get("authorization", ""))
        self.request_summaries.append(f"{request.method} {extent}".strip())
        if request.method == "PUT":
            self.types.add(request.headers.get("content-type", ""))
        answer = {"POST": self.begin, "PUT": self.put, "DELETE": self.abort, "HEAD": self.head}[
            request.method
        ]
        try:
            status, headers, text = answer(request.target, request.body, extent)
        except ConnectionAbortedError:
            return HANG_UP
        return HttpResponse(status, text, headers)

    def begin(self, path: str, body: bytes, _extent: str) -> tuple[int, dict[str, str], str]:
        """Start a new upload, or store a small object at once."""
        query = parse_qs(urlsplit(path).query)
        if query["uploadType"] == ["multipart"]:
            return self._at_once(query, body)
        assert query["uploadType"] == ["resumable"], path
        session = f"session-{len(self.uploads)}"
        self.uploads[session] = Upload(query["name"][0], about=json.loads(body), query=query)
        return 200, {"Location": f"https://elsewhere.invalid{urlsplit(path).path}?upload_id={session}"}, ""

    def put(self, path: str, body: bytes, extent: str) -> tuple[int, dict[str, str], str]:
        """Accept a part, or report how many bytes are stored."""
        upload = self.uploads.get(_session(path))
        if upload is None:
            return 410, {}, ""
        match = _EXTENT.fullmatch(extent)
        assert match, extent
        first, last, total = match.groups()
        if first is None and total == "*":
            return self._progress_of(upload)
        if first is not None:
            assert (int(first), int(last)) == (len(upload.kept), len(upload.kept) + len(body) - 1), extent
        assert total != "*" or len(body) % QUANTUM == 0, extent
        return self._take(path, upload, body, total)

    def abort(self, path: str, _body: bytes, _extent: str) -> tuple[int, dict[str, str], str]:
        """Cancel an upload without creating an object, or delete an object."""
        if "upload_id" not in path:
            name = unquote(urlsplit(path).path.rpartition("/")[2])
            self.deleted.append(name)
            del self.objects[name]
            return 204, {}, ""
        upload = self.uploads.pop(_session(path), None)
        if upload is None:
            return 410, {}, ""
        self.aborted.append(upload.name)
        return 499, {}, ""

    def head(self, path: str, _body: bytes, _extent: str) -> tuple[int, dict[str, str], str]:
        """Respond with an object's size and generation."""
        found = self.objects.get(unquote(urlsplit(path).path).partition("/bucket/")[2])
        if found is None:
            return 404, {}, ""
        headers = {
            "Content-Length": str(len(found)),
            "ETag": '"etag"',
            "Last-Modified": "Wed, 25 Nov 2026 02:00:00 GMT",
            "x-goog-generation": self.there,
        }
        return 200, headers, ""

    def _take(self, path: str, upload: Upload, body: bytes, total: str) -> tuple[int, dict[str, str], str]:
        fault = self.faults.pop(0) if self.faults else UploadFault.NOTHING
        match fault:
            case UploadFault.BUSY:
                return 503, {}, '{"error": {"errors": [{"reason": "backendError"}]}}'
            case UploadFault.FORGETS:
                del self.uploads[_session(path)]
                return 410, {}, ""
            case UploadFault.STANDS_STILL:
                return self._progress_of(upload)
            case UploadFault.TAKES_LITTLE:
                body = body[:QUANTUM]
            case UploadFault.CUTS:
                body = body[: 2 * QUANTUM]
        upload.kept += body
        if total != "*" and len(upload.kept) == int(total):
            upload.whole = True
            if self.spoils:
                upload.kept[0] ^= 1
            self._keep(upload)
        if fault in (UploadFault.LOSES_ANSWER, UploadFault.CUTS):
            raise ConnectionAbortedError
        return self._progress_of(upload)

    def _progress_of(self, upload: Upload) -> tuple[int, dict[str, str], str]:
        if upload.whole:
            return 200, {}, self._described(upload)
        return 308, {"Range": f"bytes=0-{len(upload.kept) - 1}"} if upload.kept else {}, ""

    def _at_once(self, query: dict[str, list[str]], body: bytes) -> tuple[int, dict[str, str], str]:
        boundary = body.split(b"\r\n", 1)[0]
        _, about, content, end = body.split(boundary)
        assert end == b"--\r\n", end
        metadata = json.loads(about.split(b"\r\n\r\n", 1)[1])
        kept = bytearray(content.split(b"\r\n\r\n", 1)[1].removesuffix(b"\r\n"))
        upload = Upload(query["name"][0], kept, whole=True, about=metadata, query=query)
        if metadata.get("md5Hash") != _md5(kept):
            return 400, {}, '{"error": {"errors": [{"reason": "invalid"}]}}'
        self._keep(upload)
        return 200, {}, self._described(upload)

    def _keep(self, upload: Upload) -> None:
        self.objects[upload.name] = bytes(upload.kept)
        self.object_metadata[upload.name] = upload.about
        self.queries[upload.name] = upload.query

    def _described(self, upload: Upload) -> str:
        described = {"name": upload.name, "size": str(len(upload.kept)), "generation": "7"}
        kept = upload.about if self.heeds else {}
        return json.dumps({**kept, **described, "md5Hash": _md5(upload.kept)})


def _md5(body: bytes | bytearray) -> str:
    return base64.b64encode(hashlib.md5(body, usedforsecurity=False).digest()).decode()


def _session(path: str) -> str:
    return parse_qs(urlsplit(path).query)["upload_id"][0]
