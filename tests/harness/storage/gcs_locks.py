"""A proxy in front of fake-gcs-server that adds the object retention and temporary holds that it lacks.

A retained or held object can be neither deleted nor replaced. With versioning, both work, since the locked
version only becomes noncurrent. Source: Cloud Storage documentation, "Object Retention Lock" and "Object
holds".
"""

import json
from datetime import datetime
from typing import Any

from tests.harness.http_server import HttpRequest, HttpResponse, json_response
from tests.harness.storage.gcs import FakeGcs
from tests.harness.storage.locking_proxy import LockingProxy


class RetainingBucket(LockingProxy):
    """A bucket with object retention enabled."""

    def __init__(self, gcs: FakeGcs, bucket: str, *, versioning: bool = False) -> None:
        self._host = gcs.url.removeprefix("http://")
        self._bucket, self._versioning = bucket, versioning
        #: The fields that PATCH requests have set, by key.
        self._patches: dict[str, dict[str, Any]] = {}
        #: The retention that the latest upload of each key asked for.
        self._requested: dict[str, dict[str, str] | None] = {}
        #: The age at which a lifecycle rule deletes objects. 0: there is no rule.
        self.expiry_days = 0
        #: Whether the credentials have the permission storage.objects.update.
        self.allows_holds = True
        super().__init__(gcs.url)

    def is_held(self, key: str) -> bool:
        """Whether the object has a temporary hold."""
        return bool(self._patches.get(key, {}).get("temporaryHold"))

    def answer(self, request: HttpRequest) -> HttpResponse:
        """Handle locks and holds, and forward everything else."""
        if request.path.startswith("/upload/"):
            return self._upload(request)
        if self.expiry_days and request.path == f"/storage/v1/b/{self._bucket}":
            rule = {"action": {"type": "Delete"}, "condition": {"age": self.expiry_days}}
            return json_response(200, {"lifecycle": {"rule": [rule]}, "objectRetention": {"mode": "Enabled"}})
        resource_prefix = f"/storage/v1/b/{self._bucket}/o/"
        key = request.path.removeprefix(resource_prefix).removeprefix(f"/{self._bucket}/")
        if request.method == "DELETE":
            if refusal := self._refusal(key):
                return refusal
            self.locks.pop(key, None)
        elif request.method == "PATCH":
            return self._patch(key, request)
        response = self.forward(request, host=self._host)
        if request.method == "GET" and request.path.startswith(resource_prefix) and response.status == 200:
            return json_response(200, json.loads(response.body) | self._patches.get(key, {}))
        return response

    def _patch(self, key: str, request: HttpRequest) -> HttpResponse:
        if not self.allows_holds:
            return json_response(403, {"error": {"errors": [{"reason": "forbidden"}]}})
        self._patches[key] = json.loads(request.body)
        return json_response(200, self._patches[key])

    def _upload(self, request: HttpRequest) -> HttpResponse:
        if request.method == "POST":
            key = request.query["name"]
            may_replace = request.query.get("ifGenerationMatch") != "0"
            if may_replace and (refusal := self._refusal(key)):
                return refusal
            is_multipart = request.query["uploadType"] == "multipart"
            metadata = (
                request.body.split(b"\r\n\r\n")[1].partition(b"\r\n")[0] if is_multipart else request.body
            )
            self._requested[key] = json.loads(metadata).get("retention")
        response = self.forward(request, host=self._host)
        starts_session = request.method == "POST" and request.query["uploadType"] == "resumable"
        if response.status != 200 or starts_session:
            return response
        created = json.loads(response.body)
        self.locks.pop(created["name"], None)
        if retention := self._requested[created["name"]]:
            self.locks[created["name"]] = datetime.fromisoformat(retention["retainUntilTime"])
        return json_response(200, created | {"retention": retention})

    def _refusal(self, key: str) -> HttpResponse | None:
        if self.is_held(key):
            return HttpResponse(403, "<Error><Code>ObjectUnderActiveHold</Code></Error>")
        if self.is_locked(key) and not self._versioning:
            return HttpResponse(403, "<Error><Code>RetentionPolicyNotMet</Code></Error>")
        return None
