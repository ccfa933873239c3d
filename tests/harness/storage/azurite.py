"""An Azurite server: Azure Blob Storage, with one account whose keys a test chooses.

Sources: Azure Storage REST API Reference, "Authorize with Shared Key", "Create an account SAS" and "List
Blobs".
"""

import base64
import hmac
import ssl
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import UTC, datetime, timedelta
from http.client import HTTPConnection
from pathlib import Path
from urllib.parse import quote, urlencode, urlsplit
from xml.etree import ElementTree as ET

from tests.harness import build, client
from tests.harness.certificates import Authority
from tests.harness.errors import HarnessError, RequestError
from tests.harness.ports import free_ports
from tests.harness.process import ServerProcess
from tests.harness.running import Running

ACCOUNT = "testaccount"
VERSION = "2021-12-02"
KEY = base64.b64encode(b"account key of tests, 64 bytes, as those of Azure's accounts are").decode()


class Blobs:
    """A client for the storage account, with its owner's permissions."""

    def __init__(self, url: str, context: ssl.SSLContext | None = None) -> None:
        """`url` is the URL of the storage account."""
        self.url = url
        self.context = context

    def request(
        self,
        method: str,
        path: str,
        query: Mapping[str, str] | None = None,
        body: bytes = b"",
        headers: Mapping[str, str] | None = None,
    ) -> client.Answer:
        """Send a signed request, and return the response, whatever its status."""
        query = query or {}
        moment = datetime.now(UTC).strftime("%a, %d %b %Y %H:%M:%S GMT")
        sent = {"x-ms-date": moment, "x-ms-version": VERSION, **(headers or {})}
        url = self.url + quote(path, safe="/-_.~")
        lines = "".join(f"{name}:{sent[name]}\n" for name in sorted(sent) if name.startswith("x-ms-"))
        arguments = "".join(f"\n{name}:{query[name]}" for name in sorted(query))
        resource = f"/{ACCOUNT}{urlsplit(url).path}{arguments}"
        text = f"{method}\n\n\n{len(body) or ''}\n\n\n\n\n\n\n\n\n{lines}{resource}"
        sent["Authorization"] = f"SharedKey {ACCOUNT}:{_signed(text)}"
        url += f"?{urlencode(query)}" if query else ""
        return client.request(method, url, body=body, headers=sent, context=self.context)

    def call_api(
        self,
        method: str,
        path: str,
        query: Mapping[str, str] | None = None,
        body: bytes = b"",
        headers: Mapping[str, str] | None = None,
    ) -> client.Answer:
        """Send a signed request, and return the response. Raises HarnessError unless it succeeds."""
        answer = self.request(method, path, query, body, headers)
        if answer.status >= 300:
            raise RequestError(f"{method} {path}: {answer.status} {answer.body.decode()[:500]}")
        return answer

    def make_container(self, container: str) -> None:
        """Create a container."""
        self.call_api("PUT", f"/{container}", {"restype": "container"})

    def remove_container(self, container: str) -> None:
        """Delete a container and its contents."""
        self.call_api("DELETE", f"/{container}", {"restype": "container"})

    def put(self, container: str, key: str, body: bytes) -> None:
        """Write a blob."""
        self.call_api("PUT", f"/{container}/{key}", body=body, headers={"x-ms-blob-type": "BlockBlob"})

    def put_empty(self, container: str, keys: Sequence[str]) -> None:
        """Write many empty blobs over a few persistent connections."""
        access = self.shared_access("cw")

        def put(some: Sequence[str]) -> None:
            connection = HTTPConnection(urlsplit(self.url).netloc)
            with closing(connection):
                for key in some:
                    path = quote(f"{urlsplit(self.url).path}/{container}/{key}", safe="/-_.~")
                    headers = {"x-ms-blob-type": "BlockBlob", "x-ms-version": VERSION}
                    connection.request("PUT", f"{path}?{access}", b"", headers)
                    with connection.getresponse() as answer:
                        answer.read()
                        if answer.status != 201:
                            raise HarnessError(f"PUT {path}: {answer.status}")

        with ThreadPoolExecutor(4) as pool:
            list(pool.map(put, (keys[start::4] for start in range(4))))

    def get(self, container: str, key: str) -> bytes:
        """Read a blob."""
        return self.call_api("GET", f"/{container}/{key}").body

    def keys_in(self, container: str, *, unfinished: bool = False) -> list[str]:
        """Return the names of all blobs. With `unfinished`, include those with only uncommitted blocks."""
        found: list[str] = []
        query = {"restype": "container", "comp": "list"}
        if unfinished:
            query["include"] = "uncommittedblobs"
        while True:
            page = ET.fromstring(self.call_api("GET", f"/{container}", query).body)
            found += [each.findtext("Name", "") for each in page.iter("Blob")]
            query["marker"] = page.findtext("NextMarker", "")
            if not query["marker"]:
                return found

    def unfinished(self, container: str) -> list[str]:
        """Return the names of the blobs that have only uncommitted blocks."""
        finished = self.keys_in(container)
        return [key for key in self.keys_in(container, unfinished=True) if key not in finished]

    def shared_access(self, rights: str = "racwdl", seconds: int = 3600) -> str:
        """Return an account SAS that grants the permissions `rights` on blobs for `seconds`."""
        ends = (datetime.now(UTC) + timedelta(seconds=seconds)).strftime("%Y-%m-%dT%H:%M:%SZ")
        given = {"sv": "2020-04-08", "ss": "b", "srt": "co", "sp": rights, "se": ends, "spr": "https,http"}
        text = "\n".join([ACCOUNT, rights, "b", "co", "", ends, "", given["spr"], given["sv"], ""])
        return urlencode(given | {"sig": _signed(text)})


class Azurite(Running):
    """An Azurite with its data in one folder. Over TLS, it accepts any issuer's well-formed tokens."""

    def __init__(self, folder: Path, program: Path, authority: Authority | None = None) -> None:
        self.folder = folder
        self.port = free_ports(1)[0]
        self.ca_file = authority.ca_file if authority else None
        self.url = f"{'https' if authority else 'http'}://127.0.0.1:{self.port}/{ACCOUNT}"
        self.root = Blobs(self.url, authority.client_context() if authority else None)
        secure: list[str | Path] = []
        if authority:
            issued = authority.issue("azurite")
            secure = ["--cert", issued.certificate, "--key", issued.key, "--oauth", "basic"]
        self.process = ServerProcess(
            "azurite",
            [
                *(build.binary("node"), program, "--blobPort", str(self.port), "--location", folder / "data"),
                *("--silent", "--disableTelemetry", "--skipApiVersionCheck", "--disableProductStyleUrl"),
                *secure,
            ],
            log=folder / "azurite.log",
            variables={"AZURITE_ACCOUNTS": f"{ACCOUNT}:{KEY}"},
        )

    def start(self) -> None:
        """Start the server, and wait until it responds."""
        (self.folder / "data").mkdir(parents=True, exist_ok=True)
        self.process.start()
        self.process.wait_ready(self.answers, seconds=60)

    def stop(self) -> None:
        """Stop the server. Its data is kept."""
        self.process.stop()

    def answers(self) -> bool:
        """Whether the server is serving requests."""
        try:
            return self.root.request("GET", "/", {"comp": "list"}).status == 200
        except HarnessError:
            return False


def _signed(text: str) -> str:
    return base64.b64encode(hmac.digest(base64.b64decode(KEY), text.encode(), "sha256")).decode()
