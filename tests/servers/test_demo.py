"""What `make demo` and `make picture` run."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest
from demo.picture import rows_of
from demo.sessions import SESSIONS
from demo.stage import stage
from tests.project.tree import ROOT

pytestmark = pytest.mark.servers


def test_the_demo() -> None:
    """On a real OpenBao: backups by schedule, a crash that is survived, and what was lost comes back."""
    done = subprocess.run(
        [sys.executable, "-m", "demo"], cwd=ROOT, capture_output=True, text=True, check=False, timeout=840
    )
    assert done.returncode == 0, done.stdout + done.stderr
    told = " ".join(done.stdout.split())
    assert "starting OpenBao" in told
    assert "its status page: http://127.0.0.1:" in told
    assert "the run failed" in told
    assert "BackupFailing of default/demo" in told.partition("the server is started again")[0]
    assert "RESOLVED BackupFailing of default/demo" in told.partition("the server is started again")[2]
    assert "the secret is 'overwritten by mistake'" in told
    assert "the secret is 'hello from OpenBao' again" in told
    assert "vanished apps/billing/db" in told
    assert "vanished sys/policies/acl/billing" in told
    assert "only on server apps/billing/webhook" in told
    assert "vanished transit/keys/cards" in told
    assert "are back, the key decrypts, and the newer secret is still there" in told


def test_a_session_is_recorded(tmp_path: Path) -> None:
    """Its commands work on a real OpenBao. The picture shows what they print, and nothing of this machine."""
    with stage(tmp_path) as place:
        rows = rows_of(SESSIONS["session"], place)
    shown = "\n".join(row.plain for row in rows)
    assert "the leader is https://vault-0.example:8200" in shown
    assert "1 verified, 0 adopted, 0 failed" in shown
    assert str(tmp_path) not in shown
