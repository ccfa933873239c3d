"""The official chart has no TLS by default. The guide and the error's hint give the same, sufficient edit."""

import re

import yaml
from tests.project.tree import ROOT

from bao_backup.core.admission.allowlist import Allowlist
from bao_backup.core.admission.violations import cluster_violations
from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.resolve.run import connection_addresses
from bao_backup.core.server.connection import parse_address, plain_http_hint

PAGE = (ROOT / "docs/start/kubernetes.md").read_text(encoding="utf-8")


def test_the_plain_http_hint_matches_the_guide_and_gives_a_valid_document():
    """For a server without TLS, the error's hint gives the same `connection` as the Kubernetes guide.

    The guide's document with this edit passes the default allowlist, and connects without TLS.
    """
    (text,) = re.findall(r"^```yaml\n(.*?)^```$", PAGE, re.DOTALL | re.MULTILINE)
    body = yaml.safe_load(text)
    addresses = connection_addresses(parse_cluster(body, strict=True).spec.connection, "openbao")
    replacement = re.search(r"\{.*\}", plain_http_hint(map(parse_address, addresses)))[0]
    assert f"connection: {replacement}\n" in PAGE

    body["spec"]["connection"] = yaml.safe_load(replacement)
    edited = parse_cluster(body, strict=True)
    assert not cluster_violations(edited, Allowlist())
    (endpoint,) = edited.spec.connection.endpoints
    assert (endpoint.tls, endpoint.host_and_port) == (False, "openbao-internal.openbao.svc:8200")
