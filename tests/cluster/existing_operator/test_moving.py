"""The commands of docs/how-to/moving.md work, and `check --kubernetes` reports the state at each step."""

import json
import shlex
from contextlib import redirect_stdout
from io import StringIO

import pytest
from tests.cluster.existing_operator.test_later_releases import NEW, add, path, read
from tests.cluster.node.before_upgrade import environment
from tests.cluster.operator.site import ACCOUNT
from tests.harness import forks
from tests.harness.kubernetes.later_operator import new_group, secret_policy
from tests.harness.page import Terminal, blocks_of
from tests.project.tree import ROOT

from bao_backup.cli.main import main

pytestmark = pytest.mark.servers

PAGE = (ROOT / "docs/how-to/moving.md").read_text(encoding="utf-8")
CHECK, STOP, INSTALL, RESTORE_ROLE, GO_BACK = (
    block.text for block in blocks_of(PAGE) if block.heading in ("Switch over", "Go back")
)
CONTROLLER = "openbao-operator-controller"


def add_controller(site):
    """Create the OpenBao operator's Deployment. Its pods never start."""
    labels = {"app.kubernetes.io/name": "openbao-operator"}
    pod = {"containers": [{"name": "manager", "image": "registry.example/operator:0.7.0"}]}
    spec = {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}}
    body = {"metadata": {"name": CONTROLLER, "labels": labels}, "spec": spec}
    site.plane.create(f"/apis/apps/v1/namespaces/{site.namespace}/deployments", body)


def check(site, kubeconfig=None, *, everywhere=False):
    """Run `check`. Return the exit code, and each line of the report as "NAME STATE WORDS"."""
    cluster = () if everywhere else ("--cluster", f"{site.namespace}/openbao")
    where = ("--kubeconfig", str(kubeconfig or site.plane.kubeconfig))
    with redirect_stdout(StringIO()) as printed:
        code = main(["check", *where, *cluster, "--output", "json"])
    lines = json.loads(printed.getvalue())["lines"]
    return code, "\n".join(f"{line['name']} {line['state']} {line['words']}" for line in lines)


def test_the_guides_commands_switch_backups_over_from_the_openbao_operator_and_back(site, tmp_path) -> None:
    """The CRDs of its release 0.7 are installed beside ours.

    The manager runs as a local process, because no pod can run here.
    """
    own, shell = site.namespace, environment(tmp_path, site)
    shell["PATH"] = f"{forks.path_for_shells()}:{shell['PATH']}"
    with (
        new_group(site.plane),
        secret_policy(site.plane, own),
        Terminal(tmp_path / "work", shell) as terminal,
    ):

        def paste(text):
            for there, here in {
                "openbao-operator-system": own,
                "--namespace bao-backup": f"--namespace {own}",
                "-n openbao get openbaocluster": f"-n {own} get openbaocluster.kubebao.org",
                "{openbao}": f"{{{own}}}",
                "openbao/openbao": f"{own}/openbao",
                "check --kubernetes": f"check --kubernetes --cluster {own}/openbao",
                "deploy/chart": shlex.quote(str(ROOT / "deploy/chart")),
            }.items():
                text = text.replace(there, here)
            done = terminal.paste(text, seconds=600)
            assert done.failed == "", done.printed
            return done.printed

        assert check(site)[0] == 1
        add_controller(site)
        add(site, NEW, "openbao")
        site.patch(path(site, NEW, "openbao"), {"spec": {"upgrade": {"preUpgradeSnapshot": True}}})
        assert "spec.upgrade.preUpgradeSnapshot" in paste(CHECK)
        code, found = check(site)
        assert code == 0
        assert "crd Passed openbaoclusters.openbao.org has all fields" in found
        assert "crd Passed openbaoclusters.kubebao.org comes from the OpenBao operator" in found
        assert "it drops spec.connection, spec.backup.suspend" in found
        assert "encryption setting is also dropped" in found
        assert (
            f"policy Passed reads-secrets-{own} applies to openbaoclusters, and checks the permissions"
            in found
        )
        assert f"operator Warning the OpenBao operator is running: {own}/{CONTROLLER}" in found
        valid = f"cluster Passed {own}/openbao in kubebao.org is valid; no manager has seen it yet"
        assert valid in found
        assert valid in check(site, everywhere=True)[1]

        paste(STOP)
        with site.managed():
            try:
                printed = paste(INSTALL)
                paste(RESTORE_ROLE)
                script = (tmp_path / "work/restore-role.sh").read_text()
                assert f"serviceaccount:{own}:openbao-restore-serviceaccount" in script
                assert 'path "sys/storage/raft/snapshot-force"' in script
                # With the manager's permissions, objects that `check` may not read are not reported as
                # missing.
                code, found = check(site, site.plane.service_account_kubeconfig(ACCOUNT, own))
                assert (code, found.count("NotPermitted")) == (0, 3), found
                assert "manager Skipped not checked: whether a manager is running" in found
                code, found = check(site)
                assert (code, "operator Passed" in found, f"{own}.bao-backup" in found) == (0, True, False)
                assert "no manager has seen it" not in found
            finally:
                paste(GO_BACK)
        backup = read(site, NEW, "openbao")["status"]["backup"]
        assert backup["lastBackupName"] in printed
        assert "latestSnapshot" in backup
        assert site.plane.find("deployment", CONTROLLER, own)["spec"]["replicas"] == 1
