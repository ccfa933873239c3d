"""A message: as JSON for programs, and as text for people. docs/how-to/notifications.md shows both.

The sentence that a message about a finding begins with.

Makes a line safe for a receiver. What it then shows can be copied: no character becomes another.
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

#: A message with more findings counts all, and lists only so many.
MOST_IN_JSON, MOST_IN_TEXT = 100, 5
#: How many characters of a finding's message are shown, as room gets less.
_DETAILS = (1000, 300, 100, 0)
#: Chat servers that take the webhook cut or refuse a longer text.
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
        *(Code(f"{work}{end}") for work in ("Copy", "Scrub", "Prune") for end in ("Failed", "Overdue")),
    }
)

#: No escape stops a mention in every chat service, but a space does. Schedules and mail addresses stay whole.
_MENTION = re.compile(
    r"(?<![A-Za-z0-9])@(?!(?:yearly|annually|monthly|weekly|daily|midnight|hourly|every)(?![\w-]))(?=[^\s@])"
    r"|@(?=everyone|here|room)|(?<=<)[!#](?=\w)"
)
#: Only what can take effect: an asterisk after a space ends no emphasis, so a schedule needs no escape.
_MARKDOWN = re.compile(r"[\\`<>\[\]]|(?<=\S)[*~]|(?<![^\W_])_|_(?![^\W_])|(?<=\|)\||^#")


def lead_sentence(code: str, reason: str, cluster: str, subject: str = "") -> str:
    """What is wrong and why, without keys, addresses and codes. Empty: the finding's own message will do."""
    is_copy, where = code == Code.COPY_FAILED, ""
    if subject and code in _OF_TARGETS:
        where = f" to the target {subject}" if is_copy else f" in the target {subject}"
    if is_damage(code, reason):
        return f"A stored backup of {cluster} is damaged{', and was not copied' * is_copy}{where}."
    if code not in _SENTENCES:
        return ""
    return ": ".join(filter(None, (_SENTENCES[code].format(cluster) + where, cause_of(reason)))) + "."


def as_text(line: str) -> str:
    """The line for a receiver of plain text."""
    return _MENTION.sub(r"\g<0> ", one_line(line))


def as_markdown(line: str) -> str:
    """The line for a receiver that renders Markdown."""
    return _MARKDOWN.sub(r"\\\g<0>", as_text(line))


class State(StrEnum):
    """What a message says about a finding."""

    FIRING = "firing"
    REMINDER = "reminder"
    RESOLVED = "resolved"
    #: Its document, or the part for it, was deleted, so nobody knows.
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
    #: Empty once it is over.
    message: str = ""
    remedy: str = ""
    reason: str = ""
    causes: tuple[str, ...] = ()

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

    @property
    def who(self) -> str:
        """Its cluster. A run from cron may fail before it knows that."""
        of_run = self.code in {*FAILURES.values(), Code.RUN_WARNING}
        return self.cluster or ("an unknown cluster" if of_run else "the manager")

    @property
    def heading(self) -> str:
        """What it is about: "CRITICAL BackupFailing of default/vault"."""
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
    #: Who sends it: "serve on host-1".
    source: str
    #: The most urgent first.
    notices: tuple[Notice, ...] = ()
    #: How many findings remain for this receiver, whether this message names them or not.
    open: int = 0
    #: The address of the status page, if it is configured.
    page: str = ""
    summary: Summary | None = None

    @property
    def severity(self) -> Severity | None:
        """The highest severity of the findings that are not over."""
        current = {each.severity for each in self.notices if not each.over}
        return Severity.CRITICAL if Severity.CRITICAL in current else next(iter(current), None)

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
        labels = Counter(each.label for each in self.notices)
        counted = ", ".join(f"{count} {label}" for label, count in labels.items())
        return f"bao-backup: {counted or self.kind}"

    def render(
        self, escape: Callable[[str], str] = as_text, fits: Callable[[str, str], bool] = _is_short
    ) -> tuple[str, str]:
        """The title and the fullest text that `fits` with it. Each line is escaped.

        Details go first, then findings, then lines from the end: the first sentence and its remedy stay.
        """
        title = escape(self._title)
        for shown in range(MOST_IN_TEXT, 0, -1):
            for longest in _DETAILS if shown == 1 else _DETAILS[:2]:
                lines = [escape(line) for line in self._lines(shown, longest)]
                if fits(title, "\n".join(lines)):
                    return title, "\n".join(lines)
        while len(lines) > 1 and not fits(title, "\n".join(lines)):
            lines.pop()
        while len(lines[0]) > 1 and not fits(title, "\n".join(lines)):
            lines[0] = lines[0][: len(lines[0]) * 9 // 10]
        return title, "\n".join(lines).rstrip()

    def _lines(self, shown: int, longest: int) -> Iterator[str]:
        if self.kind is Kind.TEST:
            yield "This is a test notification. Findings will be delivered the same way."
        if self.summary is not None:
            yield from self.summary.lines(shown * 2 if longest else 0)
            yield from (
                f"{count_in_words(self.open, 'finding')} {'is' if self.open == 1 else 'are'} open.",
                "",
            )
        for each in self.notices[:shown]:
            yield from (*_describe(each, longest), "")
        others: dict[str, list[str]] = {}
        for each in self.notices[shown:]:
            others.setdefault(f"{each.label} {each.code}", []).append(each.who)
        for what, names in others.items():
            more = f" and {len(names) - MOST_IN_TEXT} more" if len(names) > MOST_IN_TEXT else ""
            yield f"Also {what}: {', '.join(names[:MOST_IN_TEXT])}{more}."
        if others:
            yield "bao-backup status shows all findings."
        if self.page:
            yield f"Status page: {self.page}"
        yield f"Sent by {self.source}."

    def to_json(self) -> bytes:
        """The body of a webhook. `title` and `text` are Markdown, for chat servers that take Slack's form."""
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
        optional = {
            name: value for name, value in {"page": self.page, "summary": self.summary}.items() if value
        }
        title, text = self.render(as_markdown)
        head = {"type": f"bao-backup.{self.kind}", "timestamp": self.time}
        return msgspec.json.encode(head | {"title": title, "text": text, "data": data | optional})


def _describe(notice: Notice, longest: int) -> Iterator[str]:
    """One plain sentence, the remedy, and at most so many characters of the details."""
    who, since = notice.who, time_in_words(notice.since)
    if notice.state is State.REMOVED:
        yield f"No longer monitored for {who}: its document, or the relevant section, was removed."
    elif notice.over:
        yield f"Resolved for {who}."
    else:
        sentence = lead_sentence(notice.code, notice.reason, who, notice.subject if notice.cluster else "")
        yield (
            sentence
            or f"{notice.cluster or who.capitalize()}: {_cut(notice.message, longest or _DETAILS[1])}"
        )
        yield f"What to do: {notice.remedy}"
        if sentence and longest:
            yield f"Details: {_cut(notice.message.replace(f'; {notice.remedy}', ''), longest)}"
    yield f"{notice.heading}, {'first seen' if notice.over else 'since'} {since}"


def _cut(text: str, longest: int) -> str:
    """Shorten the middle: an error ends with its own advice."""
    return text if len(text) <= longest else f"{text[: longest // 2]} ... {text[-longest // 2 :]}"
