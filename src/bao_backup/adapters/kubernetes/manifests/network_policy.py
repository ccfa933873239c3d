"""The NetworkPolicy of a cluster's runs: no incoming connections, and only the outgoing ones that they need.

A NetworkPolicy does not support host names, so rules for them only limit the port. The rule for the servers
has no pod labels either: another operator sets them, and with a wrong label every backup would fail. TLS
ensures that the token only goes to the right server.
"""

from __future__ import annotations

from ipaddress import ip_address
from urllib.parse import urlsplit

from bao_backup.adapters.kubernetes.api import objects
from bao_backup.adapters.kubernetes.api.options import JobOptions
from bao_backup.adapters.kubernetes.manifests.metadata import Manifest, metadata, own_labels
from bao_backup.adapters.kubernetes.manifests.work import JobWork
from bao_backup.core.documents.auth import ServerAccess
from bao_backup.core.documents.target import Target
from bao_backup.core.resolve.run import OPENBAO_PORT
from bao_backup.core.server.connection import parse_address
from bao_backup.core.storage.providers import Provider

HTTPS_PORT = 443
_DEFAULT_PORTS = {"http": 80, "https": HTTPS_PORT}


def network_policy(work: JobWork, options: JobOptions) -> Manifest:
    """Make the policy. `network.egressRules` adds rules if the installer allows them."""
    targets = [*(each.target for each in work.targets), *work.others]
    rules = [
        _dns(options),
        *_to_servers(work.bao),
        *(rule for target in targets for rule in _to_store(target)),
        *(rule for target in targets for rule in _to_identity(target)),
        *_to_identity_for_login(work.bao),
        *(work.cluster.spec.network.egress_rules if options.allowlist.egress_rules else ()),
    ]
    chosen = (objects.MANAGED_BY, objects.CLUSTER, objects.COMPONENT)
    labels = own_labels(work)
    return {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": metadata(work, objects.network_policy_name(work.cluster.metadata.name, work.component)),
        "spec": {
            "podSelector": {"matchLabels": {label: labels[label] for label in chosen}},
            "policyTypes": ["Ingress", "Egress"],
            "ingress": [],
            "egress": _each_once(rules),
        },
    }


def _dns(options: JobOptions) -> Manifest:
    """Allow DNS at any address, since it differs between clusters. OpenShift uses port 5353."""
    ports = (53, 5353) if options.openshift else (53,)
    return {"ports": [{"protocol": protocol, "port": port} for port in ports for protocol in ("UDP", "TCP")]}


def _to_servers(bao: ServerAccess) -> list[Manifest]:
    rules = []
    for address in bao.connection.addresses:
        server = parse_address(address)
        rules.append(_rule(server.host, server.port))
        if _namespace_of_service(server.host):
            # A policy applies to the pods' port, which may differ from the Service's.
            rules.append(_rule("", OPENBAO_PORT))
    return rules


def _to_store(target: Target) -> list[Manifest]:
    if not target.provider.facts.remote:
        return []
    # NO_PROXY may contain the store: allow the proxy and the direct connection.
    by_proxy = _to_url(target.proxy) if target.proxy else []
    return by_proxy + (_to_url(target.endpoint) if target.endpoint else [_rule("", HTTPS_PORT)])


def _to_identity(target: Target) -> list[Manifest]:
    """Allow the token service of a role, or the cloud's metadata service. Keys from a Secret need neither.

    The manager cannot read the Secret. Beside `workloadIdentity` it has no keys, but a CA or the name of an
    identity.
    """
    by_keys = target.credentials_secret and not target.role_arn and target.workload_identity is None
    if not target.provider.facts.remote or by_keys:
        return []
    service = target.s3.sts_endpoint if target.s3 else ""
    token_service = _to_url(service) if service else [_rule("", HTTPS_PORT)]
    if target.role_arn:
        return token_service
    return token_service + [_rule(host, port) for host, port in target.provider.facts.metadata_services]


def _to_identity_for_login(bao: ServerAccess) -> list[Manifest]:
    """Allow the token service and the metadata services of the cloud whose identity logs in."""
    clouds = [provider.facts for provider in Provider if provider.facts.login_method == bao.auth.method]
    services = [service for cloud in clouds for service in cloud.metadata_services]
    return [_rule("", HTTPS_PORT), *(_rule(host, port) for host, port in services)] if clouds else []


def _to_url(url: str) -> list[Manifest]:
    parts = urlsplit(url)
    host = parts.hostname or ""
    rules = [_rule(host, parts.port or _DEFAULT_PORTS[parts.scheme])]
    # The pods behind a Service may have another port, and there is no usual one.
    if namespace := _namespace_of_service(host):
        selector = {"matchLabels": {"kubernetes.io/metadata.name": namespace}}
        rules.append({"to": [{"namespaceSelector": selector}]})
    return rules


def _rule(host: str, port: int) -> Manifest:
    """Allow this TCP port: of one address if the host is an IP address, else of any host."""
    rule: Manifest = {"ports": [{"protocol": "TCP", "port": port}]}
    try:
        address = ip_address(host)
    except ValueError:
        return rule
    return {"to": [{"ipBlock": {"cidr": f"{address}/{address.max_prefixlen}"}}], **rule}


def _namespace_of_service(host: str) -> str:
    """The namespace in `name.namespace.svc[.domain]`; empty for any other name."""
    parts = host.split(".")
    return parts[1] if len(parts) >= 3 and parts[2] == "svc" else ""


def _each_once(rules: list[Manifest]) -> list[Manifest]:
    found: list[Manifest] = []
    for rule in rules:
        if rule not in found:
            found.append(rule)
    return found
