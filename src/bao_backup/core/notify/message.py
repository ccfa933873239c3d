"""A message: as JSON for programs, and as text for people. docs/how-to/notifications.md shows both."""

from __future__ import annotations

import re
from collections import Counter
from enum import StrEnum

import msgspec

from bao_backup.core.errors.base import one_line
from bao_backup.core.health.finding import Severity
from bao_backup.core.text import count_in_words, time_in_words
from bao_backup.core.values import Moment, Value

#: A message with more findings is a summary, which counts all and lists only so many.
MOST_IN_JSON, MOST_IN_TEXT = 100, 5
#: Chat services cut or refuse a message of more than about 2,000 characters.
_LONGEST_LINE = 300
#: Characters that begin a mention, a link or markup in some service, and look-alikes that do not.
_HARMLESS = str.maketrans("@<>[]`*~|\\", "\uff20\u2039\u203a()'\u2217\u223c\u00a6\u2216")
_EMPHASIS = re.compile(r"(?<![^\W_])_|_(?![^\W_])")


class State(StrEnum):
    """What a message says about a finding."""

    FIRING = "firing"
    REMINDER = "reminder"
    RESOLVED = "resolved"
    #: Its document was deleted, so nobody knows.
    REMOVED = "removed"


class Kind(StrEnum):
    """Why a message is sent."""

    FINDINGS = "findings"
    TEST = "test"
    #: For pings: work begins, has succeeded, has failed.
    START = "start"
    SUCCESS = "success"
    FAILURE = "failure"


class Notice(Value, frozen=True, kw_only=True, omit_defaults=False):
    """One finding in a message."""

    state: State
    #: NAMESPACE/NAME. Empty: the manager itself.
    cluster: str
    code: str
    subject: str = ""
    severity: Severity
    since: Moment
    #: Empty once it is over.
    message: str = ""
    remedy: str = ""

    @property
    def over(self) -> bool:
        """Whether the finding is gone."""
        return self.state in {State.RESOLVED, State.REMOVED}

    @property
    def label(self) -> str:
        """Its first word for people: "CRITICAL", "STILL WARNING", "RESOLVED"."""
        if self.over:
            return self.state.upper()
        return f"STILL {self.severity.upper()}" if self.state is State.REMINDER else self.severity.upper()


class Message(Value, frozen=True, kw_only=True):
    """What a receiver gets in one request."""

    #: The same when the message is repeated.
    id: str
    kind: Kind
    time: Moment
    #: Who sends it: "serve on host-1".
    source: str
    #: The most urgent first.
    notices: tuple[Notice, ...] = ()
    #: How many findings remain for this receiver, whether this message names them or not.
    open: int = 0

    @property
    def severity(self) -> Severity | None:
        """The highest severity of the findings that are not over."""
        current = {each.severity for each in self.notices if not each.over}
        return Severity.CRITICAL if Severity.CRITICAL in current else next(iter(current), None)

    @property
    def title(self) -> str:
        """One line."""
        if len(self.notices) == 1:
            return _plain(f"bao-backup: {_heading(self.notices[0])}")
        labels = Counter(each.label for each in self.notices)
        counted = ", ".join(f"{count} {label}" for label, count in labels.items())
        return f"bao-backup: {counted or self.kind}"

    @property
    def text(self) -> str:
        """Several lines, without mentions and markup."""
        lines = ["This is a test. Findings will arrive like this message."] if self.kind is Kind.TEST else []
        shown = self.notices[:MOST_IN_TEXT]
        if len(self.notices) > len(shown):
            counts = Counter(f"{each.label} {each.code}" for each in self.notices)
            lines += (f"{what}: {count_in_words(count, 'finding')}" for what, count in counts.items())
            lines += (f"The first {len(shown)} follow; bao-backup status shows all.", "")
        for each in shown:
            lines += (*_describe(each), "")
        lines.append(f"Sent by {self.source}.")
        longest = _LONGEST_LINE if len(shown) > 1 else _LONGEST_LINE * 4
        return "\n".join(_plain(line if len(line) <= longest else f"{line[:longest]}...") for line in lines)

    def to_json(self) -> bytes:
        """The body of a webhook. `text` is for chat servers that take Slack's form."""
        counts = Counter((each.state, each.code, each.severity) for each in self.notices)
        data = {
            "source": self.source,
            "severity": self.severity,
            "open": self.open,
            "counts": [
                {"state": state, "code": code, "severity": severity, "count": count}
                for (state, code, severity), count in counts.items()
            ],
            "findings": self.notices[:MOST_IN_JSON],
            "omitted": max(0, len(self.notices) - MOST_IN_JSON),
        }
        head = {"type": f"bao-backup.{self.kind}", "timestamp": self.time}
        return msgspec.json.encode(head | {"title": self.title, "text": self.text, "data": data})


def _heading(notice: Notice) -> str:
    subject = f" ({notice.subject})" if notice.subject else ""
    return f"{notice.label} {notice.code}{subject} of {notice.cluster or 'the manager'}"


def _describe(notice: Notice) -> tuple[str, ...]:
    heading, since = _heading(notice), time_in_words(notice.since)
    if notice.state is State.REMOVED:
        return (f"{heading}: the cluster's document is gone, so it is not backed up any more",)
    if notice.over:
        return (f"{heading}, which began {since}",)
    return f"{heading}, since {since}", f"Why: {notice.message}", f"What to do: {notice.remedy}"


def _plain(line: str) -> str:
    return _EMPHASIS.sub("\uff3f", one_line(line).translate(_HARMLESS))
