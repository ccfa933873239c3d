"""The official chart has no TLS by default. The guide and the error give the same edit, and it is enough."""

from __future__ import annotations

import re

import yaml
from tests.project.tree import ROOT

from bao_backup.core.admission.allowlist import Allowlist
from bao_backup.core.admission.violations import cluster_violations
from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.resolve.run import connection_addresses
from bao_backup.core.server.connection import parse_address, plain_http_hint

PAGE = (ROOT / "docs/start/kubernetes.md").read_text(encoding="utf-8")


def test_one_edit_of_the_guides_document():
    """The result is valid with the chart's default values, and needs no CA."""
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
