"""Restores by real Jobs on a real node, with logins by JWT: completed, refused, orphaned and killed.

One OpenBao is backed up, changed and restored repeatedly. Its audit log shows how many snapshots it was sent.
"""

import json
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from typing import Any, NamedTuple

import pytest
from tests.cluster.node.restores import NEW, OLD, RestoreSite
from tests.cluster.node.site import NodeSite
from tests.cluster.operator.program import Operator
from tests.cluster.restores.site import (
    is_under_way,
    path_of_restore,
    restore_event_reasons,
    restore_jobs,
    until_phase,
    until_recorded,
)
from tests.harness.kubernetes import jobs
from tests.harness.node.node import Node
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.proxies.tcp_proxy import ByteFault, ByteFaultKind, TcpProxy, Way

from bao_backup.core.catalog.names import parse_key

pytestmark = pytest.mark.servers

Json = dict[str, Any]
#: The rate of a throttled safety backup, in bytes per second. It outlasts the other tests on any machine.
SLOWLY = 8 << 10
#: The number of bytes of a snapshot after which the upload stalls.
SENT = 2 << 20


@pytest.fixture(scope="module")
def slow_way(real_node: Node, node_site: NodeSite) -> Iterator[TcpProxy]:
    """A proxy to OpenBao that can be slowed down."""
    with TcpProxy(node_site.openbao.addresses[0], host=real_node.address) as proxy:
        yield proxy


@pytest.fixture(scope="module")
def stalling_way(real_node: Node, node_site: NodeSite) -> Iterator[TcpProxy]:
    """A proxy to OpenBao that can stall."""
    with TcpProxy(node_site.openbao.addresses[0], host=real_node.address) as proxy:
        yield proxy


@pytest.fixture(scope="module")
def site(
    node_site: NodeSite,
    manager: Operator,
    slow_way: TcpProxy,
    stalling_way: TcpProxy,
    tmp_path_factory: pytest.TempPathFactory,
) -> Iterator[RestoreSite]:
    """Three cluster documents for the same OpenBao, with the roles for their restores."""
    assert manager.running
    folder = tmp_path_factory.mktemp("restores")
    site = RestoreSite(node_site, folder)
    site.allow_as_printed("bao", folder / "pasted")
    node_site.add("bao", spec=site.role_of("bao"))
    for name, way in (("held", slow_way), ("cut", stalling_way)):
        site.allow(name)
        connection = {"addresses": [way.url], "caSecretRef": {"name": "bao-ca"}}
        node_site.add(name, spec=site.role_of(name) | {"connection": connection})
    yield site
    site.close()


class Restored(NamedTuple):
    """The first restore, after it has completed."""

    #: The key of the backup that was requested and then restored.
    key: str
    document: Json
    status: Json
    #: The phases, as a watch sees them.
    phases: list[str]
    #: The cluster's lock while the restore was running.
    lock: Json


@pytest.fixture(scope="module")
def back(site: RestoreSite) -> Restored:
    """Write data, back it up, change it, and restore the backup."""
    site.openbao.write_secret("changed", OLD)
    site.openbao.write_secret("removed", OLD)
    site.on.trigger_backup("bao")
    key = site.on.until_over("bao")["lastBackupName"]
    site.openbao.write_secret("changed", NEW)
    site.openbao.write_secret("added", NEW)
    site.openbao.call_api("DELETE", "secret/removed")
    since = site.version()
    document = site.restore("back", "bao", {"latest": True})
    status = until_phase(site, "back", "Completed", seconds=120)
    phases = site.phases("back", since)
    (running,) = (version for version, phase in phases.items() if phase == "Running")
    return Restored(key, document, status, list(phases.values()), site.lock_at("bao", running, since))


def data(site: RestoreSite) -> dict[str, Json | None]:
    """The tests' data in OpenBao."""
    return {name: site.openbao.read_secret(name) for name in ("changed", "removed", "added")}


def test_a_restore_brings_the_old_data_back_and_leaves_a_valid_safety_backup(
    site: RestoreSite, back: Restored
) -> None:
    """The snapshot is submitted to OpenBao exactly once."""
    assert data(site) == {"changed": OLD, "removed": OLD, "added": None}
    assert site.submissions("bao") == 1
    assert (back.status["reason"], back.status["snapshotKey"]) == ("RestoreSucceeded", back.key)
    safety = back.status["safetyBackupKey"]
    assert safety in back.status["message"]
    receipt = json.loads(site.on.minio.root.get(site.on.bucket, f"{safety}.json"))
    assert (receipt["trigger"], receipt["key"]) == ("PreRestore", safety)
    ended = site.on.program.run("verify", f"{site.namespace}/bao", safety)
    assert ended.code == 0, ended.err
    named = parse_key(safety, f"{site.namespace}/bao")
    assert named is not None
    # The key has the document's creation time, so that a repeated start of this restore finds the backup.
    assert named.taken == datetime.fromisoformat(back.document["metadata"]["creationTimestamp"])


def test_a_restore_passes_its_phases_in_order_and_holds_the_lock_while_running(
    site: RestoreSite, back: Restored
) -> None:
    assert back.phases == ["", "Validating", "Running", "Completed"]
    assert (back.lock["operation"], back.lock["holder"]) == ("Restore", "openbaorestore/back")
    site.until("the lock to be free", lambda: not site.lock("bao"))
    until_recorded(site, "back")
    assert restore_event_reasons(site, "back") == [
        "RestoreValidationStarted",
        "RestoreStarted",
        "RestoreCompleted",
    ]
    times = [
        back.document["metadata"]["creationTimestamp"],
        *(back.status[f"{n}Time"] for n in ("start", "completion")),
    ]
    assert times == sorted(times)
    shown = site.plane.kubectl("get", "obrestore", "back", "-n", site.namespace)
    assert "Completed" in shown


def test_a_restores_job_has_its_own_service_account_and_openbao_role(
    site: RestoreSite, back: Restored
) -> None:
    """The role is bound to that account. The accounts differ so that backups need no right to restore."""
    (job,) = restore_jobs(site, "back")
    assert job["metadata"]["name"] == "restore-back"
    (backup,) = [each for each in site.on.jobs("bao") if each["metadata"]["name"] != "restore-back"]
    accounts = [each["spec"]["template"]["spec"]["serviceAccountName"] for each in (job, backup)]
    assert accounts == ["bao-restore-serviceaccount", "bao-backup-serviceaccount"]
    role = site.openbao.call_api("GET", f"auth/jwt-operator/role/{site.namespace}-bao-restore")["data"]
    assert role["bound_subject"] == f"system:serviceaccount:{site.namespace}:{accounts[0]}"
    assert back.status["message"]


def test_a_backup_after_a_restore_succeeds_with_the_same_role(site: RestoreSite, back: Restored) -> None:
    """The role is part of the restored data."""
    site.on.trigger_backup("bao", "after")
    key = site.on.until_over("bao", runs=3)["lastBackupName"]
    assert key != back.key
    site.on.proven("bao")


# --- restores that are interrupted -------------------------------------------------------------


class Orphan(NamedTuple):
    """A running restore whose document has been deleted."""

    #: The time of a scheduled backup that falls due during the restore.
    slot: datetime


@pytest.fixture(scope="module")
def orphan(site: RestoreSite, slow_way: TcpProxy, back: Restored) -> Orphan:
    """Start a restore whose safety backup takes minutes, schedule a backup, and delete the document."""
    slow_way.throttle(SLOWLY)
    site.restore("orphan", "held", {"key": back.key})
    site.until("the safety backup", lambda: "backing up" in log_so_far(site, "orphan"), seconds=60)
    slot = (datetime.now(UTC) + timedelta(seconds=90)).replace(second=0, microsecond=0)
    schedule = f"{slot.minute} {slot.hour} {slot.day} {slot.month} *"
    site.on.change("held", {"spec": {"backup": {"schedule": schedule}}})
    assert site.lock("held")["holder"] == "openbaorestore/orphan"
    site.plane.delete("openbaorestore", "orphan", site.namespace)
    return Orphan(slot)


def log_so_far(site: RestoreSite, name: str) -> str:
    """Return the log of a restore, or "" if it is not running."""
    return site.log(name) if is_under_way(site, name) else ""


def complete_condition(status: Json) -> tuple[str, str]:
    """Return the status and reason of the condition RestoreComplete."""
    (complete,) = [each for each in status["conditions"] if each["type"] == "RestoreComplete"]
    return complete["status"], complete["reason"]


def delete_pod(site: RestoreSite, name: str) -> None:
    """Delete the pod with its grace period, as a user or a drain would."""
    (pod,) = jobs.pods(site.plane, f"restore-{name}", site.namespace)
    site.plane.delete("pod", pod["metadata"]["name"], site.namespace)


#: Ways to kill a restore during its upload. Each has the acceptable reasons, with their conditions.
KILLS: dict[str, tuple[Callable[[RestoreSite, str], None], dict[str, tuple[str, str]]]] = {
    # The result may be lost with the pod, and the last bytes that were sent may still be in transit.
    "deleted": (
        delete_pod,
        {
            "Interrupted": ("False", "RestoreFailed"),
            "RestoreUnknown": ("Unknown", "RestoreUnknown"),
            "PodDeleted": ("Unknown", "RestoreUnknown"),
        },
    ),
    "killed": (RestoreSite.kill, {"NoResult": ("Unknown", "RestoreUnknown")}),
}


@pytest.mark.usefixtures("orphan")
@pytest.mark.parametrize("how", KILLS)
def test_a_restore_killed_during_its_upload_fails_is_not_resent_and_frees_the_lock(
    site: RestoreSite, stalling_way: TcpProxy, back: Restored, how: str
) -> None:
    """The restore's pod is deleted, or its process is killed.

    If the outcome is unknown, the status says so and warns against restoring again.
    """
    kill, ends = KILLS[how]
    site.openbao.write_secret("added", NEW)
    sent = site.submissions("cut")
    stalling_way.set(ByteFault(ByteFaultKind.STALL, SENT, Way.UP))
    site.restore(how, "cut", {"key": back.key})
    site.until("the sending to stall", stalling_way.reached.is_set)
    kill(site, how)
    status = until_phase(site, how, "Failed", seconds=90)
    site.until("the lock to be free", lambda: not site.lock("cut"))
    stalling_way.reset_all()  # the bytes in transit never arrive
    stalling_way.clear()
    assert status["reason"] in ends, status
    assert complete_condition(status) == ends[status["reason"]]
    assert ("do not restore again yet" in status["message"]) == (complete_condition(status)[0] == "Unknown")
    assert data(site)["added"] == NEW
    assert site.submissions("cut") == sent + 1
    assert len(restore_jobs(site, how)) == 1


# --- restores that are refused -----------------------------------------------------------------


@pytest.mark.usefixtures("orphan")
def test_restoring_a_missing_corrupt_or_foreign_backup_fails_and_changes_no_data(
    site: RestoreSite, back: Restored, openbao: RaftCluster
) -> None:
    """A missing or corrupt backup is not sent at all. The server refuses one with other unseal keys.

    The three restores run one after the other.
    """
    store, bucket = site.on.minio.root, site.on.bucket
    before, sent = data(site), site.submissions("bao")
    missing = f"{back.key.rpartition('/')[0]}/2026-01-01T00-00-00Z-00000000.snap"
    corrupt = site.on.backup("bao")["lastBackupName"]
    body = bytearray(store.get(bucket, corrupt))
    body[len(body) // 2] ^= 1
    store.put(bucket, corrupt, bytes(body))
    foreign = "elsewhere/other/2026-01-01T00-00-00Z-00000000.snap"
    file = site.on.program.folder / "foreign.snap"
    openbao.command("operator", "raft", "snapshot", "save", str(file))
    store.put(bucket, foreign, file.read_bytes())
    sources = {"missing": missing, "corrupt": corrupt, "foreign": foreign}
    for name, key in sources.items():
        site.restore(name, "bao", {"key": key})
    ended = {name: until_phase(site, name, "Failed", seconds=180) for name in sources}
    site.until("the lock to be free", lambda: not site.lock("bao"))
    reasons = {name: status["reason"] for name, status in ended.items()}
    assert reasons == {
        "missing": "ObjectNotFound",
        "corrupt": "ArchiveCorrupt",
        "foreign": "RestoreRefused",
    }
    for name, status in ended.items():
        assert complete_condition(status) == ("False", "RestoreFailed"), name
        assert status["snapshotKey"] == sources[name]
    assert [name for name, status in ended.items() if status.get("safetyBackupKey")] == ["foreign"]
    assert "force" in ended["foreign"]["message"]
    assert data(site) == before
    assert site.submissions("bao") == sent + 1


# --- the end of the orphaned restore -----------------------------------------------------------


def test_a_restore_whose_document_is_deleted_finishes_while_a_due_backup_waits(
    site: RestoreSite, orphan: Orphan, slow_way: TcpProxy
) -> None:
    """The restore keeps the lock. The scheduled backup runs afterwards."""
    assert site.plane.request("GET", path_of_restore(site, "orphan")).status == 404
    slot = f"{orphan.slot:%Y%m%d-%H%M%S}"
    site.until("the slot to wait", lambda: site.on.backup("held").get("waiting"), seconds=90)
    assert site.on.backup("held")["waiting"]["reason"] == "RestoreInProgress"
    assert site.lock("held")["holder"] == "openbaorestore/orphan"
    assert [each["metadata"]["name"] for each in site.on.jobs("held")] == ["restore-orphan"]
    assert data(site)["added"] == NEW
    slow_way.clear()
    jobs.ended(site.plane, "restore-orphan", site.namespace, seconds=90)
    backup = site.on.until_over("held", runs=2)
    assert data(site) == {"changed": OLD, "removed": OLD, "added": None}
    assert site.submissions("held") == 1
    assert [each["metadata"]["name"] for each in site.on.jobs("held")][1:] == [f"backup-held-{slot}"]
    assert backup["lastAttemptScheduledTime"] == f"{orphan.slot:%Y-%m-%dT%H:%M:%SZ}"
