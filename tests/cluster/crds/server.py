"""An API server with our CRDs."""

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
        """Return the API server's message for each invalid field of a document; empty if it is valid."""
        answer = self.create(what)
        if answer.status == 201:
            return {}
        assert answer.status == 422, answer.body
        causes = answer.json()["details"]["causes"]
        # A cause without a field only says that other errors kept some rules from being evaluated.
        messages = {cause["field"]: cause["message"] for cause in causes if cause["field"] != "<nil>"}
        # Some versions of Kubernetes name the type of the value.
        return {field: message.replace(': "object": ', ": ") for field, message in messages.items()}

    def stored(self, what: dict[str, Any]) -> dict[str, Any]:
        """Return a valid document as the API server would store it."""
        answer = self.create(what)
        assert answer.status == 201, answer.body
        found: dict[str, Any] = answer.json()
        return found


def collection(what: dict[str, Any]) -> str:
    """Return the API path for documents of this kind in this namespace."""
    namespace = what["metadata"].get("namespace", "default")
    return f"/apis/openbao.org/v1alpha1/namespaces/{namespace}/{what['kind'].lower()}s"


def with_our_crds(plane: ControlPlane) -> Server:
    """Install our CRDs, in place of those of earlier tests."""
    server = Server(plane)
    outdated = [crd for crd in CRDS if _versions(plane, crd) != crd["spec"]["versions"]]
    for crd in outdated:
        plane.replace(DEFINITIONS, crd)
    if outdated:
        # The existing operator's CRDs accept the first document and refuse the second.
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
    """Return the versions of the installed CRD of this name, or None if it is not installed."""
    there = plane.request("GET", f"{DEFINITIONS}/{crd['metadata']['name']}")
    return None if there.status == 404 else there.json()["spec"]["versions"]


def _published(plane: ControlPlane) -> bool:
    """Return whether the API server's OpenAPI document has our fields."""
    path = "apis/openbao.org/v1alpha1"
    listed = path in plane.request("GET", "/openapi/v3").json()["paths"]
    return listed and b"kmsKeyId" in plane.request("GET", f"/openapi/v3/{path}").body
