"""What a manager reads again and again may hang. A pipe without a writer stands for such a share."""

import os
import threading

import pytest

from bao_backup.adapters.notify import receivers
from bao_backup.host.blocking import TimeoutCaller


def test_only_one_call_is_left_behind():
    """And after its end, calls work again."""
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


def test_receivers_whose_file_hangs_are_kept(tmp_path, monkeypatch):
    """They must hear that the manager hangs, too."""
    (file := tmp_path / "receivers").write_text("ops=http://127.0.0.1:9/")
    known = receivers.Receivers(path=file)
    before = known.read()
    file.unlink()
    os.mkfifo(file)
    monkeypatch.setattr(receivers, "SMALL_FILE_TIMEOUT", 0.01)
    after = known.read()
    file.write_text("")  # ends the blocked read
    assert after["ops"] is before["ops"]
    assert "no response within" in after[receivers.RECEIVERS_FILE_NAME].why
