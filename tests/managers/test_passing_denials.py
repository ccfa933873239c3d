"""An API server that has just started denies requests briefly. Such a short denial causes no finding."""

import asyncio
import io

from kubernetes_asyncio.client import Configuration
from tests.adapters.kubernetes.api.in_memory import client_of, served
from tests.adapters.kubernetes.runtime.hand_clock import HandClock
from tests.adapters.kubernetes.runtime.site import NAMESPACE, Site
from tests.harness.kubernetes.api_rules import failure
from tests.managers.test_leader import TIMEOUT, until

from bao_backup.adapters.kubernetes.runtime import write_failures
from bao_backup.adapters.kubernetes.runtime.leader_election import LeaderElector
from bao_backup.managers import operator
from bao_backup.managers.leader import OperatorLeader
from bao_backup.managers.logs import LineLog


def test_a_denied_lease_is_logged_at_once_and_is_a_finding_after_the_grace_period(monkeypatch):
    """The finding clears when the standby manager acquires the lease."""
    site, clock, log = Site(), HandClock(), io.StringIO()
    monkeypatch.setattr(operator, "LEASE_POLL_INTERVAL", 0.01)
    monkeypatch.setattr(operator, "SystemClock", lambda: clock)
    site.failing("GET", "leases", 403)

    async def whole():
        manager = operator.KubernetesManager(
            Configuration(), namespaces=(), options=site.options, lease=None, log=LineLog("text", stream=log)
        )
        async with served(site.server.handle) as url, client_of(url, seconds=TIMEOUT) as api:
            waiting = asyncio.create_task(
                manager._acquire_lease(LeaderElector(api, "a", "b", "c", clock, retry_period=0.01))
            )
            await until(lambda: "KubernetesDenied" in log.getvalue())
            assert manager.health.manager_findings() == ()
            clock.advance(write_failures.GRACE_PERIOD.total_seconds())
            await until(manager.health.manager_findings)
            assert [each.code for each in manager.health.manager_findings()] == ["WritesRefused"]
            site.well()
            await waiting
            assert manager.health.manager_findings() == ()

    asyncio.run(whole())


def test_a_two_minute_api_outage_causes_no_finding_but_a_three_minute_one_does(monkeypatch):
    """The operator is waiting for its lease while the Kubernetes API server returns 503.

    A 403 after two minutes, such as an API server returns just after its restart, causes no finding either.
    """
    site, clock, log = Site(), HandClock(), io.StringIO()
    monkeypatch.setattr(operator, "LEASE_POLL_INTERVAL", 0.01)
    monkeypatch.setattr(operator, "SystemClock", lambda: clock)

    async def whole():
        manager = operator.KubernetesManager(
            Configuration(), namespaces=(), options=site.options, lease=None, log=LineLog("text", stream=log)
        )

        async def findings_after(seconds, code):
            """Advance the clock, fail requests with `code`, and return the manager's finding codes.

            The manager logs a new error in the same step in which it evaluates it, so waiting for the log is
            enough.
            """
            clock.advance(seconds)
            message = f"{code} after {seconds} s"

            async def fail(_):
                return code, failure(code, message=message)

            site.server.inject_fault = fail
            await until(lambda: message in log.getvalue())
            return [each.code for each in manager.health.manager_findings()]

        async with served(site.server.handle) as url, client_of(url, seconds=TIMEOUT) as api:
            waiting = asyncio.create_task(
                manager._acquire_lease(LeaderElector(api, "a", "b", "c", clock, retry_period=0.01))
            )
            assert await findings_after(0, 503) == []
            assert await findings_after(120, 503) == []
            assert await findings_after(0, 403) == []
            assert await findings_after(60, 503) == ["WritesRefused"]
            site.well()
            await waiting
            assert manager.health.manager_findings() == ()

    asyncio.run(whole())


def test_a_denied_namespace_is_reported_as_unreadable_only_after_the_grace_period():
    """Until then the list of clusters counts as incomplete, because that namespace may contain some."""
    site, clock = Site(), HandClock()

    async def deny(request):
        return (403, failure(403)) if request.namespace == "other" else None

    async def whole():
        async with served(site.server.handle) as url, client_of(url, seconds=TIMEOUT) as api:
            log = LineLog("text", stream=io.StringIO())
            leader = OperatorLeader(
                api, [NAMESPACE, "other"], options=site.options, clock=clock, log=log, max_runs=0
            )
            await leader.begin()
            assert (leader.source.complete, leader.source.findings()) == (False, ())
            clock.advance(write_failures.GRACE_PERIOD.total_seconds())
            assert leader.source.complete
            assert [each.code for each in leader.source.findings()] == ["DocumentsUnreadable"]

    site.server.inject_fault = deny
    asyncio.run(whole())
