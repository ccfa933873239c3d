"""Backups and checks report when the credentials for a real server expire."""

import json
import time
from datetime import UTC, datetime, timedelta
from uuid import uuid4

import msgspec
import pytest
from tests.harness.certificates import Authority
from tests.harness.fixtures import every_server
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.logins import allow_snapshots, enable_approle

from bao_backup.adapters.keys.ed25519 import generate_key
from bao_backup.core.schedule.credential_expiry import Expiry, is_warning_due, merge_expiries

pytestmark = pytest.mark.servers

HOUR = 3600


def hours_left(ended):
    """Return the rounded hours until each credential in the run's result expires."""
    now = datetime.now(UTC)
    return {
        each["subject"]: round((datetime.fromisoformat(each["time"]) - now).total_seconds() / HOUR)
        for each in ended.result["expiries"]
    }


def warned(ended):
    """Assert that a check passed, and return the name and text of each of its warnings."""
    assert ended.code == 0, ended.out
    return [(line["name"], line["words"]) for line in ended.json["lines"] if line["state"] == "Warning"]


def by_token(site, cluster, in_bucket, schedule="@daily", path="auth/token/create", **properties):
    """Describe a cluster that logs in with a new token of these properties, and return the token."""
    created = cluster.call_api("PUT", path, {"policies": [allow_snapshots(cluster)], **properties})
    secret = site.secret("short", token=created["auth"]["client_token"])
    auth = {"method": "token", "secretRef": {"name": secret}}
    site.describe("prod", cluster, in_bucket.target(site), auth=auth, schedule=schedule)
    return created["auth"]["client_token"]


@pytest.mark.parametrize(
    ("properties", "hours", "warns"),
    [
        ({"ttl": "2h"}, 2, True),
        ({"period": "72h"}, 72, False),
        ({"period": "72h", "explicit_max_ttl": "100h"}, 100, True),
    ],
    ids=["short", "periodic", "periodic with a limit"],
)
def test_backup_and_check_warn_of_a_tokens_expiry_unless_it_renews_indefinitely(
    site, openbao, in_bucket, properties, hours, warns
):
    """A two-hour token causes the warning, and so does a periodic token with `explicit_max_ttl`.

    A token with only a 72-hour period does not, since the daily backup renews it in time.
    """
    by_token(site, openbao, in_bucket, **properties)
    ended = site.backup("prod")
    assert hours_left(ended)["Token"] == hours
    assert ("warning: the token expires at" in ended.err) is warns
    lines = warned(site.run("check", "prod", "--output", "json"))
    assert [name for name, _ in lines] == (["login"] if warns else [])


@every_server
@pytest.mark.parametrize(
    ("role", "periodic"),
    [
        ({"token_period": "72h"}, True),
        ({}, False),
        ({"token_period": "99h", "token_explicit_max_ttl": "72h"}, False),
    ],
    ids=["periodic", "fixed", "periodic at its limit"],
)
def test_a_token_from_a_role_is_extended_only_if_periodic_and_below_its_limit(
    site, openbao, in_bucket, role, periodic
):
    """Otherwise the backup warns of its expiry. A token lookup does not show the role's period."""
    name = uuid4().hex
    openbao.call_api("POST", f"auth/token/roles/{name}", {"orphan": True, **role})
    token = by_token(site, openbao, in_bucket, path=f"auth/token/create/{name}", ttl="72h")

    def end():
        return datetime.fromisoformat(look_up(openbao, token)["expire_time"])

    first = end()
    time.sleep(1)  # the server counts whole seconds
    for _ in range(2):
        assert ("warning: the token expires at" in site.backup("prod").err) is not periodic
    assert (end() > first + timedelta(seconds=1)) is periodic
    assert end() > first - timedelta(seconds=10)


def look_up(cluster, token):
    """Return the server's lookup data for a token."""
    return cluster.call_api("POST", "auth/token/lookup", {"token": token})["data"]


def test_a_backup_does_not_shorten_a_long_token_after_max_lease_ttl_is_lowered(site, openbao, in_bucket):
    """A renewal would cut the token's TTL to the new limit."""
    name = uuid4().hex
    openbao.call_api("POST", f"auth/token/roles/{name}", {"orphan": True})
    openbao.call_api("POST", "sys/auth/token/tune", {"max_lease_ttl": "8760h"})
    try:
        token = by_token(site, openbao, in_bucket, path=f"auth/token/create/{name}", ttl="8000h")
    finally:
        openbao.call_api("POST", "sys/auth/token/tune", {"max_lease_ttl": "system"})
    site.backup("prod")
    assert look_up(openbao, token)["ttl"] > 7999 * HOUR


def test_a_backup_spends_only_two_uses_of_a_limited_use_token(site, openbao, in_bucket):
    """The snapshot takes one use and the lookup another. None is spent on finding the token's period."""
    name = uuid4().hex
    openbao.call_api("POST", f"auth/token/roles/{name}", {"token_num_uses": 10})
    token = by_token(site, openbao, in_bucket, path=f"auth/token/create/{name}", ttl="72h")
    site.backup("prod")
    assert look_up(openbao, token)["num_uses"] == 8


def test_a_backup_still_renews_a_token_after_its_roles_period_was_lowered(site, openbao, in_bucket):
    """The first renewal shortens the token's TTL, so the token depends on later renewals."""
    name = uuid4().hex
    openbao.call_api("POST", f"auth/token/roles/{name}", {"token_period": "720h"})
    token = by_token(site, openbao, in_bucket, path=f"auth/token/create/{name}")
    openbao.call_api("POST", f"auth/token/roles/{name}", {"token_period": "72h"})
    ends = []
    for _ in range(2):
        site.backup("prod")
        ends.append(datetime.fromisoformat(look_up(openbao, token)["expire_time"]))
    assert ends[0] < ends[1]


def test_an_expiry_warning_is_due_for_the_explicit_max_ttl_of_a_replacement_token(site, openbao, in_bucket):
    """An expired token was replaced by a periodic token with an `explicit_max_ttl`.

    The warning is due after the expiries of both tokens are merged, although an earlier backup has already
    renewed the new one, as when a user runs a backup before the manager does.
    """
    name = uuid4().hex
    user = {
        "token_policies": allow_snapshots(openbao),
        "token_period": "72h",
        "token_explicit_max_ttl": "200h",
    }
    openbao.call_api("POST", f"sys/auth/{name}", {"type": "userpass"})
    openbao.call_api("POST", f"auth/{name}/users/me", {"password": name, **user})
    by_token(site, openbao, in_bucket, path=f"auth/{name}/login/me", password=name)
    site.backup("prod")
    reported = msgspec.convert(site.backup("prod").result["expiries"], list[Expiry])
    now = datetime.now(UTC)
    previous = Expiry(subject="Token", time=now, created=now - timedelta(hours=200))
    tokens = [each for each in merge_expiries([previous], reported, now) if each.subject == "Token"]
    assert [is_warning_due(each, None, now) for each in tokens] == [False, True]


@every_server
def test_backup_and_check_warn_if_a_tokens_capped_period_ends_before_the_next_backup(
    site, openbao, in_bucket
):
    """The server's `max_lease_ttl` caps the period at one hour.

    The backup reports that granted TTL, not the token's own period or `explicit_max_ttl`.
    """
    openbao.call_api("POST", "sys/auth/token/tune", {"default_lease_ttl": "1h", "max_lease_ttl": "1h"})
    try:
        by_token(site, openbao, in_bucket, schedule="0 0 29 2 *", period="768h", explicit_max_ttl="99999h")
        ended = site.backup("prod")
        checked = site.run("check", "prod", "--output", "json")
    finally:
        openbao.call_api(
            "POST", "sys/auth/token/tune", {"default_lease_ttl": "system", "max_lease_ttl": "system"}
        )
    granted = ended.result["expiries"][0]
    lifetime = datetime.fromisoformat(granted["time"]) - datetime.fromisoformat(granted["renewed"])
    assert (granted["subject"], lifetime) == ("Token", timedelta(hours=1))
    assert "warning: the token expires at" in ended.err
    assert [name for name, _ in warned(checked)] == ["login"]


@every_server
@pytest.mark.parametrize("cause", ["permission denied", "not renewable"])
def test_a_refused_token_renewal_warns_with_its_cause_and_the_backup_succeeds(
    site, openbao, in_bucket, cause
):
    """Only "permission denied" is blamed on the policy. The backup still reports the token's expiry."""
    denied = cause == "permission denied"
    rule = 'path "auth/token/renew-self" { capabilities = ["deny"] }'
    openbao.call_api("PUT", "sys/policies/acl/no-renewal", {"policy": rule})
    properties = {"policies": [allow_snapshots(openbao), "no-renewal"]} if denied else {"renewable": False}
    by_token(site, openbao, in_bucket, period="72h", **properties)
    ended = site.backup("prod")
    assert (ended.code, hours_left(ended)["Token"]) == (0, 72)
    checked = site.run("check", "prod", "--output", "json")
    assert [name for name, _ in warned(checked)] == ["login", "expiry"]
    for warning, *_ in (ended.result["warnings"], checked.result["warnings"]):
        assert cause in warning
        assert ("auth/token/renew-self" in warning) is denied
        assert "revoke" not in warning


def test_without_the_lookup_self_permission_a_backup_succeeds_with_a_warning(site, openbao, in_bucket):
    """The token's expiry is then unknown. Earlier releases printed a policy without this permission."""
    by_token(site, openbao, in_bucket, ttl="2h", no_default_policy=True)
    ended = site.backup("prod")
    assert ended.code == 0
    assert "Token" not in hours_left(ended)
    assert "auth/token/lookup-self" in json.dumps(ended.result["warnings"])
    assert [name for name, _ in warned(site.run("check", "prod", "--output", "json"))] == ["login"]


def test_backup_and_check_report_the_expiry_of_certificates_and_the_signing_key(
    site, in_bucket, server_binary, tmp_path
):
    """The AppRole token is not reported, since each run gets a new one, nor is an unused CA in the bundle."""
    authority, unused = Authority(tmp_path / "ca", days=2), Authority(tmp_path / "old", "old", days=1)
    bundle, client = tmp_path / "bundle.crt", authority.issue("client", days=3)
    bundle.write_text(unused.ca_file.read_text() + authority.ca_file.read_text())
    key, trusted_until = generate_key(), datetime.now(UTC) + timedelta(days=4)
    with RaftCluster(tmp_path / "bao", server_binary, authority=authority) as cluster:
        role = enable_approle(cluster, [allow_snapshots(cluster)])
        secret = site.secret("approle", role_id=role.role_id, secret_id=role.secret_id)
        files = {"caFile": bundle, "clientCertFile": client.certificate, "clientKeyFile": client.key}
        site.describe(
            "prod",
            cluster,
            in_bucket.target(site),
            auth={"method": "approle", "secretRef": {"name": secret}},
            connection={name: str(file) for name, file in files.items()},
            schedule="@daily",
            signing={"secretRef": {"name": site.secret("signing", **{"signing.key": key.private.decode()})}},
            trustedKeys=[
                {"publicKey": key.public.decode().splitlines()[1], "notAfter": trusted_until.isoformat()}
            ],
        )
        expected = {"CA": 48, "ClientCertificate": 72, "SigningKey": 96, "ServerCertificate": 3650 * 24}
        assert hours_left(site.backup("prod")) == expected
        checked = site.run("check", "prod", "--output", "json")
    assert hours_left(checked) == expected
    assert [words.partition(" expires")[0] for _, words in warned(checked)] == [
        "the CA of the server's certificate",
        "the client certificate",
        "the signing key's trustedKeys entry",
    ]
