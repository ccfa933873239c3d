"""Shortens the delays of `restore`, which has no option for them."""

from contextlib import contextmanager

import pytest

from bao_backup.cli.commands.restore import command


@contextmanager
def restores_retrying(policy):
    """Make `policy` the retry policy of every `restore` in this process."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(command, "RestoreRetryPolicy", lambda **_: policy)
        yield
