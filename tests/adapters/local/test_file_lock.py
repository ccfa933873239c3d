"""Commands that check for a running manager do not mistake each other for one."""

import fcntl
import os

from bao_backup.adapters.local.locks import is_manager_running, lock_state_directory


def test_two_overlapping_checks_for_a_manager_both_find_none(tmp_path, monkeypatch):
    """The second check runs just when the first one holds its lock."""
    os.close(lock_state_directory(tmp_path))
    flock, seen = fcntl.flock, []

    def look_meanwhile(descriptor, operation):
        flock(descriptor, operation)
        monkeypatch.undo()
        seen.append(is_manager_running(tmp_path))

    monkeypatch.setattr(fcntl, "flock", look_meanwhile)
    assert (is_manager_running(tmp_path), seen) == (False, [False])
