"""Builds and parses the keys of stored objects and the names of runs. No other module does this.

A key is `<pathPrefix>/<namespace>/<cluster>/[<class>-]<timestamp>-<id>.snap`. Its receipt is the same key
plus `.json`. Encryption adds `.age`. Names are derived from the slot, so a repeated run finds its objects.

If a backup is moved to another path prefix, as with `rclone copy`, its receipt and attestations still name
the original folder. `relocate_key` maps such keys to the new one.
"""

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
EXPLICIT_ONLY_KINDS = frozenset({PRE_RESTORE_KIND, BREAK_GLASS_KIND})

SNAPSHOT_SUFFIX = ".snap"
_AGE_SUFFIX = ".age"
BACKUP_SUFFIXES = (SNAPSHOT_SUFFIX, SNAPSHOT_SUFFIX + _AGE_SUFFIX)
_RECEIPT_SUFFIX = ".json"
_KIND_PATTERN = re.compile(r"[a-z][a-z0-9]*(?:-[a-z0-9]+)*")
_ID_PATTERN = re.compile(r"[0-9a-f]{8}")
_BACKUP_NAME_PATTERN = re.compile(
    r"(?:(?P<kind>[a-z][a-z0-9]*(?:-[a-z0-9]+)*)-)?"
    r"(?P<date>[0-9]{4}-[0-9]{2}-[0-9]{2})T(?P<time>(?:[01][0-9]|2[0-3])-[0-5][0-9]-[0-5][0-9])Z"
    r"-(?P<id>[0-9a-f]{8})\.snap(?:\.age)?"
)
_ATTESTATION_KEY_PATTERN = re.compile(
    r"(?P<key>.+\.snap(?:\.age)?)\."
    r"(?P<what>taken|verified|damaged|shrunk|forked|accepted|opened|drilled|resealed|fallback|relayed"
    r"|pinned|unpinned|discarded|undone)-"
    r"(?P<date>[0-9]{4}-[0-9]{2}-[0-9]{2})T(?P<time>(?:[01][0-9]|2[0-3])-[0-5][0-9]-[0-5][0-9])Z\.json"
)
# It has a receipt's suffix, since a prune may write no other key. No release mistakes it for a receipt.
_HISTORY_NAME_PATTERN = re.compile(
    r"(?P<date>[0-9]{4}-[0-9]{2}-[0-9]{2})T(?P<time>(?:[01][0-9]|2[0-3])-[0-5][0-9]-[0-5][0-9])Z"
    r"-(?P<days>[1-9][0-9]{0,4})d-(?P<digest>[0-9a-f]{16})\.snap\.json"
)
# It has that suffix, too, so that all credentials that can read a backup can record its restore.
_RESTORE_RECORD_NAME_PATTERN = re.compile(
    r"(?P<date>[0-9]{4}-[0-9]{2}-[0-9]{2})T(?P<time>(?:[01][0-9]|2[0-3])-[0-5][0-9]-[0-5][0-9])Z"
    r"-(?P<id>[0-9a-f]{8})-(?P<event>[a-z]+)\.snap\.json"
)
# A Kubernetes name (RFC 1123), which is also safe as a part of a key.
_OBJECT_NAME_PATTERN = re.compile(r"[a-z0-9](?:[-a-z0-9]*[a-z0-9])?(?:\.[a-z0-9](?:[-a-z0-9]*[a-z0-9])?)*")
_MAX_OBJECT_NAME_LENGTH = 253
# Some stores only allow keys of 1,024 bytes. The rest is for namespace, cluster and name.
_MAX_PATH_PREFIX_BYTES = 512
# The maximum length of a DNS label, and so of a Job's name and its label on pods.
_MAX_RUN_NAME_LENGTH = 63

#: Namespace, cluster and name: the parts of a key that a move must keep.
_FIXED_KEY_SEGMENTS = 3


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
        validate_path_prefix(path_prefix),
        _validate_object_name("namespace", namespace),
        _validate_object_name("cluster", cluster),
    ]
    return "/".join(part for part in parts if part)


def validate_path_prefix(path_prefix: str) -> str:
    """Validate the path prefix, and return it without surrounding slashes.

    Raises:
        ConfigurationError: `why` says what is expected.
    """
    folder = check_prefix(path_prefix)
    if len(folder.encode()) > _MAX_PATH_PREFIX_BYTES:
        raise _invalid_key_part_error(
            "path prefix", path_prefix, f"expected at most {_MAX_PATH_PREFIX_BYTES} bytes"
        )
    if folder != folder.strip():
        # Environment variables are read without surrounding white space, so it would be lost.
        raise _invalid_key_part_error(
            "path prefix", path_prefix, "expected no leading or trailing white space"
        )
    return folder


def validate_kind(kind: str) -> str:
    """Validate a backup class (empty for ordinary backups), and return it without a trailing dash.

    Raises:
        ConfigurationError: it is not lower-case words joined by single dashes.
    """
    stripped = kind.removesuffix("-")
    if stripped and not _KIND_PATTERN.fullmatch(stripped):
        raise _invalid_key_part_error(
            "kind", kind, 'expected lower-case words joined by dashes, such as "pre-upgrade"'
        )
    return stripped


def is_object_name(name: str) -> bool:
    """Whether Kubernetes accepts this as an object's name (an RFC 1123 subdomain)."""
    return len(name) <= _MAX_OBJECT_NAME_LENGTH and _OBJECT_NAME_PATTERN.fullmatch(name) is not None


def _validate_object_name(label: str, name: str) -> str:
    if not is_object_name(name):
        raise _invalid_key_part_error(
            label, name, "expected lower-case letters, digits, - and . as in a Kubernetes name"
        )
    return name


def _invalid_key_part_error(label: str, value: str, why: str) -> ConfigurationError:
    return ConfigurationError(f"use the {label} {value[:100]!r} in a key", why)


def backup_key(prefix: str, taken: datetime, short_id: str, kind: str = "") -> str:
    """Build the key of a backup below `prefix`, the result of `cluster_prefix`.

    Raises:
        ConfigurationError: `kind` is not lower-case words joined by single dashes.
        InternalError: a naive time or an id that is not 8 hex digits.
    """
    if kind != validate_kind(kind):
        raise _invalid_key_part_error("kind", kind, "expected no trailing dash")
    if not _ID_PATTERN.fullmatch(short_id):
        raise InternalError("make a key", "the id is not 8 hex digits")
    name = "-".join(part for part in (kind, _format_timestamp(taken), short_id) if part)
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


def twin_key(key: str) -> str:
    """Return the key of a backup's twin: its encrypted form if `key` is plain, and the other way round."""
    return stored_key(key, encrypted=not is_encrypted(key))


def companion_key_for(backup: str, key: str) -> str:
    """Return the key that a receipt or attestation has in another target, which may differ in encryption.

    `backup` is the backup's key in that target, and `key` is the key to translate. For example, "a.snap.age"
    and "a.snap.json" give "a.snap.age.json".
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


def attestation_key(key: str, kind: str, moment: datetime) -> str:
    """Build the key of an attestation of the backup at `key`, from its kind (e.g. "opened") and time."""
    return f"{key}.{kind}-{_format_timestamp(moment)}{_RECEIPT_SUFFIX}"


def pin_key(key: str, until: datetime) -> str:
    """Build the key of the pin that protects a backup from retention until this time."""
    return attestation_key(key, "pinned", until)


class AttestationName(NamedTuple):
    """The parts of an attestation's key."""

    backup: str
    kind: str
    moment: datetime


def parse_attestation_key(key: str) -> AttestationName | None:
    """Parse the key of an attestation. Returns None for any other key."""
    match = _ATTESTATION_KEY_PATTERN.fullmatch(key)
    if match is None or parse_key(match["key"], match["key"].rpartition("/")[0]) is None:
        return None
    moment = _parse_timestamp(match)
    return None if moment is None else AttestationName(match["key"], match["what"], moment)


def parse_attestation_keys(keys: Iterable[str], kinds: Container[str]) -> list[AttestationName]:
    """Parse the keys, and return the attestations of these kinds, oldest first."""
    names = (name for name in map(parse_attestation_key, keys) if name is not None and name.kind in kinds)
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
    return f"{name.prefix}/history/{_format_timestamp(name.moment)}-{name.days}d-{name.digest}.snap.json"


def parse_history_key(key: str, prefix: str) -> HistoryName | None:
    """Parse the key of a record in the history of the cluster at `prefix`. Returns None for any other key."""
    folder, _, name = key.rpartition("/")
    match = _HISTORY_NAME_PATTERN.fullmatch(name) if folder == f"{prefix}/history" else None
    if match is None or (moment := _parse_timestamp(match)) is None:
        return None
    return HistoryName(prefix, moment, int(match["days"]), match["digest"])


class RestoreEvent(StrEnum):
    """What a restore record stands for."""

    ATTEMPTED = "attempted"
    SUCCEEDED = "succeeded"


class RestoreRecordName(NamedTuple):
    """The parts of a restore record's key."""

    #: The cluster's folder.
    prefix: str
    moment: datetime
    #: 8 hex digits, which a recreated OpenBaoRestore shares with its original.
    id: str
    event: RestoreEvent


def restore_records_folder(prefix: str) -> str:
    """Return the folder with the restore records of the cluster at `prefix`."""
    return f"{prefix}/restores"


def restore_record_key(name: RestoreRecordName) -> str:
    """Build the key of a restore record."""
    folder = restore_records_folder(name.prefix)
    return f"{folder}/{_format_timestamp(name.moment)}-{name.id}-{name.event}.snap.json"


def parse_restore_record_keys(
    keys: Iterable[str], prefix: str, event: RestoreEvent
) -> list[RestoreRecordName]:
    """Parse the keys, and return the records of this event for the cluster at `prefix`, oldest first."""
    folder = f"{restore_records_folder(prefix)}/"
    matches = filter(None, (_RESTORE_RECORD_NAME_PATTERN.fullmatch(key.removeprefix(folder)) for key in keys))
    return sorted(
        RestoreRecordName(prefix, moment, match["id"], event)
        for match in matches
        if match["event"] == event and (moment := _parse_timestamp(match))
    )


def backup_key_of_companion(key: str) -> str | None:
    """Return the backup's key for a companion object, `<backup>.<anything>.json`. None for any other key."""
    folder, _, name = key.rpartition("/")
    stem, _, rest = name.partition(f"{SNAPSHOT_SUFFIX}.")
    backup = stored_key(f"{folder}/{stem}{SNAPSHOT_SUFFIX}", encrypted=rest.startswith("age."))
    return backup if rest.endswith(_RECEIPT_SUFFIX) and parse_key(backup, folder) else None


def parse_key(key: str, prefix: str) -> BackupName | None:
    """Parse the key of a backup directly below `prefix`. Returns None for any other key."""
    folder, _, name = key.rpartition("/")
    match = _BACKUP_NAME_PATTERN.fullmatch(name)
    if folder != prefix or match is None:
        return None
    taken = _parse_timestamp(match)
    if taken is None:
        return None
    return BackupName(prefix=prefix, taken=taken, id=match["id"], kind=match["kind"] or "")


def display_id(key: str) -> str:
    """Return the ID that `list` shows and commands accept: "5c7ad90e". Other keys are returned unchanged.

    A break-glass copy keeps the digits of its original, so its ID has the class: "break-glass-5c7ad90e".
    """
    name = parse_key(key, key.rpartition("/")[0])
    if name is None:
        return key
    return f"{name.kind}-{name.id}" if name.kind == BREAK_GLASS_KIND else name.id


def extract_backup_names(text: str) -> list[str]:
    """Return the file names of the backups that a message mentions."""
    split_paths = (word.rpartition("/") for word in re.split(r"[\s:;,]+", text))
    return [name for folder, _, name in split_paths if parse_key(f"{folder}/{name}", folder)]


def short_id(cluster_uid: str, slot: datetime, attempt: int) -> str:
    """Derive a backup's 8 hex digits, deterministically. They distinguish clusters and attempts."""
    return _short_hash(cluster_uid, _to_utc(slot).isoformat(timespec="seconds"), str(attempt))


def safety_backup_id(document: Iterable[str], number: int) -> str:
    """Derive the 8 hex digits of a safety backup from what identifies its OpenBaoRestore, and a counter."""
    return _short_hash(*document, str(number))


def run_nonce(secret: str, key: str) -> str:
    """Derive 32 hex digits that prove that the writer of the receipt for `key` knew `secret`."""
    return sha256(f"{secret}\n{key}".encode()).hexdigest()[:32]


def run_name(cluster: str, slot: datetime, attempt: int = 1) -> str:
    """Build the name of a backup run (and its Job): `backup-<cluster>-<YYYYMMDD-HHMMSS>[-r2]`.

    A cluster's name that is too long or has dots is shortened, and gets 8 hex digits of its hash. So the
    run's name is a DNS label, and unique to the cluster.
    """
    suffix = _to_utc(slot).strftime("-%Y%m%d-%H%M%S") + (f"-r{attempt}" if attempt > 1 else "")
    return f"backup-{_fit_dns_label(cluster, _MAX_RUN_NAME_LENGTH - len('backup-') - len(suffix))}{suffix}"


class Task(StrEnum):
    """The runs that a manager starts other than backups and restores. The value prefixes the run's name."""

    CHECK = "check"
    SCRUB = "scrub"
    DRILL = "drill"
    PRUNE = "prune"
    COPY = "copy"


def check_run_name(cluster: str, digits: str) -> str:
    """Build the name of a check run (and its Job): `check-<cluster>-<8 hex>`, shortened like `run_name`."""
    return _build_task_run_name(Task.CHECK, cluster, f"-{digits}")


def task_run_name(task: Task, cluster: str, slot: datetime, target: str = "") -> str:
    """Build the name of a scheduled task's run: `<task>-<cluster>-<YYYYMMDD-HHMMSS>[-<target>]`.

    A long cluster name is shortened, as in `run_name`.
    """
    return _build_task_run_name(task, cluster, f"{_to_utc(slot):-%Y%m%d-%H%M%S}-{target}".rstrip("-"))


def _build_task_run_name(task: Task, cluster: str, suffix: str) -> str:
    return f"{task}-{_fit_dns_label(cluster, _MAX_RUN_NAME_LENGTH - len(task) - 1 - len(suffix))}{suffix}"


def task_of_run(name: str) -> Task | None:
    """Return the task that a run's name starts with. None for backups and restores."""
    return next((task for task in Task if name.startswith(f"{task}-")), None)


def is_maintenance_run(name: str) -> bool:
    """Whether this is the name of a scheduled task's run, and not of a check, backup or restore."""
    return task_of_run(name) not in {None, Task.CHECK}


def check_run_hash(*parts: str) -> str:
    """Derive the 8 hex digits that distinguish check runs, deterministically."""
    return _short_hash(*parts)


def restore_run_name(restore: str) -> str:
    """Build the name of a restore run (and its Job): `restore-<restore>`, shortened like `run_name`."""
    return f"restore-{_fit_dns_label(restore, _MAX_RUN_NAME_LENGTH - len('restore-'))}"


def _format_timestamp(moment: datetime) -> str:
    """Format a time for a key: "2026-11-22T02-00-00Z"."""
    return _to_utc(moment).replace(tzinfo=None).isoformat(timespec="seconds").replace(":", "-") + "Z"


def _parse_timestamp(match: re.Match[str]) -> datetime | None:
    """Parse the timestamp of a matched key. None for an invalid date such as the 31st of February."""
    try:
        return datetime.fromisoformat(f"{match['date']}T{match['time'].replace('-', ':')}+00:00")
    except ValueError:
        return None


def _to_utc(moment: datetime) -> datetime:
    if moment.tzinfo is None:
        raise InternalError("make a name", "the time has no zone")
    return moment.astimezone(UTC)


def _fit_dns_label(name: str, max_length: int) -> str:
    """Fit a name into a DNS label: if it is too long or has dots, truncate it and append a hash."""
    if len(name) <= max_length and "." not in name:
        return name
    truncated = name.replace(".", "-")[: max_length - 9].rstrip("-")
    return f"{truncated}-{_short_hash(name)}"


def _short_hash(*parts: str) -> str:
    return sha256("\n".join(parts).encode()).hexdigest()[:8]


def folder_of(key: str) -> str:
    """Return the folder of an object, without the trailing slash."""
    return key.rpartition("/")[0]


def relocate_key(folder: str, key: str) -> str:
    """Return the key that an object has after a move to `folder`.

    A move may change only the path prefix. If `folder` has another namespace or cluster, the key is returned
    unchanged.
    """
    moved = f"{folder}/{key.rpartition('/')[2]}"
    return moved if moved.split("/")[-_FIXED_KEY_SEGMENTS:] == key.split("/")[-_FIXED_KEY_SEGMENTS:] else key
