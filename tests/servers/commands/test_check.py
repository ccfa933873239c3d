"""`bao-backup check` as a process, with real servers: a correct configuration, and each mistake."""

import base64
import hashlib
import json
import re
import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from tests.adapters.scripted import ScriptedServer, reply
from tests.harness import build
from tests.harness.certificates import Authority
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.logins import create_token
from tests.harness.ports import free_ports
from tests.harness.storage.minio import ADMIN, Minio
from tests.harness.storage.s3 import Keys
from tests.servers.places import BucketPlace
from tests.servers.policies.site import paste
from tests.servers.program import Ended, Site

pytestmark = pytest.mark.servers

#: The S3 permissions that a check needs when no retention is configured.
WITHOUT_DELETE = ("s3:PutObject", "s3:GetObject", "s3:ListBucket")
TO_CHECK = (*WITHOUT_DELETE, "s3:DeleteObject")
USER_SECRET = "secret-of-a-user"


@dataclass
class World:
    """A real server, a real store, and a site."""

    site: Site
    openbao: RaftCluster
    place: BucketPlace

    def user(self, name: str, actions: tuple[str, ...]) -> Keys:
        """Create a store user with only these permissions on the bucket, and return its keys."""
        minio: Minio = self.place.minio
        return minio.add_user(name, USER_SECRET, actions, [self.place.bucket]).keys


def lines(ended: Ended) -> dict[str, dict[str, Any]]:
    """Return the lines of a check's report by name."""
    return {line["name"]: line for line in ended.json["lines"]}


def not_passed(ended: Ended) -> dict[str, str]:
    """Return the state of each line that did not pass, by name.

    A line is omitted if it depends on another one, or is about a fact that the store does not report.
    """
    return {
        name: line["state"]
        for name, line in lines(ended).items()
        if line["state"] != "Passed"
        and not line["words"].startswith(("requires ", "the store does not report"))
    }


@pytest.fixture
def world(site: Site, openbao: RaftCluster, in_bucket: BucketPlace) -> World:
    """A single-node cluster, a bucket and a site."""
    return World(site, openbao, in_bucket)


def check(world: World, **described: Any) -> Ended:
    """Describe the cluster and check it."""
    target = described.pop("target", None) or world.place.target(world.site)
    world.site.describe("checked", world.openbao, target, **{"schedule": "@daily", **described})
    return world.site.run("check", "checked", "--output", "json")


def test_check_of_a_correct_configuration_passes_and_leaves_no_probe_object(world: World) -> None:
    """A backup then succeeds, and the next check lists it."""
    ended = check(world, retention={"maxCount": 3})
    assert ended.code == 0, ended.out
    assert not_passed(ended) == {}
    assert ended.result["reason"] == "ConfigurationProven"
    assert world.place.visible() == []
    assert list(world.place.leftovers()) == []
    assert world.site.backup("checked").code == 0
    again = check(world, retention={"maxCount": 3})
    assert lines(again)["list"]["words"] == "1 backup found"


RULE = """<LifecycleConfiguration><Rule><ID>short</ID><Status>Enabled</Status><Filter><Prefix></Prefix>
</Filter><Expiration><Days>3</Days></Expiration></Rule></LifecycleConfiguration>"""


def test_check_notes_versioning_and_warns_of_a_too_short_lifecycle_rule(world: World) -> None:
    """The rule would delete backups that the retention keeps. Both lines include a remedy."""
    owner, bucket = world.place.minio.root, world.place.bucket
    owner.make_versioned(bucket)
    digest = base64.b64encode(hashlib.md5(RULE.encode(), usedforsecurity=False).digest()).decode()
    owner.call_api("PUT", f"/{bucket}", {"lifecycle": ""}, RULE.encode(), {"content-md5": digest})
    ended = check(world, retention={"keepDaily": 7})
    assert ended.code == 0
    versions, rule = lines(ended)["versioning"], lines(ended)["lifecycle"]
    assert (versions["state"], rule["state"]) == ("Passed", "Warning")
    assert "remain as old versions" in versions["words"]
    assert "the rule short removes objects after 3 days" in rule["words"]
    assert versions["remedy"]
    assert rule["remedy"]


@pytest.fixture(scope="module")
def locking(servers_folder: Path) -> Iterator[Minio]:
    """A separate MinIO, because locked objects cannot be removed."""
    with Minio(servers_folder / "minio-check-locks", build.binary("minio")) as server:
        yield server


def test_check_of_a_target_with_object_lock_passes_without_locking_its_probes(
    site: Site, openbao: RaftCluster, locking: Minio
) -> None:
    """Every version of the probe objects can be deleted afterwards."""
    locking.root.make_lockable("lockable")
    world = World(site, openbao, BucketPlace(locking, "lockable"))
    lock = {"mode": "COMPLIANCE", "days": 30}
    ended = check(world, target=world.place.target(site, objectLock=lock), retention={"maxCount": 3})
    assert ended.code == 0, ended.out
    assert "each backup is locked for 30 days" in lines(ended)["lock"]["words"]
    assert world.place.visible() == []
    listing = locking.root.call_api("GET", "/lockable", {"versions": ""}).body.decode()
    versions = re.findall(
        r"<Version>.*?<Key>([^<]+)</Key>.*?<VersionId>([^<]+)</VersionId>", listing, re.DOTALL
    )
    assert len(versions) >= 2
    for key, version in versions:
        locking.root.call_api("DELETE", f"/lockable/{key}", {"versionId": version})


def test_check_passes_with_the_permissions_that_the_policy_command_prints(
    world: World, tmp_path: Path
) -> None:
    keys = world.user("check-printed", ("s3:GetObject",))
    target = world.place.target(world.site, keys=keys, pathPrefix="backups")
    role = {"method": "approle", "mountPath": "checks", "secretRef": {"name": "login"}}
    world.site.describe("checked", world.openbao, target, auth=role, retention={"maxCount": 1})
    printed = world.site.run("policy", "checked", "--output", "json").json
    policy = json.dumps(printed["store"]["files"]["store-policy.json"]).encode()
    world.place.minio.root.call_api("PUT", f"{ADMIN}/add-canned-policy", {"name": "check-printed"}, policy)
    paste(world.openbao, world.site.run("policy", "checked", "server").out, tmp_path / "pasted")
    names = ("role_id", "secret_id")
    found = {name: (tmp_path / "pasted" / name).read_text().strip() for name in names}
    world.site.secret("login", **found)
    ended = world.site.run("check", "checked", "--output", "json")
    assert ended.code == 0, ended.out
    assert not_passed(ended) == {}
    assert "more permissions than a backup needs" not in lines(ended)["snapshot"]["words"]


# --- misconfigurations -------------------------------------------------------------------------


def wrong_token(world: World) -> dict[str, Any]:
    """Configure a token that was never issued."""
    name = world.site.secret("bao-token", token="hvs.CAESINobodyGaveThisTokenOut0123")
    return {"auth": {"method": "token", "secretRef": {"name": name}}}


def no_snapshot(world: World) -> dict[str, Any]:
    """Configure a token whose policy does not allow snapshots."""
    world.openbao.policy("nothing", 'path "secret/nothing" { capabilities = ["read"] }')
    token = create_token(world.openbao, ["nothing"])
    return {"auth": {"method": "token", "secretRef": {"name": world.site.secret("bao-token", token=token)}}}


def wrong_secret_id(world: World) -> dict[str, Any]:
    """Configure an AppRole login that the server refuses."""
    name = world.site.secret("approle", role_id="role-of-no-one", secret_id="not-the-secret-id")
    return {"auth": {"method": "approle", "secretRef": {"name": name}}}


def wrong_address(_world: World) -> dict[str, Any]:
    """Configure a closed port as the server's address."""
    return {"addresses": ["https://127.0.0.1:9"]}


def wrong_ca(world: World) -> dict[str, Any]:
    """Configure a CA that did not issue the server's certificate."""
    other = Authority(world.site.folder / "other-ca")
    return {"connection": {"caFile": str(other.ca_file)}}


def wrong_bucket(world: World) -> dict[str, Any]:
    """Configure a bucket that does not exist."""
    return {"target": world.place.target(world.site, bucket="no-such-bucket")}


def wrong_keys(world: World) -> dict[str, Any]:
    """Configure access keys that the store does not know."""
    return {"target": world.place.target(world.site, keys=Keys("key-of-no-user", USER_SECRET))}


def read_only(world: World) -> dict[str, Any]:
    """Configure access keys without permission to write."""
    keys = world.user("check-reads", ("s3:GetObject", "s3:ListBucket"))
    return {"target": world.place.target(world.site, keys=keys)}


def no_list(world: World) -> dict[str, Any]:
    """Configure access keys without permission to list."""
    keys = world.user("check-lists-not", ("s3:PutObject", "s3:GetObject", "s3:DeleteObject"))
    return {"target": world.place.target(world.site, keys=keys)}


def no_read(world: World) -> dict[str, Any]:
    """Configure access keys without permission to read."""
    keys = world.user("check-reads-not", ("s3:PutObject", "s3:ListBucket", "s3:DeleteObject"))
    return {"target": world.place.target(world.site, keys=keys)}


def no_delete(world: World) -> dict[str, Any]:
    """Configure a retention, and access keys without permission to delete."""
    keys = world.user("check-deletes-not", WITHOUT_DELETE)
    return {"target": world.place.target(world.site, keys=keys), "retention": {"maxCount": 3}}


def no_lock(world: World) -> dict[str, Any]:
    """Configure object lock for a bucket that does not support it."""
    lock = {"mode": "GOVERNANCE", "days": 7}
    return {"target": world.place.target(world.site, objectLock=lock)}


#: For each mistake: its set-up, the lines that fail, the exit code, and part of the first line's remedy.
WRONG: Mapping[str, tuple[Callable[[World], dict[str, Any]], set[str], int, str]] = {
    "token": (wrong_token, {"snapshot"}, 2, "replace the token, which may be expired"),
    "policy": (no_snapshot, {"snapshot"}, 4, 'path "sys/storage/raft/snapshot"'),
    "secret id": (wrong_secret_id, {"login"}, 2, ""),
    "address": (wrong_address, {"leader"}, 3, "the addresses are correct"),
    "CA": (wrong_ca, {"leader"}, 3, "caFile"),
    "bucket": (wrong_bucket, {"write"}, 5, "create it"),
    "keys": (wrong_keys, {"write"}, 5, ""),
    "write": (read_only, {"write"}, 5, "s3:PutObject"),
    "list": (no_list, {"list"}, 5, "s3:ListBucket"),
    "read": (no_read, {"describe", "read", "list"}, 5, "s3:GetObject"),
    "delete": (no_delete, {"delete"}, 5, "s3:DeleteObject"),
    "lock": (no_lock, {"lock"}, 5, "remove objectLock from"),
}


@pytest.mark.parametrize("what", WRONG)
def test_a_misconfiguration_fails_only_the_affected_checks_and_check_gives_a_remedy(
    world: World, what: str
) -> None:
    """Twelve mistakes in the login, address, CA, bucket, store keys, permissions or lock are tried.

    `WRONG` gives the failing lines of the report and the exit code for each.
    """
    make, failing, code, remedy = WRONG[what]
    ended = check(world, **make(world))
    found = lines(ended)
    assert {name for name, line in found.items() if line["state"] == "Failed"} == failing
    assert ended.code == ended.result["exitCode"] == code
    first = next(line for line in found.values() if line["state"] == "Failed")
    assert remedy in first["remedy"]
    assert first["remedy"]
    assert first["reason"] == ended.result["reason"]
    assert first["words"] in ended.result["message"]


def test_check_reports_a_wrong_ca_and_a_missing_bucket_in_one_run(world: World) -> None:
    ended = check(world, **wrong_ca(world), **wrong_bucket(world))
    assert {name for name, line in lines(ended).items() if line["state"] == "Failed"} == {"leader", "write"}
    assert ended.code == 3


def test_check_with_minimal_store_permissions_exits_0_with_not_permitted_lines(world: World) -> None:
    """The keys cannot read bucket settings or delete. Without a retention, neither is needed."""
    keys = world.user("check-least", WITHOUT_DELETE)
    ended = check(world, target=world.place.target(world.site, keys=keys))
    assert ended.code == 0, ended.out
    expected = dict.fromkeys(("versioning", "lock", "lifecycle", "uploads", "encryption"), "NotPermitted")
    assert not_passed(ended) == {"delete": "NotPermitted"} | expected


def test_a_server_clock_five_minutes_ahead_fails_check_with_server_clock_skewed(world: World) -> None:
    """A stub plays the server."""
    health = {"sealed": False, "standby": False, "version": "1.21.0", "cluster_id": "x"}
    body = json.dumps({**health, "server_time_utc": int(time.time()) + 300}).encode()
    denied = reply(403, b'{"errors":["permission denied"]}')
    scripts = {"/v1/sys/health": reply(200, body), "/v1/sys/capabilities-self": denied}
    with ScriptedServer({**scripts, "/v1/auth/token/lookup-self": reply(200, b'{"data":{}}')}) as server:
        ended = check(world, addresses=[server.url])
    assert not_passed(ended) == {"serverClock": "Failed", "snapshot": "Failed"}
    assert "ahead of this machine's" in lines(ended)["serverClock"]["words"]
    assert (ended.code, ended.result["reason"]) == (2, "ServerClockSkewed")


def test_check_warns_of_dead_addresses_and_exits_3_if_only_a_standby_is_left(
    site: Site, openbao_cluster: RaftCluster, in_folder
) -> None:
    """The cluster is healthy, but two of the document's three addresses are dead, as if nodes were replaced.

    The remedy gives the leader's address before any mention of `peers.json`.
    """
    gone = [f"https://127.0.0.1:{port}" for port in free_ports(2)]
    leader, standby = openbao_cluster.leader().url, openbao_cluster.standbys()[0].url
    site.describe("checked", openbao_cluster, in_folder.target(site), addresses=[leader, *gone])
    ended = site.run("check", "checked", "--output", "json")
    assert (ended.code, lines(ended)["nodes"]["state"]) == (0, "Warning")
    site.describe("checked", openbao_cluster, in_folder.target(site), addresses=[standby, *gone])
    ended = site.run("check", "checked", "--output", "json")
    assert ended.code == 3
    assert leader in lines(ended)["leader"]["remedy"].partition("peers.json")[0]
