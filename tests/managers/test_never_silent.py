"""Problems that stop the backups of `serve` reach a user by webhook, alert, `health` and status page."""

from contextlib import closing

import pytest
from tests.managers.never_silent import User, document_of, situations
from tests.managers.serving import serving

from bao_backup.adapters.local.clusters import ClusterTable
from bao_backup.adapters.local.database import DATABASE_FILE, Database

pytestmark = [pytest.mark.servers, pytest.mark.usefixtures("forked_runs")]


def test_findings_of_serve_reach_the_webhook_the_alerts_health_and_the_status_page(site):
    """Seven clusters have different problems, such as a revoked token, and one document has a misspelt kind.

    A healthy weekly cluster has no finding. The manager's death shows in an alert and in `health`.
    """
    clusters = situations({"provider": "file", "path": str(site.store.with_name("second"))})
    clusters["failing"].backup["tokenSecretRef"] = {"name": "revoked"}
    (site.secrets / "revoked").mkdir()
    (site.secrets / "revoked" / "token").write_text("s.revoked")
    site.configure(*(document_of(site, *each) for each in clusters.items()))
    site.configure(site.document("new") | {"kind": "OpenbaoCluster"}, file="new.yaml")
    site.state.mkdir(mode=0o700)
    with closing(Database(site.state / DATABASE_FILE)) as database:
        for name, situation in clusters.items():
            ClusterTable(database).put_document(f"default/{name}", "default", name, "{}")
            assert ClusterTable(database).save(f"default/{name}", 1, situation.status, None)
    expected = {(name, code) for name, each in clusters.items() for code in each.codes}
    user = User("--state", site.state)
    with user.receiver:
        with serving(site, *user.options) as manager:
            site.trigger_backup("failing")
            site.trigger_backup("weekly")
            assert site.until_settled("weekly").successful_backups
            user.learns(manager.url, "default", expected | {("", "DocumentsUnreadable")}, site.log)
        user.learns_of_its_death()
