"""Under `serve`, a gate (`trigger --wait --class pre-upgrade`) cancels its request when it exits."""

import subprocess

import pytest
from tests.managers.serving import command, run_command, serving

pytestmark = pytest.mark.servers

GATE = ("--wait", "--class", "pre-upgrade", "bao")


def kill_gate_at(site, words):
    """Start a gate, and kill it as soon as it prints these words on stderr."""
    arguments = command("trigger", "--state", site.state, *GATE)
    with subprocess.Popen(arguments, stderr=subprocess.PIPE, text=True) as gate:
        printed = any(words in line for line in gate.stderr)
        gate.kill()
    assert printed


def test_a_killed_or_timed_out_pre_upgrade_trigger_cancels_its_backup(site, server):
    """One `trigger` is killed during its run, the next times out, and the last is killed before its run."""
    site.configure(site.document())
    with serving(site):
        server.rate = 1
        kill_gate_at(site, "streaming into")
        assert site.until_settled().last_failure_reason == "Interrupted"
        server.cluster.seal(server.node)
        late = run_command(site, "trigger", "--timeout", "1", *GATE)
        assert (late.returncode, "the request was cancelled" in late.stderr) == (7, True)
        site.until("the request's end", lambda: site.status().waiting is None)
        kill_gate_at(site, "sealed")
        site.until_event("BackupRequestEnded")
        site.until("the request's end", lambda: site.status().waiting is None)
    assert site.backups() == []
    assert [event.reason for event in site.events()].count("BackupStarted") == 1
