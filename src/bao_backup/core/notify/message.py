"""Notification messages, rendered as JSON for programs and as text for users.

docs/how-to/notifications.md shows both. The text about a finding begins with its `lead_sentence`. Each line
is escaped so that it triggers no mention or markup. No character is replaced by another, so that the
displayed text can be copied.
"""

import re
from collections import Counter
from collections.abc import Callable, Iterator
from enum import StrEnum

import msgspec

from bao_backup.core.errors.base import one_line
from bao_backup.core.formatting import format_count, format_time
from bao_backup.core.health.finding import Code, Severity, is_damage
from bao_backup.core.health.remedies import describe_cause
from bao_backup.core.notify.run_findings import FAILURE_CODE_BY_COMMAND
from bao_backup.core.notify.summary import Summary
from bao_backup.core.values import Moment, Value

#: The number of findings that a message lists. Further ones are only counted.
MAX_JSON_FINDINGS = 100
MAX_TEXT_FINDINGS = 5
#: The lengths to which a finding's message is truncated, tried in order until the text fits.
_DETAIL_LENGTHS = (1000, 300, 100, 0)
#: Chat servers that accept the webhook truncate or reject a longer text.
_MAX_TEXT_LENGTH = 4000

_LEAD_SENTENCES: dict[str, str] = {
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
    Code.CLUSTER_RESTORED: "{} was restored from a backup",
    Code.STALE_STANDBYS: "{} is restored, but its standbys still use the old policies and mounts",
    Code.RECEIVER_FAILING: "Notifications might not be delivered",
    Code.RECEIVER_UNKNOWN: "A document names a receiver that does not exist",
}
#: The subject of these is a secondary target, or empty.
_TARGET_CODES = frozenset(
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
_MENTION_PATTERN = re.compile(
    r"(?<![A-Za-z0-9])@(?!(?:yearly|annually|monthly|weekly|daily|midnight|hourly|every)(?![\w-]))(?=[^\s@])"
    r"|@(?=everyone|here|room)|(?<=<)[!#](?=\w)"
)
#: Matches only markup that can take effect. An asterisk after a space ends no emphasis, so schedules need no
#: escape.
_MARKDOWN_PATTERN = re.compile(r"[\\`<>\[\]]|(?<=\S)[*~]|(?<![^\W_])_|_(?![^\W_])|(?<=\|)\||^#")


def lead_sentence(code: str, reason: str, cluster: str, subject: str = "") -> str:
    """Return a sentence on what is wrong and why, without keys, addresses or codes.

    Returns "" if the finding's own message should be used instead.
    """
    is_copy = code == Code.COPY_FAILED
    location = ""
    if subject and code in _TARGET_CODES:
        location = f" to the target {subject}" if is_copy else f" in the target {subject}"
    if is_damage(code, reason):
        consequence = ", and was not copied" if is_copy else ""
        return f"A stored backup of {cluster} is damaged{consequence}{location}."
    if code not in _LEAD_SENTENCES:
        return ""
    sentence = _LEAD_SENTENCES[code].format(cluster) + location
    cause = describe_cause(reason)
    return f"{sentence}: {cause}." if cause else f"{sentence}."


def escape_text(line: str) -> str:
    """Reduce a text to one line, and disable its mentions, for a plain-text receiver."""
    return _MENTION_PATTERN.sub(r"\g<0> ", one_line(line))


def escape_markdown(line: str) -> str:
    """Escape a line's mentions and markup for a receiver that renders Markdown."""
    return _MARKDOWN_PATTERN.sub(r"\\\g<0>", escape_text(line))


class NoticeState(StrEnum):
    """The state of a finding, as a message reports it."""

    FIRING = "firing"
    REMINDER = "reminder"
    RESOLVED = "resolved"
    #: Its document, or the relevant section, was deleted, so it is no longer monitored.
    REMOVED = "removed"


class MessageKind(StrEnum):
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

    state: NoticeState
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
    def has_ended(self) -> bool:
        """Whether the finding was resolved or removed."""
        return self.state in {NoticeState.RESOLVED, NoticeState.REMOVED}

    @property
    def label(self) -> str:
        """The label that begins its heading: "CRITICAL", "STILL WARNING", "RESOLVED"."""
        if self.has_ended:
            return self.state.upper()
        return (
            f"STILL {self.severity.upper()}" if self.state is NoticeState.REMINDER else self.severity.upper()
        )

    @property
    def cluster_label(self) -> str:
        """The name of the notice's cluster or, without one, "the manager" or "an unknown cluster".

        The cluster is unknown if a run from cron failed before it could determine the name.
        """
        is_from_run = self.code in {*FAILURE_CODE_BY_COMMAND.values(), Code.RUN_WARNING}
        return self.cluster or ("an unknown cluster" if is_from_run else "the manager")

    @property
    def heading(self) -> str:
        """A heading such as "CRITICAL BackupFailing of default/vault"."""
        subject = f" ({self.subject})" if self.subject else ""
        return f"{self.label} {self.code}{subject} of {self.cluster_label}"


def _fits_default_limit(_title: str, text: str) -> bool:
    return len(text) <= _MAX_TEXT_LENGTH


class Message(Value, frozen=True, kw_only=True):
    """What a receiver gets in one request."""

    #: The same when the message is repeated.
    id: str
    kind: MessageKind
    time: Moment
    #: The sender, such as "serve on host-1".
    source: str
    #: The most urgent first.
    notices: tuple[Notice, ...] = ()
    #: The number of open findings for this receiver, including those that this message does not list.
    open_count: int = 0
    #: The address of the status page, if it is configured.
    page: str = ""
    summary: Summary | None = None

    @property
    def severity(self) -> Severity | None:
        """The highest severity of the findings that have not ended."""
        severities = {notice.severity for notice in self.notices if not notice.has_ended}
        return Severity.CRITICAL if Severity.CRITICAL in severities else next(iter(severities), None)

    @property
    def title(self) -> str:
        """One line of plain text."""
        return escape_text(self._unescaped_title)

    @property
    def text(self) -> str:
        """Several lines of plain text."""
        return self.render()[1]

    @property
    def _unescaped_title(self) -> str:
        if self.kind is MessageKind.SUMMARY:
            return f"bao-backup: summary, {format_count(self.open_count, 'open finding')}"
        if len(self.notices) == 1:
            return f"bao-backup: {self.notices[0].heading}"
        labels = Counter(notice.label for notice in self.notices)
        counts = ", ".join(f"{count} {label}" for label, count in labels.items())
        return f"bao-backup: {counts or self.kind}"

    def render(
        self,
        escape: Callable[[str], str] = escape_text,
        fits: Callable[[str, str], bool] = _fits_default_limit,
    ) -> tuple[str, str]:
        """Return the title and the most detailed text for which `fits(title, text)` holds.

        Each line is escaped. To shorten the text, details are dropped first, then findings, then lines from
        the end, so that the first sentence and its remedy stay.
        """
        title = escape(self._unescaped_title)
        for max_notices in range(MAX_TEXT_FINDINGS, 0, -1):
            detail_lengths = _DETAIL_LENGTHS if max_notices == 1 else _DETAIL_LENGTHS[:2]
            for detail_length in detail_lengths:
                lines = [escape(line) for line in self._lines(max_notices, detail_length)]
                if fits(title, "\n".join(lines)):
                    return title, "\n".join(lines)
        while len(lines) > 1 and not fits(title, "\n".join(lines)):
            lines.pop()
        while len(lines[0]) > 1 and not fits(title, "\n".join(lines)):
            lines[0] = lines[0][: len(lines[0]) * 9 // 10]
        return title, "\n".join(lines).rstrip()

    def _lines(self, max_notices: int, max_detail_length: int) -> Iterator[str]:
        """Yield the unescaped text. Notices beyond `max_notices` are grouped by label and code."""
        if self.kind is MessageKind.TEST:
            yield "This is a test notification. Findings will be delivered the same way."
        if self.summary is not None:
            yield from self.summary.lines(max_notices * 2 if max_detail_length else 0)
            yield (
                f"{format_count(self.open_count, 'finding')} {'is' if self.open_count == 1 else 'are'} open."
            )
            yield ""
        for notice in self.notices[:max_notices]:
            yield from _notice_lines(notice, max_detail_length)
            yield ""
        clusters_by_group: dict[str, list[str]] = {}
        for notice in self.notices[max_notices:]:
            clusters_by_group.setdefault(f"{notice.label} {notice.code}", []).append(notice.cluster_label)
        for group, names in clusters_by_group.items():
            more = f" and {len(names) - MAX_TEXT_FINDINGS} more" if len(names) > MAX_TEXT_FINDINGS else ""
            yield f"Also {group}: {', '.join(names[:MAX_TEXT_FINDINGS])}{more}."
        if clusters_by_group:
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
            "open": self.open_count,
            "counts": [
                {"state": state, "code": code, "severity": severity, "count": count}
                for (state, code, severity), count in counts.items()
            ],
            "findings": self.notices[:MAX_JSON_FINDINGS],
            "omitted": max(0, len(self.notices) - MAX_JSON_FINDINGS),
        }
        optional = {
            name: value for name, value in {"page": self.page, "summary": self.summary}.items() if value
        }
        title, text = self.render(escape_markdown)
        head = {"type": f"bao-backup.{self.kind}", "timestamp": self.time}
        return msgspec.json.encode(head | {"title": title, "text": text, "data": data | optional})


def _notice_lines(notice: Notice, max_detail_length: int) -> Iterator[str]:
    """Yield a notice's lines: its lead sentence, remedy, truncated details and heading."""
    cluster_label = notice.cluster_label
    since = format_time(notice.since)
    if notice.state is NoticeState.REMOVED:
        yield f"No longer monitored for {cluster_label}: its document, or the relevant section, was removed."
    elif notice.has_ended:
        yield f"Resolved for {cluster_label}."
    else:
        subject = notice.subject if notice.cluster else ""
        sentence = lead_sentence(notice.code, notice.reason, cluster_label, subject)
        if sentence:
            yield sentence
        else:
            message = _truncate_middle(notice.message, max_detail_length or _DETAIL_LENGTHS[1])
            yield f"{notice.cluster or cluster_label.capitalize()}: {message}"
        yield f"What to do: {notice.remedy}"
        if sentence and max_detail_length:
            details = notice.message.replace(f"; {notice.remedy}", "")
            yield f"Details: {_truncate_middle(details, max_detail_length)}"
    yield f"{notice.heading}, {'first seen' if notice.has_ended else 'since'} {since}"


def _truncate_middle(text: str, max_length: int) -> str:
    """Shorten a text in the middle, because an error ends with its hint."""
    return text if len(text) <= max_length else f"{text[: max_length // 2]} ... {text[-max_length // 2 :]}"
