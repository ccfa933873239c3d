"""Retries requests to a store after temporary failures: our own, and those that the library gives up."""

from __future__ import annotations

import random
import time
from collections.abc import Callable
from typing import TypeVar

from bao_backup.core.documents.target import Target
from bao_backup.core.errors.storage import StorageError

T = TypeVar("T")
#: The longest pause between attempts, in seconds. The library has the same.
LONGEST = 15.0


def call_with_retries(
    act: Callable[[], T],
    target: Target,
    wait: Callable[[float], None] = time.sleep,
    now: Callable[[], float] = time.monotonic,
) -> T:
    """Call `act`, and retry it after transient errors, as often and as long as the target allows.

    The time counts from the first failure, so that a request that timed out is retried, too. Retries that
    `act` made by itself count, and the last error has the number of all. The pauses are doubled, with a
    random reduction of up to one half, so that many clients do not retry together.
    """
    first_failure, retries = now() + target.request_timeout_seconds, 0
    while True:
        try:
            return act()
        except StorageError as error:
            first_failure = min(first_failure, now())
            retries += error.retries
            late = now() >= first_failure + target.retry_timeout_seconds
            if not error.transient or retries >= target.max_retries or late:
                error.retries = retries
                raise
        wait(min(LONGEST, target.first_retry_pause * 2**retries) * random.uniform(0.5, 1.0))  # noqa: S311
        retries += 1
