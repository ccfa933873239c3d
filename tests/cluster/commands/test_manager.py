"""`bao-backup trigger` and `status` against a manager on Kubernetes, reached through a kubeconfig."""

import json
import os
import subprocess
import sys
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
from tests.cli.world import CONFIGURING, Answer
from tests.cluster.operator.site import ACCOUNT, Site
from tests.harness import forks
from tests.harness.kubernetes.kubeconfig import write
from tests.harness.kubernetes.pod_fates import SHA256, SIZE, Fails, Hangs, SaysNothing
from tests.managers.serving import PATIENT

from bao_backup.adapters.kubernetes.api.objects import KEY_ANNOTATION, TRIGGER_ANNOTATION

pytestmark = pytest.mark.servers

COLUMNS = ["CLUSTER", "STATE", "LAST", "BACKUP", "SIZE", "FAILURES", "NEXT", "WHY"]


def command(*arguments: str | Path, kubeconfig: Path | None) -> Answer:
    """Run bao-backup with this kubeconfig as its only configuration."""
    variables = {name: value for name, value in os.environ.items() if not name.startswith(CONFIGURING)}
    variables.pop("KUBECONFIG", None)
    done = forks.run(
        [sys.executable, "-m", "bao_backup", *map(str, arguments)],
        env=variables | ({"KUBECONFIG": str(kubeconfig)} if kubeconfig else {}),
        timeout=360,
    )
    return Answer(done.returncode, done.stdout, done.stderr)


def trigger(site: Site, *more: str, name: str = "bao") -> Answer:
    """Run `trigger` for one of the site's clusters."""
    return command(
        "trigger", f"{site.namespace}/{name}", "--kubernetes", *more, kubeconfig=site.plane.kubeconfig
    )


def status(site: Site, *more: str) -> Answer:
    """Run `status` for all clusters."""
    return command("status", "--kubernetes", *more, kubeconfig=site.plane.kubeconfig)


def rows(site: Site, answer: Answer) -> dict[str, str]:
    """Return the table rows of the site's clusters, by name."""
    assert (answer.code, answer.err) == (0, "")
    prefix = f"{site.namespace}/"
    lines = [line for line in answer.out.splitlines() if line.startswith(prefix)]
    return {line.split()[0].removeprefix(prefix): line for line in lines}


# --- trigger -----------------------------------------------------------------------------------


def test_trigger_sets_a_timestamp_annotation_and_returns_without_waiting(site: Site) -> None:
    before, began = site.add(), datetime.now(UTC)
    answer = trigger(site)
    assert (answer.code, answer.err) == (0, "")
    value, _, words = answer.out.partition(" ")
    assert began <= datetime.fromisoformat(value) <= datetime.now(UTC)
    assert words == "is requested; the manager will start it\n"
    after = site.cluster()
    assert after["metadata"]["annotations"] == {TRIGGER_ANNOTATION: value}
    assert after["spec"] == before["spec"]
    assert "status" not in after


@pytest.mark.parametrize(("kind", "word"), [("ordinary", "Manual"), ("pre-upgrade", "PreUpgrade")])
def test_trigger_with_wait_exits_0_and_prints_the_key_of_the_new_backup(
    site: Site, kind: str, word: str
) -> None:
    """The status records Manual for `--class ordinary`, and PreUpgrade for `--class pre-upgrade`."""
    site.add()
    with site.managed():
        answer = trigger(site, "--wait", "--class", kind)
    (job,) = site.jobs()
    assert (answer.code, answer.out) == (0, job["metadata"]["annotations"][KEY_ANNOTATION] + "\n")
    assert "is requested" in answer.err
    assert site.backup()["lastSuccessfulBackup"]["trigger"] == word
    assert ("/pre-upgrade-" in answer.out) == (kind == "pre-upgrade")


@pytest.mark.parametrize(
    ("fate", "code", "expected_text"),
    [
        (Fails(), 4, "SnapshotFailed: read the snapshot: as the test wants it"),
        (Fails("StorageFull", "upload: no room", 5), 5, "StorageFull: upload: no room"),
        (SaysNothing(exit_code=137, reason="OOMKilled"), 8, "OutOfMemory: cannot finish "),
    ],
)
def test_trigger_with_wait_exits_with_the_code_and_reason_of_a_failed_run(
    shared_site: Site, fate: Fails | SaysNothing, code: int, expected_text: str
) -> None:
    name = f"fails-{code}"
    shared_site.add(name)
    shared_site.node.decide(shared_site.namespace, name, fate)
    with shared_site.managed():
        answer = trigger(shared_site, "--wait", name=name)
    assert (answer.code, answer.out) == (code, "")
    assert answer.error_line.startswith(f"bao-backup: {expected_text}")


def test_trigger_times_out_with_exit_7_and_names_the_lock_that_blocks_the_backup(site: Site) -> None:
    site.add(trigger="earlier")
    site.set_status({"operationLock": {"operation": "Upgrade", "holder": "somebody"}})
    with site.managed():
        site.until("the reason", lambda: site.backup().get("waiting"))  # so the timeout excludes start-up
        answer = trigger(site, "--wait", "--timeout", "2")
    assert (answer.code, answer.out) == (7, "")
    assert (
        "timed out after 2 s; OperationLocked: somebody holds the operation lock for Upgrade"
        in answer.error_line
    )
    assert answer.err.count(" is waiting: OperationLocked: somebody holds") == 1
    assert site.jobs() == []


def test_a_pre_upgrade_request_is_cancelled_when_its_command_times_out_or_is_killed(site: Site) -> None:
    """The command is `trigger --wait --class pre-upgrade`.

    One times out while waiting for the lock, and one is killed while waiting: neither gets a Job. A third is
    killed during its run, which then fails as GateEnded.
    """
    gate = ("--wait", "--class", "pre-upgrade")
    for name in ("late", "killed", "running"):
        site.add(name)
    site.node.decide(site.namespace, "running", Hangs())
    for name in ("late", "killed"):
        site.set_status({"operationLock": {"operation": "Upgrade", "holder": "somebody"}}, name)

    @contextmanager
    def start(name):
        words = ("trigger", f"{site.namespace}/{name}", "--kubeconfig", site.plane.kubeconfig, *gate)
        with subprocess.Popen(
            [sys.executable, "-m", "bao_backup", *words], stderr=subprocess.PIPE, text=True
        ) as process:
            try:
                yield process
            finally:
                process.kill()

    with site.managed(), start("killed") as killed, start("running") as running:
        assert any(" is waiting: OperationLocked" in line for line in killed.stderr)
        killed.kill()
        late = trigger(site, *gate, "--timeout", "2", name="late")
        assert (late.code, "the request was cancelled" in late.error_line) == (7, True)
        site.until(
            "the request to be removed",
            lambda: TRIGGER_ANNOTATION not in site.cluster("late")["metadata"]["annotations"],
        )
        for name in ("late", "killed"):
            site.set_status({"operationLock": None}, name)
        assert any(" is waiting for the run backup-running-" in line for line in running.stderr)
        running.kill()
        site.until_event("BackupRequestEnded", "killed")
        assert site.until_settled("running")["lastFailureReason"] == "GateEnded"
    assert site.jobs("late") == site.jobs("killed") == []
    assert "waiting" not in site.backup("killed")


def test_a_pre_upgrade_trigger_that_timed_out_gets_no_backup_from_a_manager_that_starts_later(site):
    site.add()
    assert trigger(site, "--wait", "--class", "pre-upgrade", "--timeout", "2").code == 7
    with site.managed():
        site.until("the removal", lambda: TRIGGER_ANNOTATION not in site.cluster()["metadata"]["annotations"])
    assert site.jobs() == []


def test_trigger_with_wait_and_no_manager_exits_7_and_says_that_none_started_it(site: Site) -> None:
    site.add()
    answer = trigger(site, "--wait", "--timeout", "2")
    assert (answer.code, answer.out) == (7, "")
    assert "no manager has started it" in answer.error_line


def test_trigger_for_an_unknown_cluster_exits_1_and_shows_how_to_list_clusters(site: Site) -> None:
    for named in (f"{site.namespace}/other", "nowhere/bao", "a/b/c", "other"):
        answer = command("trigger", named, "--kubernetes", kubeconfig=site.plane.kubeconfig)
        assert (answer.code, answer.out) == (1, "")
        assert f"trigger {named}: the cluster does not exist; " in answer.error_line
        assert "kubectl get baoc -A" in answer.error_line


def test_a_bare_cluster_name_resolves_to_the_contexts_namespace_unless_default_has_it(site: Site) -> None:
    """This holds for `trigger` and `health`.

    If the namespace `default` has a cluster of that name, that one wins, because scripts rely on it.
    A restore refuses to choose.
    """
    name, document = site.namespace, site.document(site.namespace)
    site.create(document)
    admin = site.plane.authority.issue(name, (), group="system:masters")
    config = write(site.folder / "own", site.plane.url, site.plane.ca_file, admin, site.namespace)

    def clusters_in_health():
        answer = command(
            "health", *PATIENT, "--kubernetes", "--cluster", name, "--output", "json", kubeconfig=config
        )
        return [(each["namespace"], each["name"]) for each in json.loads(answer.out).get("clusters", ())]

    answer = command("trigger", name, "--kubernetes", kubeconfig=config)
    trigger_value = site.cluster(name)["metadata"]["annotations"][TRIGGER_ANNOTATION]
    assert (answer.code, answer.err, answer.out.split()[0]) == (0, "", trigger_value)
    assert clusters_in_health() == [(name, name)]
    site.create(document | {"metadata": {"name": name, "namespace": "default"}})
    try:
        assert clusters_in_health() == [("default", name)]
        answer = command("trigger", name, "--kubernetes", kubeconfig=config)
        assert (answer.code, f"means default/{name}; use {name}/{name}" in answer.err) == (0, True)
        assert (
            TRIGGER_ANNOTATION
            in site.plane.get("openbaoclusters.openbao.org", name)["metadata"]["annotations"]
        )
        assert site.cluster(name)["metadata"]["annotations"][TRIGGER_ANNOTATION] == trigger_value
        answer = command("restore", "--kubernetes", "--latest", "--yes", "--cluster", name, kubeconfig=config)
        assert (answer.code, f"{name}/{name} or default/{name}" in answer.err) == (1, True)
    finally:
        site.plane.delete("openbaoclusters.openbao.org", name)


def test_trigger_without_a_name_picks_the_only_cluster_and_refuses_among_several(site: Site) -> None:
    """For a user who may not list all namespaces, only the context's namespace is searched."""
    site.add()
    user = site.plane.create_service_account("tenant", site.namespace)
    rbac = "rbac.authorization.k8s.io"
    binding = {
        "metadata": {"name": "tenant"},
        "roleRef": {"apiGroup": rbac, "kind": "ClusterRole", "name": "cluster-admin"},
        "subjects": [{"kind": "ServiceAccount", "name": "tenant", "namespace": site.namespace}],
    }
    site.plane.create(f"/apis/{rbac}/v1/namespaces/{site.namespace}/rolebindings", binding)
    site.plane.until_allowed(user, ("openbao.org", "openbaoclusters", "list"), site.namespace)
    tenant = site.plane.service_account_kubeconfig("tenant", site.namespace)
    answer = command("trigger", "--kubernetes", kubeconfig=tenant)
    trigger_value = site.cluster("bao")["metadata"]["annotations"][TRIGGER_ANNOTATION]
    assert (answer.code, answer.out.split()[0]) == (0, trigger_value)
    site.create(site.document("other"))
    for kubeconfig in (tenant, site.plane.kubeconfig):
        answer = command("trigger", "--kubernetes", kubeconfig=kubeconfig)
        assert (answer.code, answer.out) == (1, "")
        assert f"{site.namespace}/bao, {site.namespace}/other" in answer.error_line


def test_trigger_and_status_without_permission_exit_1_and_name_the_denied_user(site: Site) -> None:
    site.add()
    site.plane.create_service_account("nobody", site.namespace)
    kubeconfig = site.plane.service_account_kubeconfig("nobody", site.namespace)
    for words in (("trigger", f"{site.namespace}/bao"), ("status",)):
        answer = command(*words, "--kubeconfig", kubeconfig, kubeconfig=None)
        assert (answer.code, answer.out) == (1, "")
        assert "KubernetesDenied" in answer.error_line
        assert f"system:serviceaccount:{site.namespace}:nobody" in answer.error_line


# --- status ------------------------------------------------------------------------------------


def test_the_status_table_shows_each_clusters_state_and_the_reason_for_a_problem(site: Site) -> None:
    """The four clusters are backed up, failing, blocked by a lock, and new.

    `--events` adds lines for events.
    """
    site.node.decide(site.namespace, "failed", Fails())
    for name in ("done", "failed", "blocked"):
        site.add(name, trigger="now")
    site.set_status({"operationLock": {"operation": "Upgrade", "holder": "somebody"}}, "blocked")
    with site.managed():
        site.until_settled("done")
        site.until_settled("failed")
        site.until("the block to be told", lambda: site.backup("blocked").get("waiting"))
    site.add("new")
    answer = status(site, "--events", "20")
    assert answer.out.split("\n", 1)[0].split() == COLUMNS
    found = {name: line.split()[1] for name, line in rows(site, answer).items()}
    assert found == {"blocked": "Blocked", "done": "Ready", "failed": "Failing", "new": "Waiting"}
    lines = rows(site, answer)
    assert "121 KiB" in lines["done"]
    assert "SnapshotFailed" in lines["failed"]
    assert "Upgrade" in lines["blocked"]
    assert "never" in lines["new"]
    event_lines = [line for line in answer.out.splitlines() if f" {site.namespace}/" in line]
    assert any(
        line.startswith("! ") and "/failed BackupFailed: SnapshotFailed" in line for line in event_lines
    )
    assert any(line.startswith("  ") and "/done BackupStarted: " in line for line in event_lines)


def test_status_as_json_has_the_clusters_status_and_its_newest_events_in_order(site: Site) -> None:
    site.add(trigger="now")
    with site.managed():
        site.until_settled()
    answer = status(site, "--output", "json", "--events", "2")
    assert (answer.code, answer.err) == (0, "")
    found: dict[str, Any] = json.loads(answer.out)
    assert "managerRuns" not in found
    (seen,) = [each for each in found["clusters"] if each["namespace"] == site.namespace]
    assert (seen["name"], seen["state"]) == ("bao", "configured")
    assert seen["status"]["operationLock"] is None
    good = seen["status"]["backup"]["lastSuccessfulBackup"]
    assert (good["size"], good["sha256"]) == (SIZE, SHA256)
    events = site.events()
    assert len(events) > 2
    assert [event["reason"] for event in seen["events"]][-1] == "BackupCompleted"
    assert len(seen["events"]) == 2
    assert [event["message"] for event in seen["events"]] == [each["message"] for each in events[-2:]]


def test_a_status_without_clusters_or_access_says_so_or_names_the_next_step(
    site: Site, tmp_path: Path
) -> None:
    """`status --kubernetes` exits 0 for an empty namespace, and says that no clusters were found.

    An account that is limited to one namespace is told to use --namespace, and a rejected token leads to "log
    in again".
    """
    limited = site.plane.service_account_kubeconfig(ACCOUNT, site.namespace)
    assert "with --namespace" in command("status", "--kubernetes", kubeconfig=limited).error_line
    empty = command("status", "--kubernetes", "--namespace", site.namespace, kubeconfig=limited)
    assert (empty.code, "no clusters found" in empty.err) == (0, True)
    expired = write(tmp_path / "config", site.plane.url, site.plane.ca_file, "expired")
    assert "log in again" in command("status", "--kubernetes", kubeconfig=expired).error_line


def test_status_lists_events_of_the_same_second_in_order_of_creation(site: Site) -> None:
    """Event times have whole seconds, and a run can fail in the second in which it starts."""
    about = {"kind": "OpenBaoCluster", "namespace": site.namespace, "uid": site.add()["metadata"]["uid"]}
    reasons = ["BackupManualTriggerAccepted", "BackupStarted", "BackupFailed"]
    for name, reason in zip("cab", reasons, strict=True):
        event = {"involvedObject": about, "reason": reason, "lastTimestamp": "2026-11-22T02:00:00Z"}
        site.plane.create(f"/api/v1/namespaces/{site.namespace}/events", event | {"metadata": {"name": name}})
    answer = status(site, "--namespace", site.namespace, "--output", "json", "--events", "3")
    assert [event["reason"] for event in json.loads(answer.out)["clusters"][0]["events"]] == reasons
