"""Works on a stream of items with several threads, in bounded memory and as fast as the server allows."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable
from concurrent.futures import Future, ThreadPoolExecutor
from typing import TypeVar

from bao_backup.core.errors.restore import SecretWriteUnknownError
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.catalog.concurrent import CONCURRENCY
from bao_backup.flows.run_context import RunContext

T = TypeVar("T")
R = TypeVar("R")


def pause_of(context: RunContext) -> Callable[[float, str], None]:
    """Waits for a rate limit until the run is cancelled. It reports each reason once."""
    told: set[str] = set()

    def pause(seconds: float, why: str) -> None:
        if why not in told:
            told.add(why)
            context.reporter.report(f"{why}: slowing down")
        context.cancellation.wait(seconds)

    return pause


def in_parallel(
    work: Callable[[T], R], tasks: Iterable[T], take: Callable[[T, R], None], cancellation: Cancellation
) -> None:
    """Do the work for each task. The calling thread gives each result to `take`, in order.

    After an error or a cancellation no task begins. Those under way end and are taken; then it is raised.
    """
    pending: deque[tuple[T, Future[tuple[R] | None]]] = deque()
    errors: list[BaseException] = []

    def attempt(task: T) -> tuple[R] | None:
        try:
            cancellation.raise_if_cancelled()
            return None if errors else (work(task),)
        except Exception as error:  # noqa: BLE001 - the calling thread raises it
            errors.append(error)
            return None

    def take_until(left: int) -> None:
        while len(pending) > left:
            task, future = pending.popleft()
            if (result := future.result()) is not None:
                take(task, result[0])

    with ThreadPoolExecutor(CONCURRENCY) as pool:
        try:
            for task in tasks:
                if errors:
                    break
                pending.append((task, pool.submit(attempt, task)))
                take_until(2 * CONCURRENCY)
            take_until(0)
        except BaseException as error:
            errors.append(error)
            raise
    if errors:
        # No other error may hide that a write may have happened.
        raise next((each for each in errors if isinstance(each, SecretWriteUnknownError)), errors[0])
