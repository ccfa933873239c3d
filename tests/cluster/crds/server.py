"""An API server with our CRDs."""

from __future__ import annotations

from typing import Any, NamedTuple

from tests.core.documents.restore_cases import S
from tests.core.documents.samples import document, restore_document
from tests.harness.client import Answer
from tests.harness.kubernetes.control_plane import ControlPlane
from tests.harness.process import wait_until

from bao_backup.adapters.kubernetes.crds.crds import build_crds

CRDS = tuple(build_crds().values())
DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"


class Server(NamedTuple):
    """The API server, with our CRDs."""

    plane: ControlPlane

    def create(self, what: dict[str, Any], *, keep: bool = False, strict: bool = False) -> Answer:
        """Try to create a document, without storing it by default."""
        options = [] if keep else ["dryRun=All"]
        options += ["fieldValidation=Strict"] if strict else []
        return self.plane.request("POST", f"{collection(what)}?{'&'.join(options)}", what)

    def wrong_fields(self, what: dict[str, Any]) -> dict[str, str]:
        """The wrong fields of a document, with the API server's messages. Empty if it is valid."""
        answer = self.create(what)
        if answer.status == 201:
            return {}
        assert answer.status == 422, answer.body
        causes = answer.json()["details"]["causes"]
        # One that belongs to no field says that rules were not looked at, since there is more to say.
        messages = {cause["field"]: cause["message"] for cause in causes if cause["field"] != "<nil>"}
        # Some versions of Kubernetes name the type of the value.
        return {field: message.replace(': "object": ', ": ") for field, message in messages.items()}

    def stored(self, what: dict[str, Any]) -> dict[str, Any]:
        """A right document as it would be stored."""
        answer = self.create(what)
        assert answer.status == 201, answer.body
        found: dict[str, Any] = answer.json()
        return found


def collection(what: dict[str, Any]) -> str:
    """The path of the documents of this kind and namespace."""
    namespace = what["metadata"].get("namespace", "default")
    return f"/apis/openbao.org/v1alpha1/namespaces/{namespace}/{what['kind'].lower()}s"


def with_our_crds(plane: ControlPlane) -> Server:
    """Install our CRDs, in place of those of earlier tests."""
    server = Server(plane)
    outdated = [crd for crd in CRDS if _versions(plane, crd) != crd["spec"]["versions"]]
    for crd in outdated:
        plane.replace(DEFINITIONS, crd)
    if outdated:
        # The existing operator's CRDs take the first, and refuse the second.
        probes = (
            document({"spec.backup.target.s3": {"kmsKeyId": "k"}}),
            restore_document({S: {"latest": True}}),
        )
        wait_until(
            "the schema",
            lambda: [server.create(each).status for each in probes],
            equals=[422, 201],
            seconds=30,
        )
        wait_until("kubectl to know them", lambda: _published(plane), seconds=30)
    return server


def _versions(plane: ControlPlane, crd: dict[str, Any]) -> object:
    """The versions of the installed CRD of this name. None if there is none."""
    there = plane.request("GET", f"{DEFINITIONS}/{crd['metadata']['name']}")
    return None if there.status == 404 else there.json()["spec"]["versions"]


def _published(plane: ControlPlane) -> bool:
    """Whether the API server describes our fields to clients."""
    path = "apis/openbao.org/v1alpha1"
    listed = path in plane.request("GET", "/openapi/v3").json()["paths"]
    return listed and b"kmsKeyId" in plane.request("GET", f"/openapi/v3/{path}").body
