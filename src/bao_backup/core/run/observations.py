"""Says what a backup or copy observed in its target, for cron and for the managers.

A backup succeeds even if it cannot list its target. The empty fields of its result then mean "did not look",
which must end no finding.
"""

from collections.abc import Mapping
from typing import NamedTuple

from bao_backup.core.catalog import plaintext
from bao_backup.core.run.outcome import Result
from bao_backup.core.storage.facts import NO_DEFAULT_LOCK

#: The codes of these findings, which are also the types of their conditions.
INVENTORY_DROPPED = "InventoryDropped"
CLUSTER_FORKED = "ClusterForked"
ENCRYPTION_STOPPED = "EncryptionStopped"
PIN_NOT_EXEMPT = "PinNotExempt"
LOCK_MISSING = "LockMissing"
#: These depend on a bucket's settings, so each target has its own. Holds, in contrast, are copied.
PROTECTION_CODES = frozenset({PIN_NOT_EXEMPT, LOCK_MISSING})
OBSERVED_CODES = (INVENTORY_DROPPED, CLUSTER_FORKED, ENCRYPTION_STOPPED, PIN_NOT_EXEMPT, LOCK_MISSING)


class Observations(NamedTuple):
    """What a run saw. It says nothing about a code that is in neither field."""

    #: Code -> a description of the problem.
    found: Mapping[str, str]
    #: The codes that the run checked, without finding a problem.
    clear: frozenset[str]


def observe(result: Result) -> Observations:
    """Return the problems that a backup or copy found in its target, and those that it ruled out."""
    descriptions = {
        INVENTORY_DROPPED: result.loss_in_words,
        CLUSTER_FORKED: result.forked,
        ENCRYPTION_STOPPED: plaintext.ENCRYPTION_STOPPED if result.encryption_stopped else "",
        PIN_NOT_EXEMPT: result.pin_danger,
        LOCK_MISSING: NO_DEFAULT_LOCK if result.lock_missing else "",
    }
    found = {code: description for code, description in descriptions.items() if description}
    checked = set(OBSERVED_CODES if has_listed_target(result) else ())
    if not _is_backup(result):
        checked.discard(ENCRYPTION_STOPPED)  # a copy reports this only as a warning
    if result.pins_unchecked:
        checked.discard(PIN_NOT_EXEMPT)
    if result.lock_unchecked:
        checked.discard(LOCK_MISSING)
    return Observations(found, frozenset(checked - found.keys()))


def has_listed_target(result: Result) -> bool:
    """Whether a backup or copy succeeded, and listed the backups in its target."""
    return result.stored > 0 if _is_backup(result) else result.succeeded


def _is_backup(result: Result) -> bool:
    return result.reason == "BackupSucceeded"
