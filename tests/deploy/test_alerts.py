"""The alert rules, evaluated by a real Prometheus against the metrics that a manager would serve."""

import subprocess
from datetime import timedelta

import pytest
import yaml
from msgspec.structs import replace
from tests.deploy.promtool import ALERTS, START, expect, scrape, series_of
from tests.harness import debian

from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.documents.status import BackupStatus
from bao_backup.core.health.cluster import assess
from bao_backup.core.health.finding import CODES, Code, Severity, build_finding
from bao_backup.core.schedule.duration import parse_duration
from bao_backup.managers.metrics import READY_METRIC, RestoreMetrics

pytestmark = pytest.mark.servers

#: Prometheus looks back five minutes for a sample.
STEP = timedelta(minutes=5)
HOUR = timedelta(hours=1)
DOWN = 'ALERTS{alertname="BaoBackupManagerDown", alertstate="firing"}'
FIRING = 'ALERTS{alertstate="firing"}'


def history(schedule, length, last_backup, **backup):
    """The series of a cluster whose last backup at each time is `last_backup(now)`."""
    target = {"provider": "file", "path": "/backups"}
    spec = {"backup": {"schedule": schedule, "target": target, "jwtAuthRole": "backup", **backup}}
    head = {"apiVersion": "openbao.org/v1alpha1", "kind": "OpenBaoCluster", "metadata": {"name": "prod"}}
    document = parse_cluster({**head, "spec": spec}, strict=True)
    scrapes, known = [], {}
    for now in (START + number * STEP for number in range(length // STEP + 1)):
        status = BackupStatus(last_backup_time=last_backup(now), first_seen=START)
        state = (status, assess(document, status, now).findings)
        scrapes.append(known.get(state) or known.setdefault(state, scrape(*state)))
    return series_of(scrapes)


def test_a_healthy_weekly_cluster_raises_no_alert_in_eight_days():
    """No alert is even pending, although each backup finishes 20 minutes after its slot."""
    week, late = timedelta(weeks=1), timedelta(minutes=20)
    series = history("@weekly", timedelta(days=8), lambda now: now - (now - START - late) % week)
    expect(
        series,
        ("8d", "count_over_time(ALERTS[8d])", {}),
        ("8d", "sum(openbao_backup_health)", {"{}": 0}),
        every="30m",
    )


@pytest.mark.parametrize(
    ("last", "backup", "alerts"),
    [
        (START, {}, {"BaoBackupTooOld": "critical"}),
        (START, {"suspend": True}, {"BaoBackupTooOld": "critical", "BaoBackupNeedsAttention": "warning"}),
        (None, {}, {"BaoBackupMissing": "critical"}),
    ],
    ids=["stopped", "suspended", "never backed up"],
)
def test_an_hourly_cluster_without_new_backups_alerts_within_three_hours(last, backup, alerts):
    """There is no critical alert after 90 minutes, when the next backup may still arrive."""
    expected = {f'{{alertname="{name}", severity="{severity}"}}': 1 for name, severity in alerts.items()}
    expect(
        history("@hourly", 3 * HOUR, lambda _: last, **backup),
        ("90m", 'ALERTS{severity="critical"}', {}),
        ("3h", f"count by (alertname, severity) ({FIRING})", expected),
    )


def test_each_finding_of_a_cluster_or_manager_fires_one_alert_of_its_severity():
    """The exception is a cluster's `InventoryDropped`: lost data always fires a critical alert."""
    findings = [
        build_finding(code, START, "x", critical=severity is Severity.CRITICAL)
        for code, facts in CODES.items()
        for severity in facts.severities
    ]
    severities = [
        (each.code, "critical" if each.code == "InventoryDropped" else each.severity) for each in findings
    ]
    of_cluster = {f'{{code="{code}", severity="{severity}"}}': 1 for code, severity in severities}
    of_manager = {f'{{code="{each.code}", severity="{each.severity}"}}': 1 for each in findings}
    query = 'count by (code, severity) (ALERTS{alertstate="firing", name%s""})'
    expect(
        series_of([scrape(BackupStatus(last_backup_time=START), findings, findings)] * 14),
        ("65m", query % "!=", of_cluster),
        ("65m", query % "=", of_manager),
    )


def pod(name, namespace):
    """Return the readiness series of an operator pod, with the labels that a ServiceMonitor adds."""
    return (
        f'{READY_METRIC}{{job="bao-backup", namespace="{namespace}", pod="{name}", instance="{name}:9180"}}'
    )


@pytest.mark.parametrize(
    ("series", "down"),
    [
        pytest.param(
            {
                f'{READY_METRIC}{{job="bao", instance="a"}}': "1 1 stale",
                'up{job="bao", instance="a"}': "1 1 0x12",
                f'{READY_METRIC}{{job="bao", instance="b"}}': "1x14",
                'up{job="node", instance="c"}': "0x14",
            },
            ['{job="bao", instance="a"}'],
            id="one of two machines",
        ),
        pytest.param(
            {pod("a", "one"): "1 1 stale", pod("b", "two"): "1x14"},
            ['{job="bao-backup", namespace="one"}'],
            id="one of two operators",
        ),
        pytest.param(
            {pod("a", "one"): "1 1 stale", pod("b", "one"): "_ _ _ 1x11"}, [], id="a pod is replaced"
        ),
        pytest.param({"up": "1x14"}, ["{}"], id="there never was one"),
    ],
)
def test_manager_down_alert_fires_for_a_missing_manager_but_not_a_replaced_pod(series, down):
    """The alert fires even while another manager is still scraped, and then identifies the missing one.

    It also fires if no manager was ever scraped.
    """
    expect(series, ("25m", f"count by (job, instance, namespace) ({DOWN})", dict.fromkeys(down, 1)))


def test_cluster_gone_alert_fires_when_a_clusters_metrics_disappear():
    """Without this alert, backups would stop unnoticed when a document is lost."""
    series = {f"{READY_METRIC}": "1x14", 'openbao_backup_state{namespace="vault", name="prod"}': "1 1 stale"}
    expected = {'{alertname="BaoBackupClusterGone", name="prod"}': 1}
    expect(series, ("45m", f"count by (alertname, name) ({FIRING})", expected))


def test_promtool_accepts_metrics_with_a_duplicate_finding_merged_into_one_series():
    finding = build_finding(next(iter(CODES)), START, "x", subject='a "quoted" \\ name')
    text = scrape(BackupStatus(), [finding, finding])
    done = subprocess.run(
        [debian.require("prometheus", "promtool"), "check", "metrics"],
        input=text,
        capture_output=True,
        text=True,
        check=False,
    )
    assert (done.returncode, done.stderr) == (0, "")
    assert text.count("\nopenbao_backup_finding{") == 1


# --- an alert lasts as long as its cause ---------------------------------------------------------

BACKED_UP = BackupStatus(last_backup_time=START)
GOOD = scrape(BACKED_UP)
STANDBY = scrape(None, leading=False)
STARTING = scrape(None, leading=False, ready=False)
MACHINE = 'job="bao", instance="host:9180", team="blue"'
#: All alerts except those about a missing manager, which a gap raises.
OF_FINDINGS = 'ALERTS{alertstate="firing", alertname!~"BaoBackup(ManagerDown|ClusterGone)"}'
#: Minutes until every alert fires, and until every alert has ended.
FIRED, ENDED = 62, 12


def of_pod(name):
    """Return the labels that a ServiceMonitor adds to an operator pod's series."""
    return f'job="bao", namespace="operator", pod="{name}", instance="{name}:9180", team="blue"'


def replay(managers):
    """Return the series of one scrape a minute. `managers` maps target labels to (minutes, text) phases."""
    series = {}
    for labels, phases in managers.items():
        series |= series_of([text for minutes, text in phases for _ in range(minutes)], labels)
    return series


def failing(code=Code.BACKUP_FAILING, **fields):
    """Return the text of /metrics for a cluster with this one finding."""
    return scrape(BACKED_UP, [build_finding(code, START, "x", **fields)])


def count_during(minutes, query, count):
    """Return the answers which say that `query` has `count` series in each of these minutes."""
    return [(f"{minute}m", f"count({query})", {"{}": count} if count else {}) for minute in minutes]


def of_discovered_pod(name):
    """Return the labels that the usual scrape job for annotated pods adds."""
    return f'{of_pod(name)}, node="node-{name}", pod_template_hash="hash-{name}"'


def interruptions(bad):
    """Return the managers' phases for each way to miss data. The cause lasts 110 minutes in each."""
    before, rest = (70, bad), (20, GOOD)
    return {
        "one failed scrape": {MACHINE: [before, (1, None), (39, bad), rest]},
        "a restart": {MACHINE: [before, (2, None), (2, STARTING), (36, bad), rest]},
        "a long outage": {MACHINE: [before, (35, None), (5, bad), rest]},
        "every other scrape fails": {MACHINE: [*[(1, bad), (1, None)] * 55, rest]},
        "a new pod": {
            of_discovered_pod("a"): [before, (60, None)],
            of_discovered_pod("b"): [(85, None), (1, STARTING), (24, bad), rest],
        },
        "a new leader": {
            of_pod("a"): [before, (60, STANDBY)],
            of_pod("b"): [(72, STANDBY), (38, bad), rest],
        },
        "two leaders overlap": {
            of_pod("a"): [(74, bad), (56, None)],
            of_pod("b"): [(70, STANDBY), (40, bad), rest],
        },
        "only the standby is scraped": {
            of_pod("a"): [before, (30, None), (10, bad), rest],
            of_pod("b"): [(130, STANDBY)],
        },
    }


@pytest.mark.parametrize("way", interruptions(None))
@pytest.mark.parametrize("status", [BACKED_UP, BackupStatus()], ids=["backed up", "never backed up"])
def test_no_alert_ends_for_missing_data_and_each_ends_with_its_finding(way, status):
    """Every finding is open at once, for a cluster and for the manager, so that every rule takes part."""
    findings = [
        build_finding(code, START, "x", critical=severity is Severity.CRITICAL, reason="NoLeader")
        for code, facts in CODES.items()
        for severity in facts.severities
        # This one would keep all other alerts firing by itself.
        if (code, severity) != (Code.INVALID_DOCUMENT, Severity.CRITICAL)
    ]
    count = 2 * len(findings)
    expect(
        replay(interruptions(scrape(status, findings, findings))[way]),
        *count_during(range(FIRED, 110), OF_FINDINGS, count),
        *count_during([129], f"count_over_time({OF_FINDINGS}[3h])", count),
        *count_during([110], 'ALERTS{name="prod"}', 0),
        *count_during([110 + ENDED], "ALERTS", 0),
        step="1m",
    )


CHANGING = [code for code, facts in CODES.items() if len(facts.severities) > 1]


def with_severity(*, critical):
    """Return the text of /metrics with each finding that has both severities."""
    findings = [build_finding(code, START, "x", critical=critical) for code in CHANGING]
    return scrape(BACKED_UP, findings)


def test_a_warning_keeps_firing_while_its_finding_is_critical():
    phases = [(70, with_severity(critical=False)), (70, with_severity(critical=True)), (5, GOOD)]
    expect(
        replay({MACHINE: phases}),
        *count_during(range(FIRED, 140), 'ALERTS{alertstate="firing", severity="warning"}', len(CHANGING)),
        *count_during([69], 'ALERTS{severity="critical"}', 0),
        *count_during([139], 'ALERTS{alertstate="firing", severity="critical"}', len(CHANGING)),
        *count_during([140], "ALERTS", 0),
        step="1m",
    )


@pytest.mark.parametrize("code", [Code.BACKUP_FAILING, Code.CREDENTIAL_EXPIRING, Code.NOT_CONFIGURED])
def test_a_critical_alert_that_becomes_a_warning_ends_only_after_the_warning_fires(code):
    expect(
        replay({MACHINE: [(20, failing(code, critical=True)), (30, failing(code))]}),
        *count_during(range(16, 50), f"count by (code) ({FIRING})", 1),
        ("49m", "count by (severity) (ALERTS)", {'{severity="warning"}': 1}),
        step="1m",
    )


def test_an_invalid_document_ends_no_alert_about_the_work_that_it_configured():
    invalid = failing(Code.INVALID_DOCUMENT, critical=True)
    expect(
        replay({MACHINE: [(5, failing(Code.COPY_FAILED)), (30, invalid), (5, GOOD)]}),
        *count_during(range(35), 'ALERTS{alertname="BaoBackupNotCopied"}', 1),
        *count_during([35], "ALERTS", 0),
        step="1m",
    )


def test_an_overdue_cluster_that_loses_its_last_success_keeps_its_alert():
    overdue = [build_finding(Code.BACKUP_OVERDUE, START, "x")]
    expect(
        replay({MACHINE: [(5, scrape(BACKED_UP, overdue)), (20, scrape(BackupStatus(), overdue))]}),
        ("24m", "count by (alertname) (ALERTS)", {'{alertname="BaoBackupTooOld"}': 1}),
        step="1m",
    )


@pytest.mark.parametrize("labels", [MACHINE, of_pod("a")], ids=["serve", "operator"])
def test_the_alerts_of_a_removed_cluster_end_while_its_manager_works(labels):
    expect(
        replay({labels: [(20, failing()), (40, scrape(None))]}),
        *count_during([19], OF_FINDINGS, 1),
        *count_during([20 + ENDED], OF_FINDINGS, 0),
        ("59m", f"count by (alertname) ({FIRING})", {'{alertname="BaoBackupClusterGone"}': 1}),
        step="1m",
    )


def test_another_operator_does_not_end_the_alerts_of_one_that_is_down():
    other = of_pod("b").replace('"operator"', '"other"')
    expect(
        replay({of_pod("a"): [(20, failing()), (40, None)], other: [(60, scrape(None))]}),
        *count_during(range(16, 60), OF_FINDINGS, 1),
        step="1m",
    )


def test_a_short_failure_raises_no_alert_even_if_a_restart_follows():
    broken = scrape(BACKED_UP, of_manager=[build_finding(Code.DOCUMENTS_UNREADABLE, START, "x")])
    phases = [(10, failing()), (3, GOOD), (3, None), (3, broken), (20, GOOD)]
    expect(replay({MACHINE: phases}), ("38m", f"count_over_time({FIRING}[1h])", {}), step="1m")


@pytest.mark.parametrize("labels", [MACHINE, of_pod("a")], ids=["serve", "operator"])
def test_manager_down_fires_for_as_long_as_its_target_is_down(labels):
    """Another manager works, so the rule's first case does not apply."""
    down = 8 * 24 * 12
    managers = {labels: [(2, GOOD), (down, None), (2, GOOD)], 'job="other"': [(down + 4, scrape(None))]}
    expect(
        replay(managers),
        *count_during([*range(30, 5 * down, 720), 5 * down], DOWN, 1),
        *count_during([5 * down + 15], "ALERTS", 0),
    )


@pytest.mark.parametrize("end", ["a backup", "the document is deleted"])
def test_the_alert_of_a_sealed_restore_outlasts_its_counter_and_a_new_pod(end):
    def after_restore(count, status=BACKED_UP, ended=START + HOUR):
        return scrape(status, restores=RestoreMetrics(0, count, 0, count, action_needed_at=ended))

    repaired = after_restore(0, replace(BACKED_UP, last_backup_time=START + 2 * HOUR))
    last = repaired if end == "a backup" else after_restore(0, ended=None)
    managers = {
        of_discovered_pod("a"): [(5, after_restore(0, ended=None)), (70, after_restore(1)), (45, None)],
        of_discovered_pod("b"): [(80, None), (30, after_restore(0)), (10, last)],
    }
    alert = 'ALERTS{alertname="BaoRestoreNeedsSomebody"}'
    expect(
        replay(managers),
        *count_during([4, 110], alert, 0),
        *count_during(range(5, 110), alert, 1),
        *count_during([119], f"count_over_time({alert}[3h])", 1),
        step="1m",
    )


def test_a_backup_does_not_end_the_alert_of_a_retired_seal_key():
    def after_restore(ended):
        restores = RestoreMetrics(0, 0, 0, 0, action_needed_at=ended, key_retired_at=ended)
        return scrape(replace(BACKED_UP, last_backup_time=START + 2 * HOUR), restores=restores)

    managers = {of_discovered_pod("a"): [(90, after_restore(START + HOUR)), (10, after_restore(None))]}
    alert = 'ALERTS{alertname="BaoRestoreNeedsSomebody"}'
    expect(replay(managers), *count_during([1, 89], alert, 1), *count_during([91], alert, 0), step="1m")


# --- the reason ----------------------------------------------------------------------------------

RULES = {
    rule["alert"]: rule
    for rule in yaml.safe_load(ALERTS.read_text())["groups"][0]["rules"]
    if "alert" in rule
}


def alert_at(minute, name, *alerts):
    """Return a test that exactly these (labels, summary) pairs of the alert fire, for the cluster."""
    description = RULES[name]["annotations"]["description"]
    expected = [
        {
            "exp_labels": {
                "job": "bao",
                "namespace": "vault",
                "name": "prod",
                "severity": "warning",
                **labels,
            },
            "exp_annotations": {"summary": summary, "description": description},
        }
        for labels, summary in alerts
    ]
    return {"eval_time": f"{minute}m", "alertname": name, "exp_alerts": expected}


@pytest.mark.parametrize(
    ("name", "code", "severity", "subject", "summary"),
    [
        (
            "BaoBackupFailing",
            "BackupFailing",
            "warning",
            "",
            "Backups of vault/prod are failing or cannot start",
        ),
        ("BaoBackupTooOld", "BackupOverdue", "critical", "", "The next backup of vault/prod is overdue"),
        ("BaoBackupDamaged", "ScrubFailed", "critical", "", "A backup of vault/prod is damaged"),
        (
            "BaoBackupNotVerified",
            "ScrubFailed",
            "warning",
            "",
            "The backups of vault/prod were not verified in time",
        ),
        (
            "BaoBackupNotPruned",
            "PruneFailed",
            "warning",
            "",
            "Old backups of vault/prod are not being deleted",
        ),
        (
            "BaoBackupNotCopied",
            "CopyFailed",
            "warning",
            "dr",
            "The secondary target dr of vault/prod is missing backups",
        ),
        (
            "BaoRestoreNotProven",
            "DrillFailed",
            "warning",
            "",
            "No recent test shows that vault/prod can be restored",
        ),
    ],
)
def test_an_alert_shows_the_present_reason_in_its_summary_and_fires_without_one(
    name, code, severity, subject, summary
):
    def text(reason):
        finding = build_finding(
            Code(code), START, "x", critical=severity == "critical", subject=subject, reason=reason
        )
        cause = build_finding(Code.BACKUP_FAILING, START, "x", reason=reason)
        return scrape(BACKED_UP, [finding, cause] if code == "BackupOverdue" else [finding])

    def shown(minute, reason):
        labels = {"instance": "host:9180", "team": "blue", "code": code, "severity": severity}
        labels |= {"subject": subject} if subject else {}
        detail = f": {reason}" if reason else ""
        if code == "DrillFailed":
            detail = f": {code} ({reason})" if reason else f": {code}"
        return alert_at(minute, name, (labels, f"{summary}{detail}."))

    phases = [(20, text("StorageFull")), (1, text("StorageDenied")), (20, None), (1, text(""))]
    expect(
        replay({MACHINE: phases}),
        alerts=[
            shown(19, "StorageFull"),
            shown(20, "StorageDenied"),
            shown(40, "StorageDenied"),
            shown(41, ""),
        ],
        step="1m",
    )


def test_each_manager_alerts_with_its_own_reason_and_a_new_pod_overrules_the_old_one():
    series = replay(
        {
            'job="bao", instance="a"': [(20, failing(reason="NoLeader"))],
            'job="bao", instance="b"': [(20, failing(reason="TokenUnknown"))],
            'job="bao", instance="c"': [(20, GOOD)],
            # These series end without a staleness marker, as after a restart of Prometheus.
            of_pod("old"): [(18, failing(reason="BucketNotFound"))],
            of_pod("new"): [(18, None), (2, failing(reason="StorageFull"))],
        }
    )
    reasons = [
        ({"instance": "a"}, "NoLeader (the server is sealed, is down or has no leader)"),
        ({"instance": "b"}, "TokenUnknown (the token is revoked, expired or wrong)"),
        ({"team": "blue"}, "StorageFull"),
    ]
    alerts = [
        ({"code": "BackupFailing", **labels}, f"Backups of vault/prod are failing or cannot start: {reason}.")
        for labels, reason in reasons
    ]
    expect(series, alerts=[alert_at(19, "BaoBackupFailing", *alerts)], step="1m")


def test_no_alert_waits_less_than_prometheus_restores_after_its_restart():
    """Its default `--rules.alert.for-grace-period` is ten minutes. Below that, a firing alert would end."""
    (group,) = yaml.safe_load(ALERTS.read_text())["groups"]
    waits = [parse_duration(rule["for"]) for rule in group["rules"] if "for" in rule]
    assert min(waits) >= timedelta(minutes=10)
