"""A manager's periodic file reads can hang on a network share. A FIFO without a writer simulates that."""

import os
import threading

import pytest

from bao_backup.adapters.notify import receivers
from bao_backup.host.blocking import TimeoutCaller


def test_repeated_timeouts_leave_one_blocked_thread_and_calls_resume_afterwards():
    """`TimeoutCaller` starts no new call while the first is blocked.

    Once that call has returned, the next one succeeds.
    """
    disk, answers, calls = TimeoutCaller(), threading.Event(), []

    def work():
        calls.append(threading.current_thread())
        return answers.wait(60)

    for _ in range(3):
        with pytest.raises(TimeoutError):
            disk.call(0.01, work)
    answers.set()
    while not calls:
        os.sched_yield()
    calls[0].join()
    assert (disk.call(60, work), len(calls)) == (True, 2)


def test_known_receivers_are_kept_when_reading_their_file_times_out(tmp_path, monkeypatch):
    """The receivers must still be notified that the manager is hanging."""
    (file := tmp_path / "receivers").write_text("ops=http://127.0.0.1:9/")
    known = receivers.Receivers(path=file)
    before = known.read()
    file.unlink()
    os.mkfifo(file)
    monkeypatch.setattr(receivers, "SMALL_FILE_TIMEOUT", 0.01)
    after = known.read()
    file.write_text("")  # unblocks the read
    assert after["ops"] is before["ops"]
    assert "no response within" in after[receivers.RECEIVERS_FILE_NAME].why
