"""Builds and parses the keys of stored objects and the names of runs. No other module does this.

A key is `<pathPrefix>/<namespace>/<cluster>/[<class>-]<timestamp>-<id>.snap`. Its receipt is the same key
plus `.json`. Encryption adds `.age`. Names are derived from the slot, so a repeated run finds its objects.

If a backup is moved to another path prefix, as with `rclone copy`, its receipt and attestations still name
the original folder. `relocate_key` maps such keys to the new one.
"""

from __future__ import annotations

import re
from collections.abc import Container, Iterable
from datetime import UTC, datetime
from enum import StrEnum
from hashlib import sha256
from typing import NamedTuple

from bao_backup.core.errors.base import InternalError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.storage.settings import check_prefix
from bao_backup.core.values import Value

#: The class of backups before an upgrade.
PRE_UPGRADE_KIND = "pre-upgrade"
#: The class of safety backups before a restore.
PRE_RESTORE_KIND = "pre-restore"
#: The class of copies with a new seal, and so with other unseal keys.
BREAK_GLASS_KIND = "break-glass"
#: Classes that must be named explicitly. They never count as the newest good backup.
KINDS_BY_NAME = frozenset({PRE_RESTORE_KIND, BREAK_GLASS_KIND})

SNAPSHOT_SUFFIX = ".snap"
_AGE_SUFFIX = ".age"
BACKUP_SUFFIXES = (SNAPSHOT_SUFFIX, SNAPSHOT_SUFFIX + _AGE_SUFFIX)
_RECEIPT_SUFFIX = ".json"
_KIND = re.compile(r"[a-z][a-z0-9]*(?:-[a-z0-9]+)*")
_ID = re.compile(r"[0-9a-f]{8}")
_NAME = re.compile(
    r"(?:(?P<kind>[a-z][a-z0-9]*(?:-[a-z0-9]+)*)-)?"
    r"(?P<date>[0-9]{4}-[0-9]{2}-[0-9]{2})T(?P<time>(?:[01][0-9]|2[0-3])-[0-5][0-9]-[0-5][0-9])Z"
    r"-(?P<id>[0-9a-f]{8})\.snap(?:\.age)?"
)
_ATTESTED = re.compile(
    r"(?P<key>.+\.snap(?:\.age)?)\."
    r"(?P<what>taken|verified|damaged|shrunk|forked|accepted|opened|drilled|resealed|fallback|relayed"
    r"|pinned|unpinned|discarded|undone)-"
    r"(?P<date>[0-9]{4}-[0-9]{2}-[0-9]{2})T(?P<time>(?:[01][0-9]|2[0-3])-[0-5][0-9]-[0-5][0-9])Z\.json"
)
# It has a receipt's suffix, since a prune may write no other key. No release mistakes it for a receipt.
_HISTORY = re.compile(
    r"(?P<date>[0-9]{4}-[0-9]{2}-[0-9]{2})T(?P<time>(?:[01][0-9]|2[0-3])-[0-5][0-9]-[0-5][0-9])Z"
    r"-(?P<days>[1-9][0-9]{0,4})d-(?P<digest>[0-9a-f]{16})\.snap\.json"
)
# A Kubernetes name (RFC 1123), which is also safe as a part of a key.
_OBJECT_NAME = re.compile(r"[a-z0-9](?:[-a-z0-9]*[a-z0-9])?(?:\.[a-z0-9](?:[-a-z0-9]*[a-z0-9])?)*")
_LONGEST_OBJECT_NAME = 253
# Some stores only allow keys of 1,024 bytes. The rest is for namespace, cluster and name.
_LONGEST_PATH_PREFIX = 512
# The maximum length of a DNS label, and so of a Job's name and its label on pods.
_LONGEST_RUN_NAME = 63

#: Namespace, cluster and name: the parts of a key that a move must keep.
_KEPT_PARTS = 3


class BackupName(Value, frozen=True, kw_only=True):
    """The parts of a backup's key."""

    #: `<pathPrefix>/<namespace>/<cluster>`
    prefix: str
    #: the slot, in UTC, to the second
    taken: datetime
    #: 8 hex digits
    id: str
    #: The class before the timestamp, e.g. "pre-upgrade"; empty for the ordinary ones.
    kind: str = ""


def cluster_prefix(path_prefix: str, namespace: str, cluster: str) -> str:
    """Return the folder of a cluster's backups, without surrounding slashes.

    Slashes around `path_prefix` are ignored: "", "/" and "a/b/" are all valid.

    Raises:
        ConfigurationError: a part is not valid in the keys of every store.
    """
    parts = [
        checked_path_prefix(path_prefix),
        _checked_object_name("namespace", namespace),
        _checked_object_name("cluster", cluster),
    ]
    return "/".join(part for part in parts if part)


def checked_path_prefix(path_prefix: str) -> str:
    """Validate the path prefix, and return it without surrounding slashes.

    Raises:
        ConfigurationError: `why` says what is expected.
    """
    folder = check_prefix(path_prefix)
    if len(folder.encode()) > _LONGEST_PATH_PREFIX:
        raise _unusable("path prefix", path_prefix, f"expected at most {_LONGEST_PATH_PREFIX} bytes")
    if folder != folder.strip():
        # Environment variables are read without surrounding white space, so it would be lost.
        raise _unusable("path prefix", path_prefix, "expected no leading or trailing white space")
    return folder


def checked_kind(kind: str) -> str:
    """Validate a backup class (empty for ordinary backups), and return it without a trailing dash.

    Raises:
        ConfigurationError: it is not lower-case words joined by single dashes.
    """
    stripped = kind.removesuffix("-")
    if stripped and not _KIND.fullmatch(stripped):
        raise _unusable("kind", kind, 'expected lower-case words joined by dashes, such as "pre-upgrade"')
    return stripped


def is_object_name(name: str) -> bool:
    """Whether Kubernetes accepts this as an object's name (an RFC 1123 subdomain)."""
    return len(name) <= _LONGEST_OBJECT_NAME and _OBJECT_NAME.fullmatch(name) is not None


def _checked_object_name(what: str, name: str) -> str:
    if not is_object_name(name):
        raise _unusable(what, name, "expected lower-case letters, digits, - and . as in a Kubernetes name")
    return name


def _unusable(what: str, value: str, why: str) -> ConfigurationError:
    return ConfigurationError(f"use the {what} {value[:100]!r} in a key", why)


def backup_key(prefix: str, taken: datetime, short_id: str, kind: str = "") -> str:
    """Build the key of a backup below `prefix`, the result of `cluster_prefix`.

    Raises:
        ConfigurationError: `kind` is not lower-case words joined by single dashes.
        InternalError: a naive time or an id that is not 8 hex digits.
    """
    if kind != checked_kind(kind):
        raise _unusable("kind", kind, "expected no trailing dash")
    if not _ID.fullmatch(short_id):
        raise InternalError("make a key", "the id is not 8 hex digits")
    name = "-".join(part for part in (kind, _stamp(taken), short_id) if part)
    return f"{prefix}/{name}{SNAPSHOT_SUFFIX}"


def is_encrypted(key: str) -> bool:
    """Whether the key names an encrypted backup."""
    return key.endswith(BACKUP_SUFFIXES[1])


def plain_key(key: str) -> str:
    """Return a backup's key without the encryption suffix. It is the same in every target."""
    return key.removesuffix(_AGE_SUFFIX) if is_encrypted(key) else key


def stored_key(key: str, *, encrypted: bool) -> str:
    """Return a backup's key with or without the encryption suffix."""
    return plain_key(key) + (_AGE_SUFFIX if encrypted else "")


def beside(backup: str, key: str) -> str:
    """Translate the `key` of a receipt or attestation for `backup`, the same backup in another target.

    The two may differ in the encryption suffix.
    """
    suffix = key.removeprefix(plain_key(backup))
    if suffix.startswith(f"{_AGE_SUFFIX}."):
        suffix = suffix.removeprefix(_AGE_SUFFIX)
    return backup + suffix


def receipt_key(key: str) -> str:
    """Return the key of a backup's receipt."""
    return key + _RECEIPT_SUFFIX


def backup_key_of_receipt(key: str) -> str | None:
    """Return the key of the backup that a receipt belongs to. None if the key is not a receipt's."""
    backup = key.removesuffix(_RECEIPT_SUFFIX)
    if backup == key or parse_key(backup, backup.rpartition("/")[0]) is None:
        return None
    return backup


def attestation_key(key: str, what: str, moment: datetime) -> str:
    """Build the key of an attestation of the backup at `key`, from its kind (e.g. "opened") and time."""
    return f"{key}.{what}-{_stamp(moment)}{_RECEIPT_SUFFIX}"


def pin_key(key: str, until: datetime) -> str:
    """Build the key of the pin that protects a backup from retention until this time."""
    return attestation_key(key, "pinned", until)


class AttestationName(NamedTuple):
    """The parts of an attestation's key."""

    backup: str
    what: str
    moment: datetime


def parse_attestation_key(key: str) -> AttestationName | None:
    """Parse the key of an attestation. Returns None for any other key."""
    match = _ATTESTED.fullmatch(key)
    if match is None or parse_key(match["key"], match["key"].rpartition("/")[0]) is None:
        return None
    moment = _moment(match)
    return None if moment is None else AttestationName(match["key"], match["what"], moment)


def named_statements(keys: Iterable[str], kinds: Container[str]) -> list[AttestationName]:
    """Parse the keys, and return the attestations of these kinds, oldest first."""
    names = (name for name in map(parse_attestation_key, keys) if name is not None and name.what in kinds)
    return sorted(names, key=lambda name: name.moment)


class HistoryName(NamedTuple):
    """The parts of a history record's key."""

    #: The cluster's folder.
    prefix: str
    moment: datetime
    #: The minimum number of days that the record is kept.
    days: int
    digest: str


def history_key(name: HistoryName) -> str:
    """Build the key of a history record."""
    return f"{name.prefix}/history/{_stamp(name.moment)}-{name.days}d-{name.digest}.snap.json"


def parse_history_key(key: str, prefix: str) -> HistoryName | None:
    """Parse the key of a record in the history of the cluster at `prefix`. Returns None for any other key."""
    folder, _, name = key.rpartition("/")
    match = _HISTORY.fullmatch(name) if folder == f"{prefix}/history" else None
    if match is None or (moment := _moment(match)) is None:
        return None
    return HistoryName(prefix, moment, int(match["days"]), match["digest"])


def backup_key_of_companion(key: str) -> str | None:
    """Return the backup's key for a companion object, `<backup>.<anything>.json`. None for any other key."""
    folder, _, name = key.rpartition("/")
    stem, _, rest = name.partition(f"{SNAPSHOT_SUFFIX}.")
    backup = stored_key(f"{folder}/{stem}{SNAPSHOT_SUFFIX}", encrypted=rest.startswith("age."))
    return backup if rest.endswith(_RECEIPT_SUFFIX) and parse_key(backup, folder) else None


def parse_key(key: str, prefix: str) -> BackupName | None:
    """Parse the key of a backup directly below `prefix`. Returns None for any other key."""
    folder, _, name = key.rpartition("/")
    match = _NAME.fullmatch(name)
    if folder != prefix or match is None:
        return None
    taken = _moment(match)
    if taken is None:
        return None
    return BackupName(prefix=prefix, taken=taken, id=match["id"], kind=match["kind"] or "")


def short_name(key: str) -> str:
    """Return the ID that `list` shows and commands accept: "5c7ad90e". Other keys are returned unchanged.

    A break-glass copy keeps the digits of its original, so its ID has the class: "break-glass-5c7ad90e".
    """
    name = parse_key(key, key.rpartition("/")[0])
    if name is None:
        return key
    return f"{name.kind}-{name.id}" if name.kind == BREAK_GLASS_KIND else name.id


def backups_named_in(text: str) -> list[str]:
    """Return the file names of the backups that a message mentions."""
    split_paths = (word.rpartition("/") for word in re.split(r"[\s:;,]+", text))
    return [name for folder, _, name in split_paths if parse_key(f"{folder}/{name}", folder)]


def short_id(cluster_uid: str, slot: datetime, attempt: int) -> str:
    """Derive a backup's 8 hex digits, deterministically. They distinguish clusters and attempts."""
    return _digits(cluster_uid, _in_utc(slot).isoformat(timespec="seconds"), str(attempt))


def run_nonce(secret: str, key: str) -> str:
    """Derive 32 hex digits that prove that the writer of the receipt for `key` knew `secret`."""
    return sha256(f"{secret}\n{key}".encode()).hexdigest()[:32]


def run_name(cluster: str, slot: datetime, attempt: int = 1) -> str:
    """Build the name of a backup run (and its Job): `backup-<cluster>-<YYYYMMDD-HHMMSS>[-r2]`.

    A cluster's name that is too long or has dots is shortened, and gets 8 hex digits of its hash. So the
    run's name is a DNS label, and unique to the cluster.
    """
    suffix = _in_utc(slot).strftime("-%Y%m%d-%H%M%S") + (f"-r{attempt}" if attempt > 1 else "")
    return f"backup-{_in_label(cluster, _LONGEST_RUN_NAME - len('backup-') - len(suffix))}{suffix}"


class Task(StrEnum):
    """The runs that a manager starts other than backups and restores. The value prefixes the run's name."""

    CHECK = "check"
    SCRUB = "scrub"
    DRILL = "drill"
    PRUNE = "prune"
    COPY = "copy"


def check_run_name(cluster: str, digits: str) -> str:
    """Build the name of a check run (and its Job): `check-<cluster>-<8 hex>`, shortened like `run_name`."""
    return _task_run_name(Task.CHECK, cluster, f"-{digits}")


def task_run_name(task: Task, cluster: str, slot: datetime, target: str = "") -> str:
    """Build a scheduled task's run name: `<task>-<cluster>-<YYYYMMDD-HHMMSS>[-<target>]`, shortened."""
    return _task_run_name(task, cluster, f"{_in_utc(slot):-%Y%m%d-%H%M%S}-{target}".rstrip("-"))


def _task_run_name(task: Task, cluster: str, ending: str) -> str:
    return f"{task}-{_in_label(cluster, _LONGEST_RUN_NAME - len(task) - 1 - len(ending))}{ending}"


def task_of_run(name: str) -> Task | None:
    """Return the task that a run's name starts with. None for backups and restores."""
    return next((task for task in Task if name.startswith(f"{task}-")), None)


def is_upkeep(name: str) -> bool:
    """Whether this is the name of a scheduled task's run, and not of a check, backup or restore."""
    return task_of_run(name) not in {None, Task.CHECK}


def check_digits(*parts: str) -> str:
    """Derive the 8 hex digits that distinguish check runs, deterministically."""
    return _digits(*parts)


def restore_run_name(restore: str) -> str:
    """Build the name of a restore run (and its Job): `restore-<restore>`, shortened like `run_name`."""
    return f"restore-{_in_label(restore, _LONGEST_RUN_NAME - len('restore-'))}"


def _stamp(moment: datetime) -> str:
    """Format a time for a key: "2026-11-22T02-00-00Z"."""
    return _in_utc(moment).replace(tzinfo=None).isoformat(timespec="seconds").replace(":", "-") + "Z"


def _moment(found: re.Match[str]) -> datetime | None:
    """Parse the timestamp of a matched key. None for an invalid date such as the 31st of February."""
    try:
        return datetime.fromisoformat(f"{found['date']}T{found['time'].replace('-', ':')}+00:00")
    except ValueError:
        return None


def _in_utc(moment: datetime) -> datetime:
    if moment.tzinfo is None:
        raise InternalError("make a name", "the time has no zone")
    return moment.astimezone(UTC)


def _in_label(name: str, room: int) -> str:
    """Fit a name into a DNS label: if it is too long or has dots, truncate it and append a hash."""
    if len(name) <= room and "." not in name:
        return name
    truncated = name.replace(".", "-")[: room - 9].rstrip("-")
    return f"{truncated}-{_digits(name)}"


def _digits(*parts: str) -> str:
    return sha256("\n".join(parts).encode()).hexdigest()[:8]


def folder_of(key: str) -> str:
    """Return the folder of an object, without the trailing slash."""
    return key.rpartition("/")[0]


def moved_to(folder: str, key: str) -> str:
    """Return the key that an object has after a move to `folder`.

    A move may change only the path prefix. If `folder` has another namespace or cluster, the key is returned
    unchanged.
    """
    moved = f"{folder}/{key.rpartition('/')[2]}"
    return moved if moved.split("/")[-_KEPT_PARTS:] == key.split("/")[-_KEPT_PARTS:] else key
