"""A stub bucket with archive tiers, tags and lifecycle rules, whose objects are the files in a folder.

None of the S3 servers that the tests use has tiers. Source: Amazon S3 User Guide, "Working with archived
objects".
"""

import hashlib
import re
from datetime import UTC, datetime
from email.utils import format_datetime
from pathlib import Path

from tests.harness.http_server import HttpRequest, HttpResponse, HttpServer

BUCKET = "tiered"
TIERING = "INTELLIGENT_TIERING"


class TieredS3(HttpServer):
    """Serves the folder as the bucket `BUCKET`. It checks only a signature's region, not its validity."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.region = "us-east-1"
        #: The storage class of each archived object.
        self.classes: dict[str, str] = {}
        #: The objects for which a thaw (an S3 restore) was requested, and whether it has finished.
        self.thawed: dict[str, bool] = {}
        #: Whether every storage class can be read immediately, like GLACIER at OVH and Yandex.
        self.instant = False
        #: The XML of each object's tags, by key.
        self.tags: dict[str, str] = {}
        #: The XML of the lifecycle rules. With None, reading them is denied.
        self.rules: str | None = ""
        super().__init__(self._serve)

    def archive(self, *keys: str, storage_class: str = "DEEP_ARCHIVE") -> None:
        """Move the objects into an archive tier."""
        self.classes |= dict.fromkeys(keys, storage_class)

    def _serve(self, request: HttpRequest) -> HttpResponse:
        if f"/{self.region}/s3/" not in request.headers["authorization"]:
            return _error(
                400, "AuthorizationHeaderMalformed", f"the region is wrong; expecting '{self.region}'"
            )
        key = request.path.removeprefix(f"/{BUCKET}").lstrip("/")
        if not key:
            return self._of_bucket(request)
        file = self.folder / key
        if request.method == "PUT" and "tagging" not in request.query:
            if "if-none-match" in request.headers and file.exists():
                return _error(412, "PreconditionFailed")
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_bytes(request.body)
            if tag := request.headers.get("x-amz-tagging"):
                self.tags[key] = tag_set(*tag.split("="))
            return HttpResponse(200, headers={"ETag": _etag(file)})
        if request.method == "DELETE":
            file.unlink(missing_ok=True)
            self.tags.pop(key, None)
            return HttpResponse(204)
        return self._of_object(request, key) if file.is_file() else _error(404, "NoSuchKey")

    def _of_object(self, request: HttpRequest, key: str) -> HttpResponse:
        if "tagging" in request.query:
            if request.method == "PUT":
                self.tags[key] = request.text
            return HttpResponse(200, self.tags.get(key, "<Tagging><TagSet/></Tagging>"))
        file = self.folder / key
        headers = {"ETag": _etag(file), "Last-Modified": format_datetime(_time(file), usegmt=True)}
        if key in self.classes:
            if request.method == "GET" and not (self.instant or self.thawed.get(key)):
                return _error(403, "InvalidObjectState")
            headers["x-amz-storage-class"] = self.classes[key]
            if self.classes[key] == TIERING:
                headers["x-amz-archive-status"] = "ARCHIVE_ACCESS"
            if key in self.thawed:
                headers["x-amz-restore"] = f'ongoing-request="{str(not self.thawed[key]).lower()}"'
        return HttpResponse(200, file.read_bytes(), headers)

    def _of_bucket(self, request: HttpRequest) -> HttpResponse:
        if "lifecycle" in request.query:
            if self.rules is None:
                return _error(403, "AccessDenied")
            return (
                HttpResponse(200, self.rules) if self.rules else _error(404, "NoSuchLifecycleConfiguration")
            )
        if "delete" in request.query:
            for key in re.findall("<Key>(.*?)</Key>", request.text):
                (self.folder / key).unlink(missing_ok=True)
            return HttpResponse(200, "<DeleteResult/>")
        if "list-type" not in request.query:
            return _error(501, "NotImplemented")
        files = {
            str(file.relative_to(self.folder)): file for file in self.folder.rglob("*") if file.is_file()
        }
        entries = "".join(
            f"<Contents><Key>{key}</Key><LastModified>{_time(file).isoformat()}</LastModified>"
            f"<ETag>{_etag(file)}</ETag><Size>{file.stat().st_size}</Size>"
            f"<StorageClass>{self.classes.get(key, 'STANDARD')}</StorageClass></Contents>"
            for key, file in sorted(files.items())
            if key.startswith(request.query.get("prefix", "")) and key > request.query.get("start-after", "")
        )
        return HttpResponse(200, f"<ListBucketResult>{entries}</ListBucketResult>")


def tag_set(key: str, value: str) -> str:
    """Return the XML of a tag set with one tag."""
    return f"<Tagging><TagSet><Tag><Key>{key}</Key><Value>{value}</Value></Tag></TagSet></Tagging>"


def _error(status: int, code: str, message: str = "") -> HttpResponse:
    return HttpResponse(status, f"<Error><Code>{code}</Code><Message>{message}</Message></Error>")


def _etag(file: Path) -> str:
    return f'"{hashlib.sha256(file.read_bytes()).hexdigest()[:32]}"'


def _time(file: Path) -> datetime:
    return datetime.fromtimestamp(int(file.stat().st_mtime), UTC)
