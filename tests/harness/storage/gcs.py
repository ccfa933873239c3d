"""A fake-gcs-server: Google Cloud Storage in memory, without authentication.

Source: Cloud Storage documentation, JSON API reference.
"""

import json
from pathlib import Path
from typing import Any
from urllib.parse import quote, urlencode

from tests.harness import client
from tests.harness.errors import HarnessError, RequestError
from tests.harness.ports import free_ports
from tests.harness.process import ServerProcess
from tests.harness.running import Running


class FakeGcs(Running):
    """One server. Its data is lost when it stops."""

    def __init__(self, folder: Path, binary: Path, port: int = 0, public_host: str = "") -> None:
        """`public_host` is the host and port that clients use, such as a proxy's. The XML API checks it."""
        self.port = port or free_ports(1)[0]
        self.url = f"http://127.0.0.1:{self.port}"
        self.process = ServerProcess(
            "fake-gcs-server",
            [
                *(binary, "-scheme", "http", "-host", "127.0.0.1", "-port", str(self.port)),
                *("-backend", "memory", "-public-host", public_host or f"127.0.0.1:{self.port}"),
            ],
            log=folder / "fake-gcs-server.log",
        )

    def start(self) -> None:
        """Start the server, and wait until it responds."""
        self.process.start()
        self.process.wait_ready(self.answers)

    def answers(self) -> bool:
        """Whether the server is serving requests."""
        try:
            return client.request("GET", f"{self.url}/storage/v1/b?project=test").status == 200
        except HarnessError:
            return False

    def call_api(self, method: str, path: str, body: bytes = b"") -> client.Answer:
        """Send a request, and return the response. Raises HarnessError unless it succeeds."""
        headers = {"Content-Type": "application/json"}
        answer = client.request(method, self.url + path, body=body, headers=headers)
        if answer.status >= 300:
            raise RequestError(f"{method} {path}: {answer.status} {answer.body.decode()[:500]}")
        return answer

    def make_bucket(self, bucket: str) -> None:
        """Create a bucket."""
        self.call_api("POST", "/storage/v1/b?project=test", json.dumps({"name": bucket}).encode())

    def remove_bucket(self, bucket: str) -> None:
        """Delete a bucket and its contents."""
        self.empty_bucket(bucket)
        self.call_api("DELETE", f"/storage/v1/b/{bucket}")

    def empty_bucket(self, bucket: str) -> None:
        """Delete all objects in a bucket."""
        for key in self.keys_in(bucket):
            self.call_api("DELETE", f"/storage/v1/b/{bucket}/o/{quote(key, safe='')}")

    def put(self, bucket: str, key: str, body: bytes) -> None:
        """Write an object."""
        query = urlencode({"uploadType": "media", "name": key})
        self.call_api("POST", f"/upload/storage/v1/b/{bucket}/o?{query}", body)

    def get(self, bucket: str, key: str) -> bytes:
        """Read an object."""
        return self.call_api("GET", f"/storage/v1/b/{bucket}/o/{quote(key, safe='')}?alt=media").body

    def keys_in(self, bucket: str) -> list[str]:
        """Return the names of all objects in a bucket."""
        found: list[str] = []
        query: dict[str, str] = {}
        while True:
            page: dict[str, Any] = self.call_api("GET", f"/storage/v1/b/{bucket}/o?{urlencode(query)}").json()
            found += [each["name"] for each in page.get("items", [])]
            if not page.get("nextPageToken"):
                return found
            query["pageToken"] = page["nextPageToken"]

    def stop(self) -> None:
        """Stop the server."""
        self.process.stop()
