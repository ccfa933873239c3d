"""A document that is nested more deeply than Python parses by default."""

import json

import pytest
from tests.cluster.commands.test_manager import rows, status
from tests.cluster.operator.site import CLUSTERS, Site
from tests.harness import client

pytestmark = pytest.mark.servers
#: The API server accepts 10,000 levels, but is slow at that depth.
DEPTH = 2_000


def add_deep(site: Site, name: str) -> None:
    """Create a cluster whose document has a deeply nested field that is meant for another manager."""
    document = json.dumps(site.document(name, trigger="now"))
    foreign = '{"a":' * DEPTH + "1" + "}" * DEPTH
    answer = client.request(
        "POST",
        site.plane.url + CLUSTERS.format(site.namespace),
        body=document.replace('"spec": {', f'"spec": {{"foreign": {foreign}, ', 1).encode(),
        headers={"Content-Type": "application/json"},
        context=site.plane._admin_context,
    )
    assert answer.status == 201, answer.body


def test_a_deeply_nested_document_is_backed_up_and_listed_like_any_other(site: Site) -> None:
    """The operator backs up two clusters whose documents nest 2,000 levels deep, and `status` lists them.

    One is created before the operator starts, and one while it runs.
    """
    add_deep(site, "before")
    with site.managed():
        site.until("the first backup", lambda: b"lastSuccessfulBackup" in status_of(site, "before"))
        add_deep(site, "later")
        site.until("the second backup", lambda: b"lastSuccessfulBackup" in status_of(site, "later"))
        site.add("other", trigger="now")
        site.until_settled("other")
    assert set(rows(site, status(site))) == {"before", "later", "other"}


def status_of(site: Site, name: str) -> bytes:
    """The raw text of a cluster's object."""
    return site.plane.request("GET", f"{CLUSTERS.format(site.namespace)}/{name}").body
