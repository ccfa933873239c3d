"""Applies a command's options to a document. Each option overrides only its own field.

`tests/cli/test_overrides.py` requires a declared behaviour for every option that can accompany --config.
"""

from collections.abc import Mapping
from datetime import datetime, timedelta
from typing import Any

from msgspec.structs import replace

from bao_backup.core.catalog.selection import Selection
from bao_backup.core.documents.auth import Auth
from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.retention.policy import KEEP_FIELDS, RetentionPolicy
from bao_backup.core.schedule.duration import parse_duration
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.core.verify.scrub import ScrubPolicy

#: The retention rules, all unset. They only make sense together, so one option replaces them all.
_NO_RULES: Mapping[str, Any] = {
    **dict.fromkeys(KEEP_FIELDS, 0),
    "max_count": 0,
    "max_age": None,
    "pre_upgrade": None,
}


def override_retention(
    policy: RetentionPolicy | None, spec: BackupSpec | None, overrides: Mapping[str, Any]
) -> RetentionPolicy | None:
    """Return the retention policy with the options applied, or None if neither defines a policy.

    `policy` is the document's policy. If there is none, `spec` supplies the time zone and the object lock of
    a new one. `overrides` maps fields of the policy to the values from the command line.

    Overriding one rule, such as `keep_daily`, clears all other rules. The time zone, `min_keep`,
    `count_adopted`, `keep_before` and the lock are kept unless they are overridden themselves.
    """
    if policy is None:
        if overrides.keys() <= {"time_zone"}:
            return None
        policy = RetentionPolicy()
        if spec is not None:
            locked_for = timedelta(days=spec.target.lock_days) or None
            policy = RetentionPolicy(time_zone=spec.time_zone, locked_for=locked_for)
    if not overrides.keys().isdisjoint(_NO_RULES):
        policy = replace(policy, **_NO_RULES)
    if policy.pre_upgrade is not None and "time_zone" in overrides:
        policy = replace(policy, pre_upgrade=replace(policy.pre_upgrade, time_zone=overrides["time_zone"]))
    return replace(policy, **overrides)


def override_scrub_policy(spec: BackupSpec | None, overrides: Mapping[str, int]) -> ScrubPolicy:
    """Return the policy of `spec.backup.scrub`, or the default policy, with the overrides applied."""
    policy = ScrubPolicy()
    if spec is not None and spec.scrub is not None:
        policy = ScrubPolicy(every_days=spec.scrub.every_days, max_bytes=spec.scrub.max_bytes_per_run)
    return replace(policy, **overrides)


def apply_copy_max_age(spec: BackupSpec | None, selection: Selection, now: datetime) -> Selection:
    """Limit the selection to `spec.backup.copy.maxAge`, unless it already has a time range."""
    if spec is None or spec.copy is None or not spec.copy.max_age or selection.since or selection.until:
        return selection
    return replace(selection, since=now - parse_duration(spec.copy.max_age))


def override_server(document: OpenBaoCluster, overrides: ConnectionSpec, token_file: str) -> OpenBaoCluster:
    """Return the document with its addresses, CA, server name and token overridden where specified."""
    spec = document.spec
    connection = spec.connection
    if overrides.addresses:
        # The document's `allowInsecure` applies only to its own addresses.
        connection = replace(
            connection or ConnectionSpec(), addresses=overrides.addresses, service=None, allow_insecure=False
        )
    if connection is not None:
        connection = replace(
            connection,
            server_name=overrides.server_name or connection.server_name,
            allow_insecure=overrides.allow_insecure or connection.allow_insecure,
        )
        if overrides.ca_file:
            connection = replace(connection, ca_file=overrides.ca_file, ca_secret_ref=None)
    backup = spec.backup
    if backup is not None and token_file:
        backup = replace(backup, auth=Auth(method=AuthMethod.TOKEN, file=token_file))
    return replace(document, spec=replace(spec, connection=connection, backup=backup))
