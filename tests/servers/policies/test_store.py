"""The printed bucket policies are sufficient and minimal, on a real MinIO."""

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
#: The user's access key, chosen so that it appears in no other text.
USER = "owner-of-lesser-rights"
PREFIX = f"backups/default/{CLUSTER}"
#: The key of an unfinished upload, as a killed run leaves it.
ABANDONED = f"{PREFIX}/2026-01-01T00-00-00Z-0a1b2c3d.snap"
#: Another cluster's object in the same bucket.
FOREIGN = "backups/default/other/2026-01-01T00-00-00Z-0a1b2c3d.snap"

Policy = dict[str, Any]


@dataclass
class Least:
    """A site where bao-backup has only one policy's permissions, while the bucket's owner has them all."""

    site: Site
    place: BucketPlace
    openbao: RaftCluster
    user: S3

    def describe(self, retention: dict[str, Any] | None = None, **target: Any) -> None:
        """Write the document, with the restricted user's keys."""
        found = self.place.target(self.site, keys=self.user.keys, pathPrefix="backups", **target)
        self.site.describe(CLUSTER, self.openbao, found, retention=retention or {"maxCount": 1})

    def printed(self, purpose: str = "backup", *options: str) -> Policy:
        """Return the policy that `policy store` prints for this purpose."""
        ended = self.site.run("policy", CLUSTER, "store", "--for", purpose, *options, "--output", "json")
        assert ended.code == 0, ended.err
        policy: Policy = ended.json["store"]["files"]["store-policy.json"]
        return policy

    def allow(self, policy: Policy) -> None:
        """Replace the user's permissions with this policy."""
        name = self.user.keys.access_key
        self.place.minio.root.call_api(
            "PUT", f"{ADMIN}/add-canned-policy", {"name": name}, json.dumps(policy).encode()
        )

    def back_up(self) -> Ended:
        """Leave an abandoned upload for the sweep, then run a backup."""
        self.place.minio.root.begin_upload(self.place.bucket, ABANDONED)
        return self.site.begin_job(self.site.job(CLUSTER, dead_after=0.0)).wait()

    def back_up_with(self, policy: Policy) -> Ended:
        """Apply this policy and take a backup that must succeed. A later run's retention can delete it."""
        self.allow(policy)
        ended = self.back_up()
        assert ended.code == 0, ended.err
        return ended


def without(policy: Policy, action: str) -> Policy:
    """Return the policy without this action."""
    statements = []
    for each in policy["Statement"]:
        actions = [found for found in each["Action"] if found != action]
        if actions:
            statements.append(each | {"Action": actions})
    assert statements != policy["Statement"]
    return policy | {"Statement": statements}


def actions_of(policy: Policy) -> set[str]:
    """Return all actions in the policy."""
    return {action for each in policy["Statement"] for action in each["Action"]}


@pytest.fixture
def least(openbao: RaftCluster, site: Site, in_bucket: BucketPlace) -> Iterator[Least]:
    """A site whose store user has no permissions yet. The bucket also holds another cluster's object."""
    user = in_bucket.minio.add_user(
        USER, "the-secret-key-of-lesser-rights", ["s3:GetObject"], ["no-such-bucket"]
    )
    in_bucket.minio.root.put(in_bucket.bucket, FOREIGN, b"not ours")
    least = Least(site, in_bucket, openbao, user)
    least.describe()
    yield least
    in_bucket.minio.remove_user(USER)


# --- backups ---


def test_the_backup_policy_allows_backup_retention_list_show_verify_and_prune(least: Least) -> None:
    """The backup also sweeps an abandoned upload and deletes the older backup, without a warning."""
    policy = least.printed()
    first = least.back_up_with(policy).result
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


def test_the_backup_policy_denies_access_outside_the_clusters_prefix(least: Least) -> None:
    """Another object cannot be read, written or deleted, and other prefixes cannot be listed.

    The bucket cannot be removed either.
    """
    least.back_up_with(least.printed())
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
    """Assert that the run failed for lack of a permission, and left no backup."""
    assert ended.code == 5, ended.err
    assert ended.result["reason"] == "StorageDenied"
    assert not [key for key in least.place.visible() if key == ended.result.get("key")]


def not_dropped(ended: Ended, _least: Least) -> None:
    """Assert that the backup succeeded, and reported that retention failed."""
    assert ended.code == 0, ended.err
    retention = ended.result["retention"]
    assert retention.get("failed") or retention.get("error"), retention


def not_listed(ended: Ended, least: Least) -> None:
    """Assert that the backup succeeded but deleted nothing, and that `list` is denied."""
    assert ended.code == 0, ended.err
    assert not ended.result["retention"].get("dropped")
    listed = least.site.run("list", CLUSTER)
    assert (listed.code, "StorageDenied" in listed.err) == (5, True)


def not_swept(ended: Ended, least: Least) -> None:
    """Assert that the backup succeeded with a warning, and that the abandoned upload is still there."""
    assert ended.code == 0, ended.err
    assert any("unfinished uploads" in warning for warning in ended.result["warnings"])
    assert least.place.leftovers() != []


#: Each action of the policy, and a check for the failure that its absence causes.
NEEDED: dict[str, Callable[[Ended, Least], None]] = {
    "s3:PutObject": denied,
    "s3:GetObject": denied,
    "s3:DeleteObject": not_dropped,
    "s3:ListBucket": not_listed,
    "s3:AbortMultipartUpload": not_swept,
    "s3:ListMultipartUploadParts": not_swept,
    "s3:ListBucketMultipartUploads": not_swept,
}

#: These actions are needed only in a bucket with Object Lock. The tests of locks below cover them.
READ_LOCKS = {"s3:GetObjectRetention", "s3:GetObjectLegalHold"}
#: The actions that only `check` and `pin` use, each with the lines of `check` that need it.
READ_SETTINGS = {
    "s3:GetBucketVersioning": {"versioning"},
    "s3:GetBucketObjectLockConfiguration": {"lock"},
    "s3:GetLifecycleConfiguration": {"lifecycle", "uploads"},
    "s3:GetEncryptionConfiguration": {"encryption"},
}


def check_lines(site: Site, *options: str) -> dict[str, dict[str, str]]:
    """Run `check`, assert that it passes, and return its lines by name."""
    ended = site.run("check", CLUSTER, *options, "--output", "json")
    assert ended.code == 0, ended.out
    return {line["name"]: line for line in ended.json["lines"]}


def test_check_reports_unreadable_bucket_settings_as_not_permitted_but_passes(least):
    """The policies that earlier releases printed cannot read these settings. `pin` and `unpin` still work."""
    policy, expected = least.printed(), set()
    least.back_up_with(policy)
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


def test_the_backup_policy_has_only_actions_for_runs_locks_and_bucket_settings(least: Least) -> None:
    """The actions for locks and for the bucket's settings only read."""
    assert actions_of(least.printed()) == NEEDED.keys() | READ_LOCKS | READ_SETTINGS.keys()


@pytest.mark.parametrize("action", NEEDED)
def test_removing_a_needed_action_from_the_backup_policy_breaks_part_of_a_run(
    least: Least, action: str
) -> None:
    """Depending on the action, the backup is denied, or its retention or its sweep of uploads fails."""
    policy = least.printed()
    least.back_up_with(policy)
    least.allow(without(policy, action))
    NEEDED[action](least.back_up(), least)


# --- the table of docs/how-to/policies.md ---------------------------------------------------------

_STATEMENTS = {*AttestationKind, PINNED}
#: One key for each kind of object in a cluster's folder.
OBJECTS = {
    "backup": ABANDONED,
    "receipt": f"{ABANDONED}.json",
    "probe": f"{PREFIX}/.bao-backup-check-0a1b2c3d",
    **{str(kind): f"{ABANDONED}.{kind}-2026-01-02T00-00-00Z.json" for kind in _STATEMENTS},
}
ALL = set(OBJECTS)
#: Each row has a purpose, a retention, the kinds of object that it may write, and those that it may delete.
ROWS = [
    ("backup", {"maxCount": 1}, ALL, ALL),
    ("backup", {"minKeep": 1}, ALL, set()),
    ("restore", {"maxCount": 1}, ALL, set()),
    ("prune", {"maxCount": 1}, {"receipt", "probe"}, ALL),
    ("copy", {"maxCount": 1}, ALL, {"pinned", "shrunk", "forked"}),
    ("verify", {"maxCount": 1}, {"receipt", "verified", "damaged", "opened", "drilled"}, {"damaged"}),
    ("read", {"maxCount": 1}, set(), set()),
]


def test_the_policy_for_each_task_may_write_and_delete_only_its_own_kinds_of_object(least):
    """The expected kinds are those in the table of docs/how-to/policies.md.

    Each policy may read all of its cluster's objects, and has no access to another cluster's object.
    """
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


# --- the policy for verify ---


def adopted(least: Least) -> Ended:
    """Delete a backup's receipt, and return the outcome of the `verify` that should adopt the backup."""
    receipt = next(key for key in least.place.visible() if key.startswith(PREFIX) and key.endswith(".json"))
    least.place.minio.root.call_api("DELETE", f"/{least.place.bucket}/{receipt}")
    return least.site.run("verify", CLUSTER, "--all", "--adopt")


def counts_again(least: Least) -> bool:
    """Get a backup marked as damaged, repair its receipt, and return whether `verify` removes the mark."""
    body = next(key for key in least.place.visible() if key.startswith(PREFIX) and key.endswith(".snap"))
    place, receipt = least.place, f"{body}.json"
    right = least.place.minio.root.get(place.bucket, receipt)
    place.minio.root.put(place.bucket, receipt, right.replace(b'"sha256": "', b'"sha256": "0', 1))
    assert least.site.run("verify", CLUSTER, "--all").code == 6
    assert any(".damaged-" in key for key in place.visible())
    place.minio.root.put(place.bucket, receipt, right)
    least.site.run("verify", CLUSTER, "--all")
    return not any(".damaged-" in key for key in place.visible())


def test_the_verify_policy_may_adopt_and_mark_backups_but_not_write_or_delete_them(least: Least) -> None:
    least.back_up_with(least.printed())
    least.allow(least.printed("verify"))
    assert adopted(least).code == 0
    assert counts_again(least)
    bucket, body = least.place.bucket, f"{PREFIX}/2026-01-02T00-00-00Z-0a1b2c3d.snap"
    assert least.user.request("PUT", f"/{bucket}/{body}", body=b"x").status == 403
    assert least.user.request("DELETE", f"/{bucket}/{body}").status == 403


@pytest.mark.parametrize("action", ["s3:GetObject", "s3:ListBucket", "s3:PutObject", "s3:DeleteObject"])
def test_without_any_one_action_the_verify_policy_cannot_adopt_or_unmark_a_backup(
    least: Least, action: str
) -> None:
    """`verify` needs read, list and write to adopt a backup, and delete to remove a "damaged" mark."""
    least.back_up_with(least.printed())
    policy = least.printed("verify")
    assert actions_of(policy) == {"s3:GetObject", "s3:ListBucket", "s3:PutObject", "s3:DeleteObject"}
    least.allow(without(policy, action))
    assert (adopted(least).code == 0) == (action == "s3:DeleteObject")
    if action == "s3:DeleteObject":
        assert not counts_again(least)


def test_the_printed_policies_allow_prune_verify_and_drill_of_encrypted_backups(
    least: Least, tmp_path
) -> None:
    """Encrypted backups are tested because no permission may depend on the suffix of a backup's key.

    A drill succeeds only if the document names a Secret with the identity.
    """
    owner = key_pair(tmp_path / "identity")
    encryption = {"recipients": [owner.recipient]}
    least.describe(retention={"maxCount": 2}, encryption=encryption)
    old, new = (least.back_up_with(least.printed()).result["key"] for _ in range(2))
    assert age("-d", "-i", owner.identity, data=least.place.read(new)).startswith(b"\x1f\x8b")
    least.describe(retention={"maxAge": "1s"}, encryption=encryption)
    least.allow(least.printed("prune"))
    pruned = least.site.run("prune", CLUSTER, "--output", "json")
    assert pruned.json["outcome"]["dropped"] == [old], pruned.out
    least.allow(least.printed("verify"))
    least.place.minio.root.call_api("DELETE", f"/{least.place.bucket}/{new}.json")
    assert least.site.run("verify", CLUSTER, "--all", "--adopt", *owner.option).code == 0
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


# --- the policy for prune ---


def old_and_new(least: Least) -> tuple[str, str]:
    """Take two backups and return their keys. The document's `maxAge` then makes the older one expire."""
    least.describe(retention={"maxCount": 2})
    old, new = (least.back_up_with(least.printed()).result["key"] for _ in range(2))
    least.describe(retention={"maxAge": "1s"})
    return old, new


def keeping(policy: Policy, least: Least, key: str) -> Policy:
    """Return the policy with a statement that denies deleting this object."""
    kept = {
        "Effect": "Deny",
        "Action": ["s3:DeleteObject"],
        "Resource": f"arn:aws:s3:::{least.place.bucket}/{key}",
    }
    return policy | {"Statement": [*policy["Statement"], kept]}


def proven(least: Least) -> set[str]:
    """Return the keys of the backups that have a receipt."""
    visible = set(least.place.visible())
    return {key for key in visible if key.startswith(PREFIX) and f"{key}.json" in visible}


@pytest.fixture
def pruner(least: Least) -> Iterator[Least]:
    """A second store user, who has no permissions yet."""
    minio = least.place.minio
    user = minio.add_user("who-prunes", "the-secret-key-of-who-prunes", ["s3:GetObject"], ["no-such-bucket"])
    yield Least(least.site, least.place, least.openbao, user)
    minio.remove_user("who-prunes")


@pytest.mark.parametrize("name", ["primary", "far"])
def test_commands_that_delete_objects_use_the_keys_of_the_prune_secret(least, pruner, tmp_path, name):
    """The commands are `check`, `accept`, `unpin`, `verify` and `discard`.

    Both store users have their printed policies, so the keys for backups may not delete. Neither `check` nor
    a refused `discard` advises granting those keys the permission to delete.
    """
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

    assert (
        site.run("accept", CLUSTER, key, "--no-pin").code
        == site.run("unpin", CLUSTER, key, *chosen).code
        == 0
    )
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


def test_the_prune_policy_may_delete_an_expired_backup_but_not_write_a_snapshot(least: Least) -> None:
    """If the backup's deletion is denied, the prune exits 5, and both backups keep their receipts.

    The policy has to allow some writes, since a prune writes to read the store's clock, and to put back the
    receipt of a backup that it cannot delete.
    """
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
def test_a_prune_lacking_a_needed_action_is_denied_and_keeps_backups_and_receipts(
    least: Least, action: str
) -> None:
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


# --- the policy for restore ---


def test_the_restore_policy_allows_download_and_backup_but_not_deletion(least: Least) -> None:
    """A restore takes a safety backup, so its policy is the backup policy minus what retention needs."""
    policy = least.printed()
    first = least.back_up_with(policy).result["key"]
    restoring = least.printed("restore")
    assert actions_of(restoring) == actions_of(policy) - {"s3:DeleteObject", *READ_LOCKS}
    least.allow(restoring)
    snapshot = str(least.site.folder / "vault.snap")
    assert least.site.run("download", CLUSTER, "latest", snapshot).code == 0
    second = least.back_up()
    assert second.code == 0, second.err
    assert least.user.request("DELETE", f"/{least.place.bucket}/{first}").status == 403


# --- roles, tags, locks and lifecycle rules ---


def test_a_minio_roles_policy_allows_its_service_account_and_denies_another(
    openbao: RaftCluster, site: Site, minio_roles: Minio, issuer: OpenIdIssuer
) -> None:
    """Another account with the same issuer and audience can assume the role, but gets no permission."""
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


def test_pin_changes_the_expiry_tag_or_names_the_missing_tagging_permission(least: Least) -> None:
    """With the printed policy, the tag changes without a warning, and the backup keeps its other tag."""
    least.describe(tags={"team": "blue", "bao-backup-expires": "true"})
    policy = least.printed()
    key = least.back_up_with(policy).result["key"]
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
    """A separate MinIO, because locked objects cannot be removed afterwards."""
    with Minio(servers_folder / "minio-least-locks", build.binary("minio")) as server:
        yield server


#: A default retention for the bucket that is longer than the target's own lock.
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
def test_a_locking_backup_needs_put_retention_and_get_retention_for_a_longer_default(
    openbao: RaftCluster, site: Site, locking: Minio, taken: str, default: str, works: bool
) -> None:
    """s3:GetObjectRetention is needed only if the bucket's default retention is longer than the target's."""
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


def test_retention_keeps_a_backup_whose_lock_it_may_not_read(openbao, site, locking):
    """Deleting a locked backup would hide it behind a delete marker.

    A later prune that may read locks keeps the backup too, although its receipt does not record the lock.
    """
    locking.root.make_lockable("by-default")
    locking.root.call_api("PUT", "/by-default", {"object-lock": ""}, LONGER.encode())
    user = locking.add_user(USER, "the-secret-key-of-lesser-rights", ["s3:GetObject"], ["no-such-bucket"])
    least = Least(site, BucketPlace(locking, "by-default"), openbao, user)
    least.describe(s3={"objectLock": True})
    blind = without(least.printed(), "s3:GetObjectRetention")
    first, second = least.back_up_with(blind).result, least.back_up().result
    assert "s3:GetObjectRetention" in first["warnings"][0]
    assert "is kept because its lock status is unknown" in second["retention"]["failed"][0]
    least.allow(least.printed("prune"))
    assert "is locked until" in site.run("prune", CLUSTER).err
    assert proven(least) == {first["key"], second["key"]}


def locking_by_default(openbao, site, locking, bucket, proxy=None) -> Least:
    """Return a site whose bucket has a default retention that the document does not mention."""
    locking.root.make_lockable(bucket)
    locking.root.call_api("PUT", f"/{bucket}", {"object-lock": ""}, LONGER.encode())
    user = locking.add_user(USER, "the-secret-key-of-lesser-rights", ["s3:GetObject"], ["no-such-bucket"])
    least = Least(site, BucketPlace(locking, bucket), openbao, user)
    least.describe(**({"endpoint": proxy.url} if proxy else {}))
    return least


def lock_line(least: Least) -> dict[str, str]:
    """Return the "lock" line of `check`."""
    return check_lines(least.site)["lock"]


def test_retention_keeps_backups_locked_by_a_bucket_default_and_reports_no_failure(openbao, site, locking):
    """The document does not mention locks.

    With the printed policy, no delete marker hides a locked backup, even if its receipt records no lock.
    """
    least = locking_by_default(openbao, site, locking, "no-option")
    policy = least.printed()
    first = least.back_up_with(without(policy, "s3:GetObjectRetention")).result
    second, third = least.back_up_with(policy).result, least.back_up().result
    assert (second["warnings"], third["warnings"]) == ([], [])
    assert b"lockedUntil" in locking.root.get("no-option", f"{second['key']}.json")
    assert lock_line(least)["state"] != "Warning"
    pruned = site.run("prune", CLUSTER)
    assert (pruned.code, pruned.err.count("is locked until")) == (0, 2), pruned.err
    assert proven(least) == {first["key"], second["key"], third["key"]}


def test_if_locks_cannot_be_read_at_all_retention_deletes_and_check_warns(openbao, site, locking):
    """The bucket locks by default, but the policy may read neither locks nor the bucket's lock settings."""
    least = locking_by_default(openbao, site, locking, "blind")
    blind = without(without(least.printed(), "s3:GetObjectRetention"), "s3:GetBucketObjectLockConfiguration")
    first = least.back_up_with(blind).result
    assert least.back_up().result["retention"]["dropped"] == [first["key"]]
    line = lock_line(least)
    assert (line["state"], "s3:GetObjectRetention" in line["remedy"]) == ("Warning", True)


def test_a_store_that_demands_checksums_is_treated_as_locking_and_keeps_backups(openbao, site, locking):
    """Amazon S3 demands checksums in a bucket that locks.

    Backups and pins work, and retention hides no backup although it may not read the locks.
    """
    with StrictS3(locking.url, locks=True, once=False) as proxy:
        least = locking_by_default(openbao, site, locking, "demands", proxy)
        first = least.back_up_with(without(least.printed(), "s3:GetObjectRetention")).result
        second = least.back_up().result
        assert "is kept because its lock status is unknown" in second["retention"]["failed"][0]
        assert site.run("prune", CLUSTER).code == 5
        assert [site.run(each, CLUSTER, "latest").code for each in ("pin", "unpin")] == [0, 0]
    assert proven(least) == {first["key"], second["key"]}


def test_retention_keeps_a_backup_under_legal_hold_and_deletes_the_next_one(openbao, site, locking):
    """The printed policy may read legal holds. The bucket has no default retention."""
    locking.root.make_lockable("held")
    user = locking.add_user(USER, "the-secret-key-of-lesser-rights", ["s3:GetObject"], ["no-such-bucket"])
    least = Least(site, BucketPlace(locking, "held"), openbao, user)
    least.describe()
    held = least.back_up_with(least.printed()).result["key"]
    hold = b"<LegalHold><Status>ON</Status></LegalHold>"
    digest = base64.b64encode(hashlib.md5(hold, usedforsecurity=False).digest()).decode()
    locking.root.call_api("PUT", f"/held/{held}", {"legal-hold": ""}, hold, {"content-md5": digest})
    assert site.run("verify", CLUSTER, held).code == 0
    (attestation,) = (key for key in least.place.visible() if key.startswith(f"{held}.verified-"))
    second, third = least.back_up().result, least.back_up().result
    assert third["retention"]["dropped"] == [second["key"]]
    assert proven(least) == {held, third["key"]}
    assert attestation in least.place.visible()
    backup_id = third["retention"]["failed"][0].rpartition("bao-backup pin ")[2]
    assert site.run("pin", CLUSTER, backup_id).code == 0
    assert least.back_up().result["retention"].get("failed", []) == []


def test_discard_with_the_prune_policy_is_refused_until_a_legal_hold_is_lifted(openbao, site, locking):
    """Deleting a backup under legal hold would only hide it behind a delete marker."""
    locking.root.make_lockable("bad")
    user = locking.add_user(USER, "the-secret-key-of-lesser-rights", ["s3:GetObject"], ["no-such-bucket"])
    least = Least(site, BucketPlace(locking, "bad"), openbao, user)
    least.describe()
    bad = least.back_up_with(least.printed()).result["key"]
    locking.root.call_api("PUT", f"/bad/{bad}", {}, b"overwritten", {})
    least.allow(least.printed("prune"))
    for status, code, left in (("ON", 5, {bad}), ("OFF", 0, set())):
        hold = f"<LegalHold><Status>{status}</Status></LegalHold>".encode()
        digest = base64.b64encode(hashlib.md5(hold, usedforsecurity=False).digest()).decode()
        locking.root.call_api("PUT", f"/bad/{bad}", {"legal-hold": ""}, hold, {"content-md5": digest})
        ended = site.run("discard", CLUSTER, bad, "--yes")
        assert (ended.code, "ObjectLocked" in ended.err, proven(least)) == (code, bool(code), left), ended.err


@pytest.mark.parametrize("tags", [{}, {"bao-backup-expires": "true"}], ids=["all", "tagged"])
def test_minio_accepts_the_printed_lifecycle_xml_and_keeps_its_prefixes_and_days(least: Least, tags) -> None:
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


def test_the_copy_policy_may_remove_a_pin_from_a_copy_but_not_delete_a_backup(least, tmp_path):
    """With an older policy that may not delete at all, `copy` warns and suggests `unpin`."""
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
    for arguments in (("pin", "latest"), ("copy",), ("unpin", "latest")):
        ended = site.run(arguments[0], CLUSTER, *arguments[1:])
    assert (ended.code, "is unpinned in s3://" in ended.err, "warning" in ended.err) == (0, True, False)
    (backup,) = first.rglob("*.snap")
    denied = least.user.request("DELETE", f"/{least.place.bucket}/{backup.relative_to(first)}")
    assert denied.status == 403


@pytest.mark.parametrize("retention", [None, {"maxCount": 1}], ids=["keeps all", "with retention"])
def test_a_secondary_targets_policy_allows_check_copy_scrub_and_fallback_backups(least, tmp_path, retention):
    """If the target has no retention, its policy denies deleting a backup."""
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


def test_the_remedy_for_a_denied_read_does_not_advise_permission_to_delete(least):
    """The remedy in the notification of a denied scrub points to `bao-backup policy store` instead.

    The remedy has to be general, since it is chosen by the reason alone, not by the denied request.
    """
    least.back_up_with(policy := least.printed())
    least.allow(without(policy, "s3:GetObject"))
    with Hook() as hook:
        assert least.site.run("scrub", CLUSTER, "--notify", hook.address).code == 5
    finding = json.loads(hook.accepted[0].body)["data"]["findings"][0]
    assert finding["reason"] == "StorageDenied"
    assert "bao-backup policy store" in finding["remedy"]
    assert "delete" not in finding["remedy"]
