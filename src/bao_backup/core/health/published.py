"""A manager's findings about itself, as the text that it leaves for commands: on its Lease, or in a file."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

import msgspec

from bao_backup.core.bounds import is_bounded
from bao_backup.core.health.finding import Finding, found

#: The text must fit into an annotation.
MOST_PUBLISHED = 20


def encode_findings(findings: Sequence[Finding]) -> str:
    """The first findings, each as a line of JSON. Empty without findings."""
    return "\n".join(msgspec.json.encode(each).decode() for each in findings[:MOST_PUBLISHED])


def decode_findings(text: str) -> list[Finding]:
    """The findings of such a text, without those that this release does not know."""
    findings = []
    for line in text.split("\n")[:MOST_PUBLISHED]:
        with suppress(msgspec.MsgspecError, RecursionError):
            each = msgspec.json.decode(line, type=Finding)
            if is_bounded(each.since):
                more = {"remedy": each.remedy, "subject": each.subject, "reason": each.reason}
                findings.append(
                    found(
                        each.code,
                        each.since,
                        each.message,
                        critical=each.critical,
                        causes=each.causes,
                        **more,
                    )
                )
    return findings
