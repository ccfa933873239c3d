"""The hints of a run under `serve` name the fields of its document."""

import pytest
from tests.harness.receivers import Hook
from tests.managers.serving import serving

pytestmark = [pytest.mark.servers, pytest.mark.usefixtures("forked_runs")]


def test_a_failed_backups_event_names_the_document_field_and_not_the_cli_option(site):
    """The backup fails because the target's endpoint is not an object store."""
    (site.secrets / "s3").mkdir()
    for name in ("accessKeyId", "secretAccessKey"):
        (site.secrets / "s3" / name).write_text("a-test-value")
    with Hook(400) as hook:
        target = {"endpoint": hook.url, "bucket": "backups", "usePathStyle": True}
        site.configure(site.document(target=target | {"credentialsSecretRef": {"name": "s3"}}))
        with serving(site):
            site.until("the cluster to be known", site.row)
            site.trigger_backup()
            site.until_event("BackupFailed")
    (message,) = (event.message for event in site.events() if event.reason == "BackupFailed")
    assert ("spec.backup.target" in message, "--target" in message) == (True, False), message
