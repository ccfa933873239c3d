"""A real `serve` loses its state or a document, and reports the loss."""

import shutil

import pytest
from tests.harness.receivers import Hook
from tests.managers.serving import run_command, serving

from bao_backup.adapters.local.locks import is_manager_running
from bao_backup.core.errors.base import InternalError

pytestmark = pytest.mark.servers


def test_serve_recreates_a_lost_state_directory_with_status_and_lock_and_reports_the_loss(site):
    """While a foreign file replaces the database, the manager reports `WritesRefused` and is not ready.

    It leaves that file alone, and recovers once the file is deleted.
    """
    site.configure(site.document())
    with Hook() as hook, serving(site, "--notify", hook.address) as manager:
        assert run_command(site, "trigger", "bao", "--wait").returncode == 0
        site.state.rename(site.state.with_name("away"))
        site.until("the loss", lambda: hook.notifications() == [("firing", "StateLost", "")], seconds=60)
        assert (is_manager_running(site.state), site.status().successful_backups) == (True, 1)
        assert (site.state.stat().st_mode & 0o777, manager.get("/readyz")[0]) == (0o700, 200)
        assert run_command(site, "trigger", "bao", "--wait").returncode == 0

        (site.state / "other").write_text("no database")
        (site.state / "other").replace(site.state / "state.db")
        site.until("the refusal", lambda: ("firing", "WritesRefused", "") in hook.notifications(), seconds=60)
        assert (manager.get("/readyz")[0], (site.state / "state.db").read_text()) == (503, "no database")
        (site.state / "state.db").unlink()
        site.until(
            "the repair", lambda: ("resolved", "WritesRefused", "") in hook.notifications(), seconds=60
        )
        assert (manager.get("/readyz")[0], site.status().successful_backups) == (200, 2)


def test_health_reports_a_document_that_was_removed_while_the_manager_was_down(site):
    """This needs no receiver. `health --cluster` for another cluster still exits 0."""
    site.configure(site.document(), site.document("other"))
    with serving(site):
        site.until("the roster", (site.state / "notifications.json").exists, seconds=60)
    site.configure(site.document("other"))
    with serving(site):
        site.until("the finding", lambda: "DocumentRemoved" in run_command(site, "health").stdout, seconds=60)
        filters = (["--cluster", "bao"], ["--namespace", "default"], ["--cluster", "other"])
        assert [run_command(site, "health", *each).returncode for each in filters] == [2, 2, 0]


def test_a_document_added_while_the_state_is_unwritable_is_stored_after_recovery(site):
    """The failed write must not make the document look unchanged when it is applied again."""
    runtime = site.runtime()
    try:
        runtime.database.displaced_error = InternalError("write", "it is gone")
        with pytest.raises(InternalError):
            runtime.apply_documents([site.document()], [])
        shutil.rmtree(site.state)
        assert runtime.recreate_deleted_state()
        runtime.database.displaced_error = None
        assert runtime.apply_documents([site.document()], []) == {"default/bao"}
        assert site.row().generation == 1
    finally:
        runtime.close()
