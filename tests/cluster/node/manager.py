"""A manager for real backups: a local process with exactly the permissions that the chart grants."""

import json
from collections.abc import Sequence
from pathlib import Path

from tests.cluster.operator.program import Operator
from tests.core.admission.lists import ALLOWED_VALUES
from tests.deploy.rendering import Object, Values, render, the_only
from tests.harness.kubernetes.control_plane import ControlPlane
from tests.harness.running import Running

RELEASE = "e2e-bao-backup"
NAMESPACE = "e2e-manager"


class Release(Running):
    """The chart's rendered objects, which are installed for the duration of the context."""

    def __init__(self, plane: ControlPlane, values: Values) -> None:
        self.plane = plane
        ours = {"crds": {"install": False}, "allNamespaces": True, "allowed": ALLOWED_VALUES}
        self.objects = render({**ours, **values}, release=RELEASE, namespace=NAMESPACE)
        self.account: str = the_only(self.objects, "ServiceAccount")["metadata"]["name"]

    @property
    def user(self) -> str:
        """The user name of the manager's ServiceAccount."""
        return f"system:serviceaccount:{NAMESPACE}:{self.account}"

    def start(self) -> None:
        """Apply all objects. Raises HarnessError if one is refused or causes a warning."""
        how = ("--server-side", "--warnings-as-errors", "-f", "-")
        self.plane.kubectl("apply", *how, stdin=_listed(self.objects))

    def stop(self) -> None:
        """Delete all objects."""
        how = ("--ignore-not-found", "--wait=true", "--timeout=6m", "-f", "-")
        self.plane.kubectl("delete", *how, stdin=_listed(self.objects))

    def operator(self, log: Path, image: str, options: Sequence[str] = ()) -> Operator:
        """Return a manager, not yet started, that runs outside Kubernetes with the chart's account."""
        return Operator(
            self.plane.service_account_kubeconfig(self.account, NAMESPACE),
            log,
            lease=NAMESPACE,
            name="e2e",
            forked=True,
            options=(
                *("--lease-name", RELEASE, "--image", image, "--image-pull-policy", "Never"),
                *options,
            ),
        )


def _listed(objects: Sequence[Object]) -> str:
    return json.dumps({"apiVersion": "v1", "kind": "List", "items": list(objects)})
