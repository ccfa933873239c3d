"""The CRD's schedule pattern refuses out-of-range values, and nothing that the parser accepts."""

import re
from itertools import product

import pytest

from bao_backup.adapters.kubernetes.crds.cel import schedule_pattern
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.schedule.cron import Schedule

PATTERN = re.compile(schedule_pattern())
VALUES = ["*", "?", "L", "lw", "jan", "DEC", "sun", "Sat", "007", "5L", *map(str, range(62))]
FORMS = ["{}", "{}/2", "{}/100", "1-{}", "{}-6/03", "1,{}", "{},*/5", "{}#5", "mon#{}", "{}L", "*/{}"]
OTHERS = [
    *("@DAILY", " @midnight ", "@annually", "CRON_TZ=Europe/Berlin  0 2 * * *", "TZ=UTC @hourly"),
    *("@every 5m", "@every  1w2d3h", "@every +1.5h", "@every 1000ms", "@every .5h", "@every 1.h"),
]


def is_read(text):
    """Return whether the parser accepts the schedule."""
    try:
        Schedule.parse(text)
    except ConfigurationError:
        return False
    return True


@pytest.mark.parametrize("field", range(5))
def test_the_crds_schedule_pattern_accepts_what_the_parser_accepts_in_each_cron_field(field):
    """For single values the two agree exactly. For ranges, lists and steps the pattern may accept more."""
    for form, value in product(FORMS, VALUES):
        fields = ["*"] * 5
        fields[field] = form.format(value)
        text = " ".join(fields)
        matches = PATTERN.search(text) is not None
        assert matches == is_read(text) or (matches and form != "{}"), text


@pytest.mark.parametrize("text", OTHERS)
def test_the_crd_pattern_and_schedule_parser_accept_aliases_intervals_and_time_zones(text):
    assert is_read(text)
    assert PATTERN.search(text)
