"""The current version reads an earlier release's findings and ledgers, and resolves its open findings."""

import json
import shutil

import msgspec
import pytest
from tests.cli.world import start
from tests.harness.process import wait_until
from tests.harness.receivers import Hook
from tests.upgrades.releases import RELEASES, having, lost

from bao_backup.core.health.fleet import decode_findings
from bao_backup.core.notify.ledger import decode_ledger, decode_notes, encode_ledger

every_release = pytest.mark.parametrize("commit", having("troubled"))


@every_release
def test_findings_written_by_an_earlier_release_are_decoded_without_loss(commit):
    """The current `health` command may query an older manager."""
    text = (RELEASES / commit / "troubled/findings.jsonl").read_text()
    written = [json.loads(line) for line in text.splitlines()]
    assert [each["code"] for each in written] == ["DocumentsUnreadable"]
    assert lost(written, json.loads(msgspec.json.encode(decode_findings(text)))) == []


@pytest.mark.parametrize("commit", having("cron-ledger.json"))
def test_a_cron_jobs_ledger_from_an_earlier_release_is_decoded_without_loss(commit):
    """The ledger is the job's record of its notifications.

    The finding that the job could not deliver must be kept, since it is what makes the backup's ping fail.
    """
    written = (RELEASES / commit / "cron-ledger.json").read_bytes()
    notes = decode_notes(written)
    assert [key.code for key in notes.job.undelivered] == ["BackupFailing"]
    assert lost(json.loads(written), json.loads(encode_ledger(decode_ledger(written), notes))) == []


@every_release
@pytest.mark.usefixtures("server")
def test_findings_left_open_by_an_earlier_manager_are_notified_as_resolved(world, commit):
    """The current `serve` starts on the old state, with documents that no longer cause these findings."""
    state = shutil.copytree(RELEASES / commit / "troubled", world.folder / "state")
    expected = {("resolved", "Suspended", "default/prod"), ("resolved", "DocumentsUnreadable", "")}
    options = ("--config", str(world.config), "--state", str(state), "--listen", "127.0.0.1:0")
    with Hook() as hook, start("serve", *options, "--notify", f"ops={hook.address}") as manager:
        try:
            wait_until("both ends", lambda: expected <= set(hook.notifications()), seconds=60)
        finally:
            manager.terminate()
            manager.communicate()
