"""`bao-backup serve`, `trigger` and `status`, as a user and a metrics scraper use them."""

import json
import re
import resource
import subprocess
from contextlib import closing
from datetime import datetime

import pytest
from msgspec.structs import replace
from tests.managers.serving import TIMEOUT, command, run_command, serving
from tests.managers.site import UID, Site

from bao_backup.adapters.devserver import DevelopmentServer
from bao_backup.adapters.local.clusters import ClusterTable
from bao_backup.adapters.local.database import DATABASE_FILE, Database
from bao_backup.adapters.local.requests import TriggerRequests
from bao_backup.cli.commands.serve import serve_command
from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.documents.status import Attempt, WaitingSlot
from bao_backup.core.schedule.duration import parse_duration

pytestmark = pytest.mark.servers  # each test starts several processes


# --- probes and metrics ------------------------------------------------------------------------


def test_the_listen_option_of_serve_defaults_to_a_loopback_address() -> None:
    (listen,) = (option for option in serve_command.params if option.name == "listen")
    assert str(listen.default).startswith("127.0.0.1:")


def test_serve_without_documents_is_alive_and_ready_and_picks_up_a_new_one(site: Site) -> None:
    """An unknown path gets a 404 that lists the valid paths."""
    with serving(site) as manager:
        assert manager.get("/healthz") == (200, "ok\n")
        assert manager.get("/readyz") == (200, "ready\n")
        status, body = manager.get("/nothing")
        assert status == 404
        assert "/metrics" in body
        assert "managing 0 clusters" in site.log.read_text()
        site.configure(site.document())
        site.until("the new document", site.row)
        assert manager.end() == 0


def test_backup_metrics_reflect_a_new_cluster_a_running_backup_a_success_and_a_failure(
    site: Site, server: DevelopmentServer
) -> None:
    server.rate = 1
    site.configure(site.document(retention={"maxCount": 1}))
    with serving(site) as manager:
        site.until("the cluster", lambda: site.status().next_scheduled_backup)
        fresh = manager.metrics()
        assert fresh["openbao_backup_state"] == 0
        assert fresh["openbao_backup_success_total"] == fresh["openbao_backup_failure_total"] == 0
        assert fresh["openbao_backup_next_scheduled_timestamp"] > 1.7e9
        assert "openbao_backup_last_success_timestamp" not in fresh

        assert run_command(site, "trigger", "bao").returncode == 0
        site.until("the stream", site.streams)
        assert manager.metrics()["openbao_backup_in_progress"] == 1
        assert manager.metrics()["openbao_backup_state"] == 3

        server.rate = 0
        site.until_settled()
        assert run_command(site, "trigger", "bao", "--wait").returncode == 0
        done = manager.metrics()
        last = site.status().last_successful_backup
        assert last is not None
        assert done["openbao_backup_last_success_timestamp"] == pytest.approx(last.time.timestamp())
        assert done["openbao_backup_last_size_bytes"] == last.size > 1_000_000
        assert done["openbao_backup_last_duration_seconds"] == parse_duration(last.duration).total_seconds()
        assert done["openbao_backup_last_duration_seconds"] > 0
        assert done["openbao_backup_last_attempt_timestamp"] <= last.time.timestamp()
        assert done["openbao_backup_success_total"] == 2
        assert done["openbao_backup_retention_deleted_total"] == 1
        assert done["openbao_backup_in_progress"] == 0
        assert done["openbao_backup_state"] == 1
        assert len(site.backups()) == 1

        server.cluster.revoke(site.token)
        assert run_command(site, "trigger", "--wait").returncode in {2, 4}  # the only cluster needs no name
        failed = manager.metrics()
        assert failed["openbao_backup_failure_total"] == 1
        assert failed["openbao_backup_consecutive_failures"] == 1
        assert failed["openbao_backup_state"] == 2
        assert failed["openbao_backup_success_total"] == 2


def test_json_log_lines_have_time_level_and_message_and_locate_an_invalid_field(site: Site) -> None:
    """An invalid document is logged as a warning with its cluster, file, line and field."""
    site.configure(site.document(schedule="61 * * * *"))
    with serving(site, "--log-format", "json") as manager:
        site.until("the complaint", lambda: "InvalidDocument" in site.log.read_text())
        assert manager.end() == 0
    lines = [json.loads(line) for line in site.log.read_text().splitlines()]
    for line in lines:
        assert datetime.fromisoformat(line["time"])
        assert line["level"] in {"info", "warning"}
        assert line["message"]
    wrong = next(line for line in lines if line.get("reason") == "InvalidDocument")
    assert wrong["cluster"] == "default/bao"
    assert wrong["level"] == "warning"
    assert re.search(r"\.yaml:\d+: spec.backup.schedule", wrong["message"])


# --- trigger and status ------------------------------------------------------------------------


def test_trigger_wait_prints_its_own_backups_key_or_exits_with_the_failure(
    site: Site, server: DevelopmentServer
) -> None:
    """Two concurrent triggers get separate backups, although scheduled backups run as well.

    With a revoked token the command reports the run's error. With a sealed server it times out with exit code
    7 and names the seal.
    """
    site.configure(site.document(schedule="@every 2s", historyLimit=0))
    with serving(site):
        site.until("a scheduled backup", lambda: site.status().successful_backups)
        first = subprocess.Popen(
            command("trigger", "--state", site.state, "--wait", "default/bao"),
            stdout=subprocess.PIPE,
            text=True,
        )
        second = run_command(site, "trigger", "--wait", "--class", "pre-upgrade", "bao")
        keys = (first.communicate(timeout=TIMEOUT)[0].strip(), second.stdout.strip())
        assert (first.returncode, second.returncode) == (0, 0)
        assert ["/pre-upgrade-" in key for key in keys] == [False, True]
        receipts = [json.loads((site.store / f"{key}.json").read_text()) for key in keys]
        assert [receipt["trigger"] for receipt in receipts] == ["Manual", "PreUpgrade"]
        server.cluster.revoke(site.token)
        refused = run_command(site, "trigger", "--wait", "bao")
        assert refused.returncode in {2, 4}
        assert "TokenUnknown" in refused.stderr
        assert len([line for line in refused.stderr.splitlines() if " is waiting: " not in line]) == 2
        site.stop_the_schedule()
        server.cluster.seal(server.node)
        site.trigger_backup()
        site.until("the seal", lambda: (waiting := site.status().waiting) and "sealed" in waiting.message)
        late = run_command(site, "trigger", "--wait", "--timeout", "1", "bao")
        assert late.returncode == 7
        _, progress, error = late.stderr.splitlines()
        assert (" is waiting: " in progress, "sealed" in progress, "sealed" in error) == (True, True, True)


def test_trigger_without_a_name_exits_1_and_lists_the_clusters_if_there_are_several(site: Site) -> None:
    site.configure(site.document(), site.document("other"))
    with serving(site):
        site.until("both clusters are known", lambda: site.row() and site.row("other"))
        answer = run_command(site, "trigger")
    assert (answer.returncode, answer.stdout) == (1, "")
    assert "default/bao, default/other" in answer.stderr


def test_trigger_exits_1_if_the_state_database_the_cluster_or_the_manager_is_missing(site: Site) -> None:
    """The refused trigger must leave no request that a manager would run when it starts later."""
    nothing = run_command(site, "trigger", "bao")
    assert (nothing.returncode, "the file does not exist" in nothing.stderr) == (1, True)
    site.configure(site.document())
    with serving(site):
        unknown = run_command(site, "trigger", "other")
        assert (unknown.returncode, "choose one of default/bao" in unknown.stderr) == (1, True)
    alone = run_command(site, "trigger", "bao")
    assert (alone.returncode, "no manager is running" in alone.stderr) == (1, True)
    with closing(Database(site.state / DATABASE_FILE)) as database:
        assert TriggerRequests(database).pending_uids() == set()


def test_status_lists_clusters_and_document_errors_and_says_if_a_manager_runs(site: Site) -> None:
    site.configure(
        site.document(schedule="0 2 * * *", suspend=True), site.document("other", schedule="61 * * * *")
    )
    (site.config / "broken.yaml").write_text("a: [")
    with serving(site):
        site.until("both", lambda: site.status("other").conditions and site.status().conditions)
        site.until_event("InvalidDocument", name="other")
        table = run_command(site, "status", "--events", "5")
        assert table.returncode == 0
        lines = table.stdout.splitlines()
        assert re.match(r"default/bao +Suspended +never +- +0 +-", lines[1])
        assert re.match(r"default/other +Failing +never .*spec.backup.schedule", lines[2])
        assert "InvalidDocument" in lines[3]
        assert "broken.yaml" in table.stderr
        report = json.loads(run_command(site, "status", "--output", "json").stdout)
        assert report["managerRuns"]
        assert [cluster["name"] for cluster in report["clusters"]] == ["bao", "other"]
        assert report["clusters"][0]["status"]["backup"]["conditions"][0]["type"] == "Suspended"
    after = run_command(site, "status")
    assert after.returncode == 0
    assert "no manager is running" in after.stderr


def test_the_log_and_status_report_a_config_folder_that_lost_its_documents(site: Site) -> None:
    """This happens when a share is unmounted. The log names the removed cluster, and `status` the folder."""
    path = site.configure(site.document())
    with serving(site) as manager:
        site.until("the cluster", lambda: site.status().next_scheduled_backup)
        assert "openbao_backup_manager_ready 1.0" in manager.get("/metrics")[1]
        path.unlink()
        site.until("its removal", lambda: not site.status().next_scheduled_backup)
        assert "NoDocuments" in site.log.read_text()
        assert "default/bao DocumentRemoved: the document was removed" in site.log.read_text()
        result = run_command(site, "status")
        assert f"there is no OpenBaoCluster document in {site.config}" in result.stderr
        site.configure(site.document())
        site.until("the cluster", lambda: site.status().next_scheduled_backup)
        assert "there is no OpenBaoCluster document" not in run_command(site, "status").stderr


@pytest.mark.skipif(not hasattr(resource, "prlimit"), reason="no limits of other processes here")
def test_serve_is_not_ready_on_a_full_disk_and_runs_the_request_afterwards(site: Site) -> None:
    """No run can start while the state cannot be written. `/readyz` and a metric show that."""
    site.configure(site.document())
    with serving(site) as manager:
        site.until("the cluster", lambda: site.status().next_scheduled_backup)
        number, limit = manager.process.pid, resource.RLIMIT_FSIZE
        before = resource.prlimit(number, limit)
        resource.prlimit(number, limit, (0, before[1]))
        assert run_command(site, "trigger", "bao").returncode == 0
        site.until("the disk to be full", lambda: manager.get("/readyz")[0] == 503)
        assert "openbao_backup_manager_ready 0.0" in manager.get("/metrics")[1]
        assert site.run_logs() == []
        resource.prlimit(number, limit, before)
        site.until("the backup", lambda: site.status().successful_backups)
        site.until("the manager to be ready", lambda: manager.get("/readyz")[0] == 200)


def test_scheduled_backups_to_an_unmounted_target_fail_until_a_manual_one_succeeds(site: Site) -> None:
    """The scheduled runs write nothing into the empty mount point. A manual run accepts it as the target."""
    site.configure(site.document(schedule="@every 2s"))
    with serving(site):
        site.until("a backup", lambda: site.status().successful_backups)
        site.stop_the_schedule()
        site.store.rename(site.store.with_name("unmounted"))
        site.store.mkdir()
        site.configure(site.document(schedule="@every 2s"))
        # Wait for the event: after a slow run, the status shows the slots that were missed meanwhile instead.
        site.until_event("BackupFailed", "BackupsMissing: ")
        assert site.files() == []
        assert run_command(site, "trigger", "bao", "--wait").returncode == 0
        site.until("the next slot's backup", lambda: len(site.backups()) > 1)


def test_status_shows_a_run_that_cannot_start_as_blocked_with_the_reason(site: Site) -> None:
    slot = site.let_a_slot_be_due()
    attempt = Attempt(name="backup-bao", key="k", slot=slot, trigger=Trigger.SCHEDULED, accepted=slot)
    waiting = WaitingSlot(slot=slot, reason="KubernetesFailed", message="failed calling webhook")
    with closing(Database(site.state / DATABASE_FILE)) as database:
        row = ClusterTable(database).get(UID)
        assert row is not None
        status = replace(row.status, attempt=attempt, waiting=waiting)
        assert ClusterTable(database).save(UID, row.version, status, None)
    line = run_command(site, "status").stdout.splitlines()[1]
    assert re.match(r"default/bao +Blocked .*KubernetesFailed: failed calling webhook", line)
