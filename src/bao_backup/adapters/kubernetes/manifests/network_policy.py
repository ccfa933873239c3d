"""Builds the NetworkPolicy of a cluster's runs: no ingress, and only the egress that they need.

A NetworkPolicy does not support host names, so rules for them only limit the port. The rule for the servers
has no pod labels either: another operator sets them, and with a wrong label every backup would fail. TLS
ensures that the token only goes to the right server.
"""

from ipaddress import ip_address
from urllib.parse import urlsplit

from bao_backup.adapters.kubernetes.api import objects
from bao_backup.adapters.kubernetes.api.job_options import JobOptions
from bao_backup.adapters.kubernetes.manifests.metadata import Manifest, build_metadata, common_labels
from bao_backup.adapters.kubernetes.manifests.work import JobWork
from bao_backup.core.admission.allowlist import is_short_service_name
from bao_backup.core.documents.auth import ServerAccess
from bao_backup.core.documents.target import Target
from bao_backup.core.resolve.run import OPENBAO_PORT
from bao_backup.core.server.connection import parse_address
from bao_backup.core.storage.providers import Provider

HTTPS_PORT = 443
_DEFAULT_PORTS = {"http": 80, "https": HTTPS_PORT}


def build_network_policy(work: JobWork, options: JobOptions) -> Manifest:
    """Build the NetworkPolicy. `network.egressRules` adds rules if the installer allows them."""
    targets = [mounted.target for mounted in work.targets] + list(work.other_targets)
    job_namespace = work.cluster.metadata.namespace
    rules = [_dns_rule(options), *_server_rules(work.bao)]
    for target in targets:
        rules += _store_rules(target, job_namespace)
    for target in targets:
        rules += _store_identity_rules(target, job_namespace)
    rules += _login_identity_rules(work.bao)
    if options.allowlist.egress_rules:
        rules += work.cluster.spec.network.egress_rules
    selector_labels = (objects.MANAGED_BY, objects.CLUSTER_LABEL, objects.COMPONENT)
    labels = common_labels(work)
    return {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": build_metadata(
            work, objects.network_policy_name(work.cluster.metadata.name, work.component)
        ),
        "spec": {
            "podSelector": {"matchLabels": {label: labels[label] for label in selector_labels}},
            "policyTypes": ["Ingress", "Egress"],
            "ingress": [],
            "egress": _deduplicate(rules),
        },
    }


def _dns_rule(options: JobOptions) -> Manifest:
    """Allow DNS at any address, since it differs between clusters. OpenShift uses port 5353."""
    ports = (53, 5353) if options.openshift else (53,)
    return {"ports": [{"protocol": protocol, "port": port} for port in ports for protocol in ("UDP", "TCP")]}


def _server_rules(bao: ServerAccess) -> list[Manifest]:
    rules = []
    for address in bao.connection.addresses:
        server = parse_address(address)
        rules.append(_tcp_rule(server.host, server.port))
        if _service_namespace(server.host):
            # A policy applies to the pods' port, which may differ from the Service's.
            rules.append(_tcp_rule("", OPENBAO_PORT))
    return rules


def _store_rules(target: Target, job_namespace: str) -> list[Manifest]:
    if not target.provider.facts.remote:
        return []
    # NO_PROXY may contain the store: allow the proxy and the direct connection.
    proxy_rules = _url_rules(target.proxy, job_namespace) if target.proxy else []
    if not target.endpoint:
        return [*proxy_rules, _tcp_rule("", HTTPS_PORT)]
    return proxy_rules + _url_rules(target.endpoint, job_namespace)


def _store_identity_rules(target: Target, job_namespace: str) -> list[Manifest]:
    """Return the egress rules that a run needs to obtain temporary credentials for the target.

    They allow the cloud's token service and, unless the target names a role, its metadata service. A local
    target needs no rules, and neither does one with static keys.

    The manager cannot read the credentials Secret, so it assumes static keys unless a role or
    `workloadIdentity` is set. With `workloadIdentity`, the Secret holds only a CA certificate or the name of
    an identity.
    """
    uses_static_keys = target.credentials_secret and not target.role_arn and target.workload_identity is None
    if not target.provider.facts.remote or uses_static_keys:
        return []
    sts_endpoint = target.s3.sts_endpoint if target.s3 else ""
    token_rules = _url_rules(sts_endpoint, job_namespace) if sts_endpoint else [_tcp_rule("", HTTPS_PORT)]
    if target.role_arn:
        return token_rules
    return token_rules + [_tcp_rule(host, port) for host, port in target.provider.facts.metadata_services]


def _login_identity_rules(bao: ServerAccess) -> list[Manifest]:
    """Allow egress to the token and metadata services of the cloud that is used to log in to OpenBao."""
    clouds = [provider.facts for provider in Provider if provider.facts.login_method == bao.auth.method]
    services = [service for cloud in clouds for service in cloud.metadata_services]
    return [_tcp_rule("", HTTPS_PORT), *(_tcp_rule(host, port) for host, port in services)] if clouds else []


def _url_rules(url: str, job_namespace: str) -> list[Manifest]:
    parts = urlsplit(url)
    host = parts.hostname or ""
    rules = [_tcp_rule(host, parts.port or _DEFAULT_PORTS[parts.scheme])]
    # The pods behind a Service may listen on a different port, and there is no default to assume.
    if namespace := _store_namespace(host, job_namespace):
        selector = {"matchLabels": {"kubernetes.io/metadata.name": namespace}}
        rules.append({"to": [{"namespaceSelector": selector}]})
    return rules


def _tcp_rule(host: str, port: int) -> Manifest:
    """Allow egress to this TCP port: on one address if `host` is an IP address, else on any host."""
    rule: Manifest = {"ports": [{"protocol": "TCP", "port": port}]}
    try:
        address = ip_address(host)
    except ValueError:
        return rule
    return {"to": [{"ipBlock": {"cidr": f"{address}/{address.max_prefixlen}"}}], **rule}


def _store_namespace(host: str, job_namespace: str) -> str:
    """Return the namespace of the Service that a store's host may name; empty if it cannot name one.

    "example.com" looks like "minio.tenant". Its rule selects nothing unless a namespace "com" exists.
    """
    if is_short_service_name(host):
        return host.partition(".")[2] or job_namespace
    return _service_namespace(host)


def _service_namespace(host: str) -> str:
    """Return the namespace in `name.namespace.svc[.domain]`; empty for any other host name."""
    parts = host.split(".")
    return parts[1] if len(parts) >= 3 and parts[2] == "svc" else ""


def _deduplicate(rules: list[Manifest]) -> list[Manifest]:
    unique: list[Manifest] = []
    for rule in rules:
        if rule not in unique:
            unique.append(rule)
    return unique
