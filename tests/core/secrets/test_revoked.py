"""Which logins count as revoked between two backups, and which of them need a review."""

import pytest
from msgspec.structs import replace

from bao_backup.core.barrier.mounts import Mount
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.secrets.gaps import Gaps
from bao_backup.core.secrets.revoked import BackupLogins, Login, find_revoked

TOKENS = Mount(path="auth/token/", type="token", folder=b"auth/1/")
APPROLE = Mount(path="auth/approle/", type="approle", folder=b"auth/2/")
LOGINS = [
    Login("", "parent", "web", APPROLE),
    Login("", "child", "token", TOKENS, parent=b"parent"),
    Login("", "grandchild", "token", TOKENS, parent=b"child"),
    Login("", "secret-id", "web", APPROLE, role="hmac"),
    Login("", "admin", "root", TOKENS),
    Login("team/", "tenant", "token", None, parent=b"admin"),
]
FAMILY = "parent child grandchild"
OLD, NEW = {"time": 100, "raft_index": 10}, {"time": 200, "raft_index": 20}


def backup(without="", approle=APPROLE, gaps=(), **changes):
    """Return a backup with all logins except those named in `without`."""
    fields = {
        "namespaces": {"": b"", "team/": b"namespaces/1/"},
        "mounts": {mount.folder: mount for mount in (TOKENS, approle) if mount},
        "cluster_id": "production",
        "roles": {"hmac": "web"},
        "logins": {each.accessor.encode(): each for each in LOGINS if each.accessor not in without.split()},
    }
    found = BackupLogins(gaps=Gaps(), **fields | changes)
    vars(found.gaps).update(gaps)
    return found


def rows(names, cause=None):
    """Return the expected rows: each accessor, mapped to a word from its cause."""
    return dict.fromkeys(names.split(), cause)


#: The logins that NEW lacks, the other changes to OLD and to NEW, and the expected rows.
CASES = {
    "no change": ("", {}, {}, {}),
    "created later": ("", {"without": "tenant"}, {}, {}),
    "revoked": (f"{FAMILY} secret-id tenant", {}, {}, rows(f"{FAMILY} secret-id tenant")),
    "revocation queued": ("", {}, {"expiries": {b"tenant": 199}}, rows("tenant")),
    "expired": ("secret-id", {"expiries": {b"secret-id": 199}}, {}, {}),
    "expired with an ancestor": (FAMILY, {"expiries": {b"parent": 199}}, {}, {}),
    "expires after NEW": ("tenant", {"expiries": {b"tenant": 201}}, {}, rows("tenant")),
    "NEW has no time": ("tenant", {"expiries": {b"tenant": 1}}, {"time": None}, rows("tenant")),
    "child lives on": ("parent grandchild", {}, {}, {"parent": "descendant", "grandchild": None}),
    "grandchild lives on": ("parent child", {}, {}, rows("parent child", "descendant")),
    "namespace deleted": ("tenant", {}, {"namespaces": {"": b""}}, rows("tenant", "team/")),
    "namespace recreated": ("tenant", {}, {"namespaces": {"team/": b"other/"}}, rows("tenant", "team/")),
    "namespace sealed": ("tenant admin", {}, {"gaps": {"closed": {"team/"}}}, rows("admin", "descendant")),
    "mount disabled": (f"{FAMILY} secret-id", {}, {"approle": None}, rows(f"{FAMILY} secret-id", "disabled")),
    "mount tainted": (FAMILY, {}, {"approle": replace(APPROLE, tainted=True)}, rows(FAMILY, "disabled")),
    "mount recreated": (FAMILY, {}, {"approle": replace(APPROLE, folder=b"3/")}, rows(FAMILY, "disabled")),
    "mount moved": (
        f"{FAMILY} secret-id",
        {},
        {"approle": replace(APPROLE, path="auth/apps/")},
        rows(FAMILY, "moved") | rows("secret-id"),
    ),
    "role deleted": (f"{FAMILY} secret-id", {}, {"roles": {}}, rows(FAMILY) | rows("secret-id", "role")),
    "role recreated": ("secret-id", {}, {"roles": {"other": "web"}}, rows("secret-id", "role")),
    "undo": ("tenant secret-id", {"is_safety_backup": True}, {}, rows("tenant secret-id", "safety")),
    "roll-back": ("tenant", {}, {"is_safety_backup": True}, rows("tenant")),
    "gap in OLD": ("tenant", {"gaps": {"wrapped": 1}}, {}, rows("tenant", "cannot be read")),
    "gap in NEW": ("tenant", {}, {"gaps": {"unknown": 1}}, rows("tenant", "cannot be read")),
    "same second": ("tenant", {}, {"time": 100}, rows("tenant")),
    "index fell": ("tenant", {}, {"raft_index": 1}, rows("tenant")),
}


@pytest.mark.parametrize(("gone", "old", "new", "expected"), CASES.values(), ids=CASES)
def test_a_login_missing_from_the_newer_backup_is_listed_to_revoke_or_to_review(gone, old, new, expected):
    """Tokens and secret IDs in two backups are compared. An expired one is not listed.

    A row needs a review if something else may explain the absence. Such a row names the cause, for example a
    disabled mount or a deleted namespace.
    """
    found = find_revoked(backup(**OLD | old), backup(gone, **NEW | new))
    assert sorted(row.accessor for row in found) == sorted(expected)
    for row in found:
        if cause := expected[row.accessor]:
            assert (row.action, cause in row.cause) == ("review", True)
        else:
            assert (row.action, row.cause) == ("revoke", None)


@pytest.mark.parametrize(
    "new",
    [
        OLD,
        {"time": 99},
        {"time": 100, "raft_index": 9},
        {"time": None, "raft_index": 10},
        {"cluster_id": "b"},
    ],
    ids=str,
)
def test_comparing_with_a_backup_that_is_not_newer_or_of_another_cluster_is_refused(new):
    """In a search for revoked logins, such a backup would lack valid ones, which would then look revoked."""
    with pytest.raises(ConfigurationError):
        find_revoked(backup(**OLD), backup(**NEW | new))
