"""Values derived from an OpenBaoCluster: login, retention, schedule, and other controllers' status fields."""

from datetime import timedelta
from typing import Any

import pytest
from tests.core.documents.samples import DELETE, document

from bao_backup.core.documents.auth import Auth
from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.documents.target import SecretName
from bao_backup.core.errors.base import InternalError
from bao_backup.core.retention.policy import ClassPolicy, RetentionPolicy
from bao_backup.core.server.auth_methods import AuthMethod

SECRET = SecretName(name="bao-token")
LOGINS: list[tuple[dict[str, Any], Auth | None]] = [
    ({}, None),
    ({"jwtAuthRole": "r"}, Auth(method=AuthMethod.JWT, role="r")),
    ({"tokenSecretRef": {"name": "bao-token"}}, Auth(method=AuthMethod.TOKEN, secret_ref=SECRET)),
    ({"tokenSecretRef": {}, "jwtAuthRole": "r"}, Auth(method=AuthMethod.JWT, role="r")),
    (
        {"auth": {"method": "kubernetes", "role": "r", "mountPath": "team/k8s"}},
        Auth(method=AuthMethod.KUBERNETES, role="r", mount_path="team/k8s"),
    ),
    (
        {"auth": {"method": "approle", "secretRef": {"name": "bao-token"}}},
        Auth(method=AuthMethod.APPROLE, secret_ref=SECRET),
    ),
    ({"auth": {"method": "token", "file": "/run/token"}}, Auth(method=AuthMethod.TOKEN, file="/run/token")),
]


@pytest.mark.parametrize(("fields", "expected"), LOGINS)
def test_the_login_is_derived_from_auth_jwt_auth_role_or_token_secret_ref(
    fields: dict[str, Any], expected: Auth | None
) -> None:
    changes = {f"spec.backup.{name}": value for name, value in fields.items()}
    assert parse_cluster(document(changes), strict=True).login == expected


def test_self_init_oidc_supplies_the_login_role_and_audience_unless_overridden() -> None:
    """`jwtAuthRole` overrides only the role. `auth` and `tokenSecretRef` replace the whole login.

    `selfInit.oidc` is the OpenBao operator's own way to set up the login.
    """
    oidc = {"spec.selfInit.oidc": {"enabled": True, "audience": "bao"}}
    own = {"auth": {"method": "jwt", "role": "r", "audience": "mine"}}
    logins = [
        parse_cluster(
            document({**oidc, **{f"spec.backup.{k}": v for k, v in more.items()}}), strict=True
        ).login
        for more in ({}, {"jwtAuthRole": "r"}, own, {"tokenSecretRef": {"name": "bao-token"}})
    ]
    assert logins == [
        Auth(method=AuthMethod.JWT, role="openbao-operator-backup", audience="bao"),
        Auth(method=AuthMethod.JWT, role="r", audience="bao"),
        Auth(method=AuthMethod.JWT, role="r", audience="mine"),
        Auth(method=AuthMethod.TOKEN, secret_ref=SECRET),
    ]


@pytest.mark.parametrize("name", ["retention", "retentionPolicy"])
def test_retention_and_its_alias_retention_policy_give_the_same_policy(name: str) -> None:
    """The policy includes separate rules for pre-upgrade backups."""
    rules = {"maxAge": "1h30m", "keepWeekly": 4, "minKeep": 2, "preUpgrade": {"maxCount": 3}}
    backup = parse_cluster(document({f"spec.backup.{name}": rules}), strict=True).spec.backup
    assert backup is not None
    assert backup.policy == RetentionPolicy(
        max_age=timedelta(minutes=90), keep_weekly=4, min_keep=2, pre_upgrade=ClassPolicy(max_count=3)
    )


def test_the_schedule_takes_its_settings_and_identity_from_the_document() -> None:
    """The identity is the cluster's namespace and name."""
    fields = {
        "schedule": "@daily",
        "timeZone": "Asia/Tokyo",
        "jitterSeconds": 60,
        "startingDeadlineSeconds": 90,
    }
    cluster = parse_cluster(document({f"spec.backup.{k}": v for k, v in fields.items()}), strict=True)
    assert (cluster.schedule.cron, cluster.schedule.time_zone) == ("0 0 * * *", "Asia/Tokyo")
    assert (cluster.schedule.jitter_seconds, cluster.schedule.identity) == (60, "default/prod")
    assert cluster.spec.backup is not None
    assert cluster.spec.backup.starting_deadline == timedelta(seconds=90)


def test_a_document_without_backup_is_valid_but_has_no_schedule_or_login() -> None:
    cluster = parse_cluster(document({"spec.backup": DELETE}), strict=True)
    assert cluster.spec.backup is None
    assert cluster.login is None
    with pytest.raises(InternalError):
        _ = cluster.schedule


@pytest.mark.parametrize(
    ("status", "phase", "upgrade", "restore", "locked"),
    [
        ({"phase": "Upgrading", "upgrade": {"step": 1}}, "Upgrading", True, False, False),
        ({"restore": {}}, "", False, True, False),
        ({"phase": 5, "operationLock": "mine"}, "", False, False, True),
        ({"operationLock": {"operation": "Backup"}}, "", False, False, True),
        ({"operationLock": None, "upgrade": None}, "", False, False, False),
        ("nonsense", "", False, False, False),
    ],
)
def test_a_malformed_status_is_accepted_and_a_malformed_lock_counts_as_held(
    status: object, phase: str, upgrade: bool, restore: bool, locked: bool
) -> None:
    """Unexpected values must not stop backups, but a possible lock or upgrade counts as a real one."""
    found = parse_cluster(document({"status": status}), strict=True).status
    assert found.phase == phase
    assert (found.upgrade is not None, found.restore is not None) == (upgrade, restore)
    assert (found.operation_lock is not None) == locked
