"""Scheduled and manual backups on a real node, with each login and identity, and how they are reported.

The manager has exactly the chart's permissions, and the pods run under the Pod Security level `restricted`.
OpenBao and MinIO use TLS with a private CA. At the end, all output, objects and receipts are searched for
secrets.
"""

import json
import re
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from tests.cluster.node.manager import Release
from tests.cluster.node.site import RIGHTS, NodeSite
from tests.cluster.operator.program import Operator
from tests.harness.kubernetes import account_logins
from tests.harness.kubernetes.fixtures import KEYS_POLICY
from tests.harness.openbao.logins import create_token, enable_approle, enable_userpass
from tests.harness.storage.minio import Minio

from bao_backup.adapters.kubernetes.api.objects import BACKUP_COMPONENT, service_account_name

pytestmark = pytest.mark.servers

#: The minimum time until the slot of `scheduled`, so that the other clusters' runs come first.
LEAD = timedelta(seconds=25)
#: The path in a pod of the CA certificate from the cluster's Secret.
CA_IN_POD = "/etc/bao/tls/ca.crt"
LOGINS = ("kubernetes", "approle", "userpass", "token")


def role_of(minio: Minio) -> str:
    """Return the `roleArn` that MinIO accepts."""
    assert minio.openid is not None
    return minio.openid.role


def login(site: NodeSite, method: str) -> dict[str, Any]:
    """Set up a login method in OpenBao, with its Secret. Return the matching `spec.backup.auth`."""
    if method == "kubernetes":
        account = service_account_name(method, BACKUP_COMPONENT)
        account_logins.review_tokens(
            site.openbao, site.policies, site.plane, account=account, namespace=site.namespace
        )
        return {"method": method, "role": "backup"}
    if method == "approle":
        role = enable_approle(site.openbao, site.policies)
        data = {"role_id": role.role_id, "secret_id": role.secret_id}
    elif method == "userpass":
        data = {"username": "runs", "password": "pass-of-the-runs"}
        enable_userpass(site.openbao, site.policies, name=data["username"], password=data["password"])
    else:
        data = {"token": create_token(site.openbao, site.policies)}
    return {"method": method, "secretRef": site.secret(f"by-{method}", data)}


@pytest.fixture(scope="module")
def slot() -> datetime:
    """The time of the only slot that the cluster `scheduled` has this year."""
    return (datetime.now(UTC) + LEAD + timedelta(seconds=59)).replace(second=0, microsecond=0)


@pytest.fixture(scope="module")
def site(node_site: NodeSite, manager: Operator, slot: datetime) -> NodeSite:
    """The namespace with the clusters of all tests here. Most of their runs have already started."""
    assert manager.running
    node_site.minio.add_policy(KEYS_POLICY, RIGHTS, [node_site.bucket])
    node_site.add("scheduled", schedule=f"{slot.minute} {slot.hour} {slot.day} {slot.month} *")
    node_site.add("on-request")
    role = role_of(node_site.minio)
    node_site.add(
        "role-alone",
        trigger="please",
        target=node_site.target(roleArn=role),
        jobTemplate={"env": [{"name": "AWS_CA_BUNDLE", "value": CA_IN_POD}]},
    )
    authority = node_site.secret("store-ca", {"caCert": node_site.ca})
    node_site.add(
        "role-and-ca",
        trigger="please",
        target=node_site.target(roleArn=role, credentialsSecretRef=authority),
    )
    for method in LOGINS:
        node_site.add(method, trigger="please", auth=login(node_site, method))
    return node_site


@pytest.fixture(scope="module")
def on_request(site: NodeSite) -> dict[str, Any]:
    """The `status.backup` of the cluster `on-request`, after `bao-backup trigger --wait`."""
    name = f"{site.namespace}/on-request"
    where = ("--kubernetes", "--kubeconfig", str(site.plane.kubeconfig))
    ended = site.program.begin("trigger", name, *where, "--wait").wait(120)
    assert ended.code == 0, ended.err
    return site.until_over("on-request")


def backup_keys(site: NodeSite, name: str) -> list[str]:
    """Return the keys of a cluster's backups and receipts, without history and `verify` attestations."""
    return [key for key in site.keys_of(name) if ".verified-" not in key and "/history/" not in key]


def test_trigger_with_wait_stores_a_manual_backup_that_verify_accepts(
    site: NodeSite, on_request: dict[str, Any]
) -> None:
    receipt = site.proven("on-request")
    assert (receipt["trigger"], on_request["lastSuccessfulBackup"]["trigger"]) == ("Manual", "Manual")
    assert receipt["cluster"]["namespace"] == site.namespace
    assert backup_keys(site, "on-request") == [receipt["key"], f"{receipt['key']}.json"]


def test_a_backup_with_only_a_role_arn_succeeds_without_a_storage_secret(site: NodeSite) -> None:
    """The pod exchanges a ServiceAccount token at MinIO's token service, and mounts no access key."""
    site.until_over("role-alone")
    site.proven("role-alone")
    (job,) = site.jobs("role-alone")
    pod = job["spec"]["template"]["spec"]
    mounted = [each["secret"]["secretName"] for each in pod["volumes"] if "secret" in each]
    assert mounted == ["bao-ca"]
    tokens = [
        source["serviceAccountToken"]["audience"]
        for each in pod["volumes"]
        for source in each.get("projected", {}).get("sources", ())
    ]
    assert sorted(tokens) == ["openbao-internal", "sts.amazonaws.com"]
    (account,) = site.plane.objects("serviceaccounts", site.namespace, "openbao.org/cluster=role-alone")
    assert account["metadata"]["annotations"]["eks.amazonaws.com/role-arn"] == role_of(site.minio)


def test_a_backup_with_a_role_succeeds_if_the_credentials_secret_has_only_a_ca(site: NodeSite) -> None:
    site.until_over("role-and-ca")
    site.proven("role-and-ca")


@pytest.mark.parametrize("method", LOGINS)
def test_a_backup_succeeds_with_each_login_method(site: NodeSite, method: str) -> None:
    """The methods are Kubernetes, AppRole, userpass and token. The other tests cover JWT."""
    site.until_over(method)
    site.proven(method)


def test_kubectl_get_wide_shows_last_backup_failures_next_slot_reason_and_key(
    site: NodeSite, on_request: dict[str, Any]
) -> None:
    shown = site.plane.kubectl("get", "baoc", "-n", site.namespace, "-o", "wide")
    head, *lines = shown.splitlines()
    columns = re.split(r"\s{2,}", head.strip())
    assert columns == [
        *("NAME", "PHASE", "SCHEDULE", "LAST BACKUP", "FAILURES", "NEXT"),
        *("READY", "REASON", "BACKUP READY", "LAST KEY", "AGE"),
    ]
    line = next(line for line in lines if line.startswith("on-request "))
    values = {name: line[head.index(name) :].split()[0] for name in columns if name != "PHASE"}
    assert re.fullmatch(r"\d+[sm]\S*", values["LAST BACKUP"])
    assert values["NEXT"] == on_request["nextScheduledBackup"]
    assert (values["FAILURES"], values["BACKUP READY"]) == ("0", "BackupSucceeded")
    assert values["LAST KEY"] == on_request["lastBackupName"]


def test_the_status_command_shows_the_last_backups_key_and_completion_event(
    site: NodeSite, on_request: dict[str, Any]
) -> None:
    where = ("--kubernetes", "--kubeconfig", str(site.plane.kubeconfig))
    ended = site.program.begin("status", *where, "--events", "20", "--output", "json").wait()
    assert ended.code == 0, ended.err
    assert on_request["lastBackupName"] in ended.out
    assert "BackupCompleted" in ended.out


def test_a_manual_backup_emits_three_events_and_metrics_that_match_the_status(
    site: NodeSite, manager: Operator, on_request: dict[str, Any]
) -> None:
    expected = ["BackupManualTriggerAccepted", "BackupStarted", "BackupCompleted"]
    site.until("the events", lambda: [reason for reason, _ in site.event_summaries("on-request")] == expected)
    assert on_request["lastBackupName"] in dict(site.event_summaries("on-request"))["BackupCompleted"]
    metrics = {}
    for line in manager.metrics().splitlines():
        if f'namespace="{site.namespace}"' in line and 'name="on-request"' in line:
            name, value = line.rsplit(" ", 1)
            metrics[name.partition("{")[0].removeprefix("openbao_backup_")] = float(value)
    assert metrics["last_size_bytes"] == on_request["lastBackupSize"]
    assert metrics["last_success_timestamp"] == pytest.approx(
        datetime.fromisoformat(on_request["lastBackupTime"]).timestamp(), abs=1
    )
    assert (metrics["success_total"], metrics["failure_total"], metrics["consecutive_failures"]) == (1, 0, 0)
    assert (metrics["in_progress"], metrics["state"]) == (0, 1)


def test_the_accounts_of_runs_have_no_extra_permissions_and_make_no_api_requests(site: NodeSite) -> None:
    """The TokenReview for the Kubernetes login is made by OpenBao's own reviewer account."""
    clusters = (*LOGINS, "role-alone")
    for cluster in clusters:
        site.until_over(cluster)

    def rights(account: str) -> list[str]:
        user = f"system:serviceaccount:{site.namespace}:{account}"
        listed = site.plane.kubectl("auth", "can-i", "--list", "-n", site.namespace, "--as", user)
        return sorted(listed.splitlines())

    accounts = [each["metadata"]["name"] for each in site.plane.objects("serviceaccounts", site.namespace)]
    assert {service_account_name(cluster, BACKUP_COMPONENT) for cluster in clusters} <= set(accounts)
    assert all(rights(account) == rights("default") for account in accounts)
    users = [f"system:serviceaccount:{site.namespace}:{account}" for account in accounts]
    assert [each["requestURI"] for user in users for each in site.plane.requests(user)] == []
    reviewer = f"system:serviceaccount:default:{account_logins.REVIEWER}"
    assert {each["objectRef"]["resource"] for each in site.plane.requests(reviewer)} == {"tokenreviews"}


@pytest.mark.usefixtures("on_request")
def test_the_manager_makes_no_forbidden_request_and_none_for_a_secret(
    site: NodeSite, release: Release
) -> None:
    """The audit log is read after a manual backup. The manager has exactly the chart's permissions."""
    requests = [each for each in site.plane.requests(release.user) if "objectRef" in each]
    assert "jobs" in {each["objectRef"]["resource"] for each in requests}
    assert [each["requestURI"] for each in requests if each["responseStatus"]["code"] == 403] == []
    assert [each["requestURI"] for each in requests if each["objectRef"]["resource"] == "secrets"] == []


@pytest.mark.usefixtures("on_request")
def test_a_runs_network_policy_allows_only_egress_to_dns_openbao_and_minio(site: NodeSite) -> None:
    (policy,) = site.plane.objects("networkpolicies", site.namespace, "openbao.org/cluster=on-request")
    (job,) = site.jobs("on-request")
    chosen = policy["spec"]["podSelector"]["matchLabels"]
    assert chosen.items() <= job["spec"]["template"]["metadata"]["labels"].items()
    assert policy["spec"]["policyTypes"] == ["Ingress", "Egress"]
    assert "ingress" not in policy["spec"] or policy["spec"]["ingress"] == []
    ways = {
        (to["ipBlock"]["cidr"], port["port"])
        for rule in policy["spec"]["egress"]
        for to in rule.get("to", [{"ipBlock": {"cidr": "anywhere"}}])
        for port in rule["ports"]
    }
    address = site.plane.network.address if site.plane.network else ""
    vault = int(site.openbao.addresses[0].rpartition(":")[2])
    assert ways == {("anywhere", 53), (f"{address}/32", vault), (f"{address}/32", site.minio.port)}


def test_a_suspended_cluster_still_runs_manual_backups_and_applies_retention(site: NodeSite) -> None:
    """Deleting the document then removes its Jobs, pods, accounts and policies, but keeps the backup."""
    site.add("kept", trigger="1", suspend=True, retention={"maxCount": 1})
    first = site.until_over("kept")["lastBackupName"]
    assert site.condition("kept", "Suspended")["status"] == "True"
    assert "nextScheduledBackup" not in site.backup("kept")
    site.trigger_backup("kept", "2")
    second = site.until_over("kept", runs=2)["lastBackupName"]
    assert first != second
    site.proven("kept")
    assert backup_keys(site, "kept") == [second, f"{second}.json"]
    assert site.condition("kept", "RetentionEnforced")["status"] == "True"
    assert "RetentionApplied" in dict(site.event_summaries("kept"))
    site.show()
    site.plane.delete("openbaocluster", "kept", site.namespace)
    owned = "jobs,pods,serviceaccounts,networkpolicies"

    def left() -> list[str]:
        chosen = ("-l", "openbao.org/cluster=kept", "-o", "json")
        items = json.loads(site.plane.kubectl("get", owned, "-n", site.namespace, *chosen))["items"]
        return [each["metadata"]["name"] for each in items]

    site.until("all that the cluster owned to go", lambda: not left(), seconds=60)
    assert backup_keys(site, "kept") == [second, f"{second}.json"]


def test_a_scheduled_slot_yields_a_verified_backup_whose_receipt_matches_the_status(
    site: NodeSite, slot: datetime
) -> None:
    site.until("the slot to come", lambda: site.jobs("scheduled"), seconds=120)
    backup = site.until_over("scheduled")
    receipt = site.proven("scheduled")
    at = f"{slot:%Y-%m-%dT%H:%M:%SZ}"
    (job,) = site.jobs("scheduled")
    assert job["metadata"]["name"] == f"backup-scheduled-{slot:%Y%m%d-%H%M%S}"
    assert (receipt["trigger"], receipt["slot"]) == ("Scheduled", at)
    good = backup["lastSuccessfulBackup"]
    assert good["raftIndex"] == receipt["snapshot"]["index"]
    assert good["time"] == backup["lastBackupTime"] == f"{receipt['finished'][:19]}Z"
    assert good["duration"] == backup["lastBackupDuration"]
    assert backup["lastAttemptScheduledTime"] == at
    times = (at, backup["lastAttemptTime"], receipt["started"], receipt["finished"])
    assert sorted(times, key=datetime.fromisoformat) == list(times)
    assert backup["nextScheduledBackup"] > at
    assert backup["nextScheduledBackup"].endswith(f"{slot:-%m-%dT%H:%M:%SZ}")
    assert (backup["consecutiveFailures"], backup["successfulBackups"]) == (0, 1)
    assert backup["observedGeneration"] == site.cluster("scheduled")["metadata"]["generation"]
    ready = site.condition("scheduled", "BackupReady")
    assert (ready["status"], ready["reason"]) == ("True", "BackupSucceeded")
    assert not [name for name in backup if name.startswith("lastFailure")]
