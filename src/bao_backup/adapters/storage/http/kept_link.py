"""Keeps a connection between requests that follow each other closely: a handshake costs more than they do."""

from __future__ import annotations

import ssl
import time
import weakref
from collections.abc import Callable
from contextlib import suppress
from typing import NamedTuple

from bao_backup.adapters.storage.http.link import Link
from bao_backup.adapters.storage.http.request import HttpAnswer
from bao_backup.core.errors.storage import StorageError

#: Seconds for which an idle connection is trusted. Later, a firewall may have dropped it without a word.
IDLE = 2.0
#: After these, a retry gets a new connection: behind a balancer, another node may be well.
_TRY_ELSEWHERE = frozenset({408, 429, *range(500, 600)})


class _Idle(NamedTuple):
    link: Link
    timeout: float
    since: float


class KeptLink:
    """Connections to one host, for requests that may be sent twice. Safe for use by several threads."""

    def __init__(self, now: Callable[[], float] = time.monotonic) -> None:
        self._now = now
        self._idle: list[_Idle] = []
        weakref.finalize(self, _close_all, self._idle)  # nobody closes a store

    def ask(self, send: Callable[[Link], HttpAnswer], timeout: float) -> HttpAnswer:
        """Call `send`, whose request has this timeout, and raise its errors.

        If the host has just closed a kept connection, the request is sent again over a new one.
        """
        if (kept := self._take(timeout)) is not None:
            try:
                return self._over(kept, send, timeout)
            except StorageError as error:
                if not isinstance(error.__cause__, ConnectionError | ssl.SSLEOFError):
                    raise
        return self._over(Link(), send, timeout)

    def _take(self, timeout: float) -> Link | None:
        with suppress(IndexError):
            while True:
                idle = self._idle.pop()
                if idle.timeout == timeout and self._now() - idle.since < IDLE:
                    return idle.link
                idle.link.close()
        return None

    def _over(self, link: Link, send: Callable[[Link], HttpAnswer], timeout: float) -> HttpAnswer:
        try:
            answer = send(link)
        except BaseException:
            link.close()
            raise
        if answer.status in _TRY_ELSEWHERE:
            link.close()
        else:
            self._idle.append(_Idle(link, timeout, self._now()))
        return answer


def _close_all(idle: list[_Idle]) -> None:
    for each in idle:
        each.link.close()
