"""The alerts and the dashboard, with the metrics of a real `serve`."""

import json
import re
import shlex
from contextlib import ExitStack, closing
from datetime import UTC, datetime, timedelta
from urllib.parse import urlencode, urlsplit

import pytest
import yaml
from msgspec.structs import replace
from tests.cli.world import plain_environment
from tests.deploy.promtool import ALERTS, expect, series_of
from tests.harness import build, client, debian, forks
from tests.harness.ports import free_ports
from tests.harness.process import ServerProcess
from tests.harness.receivers import Hook
from tests.managers.serving import TIMEOUT, command, run_command, serving
from tests.managers.site import SELDOM, UID
from tests.servers.manual.pages import YAML, steps_of

from bao_backup.adapters.local.clusters import ClusterTable
from bao_backup.adapters.local.database import DATABASE_FILE, Database
from bao_backup.core.documents.status import Condition, FinishedMaintenance, MaintenanceStatus, with_condition
from bao_backup.core.reconcile.backup.maintenance_kinds import MAINTENANCE_KINDS

pytestmark = [pytest.mark.servers, pytest.mark.usefixtures("forked_runs")]

RUNBOOKS = {
    rule["alert"]: rule["annotations"]["description"]
    for rule in yaml.safe_load(ALERTS.read_text())["groups"][0]["rules"]
    if "alert" in rule
}
KINDS = {kind.task: kind for kind in MAINTENANCE_KINDS}


def secondary(site, name):
    """Create a folder, and return the spec of a secondary target in it."""
    (folder := site.store.with_name(name)).mkdir()
    return {"name": name, "target": {"provider": "file", "path": str(folder)}}


def drill(**fields):
    """Return a `restoreTest` with a real server."""
    return {"server": {"binary": str(build.binary("bao-2.7.2"))}, **fields}


def run(site, *words):
    """Run a command of a runbook, in a shell that has the manager's folders in its variables."""
    folders = {"CONFIG": site.config, "SECRETS": site.secrets, "STATE": site.state}
    variables = {f"BAO_BACKUP_{name}": str(folder) for name, folder in folders.items()}
    done = forks.run(command(*words), timeout=TIMEOUT, env=plain_environment() | variables, cwd="/")
    # `status` also reports by its exit code that something is wrong.
    assert done.returncode == 0 or words == ("status",), (words, done.stdout, done.stderr)


def let_work_lapse(site, kind, history):
    """Rewrite the stopped manager's status, as if this had happened to the work days ago."""
    long_ago = datetime.now(UTC).replace(microsecond=0) - timedelta(days=9)
    reason = {"failed": "StorageDenied", "was interrupted": "Interrupted"}.get(history)
    last = reason and FinishedMaintenance(name="run", finished_at=long_ago, outcome="Failed", reason=reason)
    with closing(Database(site.state / DATABASE_FILE)) as database:
        clusters = ClusterTable(database)
        row = clusters.get(UID)
        status = replace(row.status, first_seen=long_ago, last_verified_time=None)
        if last:
            work = kind.get_status(status) or MaintenanceStatus()
            schedule = replace(work.schedule, since=long_ago)
            work = replace(work, last=last, schedule=schedule, last_success_time=long_ago - timedelta(days=1))
            status = kind.replace_status(status, work)
        if history == "failed":
            failure = Condition(
                type=kind.condition, status="False", reason=reason, message="x", last_transition_time=long_ago
            )
            status = with_condition(status, failure)
        assert clusters.save(UID, row.version, status, None)


@pytest.mark.parametrize("history", ["failed", "was interrupted", "has only an objective"])
@pytest.mark.parametrize(
    ("task", "alert"), [("scrub", "BaoBackupNotVerified"), ("drill", "BaoRestoreNotProven")]
)
def test_the_commands_of_a_runbook_end_its_alert(site, task, alert, history):
    """The work's next slot is years away, so only the commands can end the alert."""
    if history == "has only an objective":
        backup = {"objectives": {"maxVerifyAge" if task == "scrub" else "maxDrillAge": "8d"}}
    elif task == "scrub":
        backup = {"scrub": {"schedule": SELDOM, "everyDays": 2}}
    else:
        backup = {"restoreTest": drill(schedule=SELDOM, validDays=2)}
    site.configure(site.document(**backup))
    with serving(site) as manager:
        run(site, "trigger", UID, "--wait")
        assert manager.end() == 0
    let_work_lapse(site, KINDS[task], history)

    with serving(site) as manager:
        before = manager.get("/metrics")[1]
        assert ("openbao_backup_failure_reason{" in before) is (history != "has only an objective")
        for line in re.findall(r"`bao-backup ([^`]+)`", RUNBOOKS[alert].replace("NAMESPACE/NAME", UID)):
            # `prove` is for another finding. The drill's server is not on the PATH.
            if line != "prove":
                server = ["--server-binary", build.binary("bao-2.7.2")] if line.startswith("drill") else []
                run(site, *shlex.split(line), *server)
        site.until("the finding's end", lambda: manager.metrics()["openbao_backup_health"] == 0)
        after = manager.get("/metrics")[1]
    expect(
        series_of([before, after]),
        (
            "0m",
            "group by (alertname, alertstate) (ALERTS)",
            {f'{{alertname="{alert}", alertstate="firing"}}': 1},
        ),
        ("5m", "ALERTS", {}),
    )


def test_each_dashboard_query_has_data_for_a_site_with_every_feature(site):
    """One of two copies fails, so there is a finding, and "Copied" must show the worse of the two."""
    often = {"schedule": "@every 2s"}
    targets = [secondary(site, "offsite"), secondary(site, "unmounted")]
    site.store.with_name("unmounted").rmdir()
    work = {"scrub": often, "restoreTest": drill(everySuccessfulBackups=1), "retention": {"maxCount": 3}}
    site.configure(site.document(secondaryTargets=targets, **work))
    verdicts = {
        "BackupsVerified": "True",
        "RestoreProven": "True",
        "BackupsCopied-offsite": "True",
        "BackupsCopied-unmounted": "False",
    }
    with serving(site) as manager:
        assert run_command(site, "trigger", "bao", "--wait").returncode == 0
        site.until(
            "all work",
            lambda: verdicts.items() <= {(each.type, each.status) for each in site.status().conditions},
        )
        text = manager.get("/metrics")[1]
    dashboard = json.loads(ALERTS.with_name("dashboard.json").read_text())
    queries = {
        (panel["title"], target["refId"]): target["expr"]
        .replace("$namespace", "default")
        .replace("$name", "bao")
        for panel in dashboard["panels"]
        for target in panel["targets"]
    }
    cluster = '{namespace="default", name="bao"}'
    expect(
        series_of([text] * 3),
        *(("10m", f"group by (namespace, name) ({query})", {cluster: 1}) for query in queries.values()),
        ("10m", queries["Clusters", "copied"], {cluster: 0}),
    )


def test_prometheus_set_up_by_the_manual_sends_one_alert_with_its_reason_across_a_restart(site, tmp_path):
    """A hook stands in for Alertmanager. A failed copy alerts at once, so the test need not wait."""
    page = "docs/how-to/monitoring.md"
    (block,) = (step.text for step in steps_of(page) if step.language == YAML)
    manager_at, prometheus_at = (f"127.0.0.1:{port}" for port in free_ports(2))
    site.configure(site.document(secondaryTargets=[secondary(site, "offsite")]))
    (folder := site.store.with_name("offsite")).rmdir()

    def sent():
        alerts = [alert for request in hook.accepted for alert in json.loads(request.body)]
        return [alert for alert in alerts if alert["labels"]["alertname"] == "BaoBackupNotCopied"]

    def has_ended():
        return any(datetime.fromisoformat(alert["endsAt"]) < datetime.now(UTC) for alert in sent())

    def has_data(query):
        answer = client.request("GET", f"http://{prometheus_at}/api/v1/query?{urlencode({'query': query})}")
        return json.loads(answer.body)["data"]["result"]

    with Hook() as hook, ExitStack() as stack:
        block = block.replace("127.0.0.1:9180", manager_at).replace(
            "127.0.0.1:9093", urlsplit(hook.address).netloc
        )
        block = block.replace("/usr/share/bao-backup", str(ALERTS.parent))
        (config := tmp_path / "prometheus.yml").write_text(
            f"global: {{scrape_interval: 1s, evaluation_interval: 1s}}\n{block}"
        )
        options = {
            "config.file": config,
            "storage.tsdb.path": tmp_path / "tsdb",
            "web.listen-address": prometheus_at,
        }
        line = [
            debian.require("prometheus", "prometheus"),
            *(f"--{name}={value}" for name, value in options.items()),
        ]
        prometheus = ServerProcess("prometheus", line, log=tmp_path / "prometheus.log")
        prometheus.start()
        stack.callback(prometheus.stop)
        with serving(site, "--listen", manager_at):
            run(site, "trigger", UID, "--wait")
            site.until("the alert", sent)
        site.until("five failed scrapes", lambda: has_data("max_over_time(up[5s]) == 0"))
        with serving(site, "--listen", manager_at):
            site.until("five good scrapes", lambda: has_data("min_over_time(up[5s]) == 1"))
            assert has_data('openbao_backup_failure_reason{reason="BucketNotFound"}')
            assert has_data('count(count_over_time(ALERTS{alertname="BaoBackupNotCopied"}[1h])) == 1')
            assert not has_ended()
            folder.mkdir()
            run(site, "trigger", UID, "--wait")
            site.until("the alert's end", has_ended)
        assert len({alert["startsAt"] for alert in sent()}) == 1
        assert "reason" not in sent()[0]["labels"]
        assert "BucketNotFound" in sent()[0]["annotations"]["summary"]
