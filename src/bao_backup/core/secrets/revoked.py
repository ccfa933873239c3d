"""Decides which logins were revoked between two backups, and which of them are safe to revoke again.

A login is a token or an AppRole secret ID. Restoring the older backup makes the revoked ones valid again.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from typing import Literal, NamedTuple

from bao_backup.core.barrier.mounts import Mount
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import display_id
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.formatting import format_time
from bao_backup.core.secrets.gaps import Gaps
from bao_backup.core.values import Value

_DOING = "list the revoked logins"
_PAIR_HINT = (
    "pass the backup that you restored as OLD, and the last backup from before the restore as NEW, normally "
    "the safety backup"
)


class Login(NamedTuple):
    """A token or a secret ID, without its value."""

    namespace: str
    accessor: str
    #: A token's display name, role and policies, or the name of a secret ID's role.
    owner: str
    #: The auth method that issued it. A wrapping token may have none.
    mount: Mount | None
    #: The key of a token's parent in `BackupLogins.logins`.
    parent: bytes | None = None
    #: The key of a secret ID's role in `BackupLogins.roles`. None for a token.
    role: str | None = None


@dataclass(kw_only=True)
class BackupLogins:
    """The logins of one backup, and the facts that the comparison needs."""

    #: Path of a namespace -> its storage folder, which contains its UUID.
    namespaces: dict[str, bytes]
    #: The auth methods by their storage folders, which contain their UUIDs.
    mounts: dict[bytes, Mount]
    gaps: Gaps
    #: As `list` shows it.
    backup_id: str | None = None
    is_safety_backup: bool = False
    #: The Raft addresses of the servers that it was taken from.
    servers: tuple[str, ...] = ()
    #: None if its record cannot be read.
    cluster_id: str | None = None
    #: When the server took the snapshot, in seconds since 1970. A resealed copy has no time.
    time: int | None = None
    raft_index: int = 0
    #: By a key that is the same in every backup.
    logins: dict[bytes, Login] = field(default_factory=dict)
    #: Key of a login -> when it expires, in seconds since 1970.
    expiries: dict[bytes, float] = field(default_factory=dict)
    #: The names of the AppRole roles, by their HMACs. A recreated role has another HMAC.
    roles: dict[str, str] = field(default_factory=dict)

    @property
    def has_unreadable_records(self) -> bool:
        """Whether a record outside the sealed namespaces could not be read."""
        return any((self.gaps.damaged, self.gaps.unknown, self.gaps.wrapped))

    @property
    def is_complete(self) -> bool:
        """Whether all of its logins are known."""
        return not self.has_unreadable_records and not self.gaps.closed

    def expired_at(self, time: int | None) -> set[bytes]:
        """Return the keys of the logins that had expired at a time. Empty if the time is unknown."""
        if time is None:
            return set()
        return {key for key, expiry in self.expiries.items() if expiry < time}

    def lineage(self, key: bytes | None) -> dict[bytes, Login]:
        """Return a login and its ancestors by their keys, nearest first."""
        found: dict[bytes, Login] = {}
        while key in self.logins and key not in found:
            found[key] = self.logins[key]
            key = found[key].parent
        return found


class RevokedLogin(Value, frozen=True, kw_only=True, order=True):
    """A login that the newer backup lacks. Writing `field=accessor` to `path` revokes it."""

    action: Literal["review", "revoke"]
    #: Begins with the namespace.
    path: str
    field: str
    accessor: str
    owner: str
    #: Why revoking it could do harm. None if the action is "revoke".
    cause: str | None


def find_revoked(old: BackupLogins, new: BackupLogins) -> list[RevokedLogin]:
    """Return the logins that `old` has and `new` lacks, those for review first.

    Raises ConfigurationError unless `new` is a newer backup of the same cluster.
    """
    _validate_pair(old, new)
    # Not today's time: somebody may have renewed a revived token since the restore.
    expired = old.expired_at(new.time)
    # The server queues a revocation by expiring the token's lease, and deletes the token later.
    valid = new.logins.keys() - new.expired_at(new.time)
    sealed = tuple(new.gaps.closed)
    gone = {key for key in old.logins.keys() - valid if not old.logins[key].namespace.startswith(sealed)}
    with_survivors = {ancestor for key in old.logins.keys() - gone for ancestor in old.lineage(key)}
    rows = []
    for key in gone:
        lineage = old.lineage(key)
        if not expired.isdisjoint(lineage):  # a token also expires with any of its ancestors
            continue
        cause = _review_cause(lineage.values(), old, new, has_survivor=key in with_survivors)
        rows.append(_build_row(old.logins[key], cause))
    return sorted(rows)


def backups_between(
    backups: Sequence[StoredBackup], old: BackupLogins, new: BackupLogins
) -> list[StoredBackup]:
    """Return the backups that were taken between `old` and `new`, oldest first.

    `backups` are newest first. The result is empty if the time of `old` or `new` is unknown.
    """
    if old.time is None or new.time is None:
        return []
    # The time in a key precedes the snapshot's own, so it cannot rule out the two compared backups.
    compared = {old.backup_id, new.backup_id}
    return [
        backup
        for backup in reversed(backups)
        if old.time <= backup.taken.timestamp() < new.time and display_id(backup.key) not in compared
    ]


def describe_restore_between(safety_backup: StoredBackup) -> str:
    """Return the warning about the oldest safety backup between the two compared backups."""
    name = display_id(safety_backup.key)
    return (
        f"the list may be wrong, because a restore lies between OLD and NEW: the oldest safety backup "
        f"between them is {name}, from {format_time(safety_backup.taken)}; unless that restore failed or was "
        f"undone, use {name} as NEW, and repeat later revocations by hand"
    )


def incomplete_list_error() -> ConfigurationError:
    """Return the error for a comparison in which some records could not be read."""
    return ConfigurationError(
        _DOING,
        "some records could not be read, so the list may be incomplete",
        hint="resolve the warnings above, or review every row and look for the missing logins on the server",
    )


def _validate_pair(old: BackupLogins, new: BackupLogins) -> None:
    if len({old.cluster_id, new.cluster_id} - {None}) > 1:
        raise ConfigurationError(_DOING, "the backups are from different clusters", hint=_PAIR_HINT)
    if not _is_newer(new, old):
        raise ConfigurationError(_DOING, "NEW is not newer than OLD", hint=_PAIR_HINT)


def _is_newer(new: BackupLogins, old: BackupLogins) -> bool:
    if old.time is None or new.time is None:
        return new.raft_index > old.raft_index
    # The time comes first, because a restore into new servers can lower the Raft index.
    return (new.time, new.raft_index) > (old.time, old.raft_index)


def _review_cause(
    lineage: Iterable[Login], old: BackupLogins, new: BackupLogins, *, has_survivor: bool
) -> str | None:
    """Return why revoking the first login of `lineage` could do harm, or None."""
    if has_survivor:
        return "a descendant lives on, and would be revoked with it"
    if old.has_unreadable_records or new.has_unreadable_records:
        return "it or a descendant may live on in a record that cannot be read"
    for login in lineage:
        if cause := _lost_origin(login, old, new):
            return cause
    if old.is_safety_backup:
        return "OLD is a safety backup, so the restore that followed it may have erased this login"
    return None


def _lost_origin(login: Login, old: BackupLogins, new: BackupLogins) -> str | None:
    """Describe the change that ended this login as a side effect, or return None."""
    if new.namespaces.get(login.namespace) != old.namespaces[login.namespace]:
        return f"the namespace {login.namespace} was deleted"
    if login.mount is None:
        return None
    mount = new.mounts.get(login.mount.folder)
    if mount is None or mount.tainted:
        return f"{login.mount.full_path} was disabled"
    if login.role is not None:  # secret IDs survive a move of their mount
        return None if login.role in new.roles else "its role was deleted or recreated"
    if mount.full_path != login.mount.full_path:
        return f"{login.mount.full_path} was moved"
    return None


def _build_row(login: Login, cause: str | None) -> RevokedLogin:
    if login.role and login.mount:
        path = f"{login.mount.full_path}role/{login.owner}/secret-id-accessor/destroy"
        parameter = "secret_id_accessor"
    else:
        path = f"{login.namespace}auth/token/revoke-accessor"
        parameter = "accessor"
    return RevokedLogin(
        action="review" if cause else "revoke",
        path=path,
        field=parameter,
        accessor=login.accessor,
        owner=login.owner,
        cause=cause,
    )
