"""`checkOnCreate` with `bao-backup serve`: a process checks a new or changed configuration."""

import pytest
from tests.managers.serving import run_command, serving
from tests.managers.site import Site

from bao_backup.core.documents.status import Condition
from bao_backup.core.reconcile.backup.config_check import CONFIGURATION_PROVEN

pytestmark = [pytest.mark.servers, pytest.mark.usefixtures("forked_runs")]


def condition(site: Site) -> Condition | None:
    """The cluster's `ConfigurationProven` condition, or None."""
    return site.status().condition(CONFIGURATION_PROVEN)


def verdict(site: Site) -> str:
    """True, False or Unknown; empty before there is a condition."""
    found = condition(site)
    return found.status if found is not None else ""


def test_check_on_create_proves_a_new_document_once_without_storing_a_backup(site: Site) -> None:
    """An event reports the result, and the check leaves no files in the store."""
    site.configure(site.document(checkOnCreate=True))
    with serving(site) as manager:
        site.until("the verdict", lambda: verdict(site) == "True")
        assert site.until_event("ConfigurationProven").message
        assert site.files() == []
        metrics = manager.metrics()
        assert metrics["openbao_backup_success_total"] == metrics["openbao_backup_failure_total"] == 0
        assert run_command(site, "trigger", "bao", "--wait").returncode == 0
        assert len(site.run_logs()) == 2
        assert manager.end() == 0


def test_check_on_create_fails_with_a_remedy_for_a_missing_target_and_passes_once_fixed(site: Site) -> None:
    site.configure(site.document(checkOnCreate=True))
    with serving(site):
        site.until("the verdict", lambda: verdict(site) == "True")
        wrong = {"provider": "file", "path": str(site.store / "gone")}
        site.configure(site.document(checkOnCreate=True, target=wrong))
        site.until("the failure", lambda: verdict(site) == "False")
        found = condition(site)
        assert found is not None
        assert found.reason == "BucketNotFound"
        assert found.message.startswith("write: ")
        assert "mkdir -p" in found.message
        assert site.until_event("ConfigurationNotProven").warning
        site.configure(site.document(checkOnCreate=True))
        site.until("the verdict", lambda: verdict(site) == "True")


@pytest.mark.parametrize("where", ["before:start_task:1", "after:start_task:1", "after:save:2"])
def test_the_configuration_check_runs_exactly_once_across_a_manager_crash(site: Site, where: str) -> None:
    """The next manager finds the running check, or starts it, and reports its result."""
    site.configure(site.document(checkOnCreate=True))
    with site.start(die=where) as manager:
        site.until_it_ends_or(manager, lambda: verdict(site) == "True")
    with serving(site):
        site.until("the verdict", lambda: verdict(site) == "True")
        assert len(site.run_logs()) == 1


def test_a_good_backup_after_a_token_fix_reruns_the_failed_configuration_check(site):
    """The document has not changed, so nothing else would start a new check."""
    token = site.secrets / "token" / "token"
    token.write_text("s.revoked")
    site.configure(site.document(checkOnCreate=True))
    with serving(site):
        site.until("the failure", lambda: verdict(site) == "False")
        token.write_text(site.token)
        assert run_command(site, "trigger", "bao", "--wait").returncode == 0
        site.until("the verdict", lambda: verdict(site) == "True")
