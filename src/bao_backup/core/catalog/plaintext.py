"""Decides from a target's backups whether a new one may be stored in plaintext.

A document says whether its target encrypts. A URL does not, so a forgotten option would go unnoticed.
"""

from collections.abc import Iterable, Mapping
from enum import StrEnum
from itertools import islice

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import is_encrypted
from bao_backup.core.catalog.selection import good_backups
from bao_backup.core.errors.configuration import ConfigurationError

#: One backup that somebody encrypted by hand must not stop the plain ones, so two decide.
_DECIDING_BACKUPS = 2


class PlaintextRule(StrEnum):
    """When a target without recipients takes a backup."""

    #: The target comes from a document.
    ALWAYS = "Always"
    #: The target comes from a URL.
    UNLESS_ENCRYPTED = "UnlessEncrypted"
    #: The target comes from a URL, and the variable for its recipients is empty.
    ONLY_IF_PLAIN = "OnlyIfPlain"


def plaintext_refusal(rule: PlaintextRule, backups: Iterable[StoredBackup]) -> ConfigurationError | None:
    """Return the error that refuses a plain backup after `backups`, which are newest first, or None.

    Safety backups and break-glass copies do not count. Nor do backups that a fallback target encrypted.
    """
    own = (backup for backup in good_backups(backups) if not (backup.relayed and is_encrypted(backup.key)))
    newest = [backup.key for backup in islice(own, _DECIDING_BACKUPS)]
    if rule is PlaintextRule.ALWAYS or not all(map(is_encrypted, newest)):
        return None
    doing = "store a backup in plaintext"
    if newest:
        why = "the newest backups in this target are encrypted, and no recipient is given"
        hint = (
            "name the recipients with --encrypt-to (in Python, encrypt_to); to stop encrypting, use another "
            "prefix, or a document without encryption"
        )
        return ConfigurationError(doing, why, hint=hint)
    if rule is PlaintextRule.ONLY_IF_PLAIN:
        why = "the variable for --encrypt-to is set but empty, and the target has no plain backups yet"
        return ConfigurationError(doing, why, hint="set the variable to a public key, or unset it")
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
        if plaintext_refusal(PlaintextRule.UNLESS_ENCRYPTED, backups):
            why = f"no cluster and no recipient is given, and this target has encrypted backups of {name}"
            hint = "name the cluster with --cluster, and the recipients with --encrypt-to"
            return ConfigurationError("store a backup in plaintext", why, hint=hint)
    return None
