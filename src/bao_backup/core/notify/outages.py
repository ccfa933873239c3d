"""Findings that reach nobody. Only the dead man's ping is left to tell of them."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from datetime import datetime, timedelta

from bao_backup.core.health.finding import Code, Finding, found
from bao_backup.core.notify.ledger import Key, Ledger, Outages
from bao_backup.core.notify.message import Notice
from bao_backup.core.text import count_in_words

#: The ping fails when a finding has been undeliverable for so long. A receiver's restart is shorter.
UNDELIVERABLE_AFTER = timedelta(minutes=15)


def follow_outages(outages: Outages, refusing: Collection[str], now: datetime) -> Outages:
    """The outages of the receivers that are owed a message, and have not accepted it."""
    now = now.replace(microsecond=0)
    return {name: min(outages.get(name, now), now) for name in refusing}  # the clock may have been set back


def undeliverable(
    ledger: Ledger,
    due: Mapping[str, Sequence[Notice]],
    outages: Outages,
    now: datetime,
    patience: timedelta = UNDELIVERABLE_AFTER,
) -> list[Notice]:
    """The open findings that none of their receivers has accepted for `patience`.

    `due` has what each configured receiver is owed.
    """
    dead = {name for name, since in outages.items() if now - since >= patience}
    reachable = {key for name in due.keys() - dead for key in ledger.get(name, {})}
    stuck = {
        Key(notice.cluster, notice.code, notice.subject): notice
        for name in sorted(dead & due.keys())
        for notice in due[name]
        if not notice.over
    }
    return [notice for key, notice in stuck.items() if key not in reachable]


def outage_finding(stuck: Sequence[Notice], outages: Outages) -> Finding:
    """Why the ping fails, for its body."""
    message = f"{count_in_words(len(stuck), 'finding')} cannot be delivered to {', '.join(sorted(outages))}"
    return found(Code.RECEIVER_FAILING, min(outages.values()), message, critical=True)
