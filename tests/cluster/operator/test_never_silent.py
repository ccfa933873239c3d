"""Whatever stops the operator's backups is reported: by webhook, alert, `health` and the status page."""

from datetime import UTC, datetime, timedelta

import pytest
from tests.cluster.operator.site import LEASE_NAME
from tests.harness.kubernetes.api_request import Match
from tests.harness.kubernetes.pod_fates import Fails
from tests.managers.never_silent import User, document_of, situations

from bao_backup.adapters.kubernetes.api.status_patch import status_as_json

pytestmark = pytest.mark.servers


def test_backup_problems_show_in_the_webhook_an_alert_health_and_the_status_page(site):
    """The problems include failing, overdue and misconfigured backups, and refused writes of the manager.

    A healthy weekly cluster has no finding. A dead manager shows in an alert and in `health`. There is no
    case for a mistyped `kind`, because the API server itself refuses that.
    """
    clusters = situations(site.document()["spec"]["backup"]["target"] | {"bucket": "second"})
    for name, situation in clusters.items():
        site.create(document_of(site, name, situation))
        site.set_status({"backup": status_as_json(situation.status)}, name)
    site.node.decide(site.namespace, "failing", Fails())
    site.trigger_backup(name="failing")
    site.trigger_backup(name="weekly")
    expected = {(name, code) for name, each in clusters.items() for code in each.codes}
    user = User("--kubeconfig", site.plane.kubeconfig, "--namespace", site.namespace)
    with user.receiver, site.managed(lease=True, options=user.options) as operator:
        assert site.until_settled("weekly")["successfulBackups"]
        site.until_settled("failing")
        site.until_at_rest(quiet=1)  # a later successful write would make it ready again

        writes = Match(where=lambda request: request.method != "GET" and request.resource != "leases")
        site.proxy.answer(writes, 403, times=None)
        site.trigger_backup("again", "weekly")
        site.until("/readyz to fail", lambda: not operator.is_ready())
        url = f"http://127.0.0.1:{operator.port}"
        # The notifier cannot record what it has sent, and reports that too.
        expected |= {("", "WritesRefused"), ("", "ReceiverFailing")}
        user.learns(url, site.namespace, expected, operator.log)
        site.proxy.clear()
        site.trigger_backup("once more", "weekly")
        site.until("/readyz to recover", operator.is_ready)

        operator.kill()
        # Backdate the Lease, as if half a minute had passed.
        renewed = f"{datetime.now(UTC) - timedelta(seconds=30):%Y-%m-%dT%H:%M:%S.%fZ}"
        lease = f"/apis/coordination.k8s.io/v1/namespaces/{site.namespace}/leases/{LEASE_NAME}"
        site.patch(lease, {"spec": {"renewTime": renewed}})
        user.learns_of_its_death()
