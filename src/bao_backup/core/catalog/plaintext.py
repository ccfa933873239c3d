"""Decides whether a target without recipients may take a plain backup. Every writer of backups asks here.

A document says whether its target encrypts. A URL does not, so a forgotten option would go unnoticed: there,
the stored backups tell. All lists of backups are newest first.
"""

from collections.abc import Iterable, Mapping, Sequence
from datetime import timedelta
from enum import Enum, StrEnum, auto
from itertools import islice, takewhile

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import is_encrypted
from bao_backup.core.catalog.selection import good_backups
from bao_backup.core.errors.configuration import ConfigurationError, DocumentError, Problem

ENCRYPTION_STOPPED = "backups are stored in plaintext, though earlier ones in this target are encrypted"
#: How long it is a finding that encryption stopped. Retention may keep encrypted backups for years.
_STOP_ALERT_PERIOD = timedelta(days=30)
#: One backup that somebody encrypted by hand must not stop the plain ones, so two decide.
_DECIDING_BACKUPS = 2
_DOING = "store a backup in plaintext"


class PlaintextRule(StrEnum):
    """When a target without recipients takes a backup."""

    #: The target comes from a document.
    ALWAYS = "Always"
    #: The target comes from a URL.
    UNLESS_ENCRYPTED = "UnlessEncrypted"
    #: The target comes from a URL, and the variable for its recipients is empty.
    ONLY_IF_PLAIN = "OnlyIfPlain"


class TargetEncryption(Enum):
    """What a target's backups say about its encryption."""

    #: It has no backup that tells.
    UNKNOWN = auto()
    PLAIN = auto()
    #: The newest backup is encrypted, after plain ones. It may be the first of many, or an exception.
    BEGUN = auto()
    ESTABLISHED = auto()

    @property
    def is_in_use(self) -> bool:
        """Whether a plain backup would follow an encrypted one."""
        return self in {TargetEncryption.BEGUN, TargetEncryption.ESTABLISHED}


def judge_encryption(backups: Iterable[StoredBackup]) -> TargetEncryption:
    """Judge from its backups whether a target is encrypted.

    A plain safety backup or break-glass copy does not end encryption, and encrypted ones do not establish it
    among plain backups.
    """
    own = _own_backups(backups)
    deciding = [backup.key for backup in islice(good_backups(own), _DECIDING_BACKUPS)]
    newest = [backup.key for backup in own[:1]] + deciding[:1]
    if any(map(is_encrypted, newest)):
        return TargetEncryption.ESTABLISHED if all(map(is_encrypted, deciding)) else TargetEncryption.BEGUN
    return TargetEncryption.PLAIN if deciding else TargetEncryption.UNKNOWN


def plaintext_refusal(
    rule: PlaintextRule,
    backups: Iterable[StoredBackup],
    requests: Sequence[Problem] = (),
    *,
    is_one_off: bool = False,
) -> ConfigurationError | None:
    """Return the error that refuses a plain backup in a target without recipients, or None.

    Args:
        rule: how far the target's backups count.
        backups: the target's backups.
        requests: the settings that ask for encryption, but have no effect.
        is_one_off: whether this is a safety backup or a resealed copy. Its refusal stops no schedule, so a
            single encrypted backup is reason enough.
    """
    if requests:
        return DocumentError("encrypt the backup as requested", requests, hint="move or remove that setting")
    if rule is PlaintextRule.ALWAYS:
        return None
    encryption = judge_encryption(backups)
    is_encrypted_target = encryption.is_in_use if is_one_off else encryption is TargetEncryption.ESTABLISHED
    if is_encrypted_target:
        why = "the newest backups in this target are encrypted, and no recipient is given"
        hint = (
            "name the recipients with --encrypt-to (in Python, encrypt_to); to stop encrypting, use another "
            "bucket or folder, or name this target in a document without encryption"
        )
        return ConfigurationError(_DOING, why, hint=hint)
    if rule is PlaintextRule.ONLY_IF_PLAIN and encryption is TargetEncryption.UNKNOWN:
        why = "the variable for --encrypt-to is set but empty, and the target has no plain backups yet"
        return ConfigurationError(_DOING, why, hint="set the variable to a public key, or unset it")
    return None


def default_cluster_refusal(
    default: str, clusters: Mapping[str, Iterable[StoredBackup]]
) -> ConfigurationError | None:
    """Return the error that refuses the first, plain backup of the `default` cluster, or None.

    `clusters` has the target's backups by NAMESPACE/NAME. The user may have meant one that encrypts.
    """
    if default in clusters:
        return None
    for name, backups in clusters.items():
        if judge_encryption(backups) is TargetEncryption.ESTABLISHED:
            why = f"no cluster and no recipient is given, and this target has encrypted backups of {name}"
            hint = "name the cluster with --cluster, and the recipients with --encrypt-to"
            return ConfigurationError(_DOING, why, hint=hint)
    return None


def first_plain_after_encryption(backups: Iterable[StoredBackup]) -> StoredBackup | None:
    """Return the backup with which a target's encryption stopped, if that was recently.

    A document may stop it on purpose, but so does a CRD that drops the field.
    """
    own = _own_backups(backups)
    plain = list(takewhile(lambda backup: not is_encrypted(backup.key), own))
    if not plain or not judge_encryption(own[len(plain) :]).is_in_use:
        return None
    return plain[-1] if plain[0].taken - plain[-1].taken <= _STOP_ALERT_PERIOD else None


def _own_backups(backups: Iterable[StoredBackup]) -> list[StoredBackup]:
    """Return the good backups, except those that a fallback encrypted: they say nothing about this target."""
    return [backup for backup in backups if backup.good and not (backup.relayed and is_encrypted(backup.key))]
