"""Validation rules for string fields, shared by the parser and the CRD, which contains their patterns.

A rule that only one part of a document uses is defined next to that part. An empty string means "not set",
and is never validated.
"""

import re
from collections.abc import Callable
from datetime import timedelta
from functools import cache
from typing import NamedTuple
from urllib.parse import urlsplit

from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.schedule.duration import EXPECTED_DURATION, parse_duration


class TextRule(NamedTuple):
    """A validation rule for a non-empty string.

    The patterns are written for Python and for RE2, which the API server uses, and mean the same to both.
    """

    #: The error message. It begins with "expected".
    expected: str
    #: A pattern for the whole text.
    pattern: str
    #: A pattern that must not match anywhere in the text. Empty: no exclusion.
    excluded: str = ""
    #: The maximum number of characters. None if the field has a limit itself.
    max_length: int | None = None
    #: Extra validation that a pattern cannot express; not part of the CRD. It raises ValueError, or
    #: ConfigurationError with a `why` that is more precise than `expected`.
    check: Callable[[str], object] | None = None
    #: Whether an error may quote the text. False for texts that may hold a password.
    may_quote: bool = True

    def __call__(self, text: str) -> None:
        """Validate a string.

        Raises:
            ConfigurationError: `why` has the expected form.
        """
        doing = f"parse {text[:100]!r}" if self.may_quote else "parse the value"
        try:
            if self.check is not None:
                self.check(text)
        except ValueError as error:
            raise ConfigurationError(doing, self.expected) from error
        if not self.matches(text):
            raise ConfigurationError(doing, self.expected)

    def matches(self, text: str) -> bool:
        """Whether the text satisfies the patterns and the length, which is all that the API server checks."""
        return (
            (self.max_length is None or len(text) <= self.max_length)
            and _compile(self.pattern).fullmatch(text) is not None
            and not (self.excluded and _compile(self.excluded).search(text))
        )


@cache
def _compile(pattern: str) -> re.Pattern[str]:
    return re.compile(pattern)


def _parse_port(url: str) -> int | None:
    """Return a URL's port. Raises ValueError for a port above 65535, or an invalid IPv6 address."""
    return urlsplit(url).port


def _parse_schedule(text: str) -> object:
    """Parse a schedule, or raise ConfigurationError.

    The import is lazy because runs load this module, but need no schedules.
    """
    from bao_backup.core.schedule.cron import Schedule  # noqa: PLC0415

    return Schedule.parse(text)


def _check_positive_duration(text: str) -> None:
    if parse_duration(text) <= timedelta():
        raise ConfigurationError(f"parse {text[:100]!r}", "expected a duration greater than 0")


_DNS_LABEL_PATTERN = r"[a-z0-9](?:[-a-z0-9]*[a-z0-9])?"
_HOST_PATTERN = r"(?:[A-Za-z0-9](?:[A-Za-z0-9._-]*[A-Za-z0-9.])?|\[[0-9A-Fa-f:.]+\])"
_PORT_PATTERN = r"(?::0*[1-9][0-9]{0,4})?"
_DURATION_TERM_PATTERN = r"(?:[0-9]+\.?[0-9]*|\.[0-9]+)(?:ns|us|µs|μs|ms|s|m|h)"
_SCHEME_PATTERN = r"[hH][tT][tT][pP][sS]?"

check_object_name = TextRule(
    expected="expected a Kubernetes name: lower-case letters, digits, - and .",
    pattern=rf"{_DNS_LABEL_PATTERN}(?:\.{_DNS_LABEL_PATTERN})*",
    max_length=253,
)
check_bucket = TextRule(
    expected="expected a bucket name: letters, digits, ., _ and -", pattern=r"[A-Za-z0-9][A-Za-z0-9._-]*"
)
#: A key of a Secret. It becomes a file name if Secrets are folders.
check_secret_key = TextRule(
    expected="expected a Secret key: letters, digits, ., _ and -",
    pattern=r"[A-Za-z0-9._-]+",
    excluded=r"^\.\.?$",
)
#: The path of an auth mount, as in `vault auth list`.
check_mount = TextRule(
    expected='expected a mount such as "jwt" or "team/jwt", without the "auth/" prefix',
    pattern=r"[^/ ]+(?:/[^/ ]+)*/?",
    excluded=r"^auth/",
)
check_folder = TextRule(
    expected='expected an absolute path, without ".."', pattern=r"/.*", excluded=r"(?:^|/)\.\.(?:/|$)"
)
#: The URL of a store. Some stores' libraries crash on other input.
check_endpoint = TextRule(
    expected='expected a URL like "https://s3.example.com", without user name, query or fragment',
    pattern=rf"{_SCHEME_PATTERN}://{_HOST_PATTERN}{_PORT_PATTERN}(?:/[^?# ]*)?\??#?",
    check=_parse_port,
    may_quote=False,
)
#: The URL of an HTTP proxy. Proxies that require a password are not supported.
check_proxy = TextRule(
    expected='expected a URL like "http://proxy.example.com:3128", without user name or path',
    pattern=rf"[hH][tT][tT][pP]://{_HOST_PATTERN}{_PORT_PATTERN}/?\??#?",
    check=_parse_port,
    may_quote=False,
)
#: A host name or an address, as in certificates.
check_host = TextRule(expected='expected a host name, such as "bao.example.com"', pattern=_HOST_PATTERN)

check_schedule = TextRule(
    expected="expected five fields (minute hour day-of-month month day-of-week), @hourly, @daily, @weekly, "
    '@monthly, @yearly, or "@every 5m"',
    pattern=r" *(?:(?:CRON_)?TZ=[^ ]+ +)?(?:@[A-Za-z]+(?: .*)?|[^ @]+(?: +[^ ]+){4}) *",
    max_length=256,
    check=_parse_schedule,
)
#: A positive duration.
check_age = TextRule(
    expected=EXPECTED_DURATION,
    pattern=rf"(?:\+?{_DURATION_TERM_PATTERN}|[0-9]+w(?:[0-9]+d)?|[0-9]+d)(?:{_DURATION_TERM_PATTERN})*",
    excluded=r"^[^1-9]*$",
    max_length=100,
    check=_check_positive_duration,
)
