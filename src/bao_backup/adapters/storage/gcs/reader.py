"""Sends our own requests to a Google bucket, except uploads and deletions."""

from __future__ import annotations

import ssl
import urllib.request
from collections.abc import Callable
from typing import NamedTuple

from bao_backup.adapters.storage.errors.translate import Translator
from bao_backup.adapters.storage.gcs.token_services import GoogleCredentialProvider
from bao_backup.adapters.storage.http.request import HttpAnswer, ask
from bao_backup.adapters.storage.http.retry import call_with_retries
from bao_backup.core.documents.target import Target


class BucketReader(NamedTuple):
    """The context of these requests."""

    #: The service's URL, without a slash at its end.
    service: str
    login: GoogleCredentialProvider
    translator: Translator
    target: Target
    context: Callable[[], ssl.SSLContext]

    def get(self, verb: str, path: str) -> HttpAnswer:
        """Get the resource at `path`. `verb` is the action, for errors. Raises StorageError."""
        return call_with_retries(lambda: self._send(verb, path), self.target)

    def patch(self, verb: str, path: str, body: bytes) -> HttpAnswer:
        """Change the resource at `path` by this JSON. Raises StorageError."""
        return call_with_retries(lambda: self._send(verb, path, body), self.target)

    def _send(self, verb: str, path: str, body: bytes | None = None) -> HttpAnswer:
        typed = {"Content-Type": "application/json"} if body else {}
        request = urllib.request.Request(  # noqa: S310 - the scheme was checked: http or https
            f"{self.service}/{path}",
            headers={"Authorization": f"Bearer {self.login.current().token}", **typed},
            data=body,
            method="PATCH" if body else "GET",
        )
        answer = ask(
            request,
            self.translator.named(verb),
            self.target.request_timeout_seconds,
            self.context() if self.service.startswith("https:") else None,
            proxy=self.target.proxy,
            connect_timeout=self.target.connect_timeout_seconds,
        )
        if answer.status >= 300:
            raise self.translator.answered(answer.status, answer.text, verb, "", answer.headers)
        return answer
