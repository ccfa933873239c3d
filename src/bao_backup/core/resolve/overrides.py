"""Applies a command's options to a document. Each option overrides only its own field.

`tests/cli/test_overrides.py` requires a declared behaviour for every option that can accompany --config.
"""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime, timedelta
from typing import Any

from msgspec.structs import replace

from bao_backup.core.catalog.selection import Selection
from bao_backup.core.documents.auth import Auth
from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.retention.policy import RetentionPolicy
from bao_backup.core.schedule.duration import parse_duration
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.core.verify.scrub import ScrubPolicy

#: The retention rules, all unset. They only make sense together, so one option replaces them all.
_NO_RULES: Mapping[str, Any] = {
    **dict.fromkeys(
        ("max_count", "keep_hourly", "keep_daily", "keep_weekly", "keep_monthly", "keep_yearly"), 0
    ),
    "max_age": None,
    "pre_upgrade": None,
}


def retention_with(
    own: RetentionPolicy | None, spec: BackupSpec | None, given: Mapping[str, Any]
) -> RetentionPolicy | None:
    """Return the policy with the overrides applied, or None if neither defines a policy.

    The time zone, `min_keep`, `count_adopted` and the lock are kept unless explicitly overridden.
    """
    if own is None:
        if given.keys() <= {"time_zone"}:
            return None
        own = RetentionPolicy()
        if spec is not None:
            locked_for = timedelta(days=spec.target.lock_days) or None
            own = RetentionPolicy(time_zone=spec.time_zone, locked_for=locked_for)
    if not given.keys().isdisjoint(_NO_RULES):
        own = replace(own, **_NO_RULES)
    if own.pre_upgrade is not None and "time_zone" in given:
        own = replace(own, pre_upgrade=replace(own.pre_upgrade, time_zone=given["time_zone"]))
    return replace(own, **given)


def scrub_with(spec: BackupSpec | None, given: Mapping[str, int]) -> ScrubPolicy:
    """Return the policy of `spec.backup.scrub`, or the default policy, with the overrides applied."""
    policy = ScrubPolicy()
    if spec is not None and spec.scrub is not None:
        policy = ScrubPolicy(every_days=spec.scrub.every_days, max_bytes=spec.scrub.max_bytes_per_run)
    return replace(policy, **given)


def copies_with(spec: BackupSpec | None, given: Selection, now: datetime) -> Selection:
    """Limit the selection to `spec.backup.copy.maxAge`, unless it already has a time range."""
    if spec is None or spec.copy is None or not spec.copy.max_age or given.since or given.until:
        return given
    return replace(given, since=now - parse_duration(spec.copy.max_age))


def server_with(document: OpenBaoCluster, given: ConnectionSpec, token_file: str) -> OpenBaoCluster:
    """Return the document with its addresses, CA, server name and token overridden where specified."""
    spec = document.spec
    connection = spec.connection
    if given.addresses:
        # The document's `allowInsecure` applies only to its own addresses.
        connection = replace(
            connection or ConnectionSpec(), addresses=given.addresses, service=None, allow_insecure=False
        )
    if connection is not None:
        connection = replace(
            connection,
            server_name=given.server_name or connection.server_name,
            allow_insecure=given.allow_insecure or connection.allow_insecure,
        )
        if given.ca_file:
            connection = replace(connection, ca_file=given.ca_file, ca_secret_ref=None)
    backup = spec.backup
    if backup is not None and token_file:
        backup = replace(backup, auth=Auth(method=AuthMethod.TOKEN, file=token_file))
    return replace(document, spec=replace(spec, connection=connection, backup=backup))
