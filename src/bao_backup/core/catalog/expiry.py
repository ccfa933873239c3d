"""Decides whether a store's lifecycle rule deletes a pinned backup."""

from __future__ import annotations

from datetime import datetime, timedelta

from bao_backup.core.catalog.backups import FOREVER, StoredBackup
from bao_backup.core.storage.facts import EXPIRES, EXPIRY_TAG, ExpiryRule, SparedPins

#: How a rule can spare pinned backups.
SPARE_PINS = (
    f'on S3 and Azure, set the tag {EXPIRY_TAG}: "{EXPIRES}" in the target\'s tags, and use the rule of '
    "bao-backup policy lifecycle; on Google Cloud, pin without --until; or download the backup"
)


def expires(rule: ExpiryRule, backup: StoredBackup, until: datetime) -> bool:
    """Whether the rule would delete the backup before `until`, if nothing exempts it."""
    in_time = (until - backup.modified) / timedelta(days=1) > rule.days
    return not rule.archive and backup.key.startswith(rule.prefix) and in_time


def spares(rule: ExpiryRule, until: datetime) -> bool:
    """Whether `pin` can exempt a backup from the rule until then."""
    return rule.spares is SparedPins.ALL or (rule.spares is SparedPins.ENDLESS and until == FOREVER)
