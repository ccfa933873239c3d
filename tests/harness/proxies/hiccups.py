"""Makes the first attempts of each request to a store fail, and then lets a retry succeed."""

import re
from collections import Counter
from collections.abc import Container, Mapping
from urllib.parse import parse_qs, quote, urlsplit

from tests.harness import client
from tests.harness.proxies.calls import Call, CallFault, CallFaultKind
from tests.harness.proxies.http_proxy import FaultyProxy
from tests.harness.proxies.relay import Round

#: A restarted S3 upload has a new ID, so requests are compared without it.
_UPLOAD_ID = re.compile(r"uploadId=[^&]*")


class Hiccups(Round):
    """A fault schedule that replaces the regular faults of a `FaultyProxy`."""

    reuses = False

    def __init__(self, *faults: CallFault, calls: Container[Call] = tuple(Call)) -> None:
        """Each request gets the `faults` in turn, one per attempt. Only the kinds in `calls` are affected."""
        super().__init__()
        self._faults = faults
        self._calls = calls
        self._attempts: Counter[tuple[Call, str]] = Counter()
        #: The number of attempts that have failed.
        self.count = 0

    def take(self, call: Call, path: str) -> CallFault | None:
        """Return the next fault for this request, or None after the last one."""
        request = call, _UPLOAD_ID.sub("", path)
        with self._lock:
            if call not in self._calls:
                return None
            if (attempt := self._attempts[request]) < len(self._faults):
                self._attempts[request] += 1
                self.count += 1
                return self._faults[attempt]
            # Other requests may recur for another purpose, so their count starts over. A request that belongs
            # to an upload recurs only as a retry.
            if call not in (Call.PART, Call.COMPLETE) and "upload_id=" not in path:
                del self._attempts[request]
            return None


class ResumingProxy(FaultyProxy):
    """A proxy that reports the status of a single-part upload, which fake-gcs-server cannot do.

    Source: Cloud Storage documentation, "Check the status of a resumable upload".
    """

    def __init__(self, target: str) -> None:
        super().__init__(target)
        self._complete: set[str] = set()

    def refuse(self, _call: Call, path: str, headers: Mapping[str, str]) -> CallFault | None:
        """Respond to a status query with the finished object, or else with 308 and no range."""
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
