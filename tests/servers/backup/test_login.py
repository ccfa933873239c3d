"""Each login method end to end: a valid login backs up and revokes its token, and a wrong one exits 2."""

from collections.abc import Callable
from typing import Any

import pytest
from tests.harness.certificates import Authority
from tests.harness.openbao import logins
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.proxies.calls import Call, CallFault, CallFaultKind
from tests.harness.proxies.http_proxy import FaultyProxy
from tests.servers.places import BucketPlace, assert_backup, assert_failed, assert_untouched
from tests.servers.program import Site

pytestmark = pytest.mark.servers

PASSWORD = "correct-horse-battery"

Login = Callable[[RaftCluster, Site, list[str]], dict[str, Any]]


def jwt(cluster: RaftCluster, site: Site, policies: list[str], mount: str = "jwt-operator") -> dict[str, Any]:
    """Set up a login with a trusted issuer's JWT, read from a file as Kubernetes projects it."""
    issuer = logins.TokenIssuer()
    logins.enable_jwt(cluster, policies, issuer, mount=mount)
    site.secret("projected", jwt=issuer.issue())
    method = "kubernetes" if mount == "kubernetes" else "jwt"
    return {"method": method, "role": "backup", "file": str(site.secrets / "projected" / "jwt")}


def kubernetes(cluster: RaftCluster, site: Site, policies: list[str]) -> dict[str, Any]:
    """Set up a JWT login with the `kubernetes` method and mount."""
    return jwt(cluster, site, policies, mount="kubernetes")


def approle(cluster: RaftCluster, site: Site, policies: list[str]) -> dict[str, Any]:
    """Set up an AppRole login with a role id and a secret id."""
    role = logins.enable_approle(cluster, policies)
    site.secret("approle", role_id=role.role_id, secret_id=role.secret_id)
    return {"method": "approle", "secretRef": {"name": "approle"}}


def userpass(cluster: RaftCluster, site: Site, policies: list[str]) -> dict[str, Any]:
    """Set up a login with a user name and password."""
    logins.enable_userpass(cluster, policies, name="backup-user", password=PASSWORD)
    site.secret("userpass", username="backup-user", password=PASSWORD)
    return {"method": "userpass", "secretRef": {"name": "userpass"}}


def at_another_mount(cluster: RaftCluster, site: Site, policies: list[str]) -> dict[str, Any]:
    """Set up an AppRole login at a custom mount path."""
    role = logins.enable_approle(cluster, policies, mount="machines/backup")
    site.secret("approle", role_id=role.role_id, secret_id=role.secret_id)
    return {"method": "approle", "mountPath": "machines/backup", "secretRef": {"name": "approle"}}


EACH = [jwt, kubernetes, approle, userpass, at_another_mount]


def accessors(cluster: RaftCluster) -> set[str]:
    """Return the accessors of the server's tokens."""
    return set(cluster.call_api("LIST", "auth/token/accessors")["data"]["keys"])


@pytest.mark.parametrize("login", EACH, ids=lambda login: str(login.__name__))
def test_a_jwt_kubernetes_approle_or_userpass_login_backs_up_and_revokes_its_token(
    full_openbao: RaftCluster, site: Site, in_bucket: BucketPlace, login: Login
) -> None:
    auth = login(full_openbao, site, [logins.allow_snapshots(full_openbao)])
    site.describe("login", full_openbao, in_bucket.target(site), auth=auth)
    before = accessors(full_openbao)
    ended = site.begin_job(site.job("login")).wait()
    assert_backup(in_bucket, ended)
    assert ended.result["warnings"] == []
    assert accessors(full_openbao) == before


@pytest.mark.parametrize("login", EACH, ids=lambda login: str(login.__name__))
def test_a_login_without_the_snapshot_policy_exits_4_and_prints_the_policy(
    full_openbao: RaftCluster, site: Site, in_bucket: BucketPlace, login: Login
) -> None:
    """The backup is not retried, and the token from its login is still revoked."""
    auth = login(full_openbao, site, ["default"])
    site.describe("login", full_openbao, in_bucket.target(site), auth=auth)
    before = accessors(full_openbao)
    ended = site.begin_job(site.job("login")).wait()
    message = assert_failed(ended, 4, "SnapshotDenied")
    assert 'path "sys/storage/raft/snapshot" { capabilities = ["read"] }' in message
    assert ended.result["tries"] == 1
    assert accessors(full_openbao) == before
    assert_untouched(in_bucket)


def test_a_configured_token_is_not_revoked_after_the_backup(
    full_openbao: RaftCluster, site: Site, in_bucket: BucketPlace
) -> None:
    site.describe("token", full_openbao, in_bucket.target(site), auth=site.token(full_openbao))
    before = accessors(full_openbao)
    assert_backup(in_bucket, site.begin_job(site.job("token")).wait())
    assert accessors(full_openbao) == before
    token = (site.secrets / "bao-token" / "token").read_text(encoding="utf-8").strip()
    assert full_openbao.call_api("GET", "auth/token/lookup-self", token=token)["data"]["ttl"] > 0


def test_backup_with_a_token_that_lacks_the_snapshot_policy_exits_4_naming_the_path(
    full_openbao: RaftCluster, site: Site, in_bucket: BucketPlace
) -> None:
    site.describe("token", full_openbao, in_bucket.target(site), auth=site.token(full_openbao, ["default"]))
    ended = site.begin_job(site.job("token")).wait()
    assert "sys/storage/raft/snapshot" in assert_failed(ended, 4, "SnapshotDenied")
    assert_untouched(in_bucket)


def wrong_jwt(cluster: RaftCluster, site: Site) -> dict[str, Any]:
    """Return a login with a JWT from an issuer that the cluster does not trust."""
    auth = jwt(cluster, site, [])
    site.secret("projected", jwt=logins.TokenIssuer().issue())
    return auth


def expired_jwt(cluster: RaftCluster, site: Site) -> dict[str, Any]:
    """Return a login with an expired JWT."""
    issuer = logins.TokenIssuer()
    logins.enable_jwt(cluster, [], issuer)
    site.secret("projected", jwt=issuer.issue(seconds=-300))
    return {"method": "jwt", "role": "backup", "file": str(site.secrets / "projected" / "jwt")}


def unknown_role(cluster: RaftCluster, site: Site) -> dict[str, Any]:
    """Return a login with a valid JWT for a role that does not exist."""
    return jwt(cluster, site, []) | {"role": "nobody"}


def wrong_secret_id(cluster: RaftCluster, site: Site) -> dict[str, Any]:
    """Return an AppRole login with a secret id that was never issued."""
    auth = approle(cluster, site, [])
    site.secret("approle", secret_id="00000000-1111-2222-3333-444444444444")
    return auth


def wrong_password(cluster: RaftCluster, site: Site) -> dict[str, Any]:
    """Return a userpass login with the wrong password."""
    auth = userpass(cluster, site, [])
    site.secret("userpass", password="wrong-horse-battery")
    return auth


def no_such_mount(cluster: RaftCluster, site: Site) -> dict[str, Any]:
    """Return a login at a path where no auth method is mounted."""
    return userpass(cluster, site, []) | {"mountPath": "nowhere"}


def empty_token(cluster: RaftCluster, site: Site) -> dict[str, Any]:
    """Return a token login whose token file is empty."""
    auth = site.token(cluster)
    (site.secrets / "bao-token" / "token").write_text("\n", encoding="utf-8")
    return auth


def missing_secret(_cluster: RaftCluster, _site: Site) -> dict[str, Any]:
    """Return a login that refers to a Secret that does not exist."""
    return {"method": "approle", "secretRef": {"name": "not-there"}}


WRONG = [
    wrong_jwt,
    expired_jwt,
    unknown_role,
    wrong_secret_id,
    wrong_password,
    no_such_mount,
    empty_token,
    missing_secret,
]


@pytest.mark.parametrize("wrong", WRONG, ids=lambda wrong: str(wrong.__name__))
def test_a_login_with_wrong_credentials_role_or_mount_exits_2_and_stores_nothing(
    full_openbao: RaftCluster,
    site: Site,
    in_bucket: BucketPlace,
    wrong: Callable[[RaftCluster, Site], dict[str, Any]],
) -> None:
    """The backup fails with LoginFailed, as it does for an empty token file or a missing Secret."""
    site.describe("wrong", full_openbao, in_bucket.target(site), auth=wrong(full_openbao, site))
    ended = site.begin_job(site.job("wrong")).wait(20)
    assert_failed(ended, 2, "LoginFailed")
    assert_untouched(in_bucket)


def test_backup_with_an_unknown_configured_token_exits_2_with_token_unknown(
    full_openbao: RaftCluster, site: Site, in_bucket: BucketPlace
) -> None:
    """The token must not be mistaken for a valid one that lacks the policy."""
    auth = site.token(full_openbao)
    site.secret("bao-token", token="hvs.AAAAAAAAAAAAAAAAAAAAAAAAAAAA")
    site.describe("wrong", full_openbao, in_bucket.target(site), auth=auth)
    assert_failed(site.begin_job(site.job("wrong")).wait(), 2, "TokenUnknown")
    assert_untouched(in_bucket)


def test_a_failed_token_revocation_warns_but_the_backup_succeeds(
    full_openbao: RaftCluster, authority: Authority, site: Site, in_bucket: BucketPlace
) -> None:
    auth = userpass(full_openbao, site, [logins.allow_snapshots(full_openbao)])
    with FaultyProxy(full_openbao.addresses[0], authority) as proxy:
        proxy.set(CallFault(CallFaultKind.ANSWER, Call.REVOKE, status=500, code="no", times=None))
        site.describe("warned", full_openbao, in_bucket.target(site), addresses=[proxy.url], auth=auth)
        ended = site.begin_job(site.job("warned")).wait()
    assert_backup(in_bucket, ended)
    assert ["not revoked" in warning for warning in ended.result["warnings"]] == [True]


def test_three_cut_off_streams_share_one_login_whose_token_is_revoked(
    full_openbao: RaftCluster, authority: Authority, site: Site, in_bucket: BucketPlace
) -> None:
    """A backup's snapshot stream is cut off on all three attempts, so it exits 4."""
    auth = userpass(full_openbao, site, [logins.allow_snapshots(full_openbao)])
    before = accessors(full_openbao)
    with FaultyProxy(full_openbao.addresses[0], authority) as proxy:
        proxy.set(CallFault(CallFaultKind.CLOSE, Call.SNAPSHOT, times=None))
        site.describe("broken", full_openbao, in_bucket.target(site), addresses=[proxy.url], auth=auth)
        assert_failed(site.begin_job(site.job("broken")).wait(), 4, "SnapshotCutOff")
        assert proxy.count(Call.LOGIN) == 1
        assert proxy.count(Call.SNAPSHOT) == 3
    assert accessors(full_openbao) == before
