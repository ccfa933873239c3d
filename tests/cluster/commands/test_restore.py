"""`bao-backup restore --kubernetes` creates an OpenBaoRestore and follows it. `status` lists restores."""

import json
import signal
import subprocess
import sys
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from tests.cli.world import Answer, plain_environment
from tests.cluster.commands.test_credentials import Kubeconfig
from tests.cluster.commands.test_manager import command, status
from tests.cluster.operator.site import CLUSTERS, RESTORES, Site
from tests.cluster.restores.site import is_under_way, request_restore, restore_jobs, until_phase
from tests.harness.kubernetes import pod_fates
from tests.harness.kubernetes.api_request import Match

pytestmark = pytest.mark.servers

SAFETY = "vault/prod/pre-restore-2026-11-23T02-00-00Z-0123abcd.snap"
KEY = "2026-11-22T02-00-00Z-1a2b3c4d.snap"


def add(site: Site, name: str = "bao") -> None:
    """Create a cluster that has a role for restores."""
    site.add(name)
    body = {"spec": {"restore": {"jwtAuthRole": "restore"}}}
    site.patch(f"{CLUSTERS.format(site.namespace)}/{name}", body)


def restore(site: Site, *more: str, name: str = "bao") -> Answer:
    """Run `restore --kubernetes` for one of the site's clusters."""
    words = ("restore", "--kubernetes", "--cluster", f"{site.namespace}/{name}", *more)
    return command(*words, kubeconfig=site.plane.kubeconfig)


def documents(site: Site) -> list[dict[str, Any]]:
    """Return the OpenBaoRestores in the site's namespace."""
    items: list[dict[str, Any]] = site.plane.request("GET", RESTORES.format(site.namespace)).json()["items"]
    return items


def test_restore_creates_a_document_waits_for_success_and_prints_the_undo_command(site: Site) -> None:
    """The command also warns that the cluster will be overwritten."""
    site.node.decide(site.namespace, "bao", pod_fates.Succeeds(safety_key=SAFETY))
    add(site)
    with site.managed():
        answer = restore(site, "--key", KEY, "--force", "--yes", "--deadline", "6h")
    assert answer.code == 0, answer.err
    assert f"overwrites everything in the cluster {site.namespace}/bao" in answer.err
    assert "accepts a backup from a newer version" in answer.err
    undo = f"bao-backup restore --kubernetes --cluster {site.namespace}/bao --key {SAFETY}"
    assert f"To undo this restore, run: {undo}" in answer.err
    (document,) = documents(site)
    assert document["metadata"]["labels"] == {"velero.io/exclude-from-backup": "true"}
    assert document["spec"] | {"overrideOperationLock": False} == {
        "cluster": "bao",
        "source": {"key": f"{site.namespace}/bao/{KEY}"},
        "force": True,
        "overrideOperationLock": False,
        "activeDeadlineSeconds": 6 * 3600,
    }
    reminder, result = answer.out.splitlines()
    assert document["status"]["message"].startswith(f"{result}; {reminder}; the old data is at {SAFETY}")
    assert "every revocation" in answer.err.partition("created the OpenBaoRestore")[0]
    assert len(restore_jobs(site, document["metadata"]["name"])) == 1


def test_a_dry_run_prints_the_document_without_creating_it(site: Site) -> None:
    """`restore --kubernetes --dry-run` needs no --yes, and lists the things that only a Job can check."""
    add(site)
    with site.managed():
        answer = restore(site, "--latest", "--dry-run", "--output", "json")
    assert (answer.code, documents(site)) == (0, []), answer.err
    assert "not checked: the backup, the login and the servers" in answer.err
    assert json.loads(answer.out)["document"]["spec"] == {"cluster": "bao", "source": {"latest": True}}


def test_the_plan_warns_if_an_encrypted_backup_is_restored_without_an_identity(site):
    """`restore --kubernetes` warns before it creates the document, and still exits 0."""
    site.node.decide(site.namespace, "bao", pod_fates.Succeeds())
    add(site)
    with site.managed():
        for options in ("--dry-run", "--dry-run --init", "--dry-run --identity-secret keys", "--yes"):
            answer = restore(site, "--key", f"{KEY}.age", *options.split())
            plan = answer.err.partition("created the OpenBaoRestore")[0]
            assert (answer.code, "--identity-secret" in plan) == (0, "keys" not in options), answer.err


@pytest.mark.parametrize(
    ("fate", "code", "expected_text"),
    [
        (pod_fates.Fails("RestoreRefused", "send: other keys", 4), 4, "RestoreRefused: send: other keys"),
        (pod_fates.SaysNothing(), 9, "it is unknown whether"),
        (pod_fates.SaysNothing(), 9, "servers have, run: bao-backup restore --find-out --target "),
    ],
)
def test_a_failed_restore_exits_with_its_reasons_code_or_9_if_the_outcome_is_unknown(
    site: Site, fate: pod_fates.Fails | pod_fates.SaysNothing, code: int, expected_text: str
) -> None:
    site.node.decide(site.namespace, "bao", fate)
    add(site)
    options = ("--latest", "--no-safety-backup", "--expect-sha256", "AB" * 32, "--yes", "--output", "json")
    with site.managed():
        answer = restore(site, *options)
    assert answer.code == code, answer.err
    assert expected_text in answer.err
    assert "cannot be undone" in answer.err
    (document,) = documents(site)
    assert json.loads(answer.out)["status"]["phase"] == document["status"]["phase"] == "Failed"
    assert document["spec"]["source"] == {"latest": True, "expectedDigest": f"sha256:{'ab' * 32}"}
    assert document["spec"]["safetyBackup"] is False


REFUSED = {
    "nobody to ask": (("--latest",), "there is no terminal to ask for confirmation"),
    "no backup": (("--yes",), "must select the backup"),
    "no such target": (
        ("--latest", "--yes", "--target-name", "far"),
        "--target-name: expected one of primary",
    ),
    "another store": (("--key", f"s3://offsite/NAMESPACE/bao/{KEY}", "--yes"), "its URL names s3://offsite"),
    "no time": (("--before", "soon", "--yes"), "soon"),
    "an empty expectation": (("--latest", "--yes", "--expect-sha256", ""), "--expect-sha256"),
    "no digest": (("--latest", "--yes", "--expect-sha256", "12"), "hex digits; correct --expect-sha256"),
    "no Secret": (("--latest", "--yes", "--identity-secret", "A b"), "Job: --identity-secret: expected"),
}


def test_bad_options_or_an_unusable_cluster_exit_1_without_creating_a_document(site: Site) -> None:
    """The command is `restore --kubernetes`.

    An unusable cluster does not exist, or has no role for restores.
    """
    add(site)
    for options, why in REFUSED.values():
        answer = restore(site, *(word.replace("NAMESPACE", site.namespace) for word in options))
        assert (answer.code, answer.out) == (1, ""), options
        assert why in answer.error_line
    answer = restore(site, "--latest", "--yes", name="other")
    assert (answer.code, answer.out) == (1, "")
    assert "there is no such cluster" in answer.error_line
    site.add("no-role")
    answer = restore(site, "--latest", "--yes", name="no-role")
    assert (answer.code, answer.out) == (1, "")
    assert "InvalidDocument" in answer.error_line
    assert "spec.restore.jwtAuthRole of the cluster" in answer.error_line
    assert documents(site) == []


def test_sigint_exits_7_with_a_command_to_follow_the_restore_which_continues(site: Site) -> None:
    site.node.decide(site.namespace, "bao", pod_fates.Hangs())
    add(site)
    words = ("restore", "--kubernetes", "--cluster", f"{site.namespace}/bao", "--latest", "--yes")
    with (
        site.managed(),
        subprocess.Popen(
            [sys.executable, "-m", "bao_backup", *words],
            env=plain_environment(KUBECONFIG=str(site.plane.kubeconfig)),
            stderr=subprocess.PIPE,
            text=True,
        ) as process,
    ):
        site.until("the restore", lambda: documents(site))
        name = documents(site)[0]["metadata"]["name"]
        site.until("the restore to be under way", lambda: is_under_way(site, name))
        process.send_signal(signal.SIGINT)
        _, stderr = process.communicate(timeout=360)
        assert process.returncode == 7, stderr
        assert f"To follow it, run: kubectl -n {site.namespace} get obrestore {name}" in stderr
        assert stderr.endswith("do not run it again\n")
        site.node.decide(site.namespace, "bao", pod_fates.Succeeds())
        until_phase(site, name, "Completed")


def test_a_login_that_expires_while_following_a_restore_exits_9_for_unknown_outcome(
    site: Site, tmp_path: Path
) -> None:
    """The restore continues, so the command must not report a failure. An earlier 503 is retried."""
    add(site)
    site.bind(site.namespace, {("openbao.org", "openbaorestores", "create")})
    proxy, following = site.new_proxy(), Match("GET", "openbaorestores", where=lambda seen: bool(seen.name))
    proxy.answer(following, 503)
    proxy.answer(following, 401, times=None)
    words = ("restore", "--kubernetes", "--cluster", f"{site.namespace}/bao", "--latest", "--yes")
    with site.managed():
        answer = command(*words, kubeconfig=proxy.kubeconfig(tmp_path / "config"))
        (document,) = documents(site)
        until_phase(site, document["metadata"]["name"], "Completed")
    assert (answer.code, "returned 503" in answer.err) == (9, False), answer.err
    assert f"To follow it, run: kubectl -n {site.namespace} get obrestore" in answer.err
    assert answer.err.endswith("do not run it again\n")


def test_a_kubeconfigs_exec_plugin_runs_once_for_each_command(site: Site, tmp_path: Path) -> None:
    """`status` and a dry run of `restore` each run it once, since it may prompt for a code each time."""
    add(site)
    credentials = Kubeconfig(site.plane, tmp_path)
    credentials.write("program's certificate", "somebody")
    (tmp_path / "login").write_text(f"#!/bin/sh\necho enter the code >&2\ncat {tmp_path}/answer\n")
    restoring = ("restore", "--cluster", f"{site.namespace}/bao", "1a2b", "--dry-run")
    with site.managed():
        answers = [
            command(*words, "--kubernetes", kubeconfig=credentials.config)
            for words in (["status"], restoring)
        ]
    assert [(answer.code, answer.err.count("enter the code")) for answer in answers] == [(0, 1)] * 2
    assert "the one whose ID starts with 1a2b" in answers[1].err


def test_status_lists_waiting_restores_and_those_that_ended_within_a_week(site: Site) -> None:
    add(site)
    for name in ("waits", "done", "old"):
        request_restore(site, name)
    lately, before = (datetime.now(UTC) - timedelta(days=days) for days in (6, 8))
    for name, body in {
        "waits": {"phase": "Validating", "reason": "OperationLocked", "message": "it waits: somebody"},
        "done": {
            "phase": "Completed",
            "completionTime": f"{lately:%Y-%m-%dT%H:%M:%SZ}",
            "snapshotKey": "a.snap",
        },
        "old": {"phase": "Failed", "completionTime": f"{before:%Y-%m-%dT%H:%M:%SZ}"},
    }.items():
        site.patch(f"{RESTORES.format(site.namespace)}/{name}/status", {"status": body})
    answer = status(site, "--namespace", site.namespace)
    assert (answer.code, answer.err) == (0, "")
    *lines, note = answer.out.splitlines()[3:]
    assert note.startswith("not checked: whether a manager is running")
    assert lines[0].split() == ["RESTORE", "CLUSTER", "PHASE", "REQUESTED", "BACKUP", "WHY"]
    shown = {line.split()[0].rpartition("/")[2]: line for line in lines[1:]}
    assert set(shown) == {"waits", "done"}
    assert "OperationLocked: it waits: somebody" in shown["waits"]
    assert "a.snap" in shown["done"]
    found = json.loads(status(site, "--namespace", site.namespace, "--output", "json").out)
    # The oldest comes first. Those of the same second are sorted by name.
    made = sorted(
        (each["metadata"]["creationTimestamp"], each["metadata"]["name"]) for each in documents(site)
    )
    assert [each["name"] for each in found["restores"]] == [name for _, name in made if name != "old"]
