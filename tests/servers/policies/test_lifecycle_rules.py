"""Warnings about lifecycle rules that are added after the set-up, on MinIO with the printed permissions."""

import json
import subprocess

import pytest
from tests.harness.process import wait_until
from tests.harness.receivers import Hook
from tests.servers.policies.test_store import without

pytestmark = pytest.mark.servers

NAME = "aging"
YEAR = {"keepMonthly": 12}
PRUNE = {"schedule": "@yearly", "credentialsSecretRef": {"name": "prune-keys"}}


class Bucket:
    """A bucket with a user for backups, who has the printed permissions."""

    def __init__(self, site, place, openbao):
        self.site, self.place, self._openbao = site, place, openbao
        self._user = f"writer-{place.bucket}"
        keys = place.minio.add_user(self._user, "a-password", ["s3:GetObject"], ["none"]).keys
        self.target = place.target(site, keys=keys)
        self._tools = site.folder.parent / "tools"
        place.minio.install_client(self._tools)

    def mc(self, *words):
        subprocess.run([self._tools / "mc", *words], check=True, capture_output=True)

    def add_rule(self, *options):
        self.mc("ilm", "rule", "add", f"store/{self.place.bucket}", *options)

    def describe(self, target=None, **backup):
        self.site.describe(NAME, self._openbao, target or self.target, **backup)

    def grant(self, *options, lacking=""):
        printed = self.site.run("policy", NAME, "store", *options, "--output", "json").json
        policy = printed["store"]["files"]["store-policy.json"]
        file = self._tools / "policy.json"
        file.write_text(json.dumps(without(policy, lacking) if lacking else policy))
        self.mc("admin", "policy", "create", "store", self._user, file)

    def scrub_warnings(self):
        ended = self.site.run("scrub", NAME, "--silent")
        assert ended.code == 0, ended.err
        assert bool(ended.err) == bool(ended.result.get("warnings")), ended.err
        return ended.result.get("warnings", [])


@pytest.fixture
def aging(site, in_bucket, openbao):
    """A bucket that has no lifecycle rules yet."""
    return Bucket(site, in_bucket, openbao)


def test_a_scrub_warns_of_a_readable_lifecycle_rule_that_undercuts_the_retention(aging):
    """How long `maxCount` keeps a backup depends on the schedule.

    There is no warning for rules that miss the backups or expire them late enough, without a retention, or
    without the permission to read the rules.
    """
    aging.describe(retention=YEAR, prune=PRUNE, schedule="@daily")
    aging.grant()
    aging.add_rule("--noncurrent-expire-days", "30", "--expire-delete-marker")
    aging.add_rule("--expire-days", "1", "--prefix", "logs/")
    aging.add_rule("--expire-days", "400")
    aging.add_rule("--expire-days", "3", "--tags", "temporary=yes")
    assert aging.scrub_warnings() == []
    aging.describe(aging.target | {"tags": {"temporary": "yes"}}, retention=YEAR, schedule="@daily")
    assert len(aging.scrub_warnings()) == 1
    aging.describe(retention=YEAR, prune=PRUNE, schedule="@daily")
    aging.add_rule("--expire-days", "30")
    (warning,) = aging.scrub_warnings()
    assert "30 days" in warning
    for schedule, count in (("@daily", 1), ("@hourly", 0)):
        aging.describe(retention={"maxCount": 60}, schedule=schedule)
        assert len(aging.scrub_warnings()) == count
    aging.describe()
    assert aging.scrub_warnings() == []
    aging.describe(retention=YEAR)
    aging.grant(lacking="s3:GetLifecycleConfiguration")
    assert aging.scrub_warnings() == []


def test_a_secondary_targets_lifecycle_rule_warns_only_if_it_has_its_own_retention(aging, in_folder):
    """If the target has no retention of its own, the rule may be the intended way to delete its backups."""
    primary = in_folder.target(aging.site)
    far = {"name": "far", "target": aging.target}
    aging.describe(primary, retention=YEAR, secondaryTargets=[far])
    aging.grant("--target-name", "far")
    aging.add_rule("--expire-days", "30")
    assert aging.scrub_warnings() == []
    aging.describe(primary, secondaryTargets=[far | {"retention": YEAR}])
    (warning,) = aging.scrub_warnings()
    assert warning.startswith("the target far: ")


def test_serve_notifies_of_a_lifecycle_conflict_when_prunes_have_their_own_schedule(aging, site):
    """The scheduled runs keep two earlier backups, although their keys may delete.

    This matters because scrubs are given the retention, but only to compare it with the lifecycle rules.
    """
    aging.describe()
    aging.grant()
    assert [site.backup(NAME).code for _ in range(2)] == [0, 0]
    before = {key for key in aging.place.visible() if key.endswith(".snap")}
    site.secret("prune-keys", accessKeyId="not-used-here", secretAccessKey="not-used-either")
    often = "@every 3s"
    rules = {"retention": {"keepMonthly": 12}, "prune": PRUNE, "scrub": {"schedule": often}}
    aging.describe(aging.place.target(site), schedule=often, **rules)
    aging.add_rule("--expire-days", "30")
    state = ("--state", str(site.folder / "state"), "--listen", "127.0.0.1:0")
    with Hook() as hook:
        site.begin("serve", *site.source(NAME)[:4], *state, "--notify", hook.address)
        wait_until("the warning", lambda: any(b"30 days" in each.body for each in hook.accepted), seconds=60)
        assert ("firing", "RunWarning", f"default/{NAME}") in hook.notifications()
    assert before <= set(aging.place.visible())


def test_a_scrub_warns_of_a_rule_that_was_added_after_a_pin_and_deletes_the_pinned_backup(aging):
    aging.describe()
    aging.grant()
    key = aging.site.backup(NAME).json["key"]
    assert aging.site.run("pin", NAME, key, "--until", "60d").code == 0
    aging.add_rule("--expire-days", "90")
    assert aging.scrub_warnings() == []
    aging.add_rule("--expire-days", "30")
    (warning,) = aging.scrub_warnings()
    assert key in warning
