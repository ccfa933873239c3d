"""The page, `status`, `health` and the metrics of `serve` agree on the backup that a restore would find."""

import json
import time

import pytest
from tests.harness import forks
from tests.managers.serving import TIMEOUT, command, run_command, serving

pytestmark = pytest.mark.servers
PAGE = "/cluster?namespace=default&name=bao"
LAST_SUCCESS = "openbao_backup_last_success_timestamp"
DEADLINE = "openbao_backup_overdue_timestamp_seconds"


def back_up(site):
    assert run_command(site, "trigger", "bao", "--wait").returncode == 0
    return site.status().restorable


def is_shown(manager, state):
    return all(f'class="verdict {state}"' in manager.get(path)[1] for path in ("/", PAGE))


def test_a_moved_cluster_waits_unless_its_backups_moved_along(site, tmp_path):
    def move_to(folder):
        site.configure(site.document(target={"provider": "file", "path": str(folder)}))

    site.configure(site.document())
    with serving(site) as manager:
        backup = back_up(site)
        site.until("green", lambda: is_shown(manager, "healthy"))
        before = manager.metrics()

        (tmp_path / "empty").mkdir()
        move_to(tmp_path / "empty")
        site.until("waiting", lambda: is_shown(manager, "waiting"))
        assert "bao-backup restore" not in manager.get(PAGE)[1]
        assert "Waiting" in run_command(site, "status").stdout
        health = run_command(site, "health", "--output", "json")
        assert (health.returncode, json.loads(health.stdout)["clusters"][0]["lastBackupTime"]) == (0, None)
        after = manager.metrics()
        assert (after[LAST_SUCCESS], after[DEADLINE]) == (before[LAST_SUCCESS], before[DEADLINE])
        assert after["openbao_backup_state"] == 0

        move_to(site.store.rename(tmp_path / "renamed"))
        site.until("green again", lambda: is_shown(manager, "healthy"))
        assert site.status().restorable == backup


@pytest.mark.parametrize(
    "work",
    [
        {"scrub": {"schedule": "@every 2s"}},
        {"checkOnCreate": True},
    ],
    ids=["scrub", "check"],
)
def test_after_a_discard_the_next_run_counts_from_the_backup_before(site, work):
    site.configure(site.document())
    with serving(site) as manager:
        older = back_up(site)
        time.sleep(1.1)  # a key has whole seconds
        newer = back_up(site)
        discard = command("discard", newer.key, "--good", "--yes", "--target", site.store)
        answer = forks.run([*discard, "--cluster", "default/bao"], timeout=TIMEOUT)
        assert answer.returncode == 0, answer.stderr
        site.configure(site.document(**work))
        site.until("the older backup", lambda: site.status().restorable == older)
        site.until("its page", lambda: f"<code>{older.key}</code>" in manager.get(PAGE)[1])
        site.until("its metric", lambda: manager.metrics()[LAST_SUCCESS] == older.time.timestamp())
