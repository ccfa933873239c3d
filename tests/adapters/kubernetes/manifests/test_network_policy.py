"""The NetworkPolicy of runs allows only the connections that the document needs."""

from typing import Any

import pytest
import yaml
from hypothesis import given
from msgspec.structs import replace
from tests.adapters.kubernetes.manifests.expected import (
    FOLDER,
    OPTIONS,
    RESTORES,
    document_of,
    objects_of,
    objects_of_restore,
    run_of,
)
from tests.adapters.kubernetes.manifests.run_documents import run_documents
from tests.servers.manual.pages import steps_of

from bao_backup.adapters.kubernetes.manifests import Manifest, restore_objects, run_objects
from bao_backup.core.documents.cluster import OpenBaoCluster, parse_cluster
from bao_backup.core.documents.restore import parse_restore

METADATA = "169.254.169.254/32:80"


def policy_of(document: OpenBaoCluster) -> Manifest:
    """Return the spec of the NetworkPolicy for a run of this document."""
    policy = run_objects(document, run_of(document), OPTIONS).network_policy
    assert policy is not None
    spec: Manifest = policy["spec"]
    return spec


def ways_out(document: OpenBaoCluster) -> set[str]:
    """Return the allowed egress, except DNS, as "ADDRESS:PORT". A `*` means any address or port."""
    _dns, *rules = policy_of(document)["egress"]
    return {f"{_to(to)}:{port['port']}" for rule in rules for to, port in _pairs(rule)}


def _pairs(rule: Manifest) -> list[tuple[Any, Any]]:
    ports = rule.get("ports", [{"port": "*"}])
    return [(to, port) for to in rule.get("to", [None]) for port in ports]


def _to(to: Any) -> str:
    if to is None:
        return "*"
    block = to.get("ipBlock")
    return (
        str(block["cidr"])
        if block
        else "namespace " + ",".join(to["namespaceSelector"]["matchLabels"].values())
    )


def changed(case: str, **changes: Any) -> OpenBaoCluster:
    """Return a case's document with parts of its spec replaced. Fields in `target` are merged instead."""
    content = yaml.safe_load((FOLDER / f"{case}.document.yaml").read_text())
    content["spec"]["backup"]["target"] |= changes.pop("target", {})
    content["spec"] |= changes
    return parse_cluster(content, strict=True)


@given(run_documents())
def test_the_policy_selects_the_runs_pod_denies_ingress_and_has_no_allow_all_rule(
    document: OpenBaoCluster,
) -> None:
    """An empty egress rule in a run's NetworkPolicy would allow all outgoing connections."""
    policy = policy_of(document)
    assert policy["policyTypes"] == ["Ingress", "Egress"]
    assert policy["ingress"] == []
    pod = run_objects(document, run_of(document), OPTIONS).job["spec"]["template"]["metadata"]["labels"]
    chosen = policy["podSelector"]["matchLabels"]
    assert chosen.items() <= pod.items()
    assert chosen.keys() == {"app.kubernetes.io/managed-by", "openbao.org/cluster", "openbao.org/component"}
    assert all(rule for rule in policy["egress"]), "an empty rule allows everything"


@given(run_documents())
def test_a_runs_network_policy_allows_dns_over_udp_and_tcp_to_any_address(document: OpenBaoCluster) -> None:
    assert policy_of(document)["egress"][0] == {
        "ports": [{"protocol": "UDP", "port": 53}, {"protocol": "TCP", "port": 53}]
    }


@pytest.mark.parametrize(
    ("connection", "expected"),
    [
        ({"addresses": ["https://bao.example.com"]}, {"*:443"}),
        ({"addresses": ["https://bao-0:8200", "https://bao-1:8200"]}, {"*:8200"}),
        ({"addresses": ["https://bao.other:8200"]}, {"*:8200"}),
        ({"addresses": ["https://10.1.0.1:8200"]}, {"10.1.0.1/32:8200"}),
        ({"addresses": ["http://[fd00::1]:8201"], "allowInsecure": True}, {"fd00::1/128:8201"}),
        ({"service": {"name": "bao"}}, {"*:8200"}),
        ({"service": {"name": "bao", "port": 443}}, {"*:443", "*:8200"}),
        ({"addresses": ["https://bao.vault.svc:443"]}, {"*:443", "*:8200"}),
        ({"addresses": ["https://bao.svc.example.com:8443"]}, {"*:8443"}),
        (None, {"*:8200"}),
    ],
)
def test_egress_to_servers_is_limited_by_port_and_for_ip_addresses_also_by_address(
    connection: dict[str, Any] | None, expected: set[str]
) -> None:
    """A run's NetworkPolicy also opens port 8200 if the servers are behind a Service on another port."""
    store = {"endpoint": "https://s3.example.com:1"}
    found = ways_out(changed("managed", connection=connection, target=store))
    assert found == expected | {"*:1"}


@pytest.mark.parametrize(
    ("endpoint", "expected"),
    [
        ("", {"*:443"}),
        ("https://s3.example.com", {"*:443"}),
        ("http://s3.example.com/base", {"*:80"}),
        ("https://s3.example.com:9000", {"*:9000"}),
        ("https://10.0.0.9:9000", {"10.0.0.9/32:9000"}),
        ("https://[fd00::9]", {"fd00::9/128:443"}),
        ("http://minio.storage.svc", {"*:80", "namespace storage:*"}),
        ("https://minio.storage.svc.cluster.local:443", {"*:443", "namespace storage:*"}),
        ("https://minio.storage:443", {"*:443", "namespace storage:*"}),
        ("https://MinIO.Storage", {"*:443", "namespace storage:*"}),
        ("http://minio", {"*:80", "namespace vault:*"}),
        ("https://example.com", {"*:443", "namespace com:*"}),
        ("https://example.com.", {"*:443"}),
        ("http://minio.", {"*:80"}),
        ("http://localhost:9000", {"*:9000"}),
        ("http://minio.localhost", {"*:80"}),
        ("http://10.9", {"*:80"}),
        # The API server would refuse a policy with these namespaces.
        ("http://nas._lan", {"*:80"}),
        (f"http://nas.{'a' * 64}", {"*:80"}),
    ],
)
def test_egress_to_the_store_follows_the_endpoints_port_ip_address_or_namespace(
    endpoint: str, expected: set[str]
) -> None:
    """With keys from a Secret, a run's NetworkPolicy needs to allow only DNS, the store and the servers."""
    assert ways_out(changed("managed", target={"endpoint": endpoint, "allowInsecure": True})) == expected | {
        "*:8200"
    }


@pytest.mark.parametrize(
    ("target", "expected"),
    [
        ({"roleArn": "arn:aws:iam::1:role/a"}, {"*:443"}),
        (
            {"roleArn": "arn:aws:iam::1:role/a", "s3": {"stsEndpoint": "https://minio.storage.svc:9000"}},
            {"*:9000", "namespace storage:*"},
        ),
        (
            {"roleArn": "arn:aws:iam::1:role/a", "credentialsSecretRef": {"name": "only-the-ca"}},
            {"*:443"},
        ),
        (
            {},
            {"*:443", METADATA, "169.254.170.23/32:80", "fd00:ec2::254/128:80", "fd00:ec2::23/128:80"},
        ),
        ({"provider": "gcs"}, {"*:443", METADATA, "169.254.169.252/32:988"}),
        ({"provider": "azure", "azure": {"storageAccount": "a"}}, {"*:443", METADATA}),
        ({"provider": "gcs", "credentialsSecretRef": {"name": "keys"}}, set()),
        (
            {
                "provider": "azure",
                "azure": {"storageAccount": "a"},
                "credentialsSecretRef": {"name": "only-the-client-id"},
                "workloadIdentity": {},
            },
            {"*:443", METADATA},
        ),
    ],
)
def test_a_cloud_identity_adds_egress_to_the_clouds_token_or_metadata_service(
    target: dict[str, Any], expected: set[str]
) -> None:
    """A target that has only keys in a Secret adds no such rule."""
    store = {"credentialsSecretRef": None, "endpoint": "https://s3.example.com:1"}
    assert ways_out(changed("managed", target=store | target)) == expected | {"*:8200", "*:1"}


@pytest.mark.parametrize(
    ("proxy", "expected"),
    [("http://proxy.example.com:3128", {"*:3128"}), ("http://10.0.0.8:3128", {"10.0.0.8/32:3128"})],
)
def test_a_proxy_adds_egress_to_the_proxy_in_addition_to_the_store(proxy: str, expected: set[str]) -> None:
    """The store stays allowed because NO_PROXY may list it."""
    target = {"endpoint": "https://s3.example.com:9000", "proxy": proxy}
    assert ways_out(changed("managed", target=target)) == expected | {"*:8200", "*:9000"}


@pytest.mark.parametrize(
    "fields",
    [
        {"endpoint": "https://store.tenant"},
        {"endpoint": "https://store.tenant", "provider": "gcs"},
        {"endpoint": "https://store.tenant", "provider": "azure", "azure": {"storageAccount": "a"}},
        {"roleArn": "arn:aws:iam::1:role/a", "s3": {"stsEndpoint": "https://sts.tenant"}},
        {"proxy": "http://proxy.tenant"},
    ],
)
def test_a_short_service_name_in_a_copy_or_restore_target_allows_egress_to_its_namespace(
    fields: dict[str, Any],
) -> None:
    """No other namespace is selected."""
    target = {"bucket": "other", "credentialsSecretRef": {"name": "keys"}} | fields
    cluster, restore = yaml.safe_load_all((RESTORES / "other.documents.yaml").read_text())
    restore["spec"]["source"]["target"] = target
    documents = parse_restore(restore, strict=True), parse_cluster(cluster, strict=True)
    of_restore = restore_objects(*documents, "restore-1", OPTIONS).network_policy["spec"]
    cluster["spec"]["backup"]["copy"] = {"schedule": "@daily", "target": target}
    for policy in (of_restore, policy_of(parse_cluster(cluster, strict=True))):
        assert [_to(to) for rule in policy["egress"] for to in rule.get("to", ())] == ["namespace tenant"]


def test_the_manuals_sample_policy_selects_the_backup_and_restore_pods_of_one_cluster() -> None:
    """The sample NetworkPolicy's own labels are also on the policies that the manager creates.

    This matters because the manual's command for deleting leftover policies selects them by label.
    """
    steps = steps_of("docs/reference/kubernetes-reference.md")
    (text,) = (step.text for step in steps if "kind: NetworkPolicy" in step.text)
    policy = yaml.safe_load(text.replace(": openbao ", ": prod "))
    selector = policy["spec"]["podSelector"]["matchLabels"]
    assert selector["openbao.org/cluster"] == "prod"
    for objects in (objects_of("managed"), objects_of_restore("own")):
        assert selector.items() <= objects.job["spec"]["template"]["metadata"]["labels"].items()
        assert policy["metadata"]["labels"].items() <= objects.network_policy["metadata"]["labels"].items()


def test_a_folder_target_needs_no_egress_besides_dns_and_the_servers() -> None:
    assert ways_out(document_of("everything")) == {"*:8200"}


def test_the_documents_egress_rules_are_appended_unchanged_to_the_network_policy() -> None:
    rules = [{"to": [{"podSelector": {}}], "ports": [{"port": "named", "protocol": "SCTP"}]}]
    egress = policy_of(changed("managed", network={"egressRules": rules}))["egress"]
    assert egress[-1:] == rules
    assert egress[:-1] == policy_of(document_of("managed"))["egress"]


def test_disabling_the_network_policy_omits_it_and_leaves_the_other_objects_unchanged() -> None:
    document = document_of("managed")
    without = run_objects(document, run_of(document), replace(OPTIONS, network_policy=False))
    assert without == objects_of("managed")._replace(network_policy=None)
