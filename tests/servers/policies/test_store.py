"""The printed policy of a bucket, with a real MinIO: enough for a complete run, and nothing unnecessary."""

from __future__ import annotations

import base64
import hashlib
import json
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from tests.harness import build
from tests.harness.age import age, key_pair
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.proxies.strict_s3 import StrictS3
from tests.harness.receivers import Hook
from tests.harness.storage.identities import OpenIdIssuer
from tests.harness.storage.minio import ADMIN, Minio
from tests.harness.storage.s3 import S3
from tests.servers.places import BucketPlace
from tests.servers.program import Ended, Site

from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.policies.request import Purpose
from bao_backup.core.retention.holds import PINNED

pytestmark = pytest.mark.servers

CLUSTER = "least"
#: The access key: a word that nothing else says.
USER = "owner-of-lesser-rights"
PREFIX = f"backups/default/{CLUSTER}"
#: What a run that was killed has left.
ABANDONED = f"{PREFIX}/2026-01-01T00-00-00Z-0a1b2c3d.snap"
#: An object of somebody else in the same bucket.
FOREIGN = "backups/default/other/2026-01-01T00-00-00Z-0a1b2c3d.snap"

Policy = dict[str, Any]


@dataclass
class Least:
    """A site whose program has the rights of a policy, besides an owner with all rights."""

    site: Site
    place: BucketPlace
    openbao: RaftCluster
    user: S3

    def describe(self, retention: dict[str, Any] | None = None, **target: Any) -> None:
        """Write the document; the keys are the user's."""
        found = self.place.target(self.site, keys=self.user.keys, pathPrefix="backups", **target)
        self.site.describe(CLUSTER, self.openbao, found, retention=retention or {"maxCount": 1})

    def printed(self, purpose: str = "backup", *options: str) -> Policy:
        """The policy as the program prints it."""
        ended = self.site.run("policy", CLUSTER, "store", "--for", purpose, *options, "--output", "json")
        assert ended.code == 0, ended.err
        policy: Policy = ended.json["store"]["files"]["store-policy.json"]
        return policy

    def allow(self, policy: Policy) -> None:
        """From now on the user has exactly these rights."""
        name = self.user.keys.access_key
        self.place.minio.root.call_api(
            "PUT", f"{ADMIN}/add-canned-policy", {"name": name}, json.dumps(policy).encode()
        )

    def back_up(self) -> Ended:
        """A run that has an abandoned upload to sweep."""
        self.place.minio.root.begin_upload(self.place.bucket, ABANDONED)
        return self.site.begin_job(self.site.job(CLUSTER, dead_after=0.0)).wait()

    def as_owner(self, policy: Policy) -> Ended:
        """An earlier backup, made with the whole policy; retention will want to drop it."""
        self.allow(policy)
        ended = self.back_up()
        assert ended.code == 0, ended.err
        return ended


def without(policy: Policy, action: str) -> Policy:
    """The policy without this one action."""
    statements = []
    for each in policy["Statement"]:
        actions = [found for found in each["Action"] if found != action]
        if actions:
            statements.append(each | {"Action": actions})
    assert statements != policy["Statement"]
    return policy | {"Statement": statements}


def actions_of(policy: Policy) -> set[str]:
    """Every action that it allows."""
    return {action for each in policy["Statement"] for action in each["Action"]}


@pytest.fixture
def least(openbao: RaftCluster, site: Site, in_bucket: BucketPlace) -> Iterator[Least]:
    """A user of the bucket without any rights yet; a foreign object is beside his."""
    user = in_bucket.minio.add_user(
        USER, "the-secret-key-of-lesser-rights", ["s3:GetObject"], ["no-such-bucket"]
    )
    in_bucket.minio.root.put(in_bucket.bucket, FOREIGN, b"not ours")
    least = Least(site, in_bucket, openbao, user)
    least.describe()
    yield least
    in_bucket.minio.remove_user(USER)


# --- a run ----------------------------------------------------------------------------------------


def test_the_policy_is_enough(least: Least) -> None:
    """Back up with a sweep and a retention that drops, list, show, verify, prune: without a warning."""
    policy = least.printed()
    first = least.as_owner(policy).result
    second = least.back_up()
    assert second.code == 0, second.err
    assert second.result["warnings"] == []
    assert second.result["retention"]["dropped"] == [first["key"]]
    assert least.place.leftovers() == []
    assert [each["key"] for each in least.site.run("list", CLUSTER, "--output", "json").json["backups"]] == [
        second.result["key"]
    ]
    for arguments in (("show", CLUSTER, "latest"), ("verify", CLUSTER, "--all"), ("prune", CLUSTER)):
        ended = least.site.run(*arguments)
        assert ended.code == 0, ended.err


def test_the_policy_is_for_its_prefix_alone(least: Least) -> None:
    """Other objects can be neither read, written, deleted nor listed; nor can the bucket be removed."""
    least.as_owner(least.printed())
    bucket, user = least.place.bucket, least.user
    assert user.request("GET", f"/{bucket}/{FOREIGN}").status == 403
    assert user.request("PUT", f"/{bucket}/{FOREIGN}", body=b"x").status == 403
    assert user.request("DELETE", f"/{bucket}/{FOREIGN}").status == 403
    for prefix in ("", "backups/", "backups/default/", PREFIX, "backups/default/other/"):
        assert user.request("GET", f"/{bucket}", {"list-type": "2", "prefix": prefix}).status == 403
    assert user.request("GET", f"/{bucket}", {"list-type": "2", "prefix": f"{PREFIX}/"}).status == 200
    assert user.request("GET", f"/{bucket}", {"policy": ""}).status == 403
    assert user.request("DELETE", f"/{bucket}").status == 403


def denied(ended: Ended, least: Least) -> None:
    """The run fails because of a missing right, and there is no backup of it."""
    assert ended.code == 5, ended.err
    assert ended.result["reason"] == "StorageDenied"
    assert not [key for key in least.place.visible() if key == ended.result.get("key")]


def not_dropped(ended: Ended, _least: Least) -> None:
    """The backup exists, and the old one still does, which is reported."""
    assert ended.code == 0, ended.err
    retention = ended.result["retention"]
    assert retention.get("failed") or retention.get("error"), retention


def not_listed(ended: Ended, least: Least) -> None:
    """Retention fails, which is reported; and so does list."""
    assert ended.code == 0, ended.err
    assert not ended.result["retention"].get("dropped")
    listed = least.site.run("list", CLUSTER)
    assert (listed.code, "StorageDenied" in listed.err) == (5, True)


def not_swept(ended: Ended, least: Least) -> None:
    """The backup exists with a warning, and so do the leftovers of a killed run."""
    assert ended.code == 0, ended.err
    assert any("unfinished uploads" in warning for warning in ended.result["warnings"])
    assert least.place.leftovers() != []


#: Each action of the policy, and what fails without it.
NEEDED: dict[str, Callable[[Ended, Least], None]] = {
    "s3:PutObject": denied,
    "s3:GetObject": denied,
    "s3:DeleteObject": not_dropped,
    "s3:ListBucket": not_listed,
    "s3:AbortMultipartUpload": not_swept,
    "s3:ListMultipartUploadParts": not_swept,
    "s3:ListBucketMultipartUploads": not_swept,
}

#: Needed only where the bucket locks. The tests of locks show that.
READ_LOCKS = {"s3:GetObjectRetention", "s3:GetObjectLegalHold"}
#: What only `check` and `pin` need, with the lines of `check` that need it.
READ_SETTINGS = {
    "s3:GetBucketVersioning": {"versioning"},
    "s3:GetBucketObjectLockConfiguration": {"lock"},
    "s3:GetLifecycleConfiguration": {"lifecycle", "uploads"},
    "s3:GetEncryptionConfiguration": {"encryption"},
}


def check_lines(site: Site, *options: str) -> dict[str, dict[str, str]]:
    """The lines of a check that passes, by name."""
    ended = site.run("check", CLUSTER, *options, "--output", "json")
    assert ended.code == 0, ended.out
    return {line["name"]: line for line in ended.json["lines"]}


def test_only_check_misses_the_settings_of_the_bucket(least):
    """The policies of earlier releases could not read them."""
    policy, expected = least.printed(), set()
    least.as_owner(policy)
    assert "NotPermitted" not in {line["state"] for line in check_lines(least.site).values()}
    for action, names in READ_SETTINGS.items():
        policy = without(policy, action)
        least.allow(policy)
        expected |= names
        lines = check_lines(least.site)
        assert {name for name, line in lines.items() if line["state"] == "NotPermitted"} == expected
    for command in ("pin", "unpin"):
        ended = least.site.run(command, CLUSTER, "latest")
        assert (ended.code, "warning" in ended.err) == (0, False), ended.err


def test_every_action_has_its_row(least: Least) -> None:
    """The table below is of the whole policy."""
    assert actions_of(least.printed()) == NEEDED.keys() | READ_LOCKS | READ_SETTINGS.keys()


@pytest.mark.parametrize("action", NEEDED)
def test_nothing_of_the_policy_is_too_much(least: Least, action: str) -> None:
    """Without one action, a run does not do everything that it should."""
    policy = least.printed()
    least.as_owner(policy)
    least.allow(without(policy, action))
    NEEDED[action](least.back_up(), least)


# --- the table of docs/how-to/policies.md ---------------------------------------------------------

_STATEMENTS = {*AttestationKind, PINNED}
#: A key of each kind of object in a cluster's folder.
OBJECTS = {
    "backup": ABANDONED,
    "receipt": f"{ABANDONED}.json",
    "probe": f"{PREFIX}/.bao-backup-check-0a1b2c3d",
    **{str(kind): f"{ABANDONED}.{kind}-2026-01-02T00-00-00Z.json" for kind in _STATEMENTS},
}
ALL = set(OBJECTS)
#: The purpose and the retention -> what it may write, and what it may delete.
ROWS = [
    ("backup", {"maxCount": 1}, ALL, ALL),
    ("backup", {"minKeep": 1}, ALL, set()),
    ("restore", {"maxCount": 1}, ALL, set()),
    ("prune", {"maxCount": 1}, {"receipt", "probe"}, ALL),
    ("copy", {"maxCount": 1}, ALL, {"pinned", "shrunk", "forked"}),
    ("verify", {"maxCount": 1}, {"receipt", "verified", "damaged", "opened", "drilled"}, {"damaged"}),
]


def test_each_row_of_the_table(least):
    """Each kind of object, and each method: what is not allowed is denied, and so is another cluster's."""
    assert {row[0] for row in ROWS} == set(Purpose)
    bucket, root = least.place.bucket, least.place.minio.root
    target = least.place.target(least.site, keys=least.user.keys, pathPrefix="backups")
    copy = {"schedule": "@daily", "target": least.place.target(least.site, keys=least.user.keys)}
    for purpose, retention, writes, deletes in ROWS:
        first = target | {"bucket": "first"} if purpose == "copy" else target
        more = {"copy": copy} if purpose == "copy" else {}
        least.site.describe(CLUSTER, least.openbao, first, retention=retention, **more)
        least.allow(least.printed(purpose))
        allowed = {"GET": set(), "PUT": set(), "DELETE": set()}
        for kind, key in (OBJECTS | {"foreign": FOREIGN}).items():
            root.put(bucket, key, b"there")
            for method, kinds in allowed.items():
                status = least.user.request(method, f"/{bucket}/{key}").status
                assert status in {200, 204, 403}
                kinds.update([kind] if status != 403 else [])
        assert allowed == {"GET": ALL, "PUT": writes, "DELETE": deletes}, (purpose, retention)


# --- who reads ------------------------------------------------------------------------------------


def adopted(least: Least) -> Ended:
    """Verify a backup whose receipt is missing: it gets a new one."""
    receipt = next(key for key in least.place.visible() if key.startswith(PREFIX) and key.endswith(".json"))
    least.place.minio.root.call_api("DELETE", f"/{least.place.bucket}/{receipt}")
    return least.site.run("verify", CLUSTER, "--all")


def counts_again(least: Least) -> bool:
    """Verify a backup while its receipt is wrong, and again with the right one: whether it counts."""
    body = next(key for key in least.place.visible() if key.startswith(PREFIX) and key.endswith(".snap"))
    place, receipt = least.place, f"{body}.json"
    right = least.place.minio.root.get(place.bucket, receipt)
    place.minio.root.put(place.bucket, receipt, right.replace(b'"sha256": "', b'"sha256": "0', 1))
    assert least.site.run("verify", CLUSTER, "--all").code == 6
    assert any(".damaged-" in key for key in place.visible())
    place.minio.root.put(place.bucket, receipt, right)
    least.site.run("verify", CLUSTER, "--all")
    return not any(".damaged-" in key for key in place.visible())


def test_the_policy_of_who_verifies_is_enough(least: Least) -> None:
    """It may read, adopt and mark backups, but not write or delete them."""
    least.as_owner(least.printed())
    least.allow(least.printed("verify"))
    assert adopted(least).code == 0
    assert counts_again(least)
    bucket, body = least.place.bucket, f"{PREFIX}/2026-01-02T00-00-00Z-0a1b2c3d.snap"
    assert least.user.request("PUT", f"/{bucket}/{body}", body=b"x").status == 403
    assert least.user.request("DELETE", f"/{bucket}/{body}").status == 403


@pytest.mark.parametrize("action", ["s3:GetObject", "s3:ListBucket", "s3:PutObject", "s3:DeleteObject"])
def test_nothing_of_who_verifies_is_too_much(least: Least, action: str) -> None:
    """Without reading, listing or writing nothing is adopted; without deletion no mark is removed."""
    least.as_owner(least.printed())
    policy = least.printed("verify")
    assert actions_of(policy) == {"s3:GetObject", "s3:ListBucket", "s3:PutObject", "s3:DeleteObject"}
    least.allow(without(policy, action))
    assert (adopted(least).code == 0) == (action == "s3:DeleteObject")
    if action == "s3:DeleteObject":
        assert not counts_again(least)


def test_the_policies_are_enough_for_encrypted_backups(least: Least, tmp_path) -> None:
    """No right depends on the key's suffix. The document's drill gets its identity from a Secret."""
    owner = key_pair(tmp_path / "identity")
    encryption = {"recipients": [owner.recipient]}
    least.describe(retention={"maxCount": 2}, encryption=encryption)
    old, new = (least.as_owner(least.printed()).result["key"] for _ in range(2))
    assert age("-d", "-i", owner.identity, data=least.place.read(new)).startswith(b"\x1f\x8b")
    least.describe(retention={"maxAge": "1s"}, encryption=encryption)
    least.allow(least.printed("prune"))
    pruned = least.site.run("prune", CLUSTER, "--output", "json")
    assert pruned.json["outcome"]["dropped"] == [old], pruned.out
    least.allow(least.printed("verify"))
    least.place.minio.root.call_api("DELETE", f"/{least.place.bucket}/{new}.json")
    assert least.site.run("verify", CLUSTER, "--all", *owner.option).code == 0
    (least.site.secrets / "decrypts").mkdir()
    owner.identity.rename(least.site.secrets / "decrypts" / "identity.txt")
    target = least.place.target(least.site, keys=least.user.keys, pathPrefix="backups", encryption=encryption)
    drills = {"schedule": "@daily", "server": {"binary": str(least.openbao.binary)}}
    for more, code in (({}, 1), ({"identitySecretRef": {"name": "decrypts"}}, 0)):
        least.site.describe(CLUSTER, least.openbao, target, restoreTest=drills | more)
        drilled = least.site.run("drill", CLUSTER)
        assert (drilled.code, "IdentityMissing" in drilled.err) == (code, bool(code)), drilled.err
    (reported,) = least.site.run("report", CLUSTER, "--output", "json").json["backups"]
    assert [(each["kind"], each["passed"]) for each in reported["findings"] if each["decrypted"]] == [
        ("verified", True),
        ("drilled", True),
    ]


# --- who prunes -----------------------------------------------------------------------------------


def old_and_new(least: Least) -> tuple[str, str]:
    """The keys of two backups. The document says now to drop the older one by its age."""
    least.describe(retention={"maxCount": 2})
    old, new = (least.as_owner(least.printed()).result["key"] for _ in range(2))
    least.describe(retention={"maxAge": "1s"})
    return old, new


def keeping(policy: Policy, least: Least, key: str) -> Policy:
    """The policy, but the store refuses to delete this object."""
    kept = {
        "Effect": "Deny",
        "Action": ["s3:DeleteObject"],
        "Resource": f"arn:aws:s3:::{least.place.bucket}/{key}",
    }
    return policy | {"Statement": [*policy["Statement"], kept]}


def proven(least: Least) -> set[str]:
    """The backups that have their receipts."""
    visible = set(least.place.visible())
    return {key for key in visible if key.startswith(PREFIX) and f"{key}.json" in visible}


@pytest.fixture
def pruner(least: Least) -> Iterator[Least]:
    """A second user of the bucket, without any rights yet."""
    minio = least.place.minio
    user = minio.add_user("who-prunes", "the-secret-key-of-who-prunes", ["s3:GetObject"], ["no-such-bucket"])
    yield Least(least.site, least.place, least.openbao, user)
    minio.remove_user("who-prunes")


@pytest.mark.parametrize("name", ["primary", "far"])
def test_commands_delete_with_the_secret_of_prune(least, pruner, tmp_path, name):
    """Both users have the printed policies. Nothing advises letting the runs' own keys delete."""
    site, place, chosen = least.site, least.place, ("--target-name", name)
    target = place.target(site, keys=least.user.keys)
    prune = {"schedule": "@daily", "credentialsSecretRef": {"name": "pruner"}}
    rules = {"retention": {"maxCount": 1}, "prune": prune}
    if name == "primary":
        site.describe(CLUSTER, least.openbao, target, **rules)
    else:
        far = {"name": name, "target": target, **rules}
        site.describe(
            CLUSTER, least.openbao, {"provider": "file", "path": str(tmp_path)}, secondaryTargets=[far]
        )
    least.allow(least.printed("backup", *chosen))
    key = site.backup(CLUSTER).json["key"]
    place.minio.root.put(place.bucket, f"{key}.forked-2026-01-01T00-00-00Z.json", b"{}")
    assert site.run("pin", CLUSTER, key, *chosen).code == 0

    def probes():
        return {each for each in place.visible() if ".bao-backup-check-" in each}

    line = check_lines(site, *chosen)["delete"]
    assert (line["state"], line["remedy"]) == ("NotPermitted", "")
    keys = pruner.user.keys
    site.secret("pruner", accessKeyId=keys.access_key, secretAccessKey=keys.secret_key)
    assert check_lines(site, *chosen)["delete"]["state"] == "Warning"
    (hint,) = [line for line in site.run("check", CLUSTER).out.splitlines() if "--for prune" in line]
    assert ("--target-name far" in hint) == (name == "far")
    pruner.allow(least.printed("prune", *chosen))
    earlier = probes()
    assert (check_lines(site, *chosen)["delete"]["state"], probes()) == ("Passed", earlier)

    assert [site.run("accept", CLUSTER, key).code, site.run("unpin", CLUSTER, key, *chosen).code] == [0, 0]
    kinds = {each.removeprefix(f"{key}.").partition("-")[0] for each in place.visible()}
    assert kinds & {"forked", "pinned", "accepted", "unpinned"} == {"accepted", "unpinned"}

    receipt = place.read(f"{key}.json")
    for body, code in ((receipt.replace(b'"sha256": "', b'"sha256": "0', 1), 6), (receipt, 0)):
        place.minio.root.put(place.bucket, f"{key}.json", body)
        assert site.run("verify", CLUSTER, key, *chosen).code == code
    assert not [each for each in place.visible() if each.startswith(f"{key}.damaged-")]

    place.minio.root.put(place.bucket, key, b"overwritten")
    (site.secrets / "pruner").rename(tmp_path / "elsewhere")
    refused = site.run("discard", CLUSTER, key, *chosen, "--yes")
    assert (refused.code, "pruner" in refused.err, "DeleteObject" in refused.err) == (5, True, False)
    (tmp_path / "elsewhere").rename(site.secrets / "pruner")
    discarded = site.run("discard", CLUSTER, key, *chosen, "--yes")
    assert (discarded.code, {key, f"{key}.json"} & set(place.visible())) == (0, set()), discarded.err

    unneeded, newest = (site.backup(CLUSTER).json["key"] for _ in range(2))
    discarded = site.run("discard", CLUSTER, unneeded, "--good", "--yes")
    assert (discarded.code, {unneeded, newest} & set(place.visible())) == (0, {newest}), discarded.err


def test_the_policy_of_who_prunes_is_enough(least: Least) -> None:
    """It sees the store's clock, and writes back the receipt of a backup that stays, but writes no backup."""
    old, new = old_and_new(least)
    policy = least.printed("prune")
    least.allow(keeping(policy, least, old))
    refused = least.site.run("prune", CLUSTER)
    assert (refused.code, "1 not deleted" in refused.err) == (5, True), refused.err
    assert proven(least) == {old, new}
    least.allow(policy)
    ended = least.site.run("prune", CLUSTER, "--output", "json")
    assert ended.code == 0, ended.err
    assert ended.json["outcome"]["dropped"] == [old]
    assert {key for key in least.place.visible() if key.startswith(PREFIX)} == {new, f"{new}.json"}
    report = least.site.run("report", CLUSTER, "--output", "json").json
    assert [(each["key"], each["good"]) for each in report["deleted"]] == [(old, True)]
    assert least.user.request("PUT", f"/{least.place.bucket}/{old}", body=b"x").status == 403


@pytest.mark.parametrize("action", ["s3:GetObject", "s3:DeleteObject", "s3:PutObject", "s3:ListBucket"])
def test_nothing_of_who_prunes_is_too_much(least: Least, action: str) -> None:
    """Without one action, nothing is deleted by age, and each backup keeps its receipt."""
    both = set(old_and_new(least))
    policy = least.printed("prune")
    assert actions_of(policy) == {
        "s3:GetObject",
        "s3:DeleteObject",
        "s3:PutObject",
        "s3:ListBucket",
        *READ_LOCKS,
    }
    least.allow(without(policy, action))
    ended = least.site.run("prune", CLUSTER)
    assert (ended.code, "StorageDenied" in ended.err) == (5, True), ended.err
    assert proven(least) == both


# --- a restore ------------------------------------------------------------------------------------


def test_who_restores_reads_and_takes_a_safety_backup(least: Least) -> None:
    """The policy is that of a run without retention: nothing may be deleted."""
    policy = least.printed()
    first = least.as_owner(policy).result["key"]
    restoring = least.printed("restore")
    assert actions_of(restoring) == actions_of(policy) - {"s3:DeleteObject", *READ_LOCKS}
    least.allow(restoring)
    snapshot = str(least.site.folder / "vault.snap")
    assert least.site.run("download", CLUSTER, "latest", snapshot).code == 0
    second = least.back_up()
    assert second.code == 0, second.err
    assert least.user.request("DELETE", f"/{least.place.bucket}/{first}").status == 403


# --- a role, tags, and rules ----------------------------------------------------------------------


def test_a_role_is_for_this_account_alone(
    openbao: RaftCluster, site: Site, minio_roles: Minio, issuer: OpenIdIssuer
) -> None:
    """Tokens of another ServiceAccount with the same issuer and audience get the role, but no rights."""
    assert minio_roles.openid is not None
    minio_roles.root.make_bucket("least-by-role")
    place = BucketPlace(minio_roles, "least-by-role")
    target = {
        "endpoint": minio_roles.url,
        "bucket": place.bucket,
        "usePathStyle": True,
        "roleArn": minio_roles.openid.role,
    }
    site.describe(CLUSTER, openbao, target, retention={"maxCount": 1})
    printed = site.run("policy", CLUSTER, "store", "--output", "json").json["store"]
    policy = json.dumps(printed["files"]["store-policy.json"]).encode()
    minio_roles.root.call_api(
        "PUT", f"{ADMIN}/add-canned-policy", {"name": minio_roles.openid.policy}, policy
    )

    def run(account: str) -> Ended:
        subject = f"system:serviceaccount:default:{account}"
        site.secret("web", token=issuer.tokens.issue(subject, "sts.amazonaws.com"))
        variables = {
            "AWS_WEB_IDENTITY_TOKEN_FILE": str(site.secrets / "web" / "token"),
            "AWS_CA_BUNDLE": str(minio_roles.ca_file),
        }
        return site.begin_job(site.job(CLUSTER) | variables).wait()

    try:
        mine = run(f"{CLUSTER}-backup-serviceaccount")
        assert (mine.code, mine.result["warnings"]) == (0, []), mine.err
        other = run("other-backup-serviceaccount")
        assert (other.code, other.result["reason"]) == (5, "StorageDenied")
    finally:
        minio_roles.root.remove_bucket(place.bucket)


def test_a_pin_changes_the_expiry_tag(least: Least) -> None:
    """With the printed policy. Without one of its actions for tags, `pin` names that action."""
    least.describe(tags={"team": "blue", "bao-backup-expires": "true"})
    policy = least.printed()
    key = least.as_owner(policy).result["key"]
    for action in ("s3:GetObjectTagging", "s3:PutObjectTagging"):
        least.allow(without(policy, action))
        ended = least.site.run("pin", CLUSTER, key)
        assert (ended.code, action in ended.err, "forever" in ended.out) == (0, True, False), ended.err
    least.allow(policy)
    ended = least.site.run("pin", CLUSTER, key)
    assert ("warning" in ended.err, "pinned forever" in ended.out) == (False, True), ended.err
    tagging = least.place.minio.root.call_api("GET", f"/{least.place.bucket}/{key}", {"tagging": ""})
    assert b"<Value>blue</Value>" in tagging.body
    assert b"<Value>pinned</Value>" in tagging.body


@pytest.fixture(scope="module")
def locking(servers_folder: Path) -> Iterator[Minio]:
    """A separate MinIO: its locked objects cannot be removed."""
    with Minio(servers_folder / "minio-least-locks", build.binary("minio")) as server:
        yield server


#: A default retention of the bucket that is longer than the target's own.
LONGER = (
    "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>"
    "<Mode>COMPLIANCE</Mode><Days>10</Days></DefaultRetention></Rule></ObjectLockConfiguration>"
)


@pytest.mark.parametrize(
    ("taken", "default", "works"),
    [
        ("", "", True),
        ("", LONGER, True),
        ("s3:PutObjectRetention", "", False),
        ("s3:GetObjectRetention", "", True),
        ("s3:GetObjectRetention", LONGER, False),
    ],
)
def test_who_locks_sets_locks_and_reads_longer_ones(
    openbao: RaftCluster, site: Site, locking: Minio, taken: str, default: str, works: bool
) -> None:
    """It needs the right to set locks, and to read a bucket's longer default."""
    bucket = f"locks-{taken[3:6].lower()}-{len(default)}"
    locking.root.make_lockable(bucket)
    if default:
        locking.root.call_api("PUT", f"/{bucket}", {"object-lock": ""}, default.encode())
    user = locking.add_user(USER, "the-secret-key-of-lesser-rights", ["s3:GetObject"], ["no-such-bucket"])
    least = Least(site, BucketPlace(locking, bucket), openbao, user)
    least.describe(objectLock={"mode": "COMPLIANCE", "days": 1})
    policy = least.printed()
    least.allow(without(policy, taken) if taken else policy)
    ended = least.back_up()
    assert (ended.code == 0) == works, ended.err


def test_retention_keeps_a_backup_whose_lock_is_unknown(openbao, site, locking):
    """No delete marker hides it: without the right to read locks, and with it, whatever the receipt says."""
    locking.root.make_lockable("by-default")
    locking.root.call_api("PUT", "/by-default", {"object-lock": ""}, LONGER.encode())
    user = locking.add_user(USER, "the-secret-key-of-lesser-rights", ["s3:GetObject"], ["no-such-bucket"])
    least = Least(site, BucketPlace(locking, "by-default"), openbao, user)
    least.describe(s3={"objectLock": True})
    blind = without(least.printed(), "s3:GetObjectRetention")
    first, second = least.as_owner(blind).result, least.back_up().result
    assert "s3:GetObjectRetention" in first["warnings"][0]
    assert "is kept because its lock status is unknown" in second["retention"]["failed"][0]
    least.allow(least.printed("prune"))
    assert "is locked until" in site.run("prune", CLUSTER).err
    assert proven(least) == {first["key"], second["key"]}


def locking_by_default(openbao, site, locking, bucket, proxy=None) -> Least:
    """A bucket with a default retention, of which the document says nothing."""
    locking.root.make_lockable(bucket)
    locking.root.call_api("PUT", f"/{bucket}", {"object-lock": ""}, LONGER.encode())
    user = locking.add_user(USER, "the-secret-key-of-lesser-rights", ["s3:GetObject"], ["no-such-bucket"])
    least = Least(site, BucketPlace(locking, bucket), openbao, user)
    least.describe(**({"endpoint": proxy.url} if proxy else {}))
    return least


def lock_line(least: Least) -> dict[str, str]:
    """What `check` says of locks."""
    return check_lines(least.site)["lock"]


def test_a_bucket_that_locks_by_default_needs_no_option(openbao, site, locking):
    """With the printed policy nothing is hidden, and a lock is no failure, whatever the receipt knows."""
    least = locking_by_default(openbao, site, locking, "no-option")
    policy = least.printed()
    first = least.as_owner(without(policy, "s3:GetObjectRetention")).result
    second, third = least.as_owner(policy).result, least.back_up().result
    assert (second["warnings"], third["warnings"]) == ([], [])
    assert b"lockedUntil" in locking.root.get("no-option", f"{second['key']}.json")
    assert lock_line(least)["state"] != "Warning"
    pruned = site.run("prune", CLUSTER)
    assert (pruned.code, pruned.err.count("is locked until")) == (0, 2), pruned.err
    assert proven(least) == {first["key"], second["key"], third["key"]}


def test_check_warns_if_nothing_tells_of_locks(openbao, site, locking):
    """A policy without the right to read locks keeps working: retention deletes."""
    least = locking_by_default(openbao, site, locking, "blind")
    blind = without(without(least.printed(), "s3:GetObjectRetention"), "s3:GetBucketObjectLockConfiguration")
    first = least.as_owner(blind).result
    assert least.back_up().result["retention"]["dropped"] == [first["key"]]
    line = lock_line(least)
    assert (line["state"], "s3:GetObjectRetention" in line["remedy"]) == ("Warning", True)


def test_a_demand_for_checksums_shows_that_the_bucket_locks(openbao, site, locking):
    """As at Amazon. Backups and pins work, and no backup is hidden although no lock can be read."""
    with StrictS3(locking.url, locks=True, once=False) as proxy:
        least = locking_by_default(openbao, site, locking, "demands", proxy)
        first = least.as_owner(without(least.printed(), "s3:GetObjectRetention")).result
        second = least.back_up().result
        assert "is kept because its lock status is unknown" in second["retention"]["failed"][0]
        assert site.run("prune", CLUSTER).code == 5
        assert [site.run(each, CLUSTER, "latest").code for each in ("pin", "unpin")] == [0, 0]
    assert proven(least) == {first["key"], second["key"]}


def test_a_legal_hold_keeps_a_backup(openbao, site, locking):
    """The printed policy reads it, in a bucket that locks nothing by default."""
    locking.root.make_lockable("held")
    user = locking.add_user(USER, "the-secret-key-of-lesser-rights", ["s3:GetObject"], ["no-such-bucket"])
    least = Least(site, BucketPlace(locking, "held"), openbao, user)
    least.describe()
    held = least.as_owner(least.printed()).result["key"]
    hold = b"<LegalHold><Status>ON</Status></LegalHold>"
    digest = base64.b64encode(hashlib.md5(hold, usedforsecurity=False).digest()).decode()
    locking.root.call_api("PUT", f"/held/{held}", {"legal-hold": ""}, hold, {"content-md5": digest})
    second, third = least.back_up().result, least.back_up().result
    assert third["retention"]["dropped"] == [second["key"]]
    assert proven(least) == {held, third["key"]}


def test_who_prunes_may_discard_what_no_legal_hold_keeps(openbao, site, locking):
    """A deletion would only hide the held backup."""
    locking.root.make_lockable("bad")
    user = locking.add_user(USER, "the-secret-key-of-lesser-rights", ["s3:GetObject"], ["no-such-bucket"])
    least = Least(site, BucketPlace(locking, "bad"), openbao, user)
    least.describe()
    bad = least.as_owner(least.printed()).result["key"]
    locking.root.call_api("PUT", f"/bad/{bad}", {}, b"overwritten", {})
    least.allow(least.printed("prune"))
    for status, code, left in (("ON", 5, {bad}), ("OFF", 0, set())):
        hold = f"<LegalHold><Status>{status}</Status></LegalHold>".encode()
        digest = base64.b64encode(hashlib.md5(hold, usedforsecurity=False).digest()).decode()
        locking.root.call_api("PUT", f"/bad/{bad}", {"legal-hold": ""}, hold, {"content-md5": digest})
        ended = site.run("discard", CLUSTER, bad, "--yes")
        assert (ended.code, "ObjectLocked" in ended.err, proven(least)) == (code, bool(code), left), ended.err


@pytest.mark.parametrize("tags", [{}, {"bao-backup-expires": "true"}], ids=["all", "tagged"])
def test_the_rules_are_taken(least: Least, tags) -> None:
    """MinIO accepts the XML, and returns the same rules."""
    target = least.place.target(least.site, keys=least.user.keys, pathPrefix="backups & more", tags=tags)
    retention = {"maxAge": "720h", "preUpgrade": {"maxAge": "2160h"}}
    least.site.describe(CLUSTER, least.openbao, target, retention=retention)
    printed = least.site.run("policy", CLUSTER, "lifecycle", "--output", "json").json["lifecycle"]
    owner, path = least.place.minio.root, f"/{least.place.bucket}"
    rules = printed["files"]["lifecycle.xml"].encode()
    digest = base64.b64encode(hashlib.md5(rules, usedforsecurity=False).digest()).decode()
    owner.call_api("PUT", path, {"lifecycle": ""}, rules, {"content-md5": digest})
    kept = owner.call_api("GET", path, {"lifecycle": ""}).body.decode()
    for prefix, days in (("20", 30), ("pre-upgrade-", 90)):
        assert f"<Prefix>backups &amp; more/default/{CLUSTER}/{prefix}</Prefix>" in kept
        assert f"<Days>{days}</Days>" in kept
    assert ("<Key>bao-backup-expires</Key>" in kept) == bool(tags)


def test_a_copy_may_end_a_pin_and_delete_no_backup(least, tmp_path):
    """With the printed policy, `unpin` reaches the copy. With one from before, the run warns."""
    site, first = least.site, tmp_path / "first"
    first.mkdir()
    second = least.place.target(site, keys=least.user.keys)
    copy = {"schedule": "@daily", "target": second}
    site.describe(CLUSTER, least.openbao, {"provider": "file", "path": str(first)}, copy=copy)
    policy = least.printed("copy")
    least.allow(without(policy, "s3:DeleteObject"))
    for arguments in (("backup",), ("pin", "latest"), ("copy",), ("unpin", "latest"), ("copy",)):
        ended = site.run(arguments[0], CLUSTER, *arguments[1:])
        assert ended.code == 0, ended.err
    assert "run `bao-backup unpin" in ended.err
    least.allow(policy)
    assert "is unpinned in s3://" in site.run("copy", CLUSTER).err
    (backup,) = first.rglob("*.snap")
    denied = least.user.request("DELETE", f"/{least.place.bucket}/{backup.relative_to(first)}")
    assert denied.status == 403


@pytest.mark.parametrize("retention", [None, {"maxCount": 1}], ids=["keeps all", "with retention"])
def test_a_secondary_target_works_with_its_printed_policy(least, tmp_path, retention):
    """For the check, copies and backups as a fallback. Without retention it cannot delete a backup."""
    site, first = least.site, tmp_path / "first"
    first.mkdir()
    target = least.place.target(site, keys=least.user.keys)
    far = {"name": "far", "fallback": True, "target": target, "retention": retention}
    site.describe(CLUSTER, least.openbao, {"provider": "file", "path": str(first)}, secondaryTargets=[far])
    printed = site.run("policy", CLUSTER, "store", "--target-name", "far", "--output", "json")
    least.allow(printed.json["store"]["files"]["store-policy.json"])
    for command in ("check", "backup", "backup", "scrub"):
        ended = site.run(command, CLUSTER, "--output", "json")
        assert (ended.code, ended.json.get("failedTargets", [])) == (0, []), ended.err + ended.out
    first.rename(tmp_path / "away")
    result = site.backup(CLUSTER).json
    assert (result["target"], len(result["warnings"])) == ("far", 1), result
    assert sum(key.endswith(".snap") and key != FOREIGN for key in least.place.visible()) == (
        1 if retention else 3
    )
    if retention is None:
        assert least.user.request("DELETE", f"/{least.place.bucket}/{result['key']}").status == 403


def test_a_denied_read_is_not_cured_with_the_right_to_delete(least):
    """The receiver's remedy knows only the reason, not the request that was denied."""
    least.as_owner(policy := least.printed())
    least.allow(without(policy, "s3:GetObject"))
    with Hook() as hook:
        assert least.site.run("scrub", CLUSTER, "--notify", hook.address).code == 5
    finding = json.loads(hook.accepted[0].body)["data"]["findings"][0]
    assert finding["reason"] == "StorageDenied"
    assert "bao-backup policy store" in finding["remedy"]
    assert "delete" not in finding["remedy"]
