"""A server that gives the same response to every request, and a table of the store's operations."""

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
#: Secrets that must not appear in any error, even if a response repeats them.
SECRET = "c2VjcmV0LW9mLXRoZS10ZXN0cw=="
SESSION = "session-token-of-the-tests"
SIGNATURE = "signature-of-the-tests"
#: A SAS token. No server in these tests validates it.
SHARED_ACCESS = f"sv=2021-12-02&ss=b&srt=co&sp=racwdl&se=2099-01-01T00:00:00Z&sig={SIGNATURE}"
GOOGLE = AccountKey()
SECRETS: Mapping[str, str] = {"s3": f"{SECRET} {SESSION}", "gs": "", "azure": SHARED_ACCESS}

#: Test parameter -> (the verb that error messages use for the operation, a call of the operation).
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


#: In a response body, replaced by the request's Authorization header and URL, which careless servers echo.
ECHO = "{what came}"
#: The response until a test sets another.
NOTHING = HttpResponse(500)


class Answering(HttpServer):
    """A server that responds with `reply`, unless `first` returns a response for the method and path."""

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
    """Open the store of a vendor ("s3", "gs", "azure") at this URL, by default without retries."""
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
