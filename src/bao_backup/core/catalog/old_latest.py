"""Decides whether "latest" is too old for its schedule, as when the backups have moved to another target."""

from datetime import datetime, timedelta

from bao_backup.core.formatting import format_age, format_time

#: Neither an outage over a weekend nor a rare schedule alone is a reason to warn.
_MAX_AGE = timedelta(days=3)
_MAX_MISSED_SLOTS = 3


def old_latest_warnings(taken: datetime, schedule: tuple[str, str] | None, now: datetime) -> tuple[str, ...]:
    """Return a warning if the newest backup is more than three days and more than three slots old.

    `schedule` is an expression and its time zone.
    """
    if schedule is None or now - taken <= _MAX_AGE:
        return ()
    from bao_backup.core.schedule.cron import Schedule  # noqa: PLC0415 - a Job must start without it

    if Schedule.parse(*schedule).count_between(taken, now, _MAX_MISSED_SLOTS + 1) <= _MAX_MISSED_SLOTS:
        return ()
    warning = (
        f"the newest backup is far older than its schedule allows: it was taken {format_age(taken, now)}, at"
        f" {format_time(taken)}; unless backups stopped then, this configuration or copy of the safe is"
        " outdated, and newer backups are in another target"
    )
    return (warning,)
