"""`health`, `status` and the metrics show the findings of a real `serve`."""

import json
import signal
import subprocess
import threading
from contextlib import closing

import msgspec
from tests.cli.world import plain_environment
from tests.managers.serving import TIMEOUT, command, run_command, serving

from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.managers import embedded
from bao_backup.managers.logs import LineLog


def health(site, *options):
    """Run `health`, and return its exit code and output."""
    answer = run_command(site, "health", *options)
    return answer.returncode, answer.stdout.strip()


def test_health_and_status_report_the_findings_of_clusters_and_a_killed_manager(site, tmp_path):
    """The metrics show the clusters' findings too.

    `status --watch` prints each change into a file, and exits 0 on Ctrl-C.
    """
    site.configure(site.document())
    shown = tmp_path / "watched"
    with serving(site) as manager, shown.open("w") as file:
        site.until("the cluster", lambda: site.status().next_scheduled_backup)
        assert health(site) == (0, "OK: 1 cluster without findings; 1 waiting for a backup")
        assert health(site, "--cluster", "typo")[0] == 3
        words = command("status", "--watch", "--state", site.state)
        watch = subprocess.Popen(words, stdout=file, stderr=file, env=plain_environment())
        try:
            site.until("the first table", lambda: "Waiting" in shown.read_text())
            site.configure(site.document(suspend=True), site.document("wrong", schedule="0 25 * * *"))
            site.until("the findings", lambda: {"Suspended", "Failing"} <= set(shown.read_text().split()))
            site.until("the hint", lambda: "-> InvalidDocument: fix the listed fields" in shown.read_text())
            code, line = health(site)
            assert (code, line.split()[:3]) == (2, ["CRITICAL:", "default/wrong", "InvalidDocument:"])
            assert health(site, "--cluster", "bao")[0] == 1
            metrics = manager.get("/metrics")[1]
            assert 'openbao_backup_health{name="wrong",namespace="default"} 2.0' in metrics
            assert 'openbao_backup_finding{code="Suspended",name="bao",namespace="default",' in metrics
            manager.end(signal.SIGKILL)
            site.until("the dead manager", lambda: "! ManagerDown" in shown.read_text())
            watch.send_signal(signal.SIGINT)
            assert watch.wait(TIMEOUT) == 0
        finally:
            watch.kill()
            watch.wait()
    code, line = health(site, "--cluster", "bao")
    assert (code, line.split()[:2]) == (2, ["CRITICAL:", "ManagerDown:"])
    report = json.loads(run_command(site, "status", "--output", "json").stdout)
    assert [each["code"] for each in report["findings"]] == ["ManagerDown"]
    assert [each["findings"][0]["code"] for each in report["clusters"]] == ["Suspended", "InvalidDocument"]


def test_the_pre_run_probe_reports_not_ready_if_reading_the_secrets_hangs(site, monkeypatch):
    """The probe's message names the secrets folder."""
    site.configure(document := site.document())
    answers = threading.Event()
    monkeypatch.setattr(embedded, "SMALL_FILE_TIMEOUT", 0.01)
    monkeypatch.setattr(embedded, "connect_for_run", lambda _settings: answers.wait(60))
    manager = embedded.LocalManager(
        config=site.config, secrets=str(site.secrets), state=site.state, log=LineLog("text")
    )
    with closing(manager):
        health = manager._probe_health(msgspec.convert(document, OpenBaoCluster))
    answers.set()
    assert (health.ready, f"{site.secrets}: no response" in health.message) == (False, True)


def test_an_https_address_for_a_plain_http_server_blocks_the_backup_and_suggests_http(site):
    """No run starts that could report the mistake, so the `BackupBlocked` event gives the right address."""
    document = site.document()
    document["spec"]["connection"]["addresses"] = [site.server.address.replace("http:", "https:")]
    site.configure(document)
    with serving(site):
        site.until("the cluster", lambda: site.status().next_scheduled_backup)
        site.trigger_backup()
        event = site.until_event("BackupBlocked", "WrongAddress")
    assert f'replace all of spec.connection with {{addresses: ["{site.server.address}"]}}' in event.message
