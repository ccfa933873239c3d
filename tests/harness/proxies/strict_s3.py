"""A proxy in front of MinIO that enforces rules of Amazon S3 that MinIO does not.

Sources: Amazon S3 User Guide, "Object Lock considerations"; AWS Identity and Access Management User Guide,
"Create a signed AWS API request".
"""

import re
from collections.abc import Mapping
from urllib.parse import urlsplit

from tests.harness.proxies.calls import Call, CallFault, CallFaultKind
from tests.harness.proxies.http_proxy import FaultyProxy
from tests.harness.storage.s3 import REGION

_AUTHORIZATION = re.compile(
    r"AWS4-HMAC-SHA256 Credential=[^/]+/\d{8}/([^/]*)/([^/]*)/aws4_request,"
    r" ?SignedHeaders=([^,]+), ?Signature=\w+"
)
_WRITES = (Call.PUT, Call.PART)


class StrictS3(FaultyProxy):
    """Rejects requests that Amazon would reject, and unconditional writes to a key that was used before."""

    def __init__(self, target: str, *, locks: bool, region: str = REGION, once: bool = True) -> None:
        """With `locks`, the bucket locks objects by default.

        With `once`, an unconditional write to a key that was used before is rejected.
        """
        self._once = once
        super().__init__(target)
        self._locks = locks
        self._region = region
        self._names: set[str] = set()
        #: The error code of each rejected request.
        self.refused: list[str] = []
        #: The object paths of the rejected requests.
        self.refused_paths: set[str] = set()

    def refuse(self, call: Call, path: str, headers: Mapping[str, str]) -> CallFault | None:
        """Return the error response if the request breaks one of the rules, or else None."""
        given = {name.lower(): value for name, value in headers.items()}
        fault = self._scope(given) or self._checksum(call, path, given) or self._reuse(call, path, given)
        if fault is not None:
            self.refused.append(fault.code)
            self.refused_paths.add(urlsplit(path).path)
        return fault

    def _scope(self, headers: Mapping[str, str]) -> CallFault | None:
        match = _AUTHORIZATION.fullmatch(headers.get("authorization", ""))
        if match is None or (match[1], match[2]) != (self._region, "s3"):
            return _answer(
                400, "AuthorizationHeaderMalformed", f"the region is wrong; expecting '{self._region}'"
            )
        signed = set(match[3].split(";"))
        if {name for name in headers if name.startswith("x-amz-")} | {"host"} <= signed:
            return None
        return _answer(403, "AccessDenied", "There were headers present in the request which were not signed")

    def _checksum(self, call: Call, path: str, headers: Mapping[str, str]) -> CallFault | None:
        of_lock = "retention" in urlsplit(path).query
        if call is not Call.DELETE_MANY and not (self._locks and call in _WRITES) and not of_lock:
            return None
        if "content-md5" in headers or any(name.startswith("x-amz-checksum-") for name in headers):
            return None
        if call not in (*_WRITES, Call.DELETE_MANY):
            return None
        return _answer(400, "InvalidRequest", "Content-MD5 OR x-amz-checksum- HTTP header is required")

    def _reuse(self, call: Call, path: str, headers: Mapping[str, str]) -> CallFault | None:
        parts = urlsplit(path)
        if not self._once or call not in (Call.PUT, Call.INITIATE) or (call is Call.PUT and parts.query):
            return None
        if parts.path in self._names and not {"if-match", "if-none-match"} & set(headers):
            return _answer(403, "AccessDenied", "the name was used before")
        self._names.add(parts.path)
        return None


def _answer(status: int, code: str, message: str) -> CallFault:
    return CallFault(CallFaultKind.ANSWER, status=status, code=code, message=message)
