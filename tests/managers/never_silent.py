"""Situations in which backups could stop unnoticed, and the four channels that report them to a user.

Each situation is one cluster of the same manager. Those that take weeks to arise start from a stored status.
"""

import json
import subprocess
from datetime import UTC, datetime, timedelta
from typing import NamedTuple

from tests.deploy.promtool import expect, series_of
from tests.deploy.test_alerts import DOWN
from tests.harness import client
from tests.harness.errors import RequestError
from tests.harness.http_server import HttpResponse, HttpServer
from tests.harness.process import wait_until
from tests.managers.serving import PATIENT, TIMEOUT, command
from tests.managers.site import SELDOM

from bao_backup.core.documents.status import BackupStatus, Condition, MaintenanceStatus, ObservedSchedule
from bao_backup.core.schedule.credential_expiry import Expiry


class Situation(NamedTuple):
    """A cluster's expected finding codes, its extra `spec.backup` fields, and its initial status."""

    codes: set[str]
    backup: dict
    status: BackupStatus = BackupStatus()


def situations(second_target):
    """Return the situations by cluster name.

    The tests make the cluster `failing` fail, and trigger a backup of it and of `weekly`.
    """
    now = datetime.now(UTC).replace(microsecond=0)
    # The first slot of this schedule is long past, and no run has succeeded.
    schedule = ObservedSchedule(expression=SELDOM, time_zone="UTC", since=datetime(2001, 1, 1, tzinfo=UTC))
    never = MaintenanceStatus(schedule=schedule, last_scheduled_at=now)
    ends = (
        Expiry(subject="Token", time=now + timedelta(minutes=3)),
        Expiry(subject="CA", time=now + timedelta(days=2)),
    )
    refused = Condition(
        type="RetentionEnforced",
        status="False",
        reason="RetentionFailed",
        message="1 not dropped",
        last_transition_time=now,
    )
    upkeep = {
        "scrub": {"schedule": SELDOM},
        "copy": {"schedule": SELDOM, "target": second_target},
        "objectives": {"maxDrillAge": "30d"},
    }
    return {
        "weekly": Situation(set(), {"schedule": "@weekly"}),
        "failing": Situation({"BackupFailing"}, {}),
        "ending": Situation({"CredentialExpiring"}, {}, BackupStatus(expiries=ends)),
        "never-ran": Situation(
            {"ScrubOverdue", "DrillOverdue", "CopyOverdue"},
            upkeep,
            BackupStatus(first_seen=now - timedelta(days=45), last_backup_time=now, scrub=never, copy=never),
        ),
        "suspended": Situation(
            {"BackupOverdue", "Suspended"},
            {"schedule": "@hourly", "suspend": True},
            BackupStatus(last_backup_time=now - timedelta(hours=3)),
        ),
        "typo": Situation({"NotConfigured"}, {}),
        "invalid": Situation({"InvalidDocument"}, {"schedule": "0 0 30 2 *"}),
        "retention": Situation(
            {"RetentionFailed"}, {"retention": {"maxCount": 1}}, BackupStatus(conditions=(refused,))
        ),
    }


def document_of(site, name, situation):
    """Return a situation's document, for a site of either manager."""
    document = site.document(name, **situation.backup)
    if name == "typo":
        document["spec"]["backups"] = document["spec"].pop("backup")
    return document


class User:
    """A user with a webhook, a dead man's switch, Prometheus, the `health` command and a browser.

    Findings are (cluster name, code) pairs. The name is empty for the manager's own findings.
    """

    def __init__(self, *health_options):
        self.receiver = HttpServer(lambda _: HttpResponse())
        self.options = ("--notify", f"{self.receiver.url}/hook", "--ping", f"{self.receiver.url}/ping")
        self._health = command("health", *PATIENT, "--output", "json", *health_options)
        self._scrape = ""

    def learns(self, url, namespace, expected, log):
        """Assert that the manager at `url` pings, and that each channel reports the expected findings."""
        wait_until("the webhook", self._notified_findings, equals=expected, seconds=60, log=log)
        wait_until("health", self._health_findings, equals=expected, seconds=60, log=log)
        wait_until("a ping", self._was_pinged, seconds=60, log=log)
        self._scrape = _get(f"{url}/metrics")
        labels = (
            f'{{name="{name}", code="{code}"}}' if name else f'{{code="{code}"}}' for name, code in expected
        )
        firing = 'group by (name, code) (ALERTS{alertstate="firing", code!=""})'
        expect(series_of([self._scrape] * 14), ("65m", firing, dict.fromkeys(labels, 1)))
        fleet = _get(f"{url}/")
        for name, code in expected:
            assert name in fleet
            assert code in (_get(f"{url}/cluster?namespace={namespace}&name={name}") if name else fleet)

    def learns_of_its_death(self):
        """Assert that pings had arrived, the manager-down alert fires, and `health` is critical."""
        assert self._was_pinged()
        expect(series_of([self._scrape] * 2 + [""] * 4), ("25m", f"count({DOWN})", {"{}": 1}))
        assert ("", "ManagerDown") in self._health_findings()

    def _was_pinged(self):
        return any(each.path.startswith("/ping") for each in self.receiver.requests)

    def _notified_findings(self):
        bodies = [json.loads(each.body) for each in self.receiver.requests if each.path == "/hook"]
        notices = (notice for body in bodies for notice in body["data"]["findings"])
        return {(each["cluster"].rpartition("/")[2], each["code"]) for each in notices}

    def _health_findings(self):
        done = subprocess.run(self._health, capture_output=True, text=True, check=False, timeout=TIMEOUT)
        assert "InternalError" not in done.stdout + done.stderr, done.stdout + done.stderr
        # The notification has already arrived, so only "unknown" is worth a retry. A milder verdict would be
        # a false all-clear.
        if done.returncode == 3:
            raise RequestError(f"health is unknown: {done.stdout}{done.stderr}")
        assert done.returncode == 2, done.stdout + done.stderr
        answer = json.loads(done.stdout)
        owners = [{"name": "", "findings": answer["findings"]}, *answer["clusters"]]
        return {(owner["name"], each["code"]) for owner in owners for each in owner["findings"]}


def _get(url):
    answer = client.request("GET", url)
    assert answer.status == 200, answer.body
    return answer.body.decode()
