"""A manager for real backups: a process with exactly the rights of the chart."""

from __future__ import annotations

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
    """The rendered objects of the chart, installed inside the context."""

    def __init__(self, plane: ControlPlane, values: Values) -> None:
        self.plane = plane
        ours = {"crds": {"install": False}, "allNamespaces": True, "allowed": ALLOWED_VALUES}
        self.objects = render({**ours, **values}, release=RELEASE, namespace=NAMESPACE)
        self.account: str = the_only(self.objects, "ServiceAccount")["metadata"]["name"]

    @property
    def user(self) -> str:
        """The manager's ServiceAccount, as the user that it is."""
        return f"system:serviceaccount:{NAMESPACE}:{self.account}"

    def start(self) -> None:
        """Send all objects; raises HarnessError when one is refused, or warned of."""
        how = ("--server-side", "--warnings-as-errors", "-f", "-")
        self.plane.kubectl("apply", *how, stdin=_listed(self.objects))

    def stop(self) -> None:
        """Take all back."""
        how = ("--ignore-not-found", "--wait=true", "--timeout=6m", "-f", "-")
        self.plane.kubectl("delete", *how, stdin=_listed(self.objects))

    def operator(self, log: Path, image: str, options: Sequence[str] = ()) -> Operator:
        """A manager outside of the cluster, as the chart's account; not yet started."""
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
