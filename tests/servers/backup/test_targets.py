"""Backups to several targets on MinIO and in folders, from cron and under `serve`, while a target fails.

No slot is lost while one fallback works, no target loses its last good backup, and each catches up.
"""

import json
import shutil
import signal

import pytest
from tests.harness.process import wait_until
from tests.harness.proxies.calls import Call, CallFault, CallFaultKind
from tests.harness.proxies.http_proxy import FaultyProxy
from tests.servers.backup.test_disk import remount, small_disk  # noqa: F401 - a fixture
from tests.servers.backup.test_schedule import Manager, proven
from tests.servers.places import FolderPlace

pytestmark = [pytest.mark.servers, pytest.mark.usefixtures("forked_runs")]

NAME = "several"
FAULTS = {
    "dead": {"kind": CallFaultKind.DROP, "at": 0},
    "stalled": {"kind": CallFaultKind.HOLD},
    "full": {"kind": CallFaultKind.ANSWER, "status": 507, "code": "XMinioStorageFull"},
    "refusing": {"kind": CallFaultKind.ANSWER, "status": 403, "code": "AccessDenied"},
}
STEPS = {
    "everything": [{}],
    "upload": [{"call": Call.PART}],
    "completion": [{"call": Call.COMPLETE}],
    "receipt": [{"call": Call.PUT, "suffix": ".snap.json"}],
    "listing": [{"call": Call.LIST}],
    "deletion": [{"call": Call.DELETE}, {"call": Call.DELETE_MANY}],
}
#: If one of these steps fails, the target gets no new backup.
NEEDED = ("everything", "upload", "completion", "receipt")
HASTY = {"requestTimeoutSeconds": 5, "maxRetries": 0}
ONE = {"maxCount": 1}


class Cron:
    """Runs each slot as one `backup --config`, as cron would."""

    def __init__(self, site):
        self.site = site

    def slot(self):
        """Run a backup. Return its key, the fallback target that took it, and the targets that failed."""
        ended = self.site.run("backup", NAME, "--output", "json", seconds=180)
        result = ended.json
        assert ended.code == (10 if result["failedTargets"] or result["retention"].get("failed") else 0), (
            ended.err
        )
        return result["key"], result["target"], {each["name"] for each in result["failedTargets"]}


class Serve:
    """Runs each slot by triggering the manager and waiting for the copies that follow the backup."""

    def __init__(self, site):
        self.site, self.manager = site, Manager(site)
        self.state = ("--state", str(site.folder / "state"))
        wait_until("it manages", lambda: "managing" in self.manager.running.stderr, seconds=60)

    def slot(self):
        """Trigger a backup, and return the same values as `Cron.slot`."""
        copies = self._copies()
        ended = self.site.begin("trigger", NAME, "--wait", *self.state).wait(180)
        assert ended.code == 0, ended.err
        last = self.manager.status()[NAME]["lastSuccessfulBackup"]
        expected = copies + (1 if last.get("target") else 2)
        wait_until("the copies to the other targets", lambda: self._copies() >= expected, seconds=180)
        (cluster,) = self.site.begin("status", *self.state, "-o", "json").wait().json["clusters"]
        of_targets = (each for each in cluster["findings"] if each["code"] != "CredentialExpiring")
        return last["key"], last.get("target", ""), {each.get("subject") or "primary" for each in of_targets}

    def _copies(self):
        lines = map(json.loads, self.manager.running.stderr.split("\n")[:-1])
        return sum(line.get("reason") in {"CopyCompleted", "CopyFailed"} for line in lines)


@pytest.fixture
def proxy(minio):
    """A proxy in front of MinIO that can inject faults."""
    with FaultyProxy(minio.url) as found:
        yield found


@pytest.fixture
def spare(tmp_path):
    """The fallback target that always works."""
    (tmp_path / "spare").mkdir()
    return FolderPlace(tmp_path / "spare")


def describe(site, openbao, primary, second, spare):
    """Describe three targets that keep one backup each, so that any wrong deletion removes the last."""
    others = [
        {"name": name, "target": target, "fallback": True, "retention": ONE}
        for name, target in (("second", second), ("spare", spare.target(site)))
    ]
    site.describe(NAME, openbao, primary, retention=ONE, secondaryTargets=others)


def cases():
    """Yield each fault at every step for cron, and a subset for the manager.

    The manager's runs execute the same code, so it is enough that they meet each fault and each step once.
    """
    for number, fault in enumerate(FAULTS):
        for role in ("primary", "second"):
            yield pytest.param((Cron, role, fault, tuple(STEPS)), id=f"cron-{role}-{fault}")
        role = ("primary", "second")[number % 2]
        steps = tuple(STEPS) if fault in {"dead", "refusing"} else (NEEDED[number],)
        yield pytest.param((Serve, role, fault, steps), id=f"serve-{role}-{fault}")


@pytest.mark.parametrize("case", list(cases()))
def test_backups_succeed_while_one_bucket_fails_and_the_bucket_is_never_emptied(
    openbao, site, in_bucket, in_folder, spare, proxy, case
):
    """The bucket is the primary target or gets copies, and it fails at one or more steps of a run.

    If it cannot store the new backup, another target holds it. Once it recovers, it receives backups again.
    """
    driver, role, fault, steps = case
    targets = [in_bucket.target(site, endpoint=proxy.url, **HASTY), in_folder.target(site)]
    describe(site, openbao, *(targets if role == "primary" else targets[::-1]), spare)
    manager = driver(site)
    key, taken_by, failing = manager.slot()
    assert (taken_by, failing) == ("", set())
    assert [proven(each) for each in (in_bucket, in_folder, spare)] == [[key]] * 3
    for step in steps:
        before = proven(in_bucket)
        proxy.set(*(CallFault(**FAULTS[fault], **each, times=None) for each in STEPS[step]))
        key, taken_by, failing = manager.slot()
        assert proxy.reached.is_set(), step
        assert key in proven(in_bucket if role == "primary" and not taken_by else in_folder), step
        if step in NEEDED:
            assert (taken_by, failing) == ("second" if role == "primary" else "", {role}), step
            # A stalled request from the previous step may still arrive.
            there = [each for each in proven(in_bucket) if fault != "stalled" or each in before]
            assert there == before, step
        assert proven(in_bucket), step
        assert role == "primary" or proven(spare) == [key], step
    proxy.set()
    key, taken_by, failing = manager.slot()
    assert (taken_by, failing) == ("", set())
    assert [key in proven(each) for each in (in_bucket, in_folder, spare)] == [True] * 3
    assert site.run("verify", NAME, key, "--target-name", role).code == 0


@pytest.mark.parametrize(("driver", "role"), [(Cron, "primary"), (Cron, "second"), (Serve, "primary")])
def test_a_full_or_read_only_disk_keeps_its_backup(openbao, site, small_disk, in_folder, spare, driver, role):  # noqa: F811
    """A target's disk is filled up and then made read-only. The other target gets the new backups.

    Retention must not delete the disk's last backup to make room.
    """
    targets = [small_disk.target(site), in_folder.target(site)]
    describe(site, openbao, *(targets if role == "primary" else targets[::-1]), spare)
    manager = driver(site)
    first, _, _ = manager.slot()
    (small_disk.path / "filling").write_bytes(bytes(shutil.disk_usage(small_disk.path).free))
    for mode in ("rw", "ro"):
        remount(small_disk, mode)
        key, _, failing = manager.slot()
        assert (failing, proven(small_disk), proven(in_folder)) == ({role}, [first], [key]), mode


@pytest.mark.parametrize("driver", [Cron, Serve])
def test_the_second_fallback_takes_the_backup_when_two_targets_fail(
    openbao, site, in_bucket, in_folder, spare, proxy, driver
):
    """The primary folder is missing, and the first fallback denies access. `show latest` finds the backup."""
    describe(site, openbao, in_folder.target(site), in_bucket.target(site, endpoint=proxy.url), spare)
    manager = driver(site)
    first, _, _ = manager.slot()
    shutil.move(in_folder.path, site.folder.parent / "away")
    proxy.set(CallFault(**FAULTS["refusing"], times=None))
    key, taken_by, failing = manager.slot()
    assert (taken_by, "primary" in failing, proven(spare), proven(in_bucket)) == (
        "spare",
        True,
        [key],
        [first],
    )
    shown = site.run("show", NAME, "latest", "--output", "json")
    assert shown.json["key"] == key
    assert all(f"the target {name} is unavailable" in shown.err for name in ("primary", "second"))
    shutil.move(site.folder.parent / "away", in_folder.path)
    if driver is Serve:
        manager.manager.running.signal(signal.SIGTERM)
        assert manager.manager.running.wait().code == 0
