"""A store that gives the same answer to every request, and all operations of the port."""

from __future__ import annotations

import ssl
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any

from tests.contracts.storage.operations import KEY, blocks, keys
from tests.harness.http_server import HttpRequest, HttpResponse, HttpServer
from tests.harness.storage.gcs_identities import AccountKey

from bao_backup.adapters.storage import open_store
from bao_backup.core.documents.provider_options import AzureOptions
from bao_backup.core.documents.target import Target
from bao_backup.core.storage.providers import Provider
from bao_backup.ports import Store

ACCOUNT = "account"
#: What must be seen nowhere, though answers repeat it.
SECRET = "c2VjcmV0LW9mLXRoZS10ZXN0cw=="
SESSION = "session-token-of-the-tests"
SIGNATURE = "signature-of-the-tests"
#: A signature (SAS) that is not checked by anybody here.
SHARED_ACCESS = f"sv=2021-12-02&ss=b&srt=co&sp=racwdl&se=2099-01-01T00:00:00Z&sig={SIGNATURE}"
GOOGLE = AccountKey()
SECRETS: Mapping[str, str] = {"s3": f"{SECRET} {SESSION}", "gs": "", "azure": SHARED_ACCESS}

#: By their names, as the parameters of tests: what the port offers, and by which verb errors call it.
ACTS: Mapping[str, tuple[str, Callable[[Store], object]]] = {
    "put": ("upload", lambda store: store.put(KEY, iter([b"body"]))),
    "put in parts": ("upload", lambda store: store.put(KEY, blocks(12))),
    "create": ("create", lambda store: store.create(KEY, b"body")),
    "get": ("read", lambda store: next(store.get(KEY))),
    "head": ("inspect", lambda store: store.head(KEY)),
    "list": ("list", lambda store: keys(store, "backups")),
    "delete": ("delete", lambda store: store.delete(KEY)),
    "sweep": ("clean up", lambda store: store.sweep("backups/production/bao")),
}


#: In an answer's body: what the request came with, as careless servers repeat it.
ECHO = "{what came}"
#: What it says as long as nobody has chosen.
NOTHING = HttpResponse(500)


class Answering(HttpServer):
    """A server that answers everything with `reply`, except for the methods and paths in `first`."""

    def __init__(self, context: ssl.SSLContext | None = None) -> None:
        self.reply = NOTHING
        self.first: Callable[[str, str], HttpResponse | None] = lambda _method, _path: None
        super().__init__(self._say, context=context)

    @property
    def request_lines(self) -> list[str]:
        """The method and target of each request."""
        return [f"{request.method} {request.target}" for request in self.requests]

    def _say(self, request: HttpRequest) -> HttpResponse:
        reply = self.first(request.method, request.target) or self.reply
        came = f"{request.headers.get('authorization', '')} {request.target}"
        return replace(reply, body=_text(reply.body).replace(ECHO, came))


def _text(body: str | bytes) -> str:
    return body if isinstance(body, str) else body.decode()


def open_vendor(vendor: str, url: str, **changes: Any) -> Store:
    """The store of a vendor ("s3", "gs", "azure") at this URL, opened by its adapter; no second tries."""
    provider = Provider({"gs": "gcs"}.get(vendor, vendor))
    credentials: dict[str, dict[str, str]] = {
        "s3": {"accessKeyId": "id-of-tests", "secretAccessKey": SECRET, "sessionToken": SESSION},
        "gs": {"credentials.json": GOOGLE.file},
        "azure": {"sasToken": SHARED_ACCESS},
    }
    settings = Target(
        provider=provider,
        bucket="bucket",
        endpoint=f"{url}/{ACCOUNT}" if vendor == "azure" else url,
        **{"max_retries": 0, "part_size": 5 * 1024 * 1024, **changes},
        azure=AzureOptions(storage_account=ACCOUNT if vendor == "azure" else ""),
    )
    return open_store(settings, credentials[vendor])
