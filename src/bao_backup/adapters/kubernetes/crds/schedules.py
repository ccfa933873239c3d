"""Rules in CEL for what the reader checks with its calendar: the values in a schedule, and time zones.

They refuse nothing that the reader accepts. Each is a plain rule of one field that never ends in an error,
because the API server waives only such rules for a stored value that an update leaves unchanged.
"""

from __future__ import annotations

from importlib.resources import files

from bao_backup.core.documents.backup import check_time_zone
from bao_backup.core.documents.schema.checks import TextRule, check_schedule

_EXPECTED_VALUES = (
    "expected five fields (minute 0-59, hour 0-23, day of month 1-31, month 1-12 or JAN-DEC, "
    'day of week 0-7 or SUN-SAT), @hourly, @daily, @weekly, @monthly, @yearly, "@every 5m"'
)
_STEP = r"(?:/0*[1-9][0-9]*)?"
_WEEKDAY = r"(?:0*[0-7]|SUN|MON|TUE|WED|THU|FRI|SAT)"
_NAMES = r"@(?:hourly|daily|midnight|weekly|monthly|yearly|annually)"
_EVERY = r"@every +\+?(?:[0-9.]+(?:ns|us|ms|s|m|h|d|w))+"


def calendar_validations(rule: TextRule) -> list[dict[str, str]]:
    """The further rules of a text field with this rule. Most have none."""
    if rule is check_schedule:
        # The reader takes any white space, so only texts of plain characters are judged.
        test = f"!self.matches(r'^[ -~]+$') || self.matches(r'{schedule_pattern()}')"
        return [{"rule": test, "message": _EXPECTED_VALUES}]
    if rule is check_time_zone:
        zones = ", ".join(
            f"'{name}'" for name in sorted(files("tzdata").joinpath("zones").read_text().split())
        )
        # Machines have the database a second and third time in these folders.
        return [
            {"rule": f"self.matches(r'^(?:posix|right)/') || self in [{zones}]", "message": rule.expected}
        ]
    return []


def schedule_pattern() -> str:
    """The pattern of schedules whose values are all in range, for Python and for RE2."""
    fields = (
        _field(r"0*[1-5]?[0-9]"),
        _field(r"0*(?:1?[0-9]|2[0-3])"),
        _field(r"0*(?:[1-9]|[12][0-9]|3[01])", rf"|\?|LW?{_STEP}"),
        _field(r"(?:0*(?:[1-9]|1[0-2])|JAN|FEB|MAR|APR|MAY|JUN|JUL|AUG|SEP|OCT|NOV|DEC)"),
        _field(_WEEKDAY, rf"|\?|0*[0-7]L|{_WEEKDAY}#0*[1-5]"),
    )
    return rf"(?i)^ *(?:(?:CRON_)?TZ=[^ ]+ +)?(?:{_NAMES}|{_EVERY}|{' +'.join(fields)}) *$"


def _field(value: str, more: str = "") -> str:
    item = rf"(?:(?:\*|{value}(?:-{value})?){_STEP}{more})"
    return rf"{item}(?:,{item})*"
