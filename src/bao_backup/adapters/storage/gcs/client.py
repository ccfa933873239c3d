"""Sends our own requests to a Google bucket, except uploads and deletions."""

from __future__ import annotations

from typing import NamedTuple

from bao_backup.adapters.storage.errors.translate import Translator
from bao_backup.adapters.storage.gcs.token_services import GoogleCredentialProvider
from bao_backup.adapters.storage.http.connection import call_with_retries
from bao_backup.adapters.storage.http.request import HttpAnswer, ask
from bao_backup.core.documents.target import Target
from bao_backup.net.client import Client


class BucketReader(NamedTuple):
    """The context of these requests."""

    #: The service's URL, without a slash at its end.
    service: str
    login: GoogleCredentialProvider
    translator: Translator
    target: Target
    client: Client

    def get(self, verb: str, path: str) -> HttpAnswer:
        """Get the resource at `path`. `verb` is the action, for errors. Raises StorageError."""
        return call_with_retries(lambda: self._send(verb, path), self.target)

    def patch(self, verb: str, path: str, body: bytes) -> HttpAnswer:
        """Change the resource at `path` by this JSON. Raises StorageError."""
        return call_with_retries(lambda: self._send(verb, path, body), self.target)

    def _send(self, verb: str, path: str, body: bytes | None = None) -> HttpAnswer:
        typed = {"Content-Type": "application/json"} if body else {}
        headers = {"Authorization": f"Bearer {self.login.current().token}", **typed}
        doing, timeout = self.translator.named(verb), self.target.request_timeout_seconds
        method, url = "PATCH" if body else "GET", f"{self.service}/{path}"
        answer = ask(self.client, doing, method, url, headers, body, timeout)
        if answer.status >= 300:
            raise self.translator.answered(answer.status, answer.text, verb, "", answer.headers)
        return answer
