"""Makes every request to a store fail once, and lets its retry pass."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Container, Mapping
from urllib.parse import parse_qs, quote, urlsplit

from tests.harness import client
from tests.harness.proxies.calls import Call, CallFault, CallFaultKind
from tests.harness.proxies.http_proxy import FaultyProxy
from tests.harness.proxies.relay import Round

#: An upload to S3 that starts anew has another id.
_UPLOAD_ID = re.compile(r"uploadId=[^&]*")


class Hiccups(Round):
    """Takes the place of the faults of a `FaultyProxy`."""

    reuses = False

    def __init__(self, *faults: CallFault, calls: Container[Call] = tuple(Call)) -> None:
        """Each request meets the `faults` in turn, one an attempt. `calls`: those that can fail so."""
        super().__init__()
        self._faults = faults
        self._calls = calls
        self._attempts: Counter[tuple[Call, str]] = Counter()
        #: The number of attempts that have failed.
        self.count = 0

    def take(self, call: Call, path: str) -> CallFault | None:
        """The next fault of this request. None after the last one."""
        request = call, _UPLOAD_ID.sub("", path)
        with self._lock:
            if call not in self._calls:
                return None
            if (attempt := self._attempts[request]) < len(self._faults):
                self._attempts[request] += 1
                self.count += 1
                return self._faults[attempt]
            # Other requests may come again for another purpose. A part comes again only as a retry.
            if call not in (Call.PART, Call.COMPLETE) and "upload_id=" not in path:
                del self._attempts[request]
            return None


class ResumingProxy(FaultyProxy):
    """Tells how far an upload of one part is, which fake-gcs-server cannot.

    Source: Cloud Storage documentation, "Check the status of a resumable upload".
    """

    def __init__(self, target: str) -> None:
        super().__init__(target)
        self._complete: set[str] = set()

    def refuse(self, _call: Call, path: str, headers: Mapping[str, str]) -> CallFault | None:
        """Answer that question with the object, or with 308 and no range."""
        extent = next((value for name, value in headers.items() if name.lower() == "content-range"), "")
        if extent != "bytes */*":
            self._complete.add(path)
            return None
        if path not in self._complete:
            return CallFault(CallFaultKind.ANSWER, status=308)
        parts = urlsplit(path)
        name = quote(parse_qs(parts.query)["name"][0], safe="")
        described = client.request("GET", f"{self.target}{parts.path.removeprefix('/upload')}/{name}")
        return CallFault(CallFaultKind.ANSWER, status=described.status, body=described.body)
