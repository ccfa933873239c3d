"""Runs scrub, copy and prune for the API: validates arguments as the CLI does, and raises failures."""

from collections.abc import Callable, Iterable
from datetime import datetime, timedelta
from zoneinfo import available_timezones

from msgspec.structs import asdict

from bao_backup.api.operation import OnProgress, operation
from bao_backup.core.catalog.selection import Selection
from bao_backup.core.errors.base import error_type_for_reason
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.formatting import format_count
from bao_backup.core.retention.plan import Plan
from bao_backup.core.retention.policy import ClassPolicy, RetentionPolicy
from bao_backup.core.run.outcome import RetentionOutcome
from bao_backup.core.verify.scrub import ScrubPolicy
from bao_backup.executor.targets.copy_plan import CopyRequest
from bao_backup.executor.targets.destination import resolve_destination
from bao_backup.executor.targets.selected import SelectedBackups
from bao_backup.executor.tasks.prune import PruneRequest
from bao_backup.executor.tasks.scrub import ScrubRequest
from bao_backup.executor.tasks.table import COPY, PRUNE, SCRUB
from bao_backup.flows.verify.scrub import ScrubOutcome
from bao_backup.flows.verify.verdicts import VerifiedBackup, VerifyVerdict


def scrub(selected: SelectedBackups, policy: ScrubPolicy, progress: OnProgress | None) -> ScrubOutcome:
    """Verify the backups that are due. If one fails, raise its error after the others were read."""
    if not 1 <= policy.every_days <= 3650 or policy.max_bytes < 0:
        raise ConfigurationError(
            "scrub the backups", "every_days must be from 1 to 3650, and max_bytes at least 0"
        )
    with operation(progress) as context:
        outcome = SCRUB.run(ScrubRequest(selected, policy), context)
    _raise_first_failure("scrub", (*outcome.backups, *outcome.damaged))
    return outcome


def copy(
    selected: SelectedBackups,
    into: SelectedBackups,
    since: datetime | None,
    progress: OnProgress | None,
    on_warnings: Callable[[tuple[str, ...]], None],
    *,
    inherit_recipients: bool,
) -> tuple[VerifiedBackup, ...]:
    """Copy backups to another target. If one fails, raise its error after the others were copied.

    With `inherit_recipients`, a destination without recipients uses those of the source.
    """
    doing = f"copy to {into.target.location}"
    if into.prefix != selected.prefix:
        why = f"a copy keeps its key, which begins with {selected.prefix}/"
        raise ConfigurationError(doing, why, hint="open the second catalogue with this prefix and cluster")
    if since is not None and since.tzinfo is None:
        raise ConfigurationError(doing, "`since` has no time zone")
    destination = resolve_destination(selected, into.target) if inherit_recipients else into.target
    request = CopyRequest(selected, destination, Selection(since=since))
    with operation(progress) as context:
        result = COPY.run(request, context)
        on_warnings(result.warnings)
        if result.error is not None:
            raise result.error
    _raise_first_failure(doing, result.verdicts)
    return tuple(result.verdicts)


def plan_prune(selected: SelectedBackups, policy: RetentionPolicy, cluster_id: str) -> Plan:
    """Return what a prune would keep and delete."""
    with operation(None) as context:
        return PRUNE.plan(_build_prune_request(selected, policy, cluster_id), context).plan


def prune(
    selected: SelectedBackups, policy: RetentionPolicy, cluster_id: str, progress: OnProgress | None
) -> RetentionOutcome:
    """Apply retention. If a deletion is denied, raise its error after the other deletions."""
    with operation(progress) as context:
        result = PRUNE.run(_build_prune_request(selected, policy, cluster_id), context)
        if result.error is not None:
            raise result.error
    return result.outcome


def _build_prune_request(selected: SelectedBackups, policy: RetentionPolicy, cluster_id: str) -> PruneRequest:
    """Validate the policy, and build the request. Raises ConfigurationError."""
    for rules in filter(None, (policy, policy.pre_upgrade)):
        if invalid := _invalid_fields(rules):
            hint = "use counts of 0 or more, positive durations, and a time zone such as Europe/Berlin"
            raise ConfigurationError(
                "read the retention policy", f"invalid fields: {', '.join(invalid)}", hint=hint
            )
    if policy.keep_before is not None and not getattr(policy.keep_before, "tzinfo", None):
        raise ConfigurationError(
            "read the retention policy", "`keep_before` is not a datetime with a time zone"
        )
    return PruneRequest(selected, policy, cluster_id)


def _invalid_fields(rules: ClassPolicy) -> list[str]:
    invalid = [name for name, value in asdict(rules).items() if isinstance(value, int) and value < 0]
    if rules.max_age is not None and not (
        isinstance(rules.max_age, timedelta) and rules.max_age > timedelta()
    ):
        invalid.append("max_age")
    if rules.time_zone != "UTC" and rules.time_zone not in available_timezones():
        invalid.append("time_zone")
    return invalid


def _raise_first_failure(doing: str, verdicts: Iterable[VerifiedBackup]) -> None:
    failed = [backup for backup in verdicts if backup.verdict is VerifyVerdict.FAILED]
    if failed:
        why = f"{format_count(len(failed), 'backup')} failed; first error: {failed[0].message}"
        details = "\n".join(f"{backup.key}: {backup.message}" for backup in failed)
        raise error_type_for_reason(failed[0].reason)(doing, why, hint="", details=details)
