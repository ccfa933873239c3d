"""Commands that look for a manager do not take each other for one."""

import fcntl
import os

from bao_backup.adapters.local.locks import is_manager_running, lock_state_directory


def test_another_command_that_looks_is_no_manager(tmp_path, monkeypatch):
    """The second one looks at the moment at which the first one has its lock."""
    os.close(lock_state_directory(tmp_path))
    flock, seen = fcntl.flock, []

    def look_meanwhile(descriptor, operation):
        flock(descriptor, operation)
        monkeypatch.undo()
        seen.append(is_manager_running(tmp_path))

    monkeypatch.setattr(fcntl, "flock", look_meanwhile)
    assert (is_manager_running(tmp_path), seen) == (False, [False])
