"""Installing, upgrading and uninstalling the Helm chart on a real API server. No pod runs here."""

from collections.abc import Iterator

import pytest
from tests.deploy.installs import RIGHTS
from tests.deploy.rendering import CHART, IMAGE, Values, call_helm, rights_of
from tests.harness.kubernetes.control_plane import ControlPlane
from tests.upgrades.releases import RELEASES

pytestmark = pytest.mark.servers

NAMESPACE, TEAM = "bao-backup-release", "release-team"
CRDS = ("openbaoclusters.openbao.org", "openbaorestores.openbao.org")
#: There may be no node, so the tests start no pods and wait for none.
NO_PODS: Values = IMAGE | {"replicas": 0, "allNamespaces": True}
#: If another test has applied the CRDs, the release takes them over.
TAKE_OVER = ("--take-ownership", "--force-conflicts")


class Release:
    """Runs Helm with the administrator's kubeconfig."""

    def __init__(self, plane: ControlPlane) -> None:
        self.plane = plane

    def call(self, action: str, *arguments: str, values: Values | None = None) -> tuple[int, str]:
        """Run a Helm command in this namespace. Returns its exit code and output."""
        where = ("--namespace", NAMESPACE, "--kubeconfig", str(self.plane.kubeconfig))
        # The schemas take most of Helm's time. `test_install` has the API server validate every object.
        given = ("--values", "-", "--disable-openapi-validation") if values is not None else ()
        done = call_helm(action, *arguments, *where, *given, values=values)
        return done.returncode, done.stdout + done.stderr

    def install(self, name: str, values: Values, *arguments: str) -> tuple[int, str]:
        """Run `helm install`."""
        return self.call("install", name, str(CHART), *arguments, values=values)

    def has(self, kind: str, name: str, namespace: str = NAMESPACE) -> bool:
        """Whether an object exists."""
        return self.plane.find(kind, name, namespace) is not None


@pytest.fixture
def release(control_plane: ControlPlane) -> Iterator[Release]:
    """Helm with no release installed. Afterwards, releases and newly created CRDs are removed."""
    for name in (NAMESPACE, TEAM):
        control_plane.create_namespace(name)
    release = Release(control_plane)
    there = [crd for crd in CRDS if release.has("crd", crd)]
    yield release
    for name in ("bao-backup", "second"):
        release.call("uninstall", name, "--ignore-not-found")
    for crd in set(CRDS) - set(there):
        control_plane.delete("crd", crd)


def test_install_upgrade_and_uninstall_adjust_the_roles_and_keep_the_crds(release: Release) -> None:
    """The Helm upgrade narrows the manager from all namespaces to one: a Role replaces the ClusterRole.

    The CRDs must survive an uninstall, because deleting them would delete every document.
    """
    code, output = release.install("bao-backup", NO_PODS, *TAKE_OVER)
    assert code == 0, output
    assert release.has("deployment", "bao-backup")
    assert release.has("clusterrole", "bao-backup")
    assert all(release.has("crd", crd) for crd in CRDS)

    narrowed = {**NO_PODS, "allNamespaces": False, "namespaces": [TEAM]}
    code, output = release.call("upgrade", "bao-backup", str(CHART), values=narrowed)
    assert code == 0, output
    assert not release.has("clusterrole", "bao-backup")
    assert not release.has("clusterrolebinding", "bao-backup")
    assert release.has("role", "bao-backup", TEAM)

    code, output = release.call("uninstall", "bao-backup")
    assert code == 0, output
    assert not release.has("deployment", "bao-backup")
    assert not release.has("role", "bao-backup", TEAM)
    assert all(release.has("crd", crd) for crd in CRDS)


def scope(release):
    """Return the manager's namespaces, and whether it has a ClusterRoleBinding and the team's RoleBinding."""
    (container,) = release.plane.find("deployment", "bao-backup", NAMESPACE)["spec"]["template"]["spec"][
        "containers"
    ]
    given = [each.partition("=")[2] for each in container["args"] if each.startswith("--namespace=")]
    return (
        given,
        release.has("clusterrolebinding", "bao-backup"),
        release.has("rolebinding", "bao-backup", TEAM),
    )


EVERYWHERE, OWN, OF_TEAM = ([], True, False), ([NAMESPACE], False, False), ([TEAM], False, True)
LEAST = IMAGE | {"replicas": 0, "crds": {"install": False}}
#: Each case has an earlier chart with its values, and then upgrades: arguments, values and expected scope.
UPGRADES = {
    "all namespaces by default": (
        ("22c81dbb", LEAST),
        [((), LEAST, EVERYWHERE), ((), LEAST, EVERYWHERE), ((), LEAST | {"allNamespaces": False}, OWN)],
    ),
    "reused values": (
        ("22c81dbb", LEAST),
        [(("--reuse-values",), {}, EVERYWHERE), (("--reuse-values",), {"namespaces": [TEAM]}, OF_TEAM)],
    ),
    "values that are forgotten": (
        ("071aebba", IMAGE | {"replicas": 0, "namespaces": [TEAM]}),
        [((), IMAGE | {"replicas": 0}, OF_TEAM)],
    ),
}


@pytest.mark.parametrize("case", UPGRADES)
def test_an_upgrade_keeps_the_managed_namespaces_unless_its_values_name_others(release, case):
    """The Helm upgrades start from the charts of earlier commits.

    The older of the two managed all namespaces by default. `allNamespaces: false` narrows it to its own.
    """
    (commit, values), upgrades = UPGRADES[case]
    earlier = str(RELEASES / commit / "chart.tgz")
    code, output = release.call("install", "bao-backup", earlier, *TAKE_OVER, values=values)
    assert code == 0, output
    for arguments, values, expected in upgrades:
        code, output = release.call("upgrade", "bao-backup", str(CHART), *arguments, values=values)
        assert code == 0, output
        assert scope(release) == expected
        namespaces = expected[0]
        role = release.plane.get("role" if namespaces else "clusterrole", "bao-backup", *namespaces)
        assert rights_of(role["rules"]) == RIGHTS, "those of today, whatever the values were"


def test_an_upgrade_that_cannot_detect_the_managed_namespaces_fails_and_asks_for_them(release):
    """Before the Helm upgrade, the Deployment, which shows the current namespaces, is deleted."""
    assert release.install("bao-backup", LEAST | {"allNamespaces": True})[0] == 0
    release.plane.kubectl("delete", "deployment", "bao-backup", "--namespace", NAMESPACE)
    code, output = release.call("upgrade", "bao-backup", str(CHART), values=LEAST)
    assert code != 0
    assert "set `namespaces`, or `allNamespaces`" in output
    assert release.has("clusterrolebinding", "bao-backup")


def test_install_fails_if_helm_does_not_own_the_crds_unless_crds_install_is_false(release: Release) -> None:
    crd = release.plane.find("crd", CRDS[0])
    if crd is None:
        folder = CHART / "files" / "crds"
        release.plane.apply((folder / "openbaoclusters.yaml").read_text(encoding="utf-8"))
    release.plane.kubectl(
        "annotate", "crd", CRDS[0], "meta.helm.sh/release-name-", "meta.helm.sh/release-namespace-"
    )
    code, output = release.install("second", NO_PODS)
    assert code != 0
    assert CRDS[0] in output
    assert not release.has("deployment", "second-bao-backup")

    code, output = release.install("second", {**NO_PODS, "crds": {"install": False}}, "--replace")
    assert code == 0, output
    assert release.has("deployment", "second-bao-backup")
