"""Notification messages, rendered as JSON for programs and as text for users.

docs/how-to/notifications.md shows both. The text about a finding begins with its `lead_sentence`. Each line
is escaped so that it triggers no mention or markup. No character is replaced by another, so that the
displayed text can be copied.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Iterator
from enum import StrEnum

import msgspec

from bao_backup.core.errors.base import one_line
from bao_backup.core.health.finding import Code, Severity, is_damage
from bao_backup.core.health.remedies import cause_of
from bao_backup.core.notify.run_findings import FAILURES
from bao_backup.core.notify.summary import Summary
from bao_backup.core.text import count_in_words, time_in_words
from bao_backup.core.values import Moment, Value

#: The number of findings that a message lists. Further ones are only counted.
MOST_IN_JSON = 100
MOST_IN_TEXT = 5
#: The lengths to which a finding's message is truncated, tried in order until the text fits.
_DETAILS = (1000, 300, 100, 0)
#: Chat servers that accept the webhook truncate or reject a longer text.
_LONGEST_TEXT = 4000

_SENTENCES: dict[str, str] = {
    Code.MANAGER_DOWN: "No manager is running, so no backup can start",
    Code.WRITES_REFUSED: "The manager cannot save its state, so no backup can start",
    Code.DOCUMENTS_UNREADABLE: "The manager cannot read its documents",
    Code.NO_DOCUMENTS: "The manager has no cluster to back up",
    Code.DOCUMENT_REMOVED: "{} is no longer backed up",
    Code.INVALID_DOCUMENT: "The document of {} is not valid",
    Code.NOT_CONFIGURED: "No backups are configured for {}",
    Code.LOGIN_MISSING: "No backup of {} can start without a login",
    Code.BACKUP_OVERDUE: "The backup of {} is overdue",
    Code.BACKUP_ARCHIVED: "The newest backup of {} is archived, so a restore must wait until it is retrieved",
    Code.BACKUP_FAILING: "Backups of {} are failing",
    Code.CREDENTIAL_EXPIRING: "A credential for the backups of {} is expiring",
    Code.BACKUPS_MISSING: "The earlier backups of {} were deleted outside bao-backup",
    Code.CLUSTER_FORKED: "The backup history of {} has forked",
    Code.INVENTORY_DROPPED: "A backup of {} contains far less data than the previous one",
    Code.SUSPENDED: "Backups of {} are suspended",
    Code.KEYS_NOT_PROVEN: "The last tested unseal keys might not open the newest backup of {}",
    Code.CHECK_FAILED: "The configuration check of {} failed",
    Code.RETENTION_FAILED: "Old backups of {} cannot be deleted",
    Code.SCRUB_FAILED: "The stored backups of {} could not be verified",
    Code.SCRUB_OVERDUE: "The stored backups of {} were not verified in time",
    Code.VERIFY_FAILED: "A stored backup of {} could not be verified",
    Code.DRILL_FAILED: "The restore drill of {} failed",
    Code.DRILL_OVERDUE: "The restore drill of {} is overdue",
    Code.COPY_FAILED: "The backups of {} could not be copied",
    Code.COPY_OVERDUE: "Copying the backups of {} is overdue",
    Code.PRUNE_FAILED: "Old backups of {} cannot be deleted",
    Code.PRUNE_OVERDUE: "Old backups of {} were not deleted in time",
    Code.PROBABLE_MISTAKE: "The document of {} probably has a mistake",
    Code.STATE_LOST: "The manager's state was deleted",
    Code.STALE_STANDBYS: "{} is restored, but its standbys still use the old policies and mounts",
    Code.RECEIVER_FAILING: "Notifications might not be delivered",
    Code.RECEIVER_UNKNOWN: "A document names a receiver that does not exist",
}
#: The subject of these is a secondary target, or empty.
_OF_TARGETS = frozenset(
    {
        Code.BACKUPS_MISSING,
        Code.CLUSTER_FORKED,
        Code.INVENTORY_DROPPED,
        Code.RETENTION_FAILED,
        Code.VERIFY_FAILED,
        Code.DRILL_FAILED,
        *(Code(f"{work}{suffix}") for work in ("Copy", "Scrub", "Prune") for suffix in ("Failed", "Overdue")),
    }
)

#: No escape prevents a mention in every chat service, but a space does. Schedules and mail addresses are
#: exempt.
_MENTION = re.compile(
    r"(?<![A-Za-z0-9])@(?!(?:yearly|annually|monthly|weekly|daily|midnight|hourly|every)(?![\w-]))(?=[^\s@])"
    r"|@(?=everyone|here|room)|(?<=<)[!#](?=\w)"
)
#: Matches only markup that can take effect. An asterisk after a space ends no emphasis, so schedules need no
#: escape.
_MARKDOWN = re.compile(r"[\\`<>\[\]]|(?<=\S)[*~]|(?<![^\W_])_|_(?![^\W_])|(?<=\|)\||^#")


def lead_sentence(code: str, reason: str, cluster: str, subject: str = "") -> str:
    """Return a sentence on what is wrong and why, without keys, addresses or codes.

    Returns "" if the finding's own message should be used instead.
    """
    is_copy = code == Code.COPY_FAILED
    location = ""
    if subject and code in _OF_TARGETS:
        location = f" to the target {subject}" if is_copy else f" in the target {subject}"
    if is_damage(code, reason):
        consequence = ", and was not copied" if is_copy else ""
        return f"A stored backup of {cluster} is damaged{consequence}{location}."
    if code not in _SENTENCES:
        return ""
    sentence = _SENTENCES[code].format(cluster) + location
    cause = cause_of(reason)
    return f"{sentence}: {cause}." if cause else f"{sentence}."


def as_text(line: str) -> str:
    """Reduce a text to one line, and disable its mentions, for a plain-text receiver."""
    return _MENTION.sub(r"\g<0> ", one_line(line))


def as_markdown(line: str) -> str:
    """Escape a line's mentions and markup for a receiver that renders Markdown."""
    return _MARKDOWN.sub(r"\\\g<0>", as_text(line))


class State(StrEnum):
    """The state of a finding, as a message reports it."""

    FIRING = "firing"
    REMINDER = "reminder"
    RESOLVED = "resolved"
    #: Its document, or the relevant section, was deleted, so it is no longer monitored.
    REMOVED = "removed"


class Kind(StrEnum):
    """Why a message is sent."""

    FINDINGS = "findings"
    TEST = "test"
    SUMMARY = "summary"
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
    #: Empty once the finding has ended.
    message: str = ""
    remedy: str = ""
    reason: str = ""
    causes: tuple[str, ...] = ()

    @property
    def over(self) -> bool:
        """Whether the finding was resolved or removed."""
        return self.state in {State.RESOLVED, State.REMOVED}

    @property
    def label(self) -> str:
        """The label that begins its heading: "CRITICAL", "STILL WARNING", "RESOLVED"."""
        if self.over:
            return self.state.upper()
        return f"STILL {self.severity.upper()}" if self.state is State.REMINDER else self.severity.upper()

    @property
    def who(self) -> str:
        """The cluster's name, or a substitute. A run from cron may fail before it knows its cluster."""
        is_from_run = self.code in {*FAILURES.values(), Code.RUN_WARNING}
        return self.cluster or ("an unknown cluster" if is_from_run else "the manager")

    @property
    def heading(self) -> str:
        """A heading such as "CRITICAL BackupFailing of default/vault"."""
        subject = f" ({self.subject})" if self.subject else ""
        return f"{self.label} {self.code}{subject} of {self.who}"


def _is_short(_title: str, text: str) -> bool:
    return len(text) <= _LONGEST_TEXT


class Message(Value, frozen=True, kw_only=True):
    """What a receiver gets in one request."""

    #: The same when the message is repeated.
    id: str
    kind: Kind
    time: Moment
    #: The sender, such as "serve on host-1".
    source: str
    #: The most urgent first.
    notices: tuple[Notice, ...] = ()
    #: The number of open findings for this receiver, including those that this message does not list.
    open: int = 0
    #: The address of the status page, if it is configured.
    page: str = ""
    summary: Summary | None = None

    @property
    def severity(self) -> Severity | None:
        """The highest severity of the findings that have not ended."""
        severities = {notice.severity for notice in self.notices if not notice.over}
        return Severity.CRITICAL if Severity.CRITICAL in severities else next(iter(severities), None)

    @property
    def title(self) -> str:
        """One line of plain text."""
        return as_text(self._title)

    @property
    def text(self) -> str:
        """Several lines of plain text."""
        return self.render()[1]

    @property
    def _title(self) -> str:
        if self.kind is Kind.SUMMARY:
            return f"bao-backup: summary, {count_in_words(self.open, 'open finding')}"
        if len(self.notices) == 1:
            return f"bao-backup: {self.notices[0].heading}"
        labels = Counter(notice.label for notice in self.notices)
        counts = ", ".join(f"{count} {label}" for label, count in labels.items())
        return f"bao-backup: {counts or self.kind}"

    def render(
        self, escape: Callable[[str], str] = as_text, fits: Callable[[str, str], bool] = _is_short
    ) -> tuple[str, str]:
        """Return the title and the most detailed text for which `fits(title, text)` holds.

        Each line is escaped. To shorten the text, details are dropped first, then findings, then lines from
        the end, so that the first sentence and its remedy stay.
        """
        title = escape(self._title)
        for max_notices in range(MOST_IN_TEXT, 0, -1):
            detail_lengths = _DETAILS if max_notices == 1 else _DETAILS[:2]
            for detail_length in detail_lengths:
                lines = [escape(line) for line in self._lines(max_notices, detail_length)]
                if fits(title, "\n".join(lines)):
                    return title, "\n".join(lines)
        while len(lines) > 1 and not fits(title, "\n".join(lines)):
            lines.pop()
        while len(lines[0]) > 1 and not fits(title, "\n".join(lines)):
            lines[0] = lines[0][: len(lines[0]) * 9 // 10]
        return title, "\n".join(lines).rstrip()

    def _lines(self, shown: int, longest: int) -> Iterator[str]:
        """Yield the unescaped text. Notices beyond `max_notices` are grouped by label and code."""
        if self.kind is Kind.TEST:
            yield "This is a test notification. Findings will be delivered the same way."
        if self.summary is not None:
            yield from self.summary.lines(shown * 2 if longest else 0)
            yield f"{count_in_words(self.open, 'finding')} {'is' if self.open == 1 else 'are'} open."
            yield ""
        for notice in self.notices[:shown]:
            yield from _describe(notice, longest)
            yield ""
        others: dict[str, list[str]] = {}
        for notice in self.notices[shown:]:
            others.setdefault(f"{notice.label} {notice.code}", []).append(notice.who)
        for group, names in others.items():
            more = f" and {len(names) - MOST_IN_TEXT} more" if len(names) > MOST_IN_TEXT else ""
            yield f"Also {group}: {', '.join(names[:MOST_IN_TEXT])}{more}."
        if others:
            yield "bao-backup status shows all findings."
        if self.page:
            yield f"Status page: {self.page}"
        yield f"Sent by {self.source}."

    def to_json(self) -> bytes:
        """Encode a webhook's body. `title` and `text` are Markdown, for Slack-compatible chat servers."""
        counts = Counter((notice.state, notice.code, notice.severity) for notice in self.notices)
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
        optional = {
            name: value for name, value in {"page": self.page, "summary": self.summary}.items() if value
        }
        title, text = self.render(as_markdown)
        head = {"type": f"bao-backup.{self.kind}", "timestamp": self.time}
        return msgspec.json.encode(head | {"title": title, "text": text, "data": data | optional})


def _describe(notice: Notice, longest: int) -> Iterator[str]:
    """Yield a notice's lines: its lead sentence, remedy, truncated details and heading."""
    cluster_label = notice.who
    since = time_in_words(notice.since)
    if notice.state is State.REMOVED:
        yield f"No longer monitored for {cluster_label}: its document, or the relevant section, was removed."
    elif notice.over:
        yield f"Resolved for {cluster_label}."
    else:
        subject = notice.subject if notice.cluster else ""
        sentence = lead_sentence(notice.code, notice.reason, cluster_label, subject)
        if sentence:
            yield sentence
        else:
            message = _cut(notice.message, longest or _DETAILS[1])
            yield f"{notice.cluster or cluster_label.capitalize()}: {message}"
        yield f"What to do: {notice.remedy}"
        if sentence and longest:
            details = notice.message.replace(f"; {notice.remedy}", "")
            yield f"Details: {_cut(details, longest)}"
    yield f"{notice.heading}, {'first seen' if notice.over else 'since'} {since}"


def _cut(text: str, longest: int) -> str:
    """Shorten a text in the middle, because an error ends with its hint."""
    return text if len(text) <= longest else f"{text[: longest // 2]} ... {text[-longest // 2 :]}"
