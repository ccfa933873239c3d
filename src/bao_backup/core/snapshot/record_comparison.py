"""Compares a server's records with those of a backup, as sorted streams in constant memory.

A barrier encrypts each write with a new nonce, so equal records are the same write. So a record that is in
the backup, but not in the data from before the restore, is a witness: a server with this record has the
data of the backup, or of one taken near it. The reverse is also true. A witness that is gone proves nothing:
it may have expired, or a client wrote it again (docs/decisions/0017-evidence-of-a-restore.md).

Records that a server writes or deletes by itself are recognised by their keys, and do not count as
differences. No list of them is complete: a record that is not listed here is attributed to a client.
"""

import re
from collections.abc import Iterable, Iterator
from enum import StrEnum

from bao_backup.core.snapshot.records import Record
from bao_backup.core.values import Value

#: Up to this many changed records, or a tenth of the backup if that is more, are attributed to clients. More
#: suggest another backup.
MAX_CLIENT_CHANGES = 20

#: The prefixes of server-managed records, in every namespace.
SERVER_MANAGED_PREFIXES = (
    b"core/leader/",
    b"core/cluster/feature-flags",
    b"core/lock",
    b"core/login/",  # locked-out users
    b"core/raft/",
    b"core/versions/",
    # The keyring counts its encryptions, and is stored again with the root key every few minutes.
    b"core/keyring",
    b"core/master",
    b"core/root-key",
    b"core/upgrade/",
    b"sys/token/",
    b"sys/expire/",
    b"sys/counters/",
    b"sys/billing/",
    b"pki-certificate-counts/",
)

_NAMESPACE = rb"(?:namespaces/[^/]+/)?"
#: The folder of a secrets engine or an auth method.
_MOUNT = rb"(?:logical|auth)/[^/]+/"
_CUBBYHOLE = rb"(?:[0-9A-Za-z]{24}|h?[0-9a-f]{40}|h?[0-9a-f]{64})/"
_UUID = rb"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}"
#: Server-managed records in a mount. The patterns are strict: a KV 1 engine may have folders of these names.
_SERVER_MANAGED_IN_MOUNT = (
    _CUBBYHOLE,  # also a wrapped response
    rb"wal/%b$" % _UUID,  # unfinished changes in other systems
    rb"(?:secret_id|accessor)(?:_local)?/[0-9a-f]{64}",  # AppRole
    rb"(?:whitelist/identity|blacklist/roletag)/",  # logins from AWS
    rb"packer/(?:local-aliases/)?buckets/",  # the first login of an account adds an entity
    rb"oidc_tokens/(?:named|public)_keys/",
    rb"static-role/",  # rotated passwords
    rb"otp/[0-9a-f]{40}",  # SSH, and the rest PKI
    rb"(?:certs|revoked|delta-wal)/(?:[0-9a-f]{2}[-:]){7}",
    rb"(?:unified-)?crls/(?:%b|config$)" % _UUID,
    rb"config/auto-tidy-last-run$",
)
_SERVER_MANAGED_PATTERN = re.compile(
    rb"%b(?:%b|%b(?:%b))"
    % (
        _NAMESPACE,
        b"|".join(map(re.escape, SERVER_MANAGED_PREFIXES)),
        _MOUNT,
        b"|".join(_SERVER_MANAGED_IN_MOUNT),
    )
)


class DataOrigin(StrEnum):
    """The origin of a server's data."""

    BACKUP = "backup"
    #: The data from before the restore.
    BEFORE = "before"
    #: The origin is unclear.
    UNKNOWN = "unknown"


class RecordComparison(Value, frozen=True, kw_only=True):
    """How many records a server shares with a backup, and with its own data from before the restore.

    A difference is a record that is missing or different on one side. Records that a server changes by itself
    (`is_server_managed`) do not count.
    """

    #: Records of the backup, and those of them that the server has.
    backup: int = 0
    backup_held: int = 0
    #: Differences between server and backup, and the records of the backup that the server does not have.
    backup_differences: int = 0
    backup_missing: int = 0
    #: The missing records whose key is gone, too. The others were overwritten.
    backup_lost: int = 0
    #: Encrypted records of the backup that the server has. Another cluster has none.
    backup_encrypted_held: int = 0
    #: Records of the backup that no server deletes by itself (`is_lasting_record`), those of them that the
    #: server has unchanged, and those that it does not have at all.
    lasting: int = 0
    lasting_held: int = 0
    lasting_lost: int = 0
    #: Encrypted records that only the backup has, not the data from before, and those of them that the server
    #: has.
    backup_witnesses: int = 0
    backup_witnesses_held: int = 0
    #: Whether the data from before the restore was also compared. Otherwise the figures below are 0.
    with_before: bool = False
    before_differences: int = 0
    before_witnesses: int = 0
    before_witnesses_held: int = 0

    @property
    def origin(self) -> DataOrigin:
        """Whether the server has the backup's data or its pre-restore data, judged by the records alone.

        A witness is an encrypted record that exists in only one of these two. If the server has a witness of
        one, it cannot have the data of the other.

        A few differences from the backup are attributed to clients, provided that the pre-restore data is
        ruled out or differs even more. If the pre-restore data was not compared, no difference is tolerated.
        """
        if self.before_witnesses_held:
            return DataOrigin.UNKNOWN if self.backup_witnesses_held else DataOrigin.BEFORE
        if not self.backup_differences:
            return DataOrigin.BACKUP
        if not self.with_before:
            return DataOrigin.UNKNOWN
        if self.backup_witnesses_held or self.backup_differences < self.before_differences:
            return DataOrigin.BACKUP if self.is_related and not self.has_many_changes else DataOrigin.UNKNOWN
        return DataOrigin.UNKNOWN if self.before_differences else DataOrigin.BEFORE

    @property
    def is_related(self) -> bool:
        """Whether the server's data is from the backup's cluster, and has most of its storage keys."""
        return self.backup_encrypted_held > 0 and 2 * self.backup_lost < self.backup

    @property
    def has_many_changes(self) -> bool:
        """Whether more of the backup's records were overwritten or deleted than clients would explain.

        Each added record cancels out one deleted record, because a versioned secret drops its oldest version
        for each new one.
        """
        added = self.backup_differences - self.backup_missing
        return self.backup_missing - min(self.backup_lost, added) > max(MAX_CLIENT_CHANGES, self.backup // 10)

    @property
    def unknown_origin_reason(self) -> str:
        """A message that explains why the origin is unknown."""
        if self.before_witnesses_held:
            return (
                "it has records of both the backup and the previous data, like a backup taken between the two"
            )
        if not self.is_related:
            return "it has few or none of the backup's records"
        if not self.with_before:
            return "without the previous data to compare, a difference may be older or newer than the restore"
        if self.has_many_changes:
            return "so much differs that the data may come from another backup"
        return "every record that distinguished the backup from the previous data has changed since"

    def describe(self) -> str:
        """Format the counts: "131 of the 132 records of the backup; the server itself changed ...".

        The pre-restore data is only mentioned if records of the backup are missing for no known reason.
        """
        summary = f"{self.backup_held:,} of the {_format_record_count(self.backup)} of the backup"
        if self.origin is DataOrigin.BACKUP and not self.backup_missing:
            changed_count = self.backup - self.backup_held
            if not changed_count:
                return "all records of the backup"
            count_text = "one" if changed_count == 1 else f"{changed_count:,}"
            return f"{summary}; the server itself changed the other {count_text}"
        if not self.with_before:
            verb = "differs" if self.backup_differences == 1 else "differ"
            return f"{summary}, and {_format_record_count(self.backup_differences)} that {verb}"
        if not self.before_witnesses:
            return summary
        held = f"{self.before_witnesses_held:,}" if self.before_witnesses_held else "none"
        return f"{summary}, and {held} of the {self.before_witnesses:,} that only the previous data has"

    @property
    def caveat(self) -> str:
        """A warning that the data may differ from the backup's. Empty if no record is missing."""
        if not self.backup_missing:
            return ""
        return (
            f"{self.backup_missing - self.backup_lost:,} of the backup's records have changed and "
            f"{self.backup_lost:,} have disappeared: clients did that, unless another backup of this cluster "
            "was restored"
        )


def _format_record_count(count: int) -> str:
    return f"{count:,} record" if count == 1 else f"{count:,} records"


def compare_records(
    server: Iterable[Record], backup: Iterable[Record], before: Iterable[Record] | None = None
) -> RecordComparison:
    """Compare streams that are sorted by key, in one pass. Keeps one record of each in memory.

    Args:
        server: the current records of the server.
        backup: the records of the restored backup.
        before: the records from before the restore, if they are known.

    Errors from the streams propagate.
    """
    tally = _Tally(with_before=before is not None)
    for row in _merge_by_key(iter(server), iter(backup), iter(before or ())):
        tally.count(*row)
    return tally.finish()


class _Tally:
    """Accumulates the counts of a `RecordComparison`."""

    def __init__(self, *, with_before: bool) -> None:
        self._with_before = with_before
        self._backup = self._held = self._missing = self._lost = self._encrypted_held = 0
        self._lasting = self._lasting_held = self._lasting_lost = 0
        self._backup_differences = self._before_differences = 0
        self._backup_witnesses = [0, 0]
        self._before_witnesses = [0, 0]

    def count(self, server: Record | None, backup: Record | None, before: Record | None) -> None:
        """Count one key. Each argument is that side's record, or None if it does not have the key."""
        record = server or backup or before
        matches_backup = _same_value(server, backup)
        matches_before = _same_value(server, before)
        # Most records are equal on all sides, so their key need not be classified.
        differs = not matches_backup or (self._with_before and not matches_before)
        server_managed = differs and record is not None and is_server_managed(record.key)
        self._backup += backup is not None
        self._held += backup is not None and matches_backup
        self._encrypted_held += backup is not None and matches_backup and backup.encrypted
        if not matches_backup and not server_managed:
            self._backup_differences += (server or backup) is not None
            if backup is not None:
                self._missing += 1
                self._lost += server is None
        if backup is not None and is_lasting_record(backup.key):
            self._lasting += 1
            self._lasting_held += matches_backup
            self._lasting_lost += server is None
        if not self._with_before:
            return
        if not matches_before and not server_managed:
            self._before_differences += (server or before) is not None
        if not _same_value(backup, before):
            _count_witness(self._backup_witnesses, backup, held=matches_backup)
            _count_witness(self._before_witnesses, before, held=matches_before)

    def finish(self) -> RecordComparison:
        """Return the accumulated counts."""
        return RecordComparison(
            backup=self._backup,
            backup_held=self._held,
            backup_differences=self._backup_differences,
            backup_missing=self._missing,
            backup_lost=self._lost,
            backup_encrypted_held=self._encrypted_held,
            lasting=self._lasting,
            lasting_held=self._lasting_held,
            lasting_lost=self._lasting_lost,
            backup_witnesses=self._backup_witnesses[0],
            backup_witnesses_held=self._backup_witnesses[1],
            with_before=self._with_before,
            before_differences=self._before_differences,
            before_witnesses=self._before_witnesses[0],
            before_witnesses_held=self._before_witnesses[1],
        )


def _count_witness(counts: list[int], record: Record | None, *, held: bool) -> None:
    """Count `record` as a witness if it is encrypted.

    The caller passes a record that differs between the backup and the pre-restore data. `held` says whether
    the server has this record. `counts` is [all witnesses, witnesses that the server has], and is updated in
    place.
    """
    if record is not None and record.encrypted:
        counts[0] += 1
        counts[1] += held


def _same_value(first: Record | None, second: Record | None) -> bool:
    return first is not None and second is not None and first.value == second.value


def _merge_by_key(
    server: Iterator[Record], backup: Iterator[Record], before: Iterator[Record]
) -> Iterator[tuple[Record | None, Record | None, Record | None]]:
    """Yield the three records of each key, in key order; None where a stream does not have the key."""
    streams = (server, backup, before)
    heads = [next(stream, None) for stream in streams]
    while keys := [head.key for head in heads if head is not None]:
        key = min(keys)
        row = [head if head is not None and head.key == key else None for head in heads]
        for index, head in enumerate(row):
            if head is not None:
                heads[index] = next(streams[index], None)
        yield row[0], row[1], row[2]


def is_server_managed(key: bytes) -> bool:
    """Whether a server may write or delete this record by itself."""
    return _SERVER_MANAGED_PATTERN.match(key) is not None


_PATH_IN_MOUNT = re.compile(_NAMESPACE + _MOUNT + rb"(.+)", re.DOTALL)
#: Paths that a server deletes by itself within minutes of becoming active: expired entries, and those that an
#: upgrade moves. Broader than `_SERVER_MANAGED_IN_MOUNT`, since a lost lasting record fails a drill.
_DELETED_BY_SERVER = re.compile(
    _CUBBYHOLE + rb"|wal/"
    rb"|(?:secret_id|accessor)(?:_local)?/"
    rb"|(?:whitelist|blacklist)/"
    rb"|(?:packer|oidc_tokens/public_keys)/|casesensitivity$"  # identities
    rb"|otp/|public_key$|config/ca_bundle"  # SSH, and the next line PKI
    rb"|(?:certs|revoked|crls|acme|delta-wal|cross-revocation-queue)/|crl$|delta-crl$|unified-"
)


def is_lasting_record(key: bytes) -> bool:
    """Whether the record belongs to a secrets engine or auth method, and stays until a user deletes it."""
    match = _PATH_IN_MOUNT.match(key)
    return match is not None and _DELETED_BY_SERVER.match(match[1]) is None
