"""Runs work in the background, with a future for its result. A backup starts without this module."""

import traceback
from collections.abc import Callable
from concurrent.futures import Future

from bao_backup.host.blocking import BackgroundCall


def start_in_background[T](work: Callable[[], T]) -> Future[T]:
    """Start `work` in a daemon thread. Unlike a pool's thread, it cannot keep the process from exiting."""
    call = Future[T]()

    def run() -> None:
        try:
            call.set_result(work())
        except BaseException as error:  # noqa: BLE001 - the caller of `result` raises it
            traceback.clear_frames(error.__traceback__)  # they hold what was fetched
            call.set_exception(error)

    BackgroundCall(run)
    return call
