"""During stalled Helm upgrades and rollbacks, the admission policy lets the leading manager do its work."""

import shutil
from copy import deepcopy

import pytest
from tests.cluster.install.escalations import JOB
from tests.cluster.install.test_admission import Guarded
from tests.cluster.operator.site import ACCOUNT, JOBS
from tests.cluster.restores.site import is_under_way, request_restore, until_phase
from tests.deploy.rendering import CHART, call_helm
from tests.harness.kubernetes.pod_fates import Hangs, Succeeds

from bao_backup.adapters.kubernetes.api.objects import RECORDED_ANNOTATION

pytestmark = pytest.mark.servers

V1, V2, V3 = "old.example/bao-backup:1", "new.example:5000/bao-backup:2", "new.example:5000/bao-backup:3"
FOREIGN = (
    "new.example:5000/other:2",
    "new.example:5000/bao-backup-2:2",
    "new.example:5000/bao-backup/other:2",
)
SERVER = "openbao.example/openbao:2"


class Rollout:
    """A release without pods in the site's namespace. The test starts its managers."""

    def __init__(self, site):
        self.site = site
        self.guarded = Guarded(site.plane, f"system:serviceaccount:{site.namespace}:{ACCOUNT}")

    def helm(self, *arguments, values=None):
        """Run a Helm command, which must succeed."""
        where = ("--namespace", self.site.namespace, "--kubeconfig", self.site.plane.kubeconfig)
        done = call_helm(*arguments, *where, *(("--values", "-") if values else ()), values=values)
        assert done.returncode == 0, done.stderr

    def upgrade(self, chart, image, /, **more):
        """Install or upgrade the release, and wait for its policy. Returns the options of its managers."""
        repository, _, tag = image.rpartition(":")
        values = {
            "image": {"repository": repository, "tag": tag},
            "replicas": 0,
            "crds": {"install": False},
            "serviceAccount": {"create": False, "name": ACCOUNT},
            "allowed": {"images": [SERVER], "endpoints": ["s3.example"]},
            **more,
        }
        self.helm("upgrade", "--install", "bao-backup", chart, values=values)
        self.site.until("the policy", lambda: self.admits(image) and not any(map(self.admits, FOREIGN)))
        return [f"--image={image}"]

    def admits(self, image):
        """Return whether the managers' account may create a Job with this image."""
        job = deepcopy(JOB)
        job["spec"]["template"]["spec"]["containers"][0]["image"] = image
        return not self.guarded.refusal(job, self.site.namespace, user=self.guarded.manager)

    def jobs(self, stage):
        """The Jobs of a stage."""
        listed = self.site.plane.request("GET", JOBS.format(self.site.namespace)).json()["items"]
        return [job for job in listed if f"-{stage}-" in job["metadata"]["name"]]

    def begin(self, stage):
        """Start a backup, a restore and a drill that all hang. Return the images of their Jobs."""
        site = self.site
        for kind in ("backup", "restore", "drill"):
            site.node.decide(site.namespace, f"{stage}-{kind}", Hangs())
        site.add(f"{stage}-backup", trigger="now")
        site.add(f"{stage}-restore")
        request_restore(site, f"{stage}-restore", f"{stage}-restore")
        site.add(f"{stage}-drill", restoreTest={"everySuccessfulBackups": 1, "server": {"image": SERVER}})
        site.set_status({"backup": {"successfulBackups": 1}}, f"{stage}-drill")
        site.until(
            "three runs", lambda: len(self.jobs(stage)) == 3 and is_under_way(site, f"{stage}-restore")
        )
        return {job["spec"]["template"]["spec"]["containers"][0]["image"] for job in self.jobs(stage)}

    def finish(self, stage):
        """Let the runs of a stage succeed, and wait until their results are recorded."""
        site = self.site
        for kind in ("backup", "restore", "drill"):
            site.node.decide(site.namespace, f"{stage}-{kind}", Succeeds())
        until_phase(site, f"{stage}-restore", "Completed")
        site.until("the backup", lambda: site.backup(f"{stage}-backup").get("lastBackupName"))
        site.until("the drill", lambda: site.backup(f"{stage}-drill")["restoreTest"].get("lastSuccessTime"))
        site.until(
            "the Jobs",
            lambda: all(RECORDED_ANNOTATION in job["metadata"]["annotations"] for job in self.jobs(stage)),
        )


@pytest.fixture
def rollout(site):
    """A Helm release that is removed afterwards, together with its policies."""
    made = Rollout(site)
    yield made
    made.helm("uninstall", "bao-backup", "--ignore-not-found")


def test_across_helm_upgrades_and_rollbacks_each_manager_starts_and_finishes_runs(site, rollout):
    """Two upgrades stall, the first of them to another image repository. The second is rolled back.

    Each of the three managers starts Jobs with an admitted image. The second and the third also finish runs
    that their predecessor started.
    """
    with site.managed(options=rollout.upgrade(CHART, V1)):
        assert rollout.begin("before") == {V1}
        second, third = rollout.upgrade(CHART, V2), rollout.upgrade(CHART, V3)
        assert not rollout.admits("old.example/bao-backup:2")
        assert rollout.begin("stalled") == {V1}
        rollout.finish("before")
    with site.managed(options=third):
        rollout.finish("stalled")
        rollout.helm("rollback", "bao-backup", "2")
        assert rollout.begin("back") == {V3}
    with site.managed(options=second):
        rollout.finish("back")
        assert rollout.begin("later") == {V2}


def test_exact_images_makes_the_policy_refuse_other_tags_and_digests_of_the_repository(site, rollout):
    """A Helm upgrade sets `admission.exactImages`, which limits the images of the manager's Jobs.

    The image from before the upgrade stays allowed, because its managers work until they are replaced.
    """
    repository, digest = V2.rpartition(":")[0], "sha256:" + "a" * 64
    others = (V3, f"{repository}@sha256:{'b' * 64}")
    rollout.upgrade(CHART, V2)
    assert all(map(rollout.admits, others))
    rollout.upgrade(
        CHART, V2, image={"repository": repository, "digest": digest}, admission={"exactImages": True}
    )
    site.until("the exact policy", lambda: not any(map(rollout.admits, others)))
    assert rollout.admits(f"{repository}@{digest}")
    assert rollout.admits(V2)


@pytest.mark.usefixtures("rollout")
@pytest.mark.parametrize("runs", [f"old.example/slim@sha256:{'a' * 64}", "old.example/slim:0.0.1"])
def test_an_upgrade_that_leaves_a_pinned_run_image_behind_changes_nothing(site, tmp_path, runs):
    """The manager's tag has no version, so only the installed Deployment shows that it is being upgraded."""
    newer = shutil.copytree(CHART, tmp_path / "chart")
    (newer / "Chart.yaml").write_text(
        "{apiVersion: v2, name: bao-backup, version: 99.0.0, appVersion: 99.0.0}"
    )
    values = {"replicas": 0, "crds": {"install": False}, "run": {"image": runs}}
    where = ("--namespace", site.namespace, "--kubeconfig", site.plane.kubeconfig)
    deployment = f"/apis/apps/v1/namespaces/{site.namespace}/deployments/bao-backup"

    def upgrade(chart, tag, *options):
        image = {"image": {"repository": "old.example/bao-backup", "tag": tag}}
        command = ("upgrade", "--install", "bao-backup", chart, *where, "--values", "-", *options)
        code = call_helm(*command, values=values | image).returncode
        (container,) = site.plane.request("GET", deployment).json()["spec"]["template"]["spec"]["containers"]
        return code, container["image"].rpartition(":")[2]

    assert upgrade(CHART, "old") == (0, "old")
    assert upgrade(CHART, "rebuilt") == (0, "rebuilt")
    assert upgrade(newer, "new") == (1, "rebuilt")
    assert upgrade(newer, "new", "--set", "run.image=") == (0, "new")
