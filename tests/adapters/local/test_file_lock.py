"""Commands that look for a manager do not take each other for one."""

import fcntl
import os

from bao_backup.adapters.local.locks import hold, manager_runs


def test_another_command_that_looks_is_no_manager(tmp_path, monkeypatch):
    """The second one looks at the moment at which the first one has its lock."""
    os.close(hold(tmp_path))
    flock, seen = fcntl.flock, []

    def look_meanwhile(descriptor, operation):
        flock(descriptor, operation)
        monkeypatch.undo()
        seen.append(manager_runs(tmp_path))

    monkeypatch.setattr(fcntl, "flock", look_meanwhile)
    assert (manager_runs(tmp_path), seen) == (False, [False])
