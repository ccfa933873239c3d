"""A backup waits out a real server's rate limit quota."""

import pytest
from tests.harness.openbao.server_program import OPENBAO, VAULT
from tests.harness.process import wait_until

pytestmark = pytest.mark.servers
QUOTA = "sys/quotas/rate-limit/few"


@pytest.mark.parametrize("name", [OPENBAO, VAULT])
def test_a_backup_waits_out_a_rate_limit_quota_and_succeeds_on_its_first_attempt(
    name: str, cluster_of, shell_of
) -> None:
    """A backup needs more requests than the quota allows at once."""
    cluster = cluster_of(name, 1)
    shell, leader = shell_of(cluster), cluster.leader()
    cluster.call_api("PUT", QUOTA, {"rate": 1, "interval": "2s"})
    try:
        ended = shell.run("backup", leader.url)
    finally:
        wait_until(
            "the quota to go",  # the quota limits this request, too
            lambda: leader.request("DELETE", QUOTA, token=cluster.root_token).status,
            equals=204,
            seconds=60,
            every=0.2,
        )
    assert (ended.code, ended.json["tries"]) == (0, 1), ended.err
    assert "a rate limit rejected a request" in ended.err
