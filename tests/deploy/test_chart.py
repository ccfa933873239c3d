"""The chart, rendered and checked by the real Helm."""

import json
import re
from collections.abc import Mapping
from typing import Any

import pytest
import yaml
from tests.deploy.installs import DIGEST, INSTALLS, LEASE, RIGHTS
from tests.deploy.rendering import (
    CHART,
    IMAGE,
    call_helm,
    container_of,
    of_kind,
    pod_of,
    render,
    rights_of,
    the_only,
)

from bao_backup import __version__
from bao_backup.cli.commands.operator import operator_command
from bao_backup.core.admission.allowlist import CLUSTER_KEY_SECRETS, Allowlist, parse_allowlist
from bao_backup.core.catalog.names import Task
from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.target import Target
from bao_backup.core.run.tasks import build_task_command
from bao_backup.core.storage.providers import Provider

pytestmark = pytest.mark.servers

POLICY = "ValidatingAdmissionPolicy"
POLICIES = {POLICY, "ValidatingAdmissionPolicyBinding"}
#: Invalid values, each with the field that Helm's error must name.
WRONG: dict[str, tuple[Mapping[str, Any], str]] = {
    "misspelt": ({"replica": 3}, "replica"),
    "misspelt-inside": ({"metrics": {"ports": 1}}, "metrics"),
    "words-for-a-number": ({"replicas": "two"}, "replicas"),
    "negative": ({"maxRuns": -1}, "maxRuns"),
    "no-such-policy": ({"image": {"pullPolicy": "Sometimes"}}, "pullPolicy"),
    "no-such-format": ({"logFormat": "xml"}, "logFormat"),
    "short-digest": ({"image": {"digest": "sha256:12"}}, "digest"),
    "one-namespace-as-text": ({"namespaces": "team-a"}, "namespaces"),
    "no-namespace": ({"namespaces": ["Team A"]}, "namespaces"),
    "names-and-all": ({"namespaces": ["a"], "allNamespaces": True}, "namespaces"),
    "quote-in-a-pattern": ({"allowed": {"images": ["a'b"]}}, "images"),
    "twice": ({"namespaces": ["a", "a"]}, "namespaces"),
    "objects-for-names": ({"imagePullSecrets": [{"name": "pull"}]}, "imagePullSecrets"),
    "privileged-port": ({"metrics": {"port": 80}}, "port"),
    "variable-without-a-name": ({"extraEnv": [{"value": "x"}]}, "extraEnv"),
    "volume-without-a-name": ({"extraVolumes": [{"emptyDir": {}}]}, "extraVolumes"),
    "mount-without-a-path": ({"extraVolumeMounts": [{"name": "ca"}]}, "extraVolumeMounts"),
    "number-as-label": ({"podLabels": {"team": 1}}, "podLabels"),
    "replicas-without-lease": ({"lease": {"enabled": False}}, "replicas"),
    "interval-without-a-unit": ({"metrics": {"interval": "60"}}, "interval"),
    "monitor-without-service": (
        {"metrics": {"service": False, "serviceMonitor": True}},
        "metrics.serviceMonitor",
    ),
}

installs = pytest.mark.parametrize("values", INSTALLS.values(), ids=INSTALLS)


@installs
def test_helm_lint_strict_passes_for_each_set_of_values(values: dict[str, Any]) -> None:
    done = call_helm("lint", "--strict", CHART, "--values", "-", values=IMAGE | values)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "[WARNING]" not in done.stdout


@installs
def test_rendered_objects_have_unique_names_the_right_scope_and_release_labels(
    values: dict[str, Any],
) -> None:
    """Namespaced objects specify their namespace, and cluster-wide objects specify none."""
    objects = [each for each in render(values) if each["kind"] != "CustomResourceDefinition"]
    names = [(each["kind"], each["metadata"].get("namespace"), each["metadata"]["name"]) for each in objects]
    assert len(set(names)) == len(names)
    wide = {"ClusterRole", "ClusterRoleBinding", *POLICIES}
    assert [name for name in names if (name[1] is None) != (name[0] in wide)] == []
    labels = [each["metadata"]["labels"] for each in objects]
    assert {(each["app.kubernetes.io/name"], each["app.kubernetes.io/instance"]) for each in labels} == {
        ("bao-backup", "bao-backup")
    }


@installs
def test_no_role_grants_access_to_secrets_or_uses_a_wildcard(values: dict[str, Any]) -> None:
    roles = [each for each in render(values) if each["kind"] in {"Role", "ClusterRole"}]
    rights = {right for role in roles for right in rights_of(role["rules"])}
    assert rights
    assert [right for right in rights if "*" in right or right[1].startswith("secrets")] == []


@installs
def test_the_manager_pod_meets_pod_security_restricted_with_a_read_only_root(values: dict[str, Any]) -> None:
    objects = render(values)
    pod, container = pod_of(objects), container_of(objects)
    assert pod["securityContext"]["runAsNonRoot"] is True
    assert pod["securityContext"]["seccompProfile"] == {"type": "RuntimeDefault"}
    assert container["securityContext"] == {
        "allowPrivilegeEscalation": False,
        "readOnlyRootFilesystem": True,
        "capabilities": {"drop": ["ALL"]},
    }
    assert pod["terminationGracePeriodSeconds"] == 30
    # OpenShift assigns the user ID from the namespace's range.
    assert ("runAsUser" in pod["securityContext"]) == (not values.get("openshift"))


def test_by_default_the_managers_roles_and_watches_cover_only_its_own_namespace() -> None:
    objects = render({})
    assert of_kind(objects, "ClusterRole") == []
    assert {role["metadata"]["namespace"] for role in of_kind(objects, "Role")} == {"bao-backup"}
    assert "--namespace=bao-backup" in container_of(objects)["args"]


def test_all_namespaces_renders_one_cluster_role_and_one_role_for_the_lease() -> None:
    objects = render({"allNamespaces": True})
    assert rights_of(the_only(objects, "ClusterRole")["rules"]) == RIGHTS
    role = the_only(objects, "Role")
    assert rights_of(role["rules"]) == LEASE
    assert role["metadata"]["namespace"] == "bao-backup"
    assert not [word for word in container_of(objects)["args"] if word.startswith("--namespace")]


def test_listed_namespaces_each_get_a_role_and_no_cluster_role_is_rendered() -> None:
    objects = render({"namespaces": ["team-a", "team-b"]})
    assert of_kind(objects, "ClusterRole") + of_kind(objects, "ClusterRoleBinding") == []
    roles = {role["metadata"]["namespace"]: rights_of(role["rules"]) for role in of_kind(objects, "Role")}
    assert roles == {"team-a": RIGHTS, "team-b": RIGHTS, "bao-backup": LEASE}
    account = the_only(objects, "ServiceAccount")["metadata"]
    for binding in of_kind(objects, "RoleBinding"):
        assert binding["subjects"] == [
            {"kind": "ServiceAccount", "name": account["name"], "namespace": "bao-backup"}
        ]
    assert {"--namespace=team-a", "--namespace=team-b"} <= set(container_of(objects)["args"])


def test_the_leader_election_role_is_limited_to_the_managers_own_lease() -> None:
    """RBAC cannot limit `create` by resource name, so only reading and updating are limited."""
    (role,) = of_kind(render({"allNamespaces": True}), "Role")
    named = [rule for rule in role["rules"] if "create" not in rule["verbs"]]
    assert [rule["resourceNames"] for rule in named] == [["bao-backup"]]
    assert "--lease-name=bao-backup" in container_of(render({}))["args"]


def test_disabling_the_lease_drops_its_role_and_uses_the_recreate_strategy() -> None:
    """Without leader election, the old manager must stop before the new one starts."""
    objects = render(INSTALLS["no-lease"])
    assert [rights_of(role["rules"]) for role in of_kind(objects, "Role")] == [RIGHTS]
    assert "--no-lease" in container_of(objects)["args"]
    assert the_only(objects, "Deployment")["spec"]["strategy"] == {"type": "Recreate"}


def test_the_chart_enables_the_status_page_only_if_metrics_page_is_set() -> None:
    """It is off by default, since the page has no login and the manager listens on every address."""
    assert "--page" not in container_of(render({}))["args"]
    assert "--page" in container_of(render({"metrics": {"page": True}}))["args"]


def test_two_releases_in_one_namespace_share_no_object_name_lease_or_selector() -> None:
    """Both releases are rendered without the CRDs, whose names are fixed."""
    values = {"namespaces": ["team-a"], "crds": {"install": False}}
    first, second = render(values, release="one"), render(values, release="two")
    names = [{(each["kind"], each["metadata"]["name"]) for each in objects} for objects in (first, second)]
    assert names[0].isdisjoint(names[1])
    assert "--lease-name=one-bao-backup" in container_of(first)["args"]
    selectors = [the_only(objects, "Deployment")["spec"]["selector"] for objects in (first, second)]
    assert selectors[0] != selectors[1]


def test_custom_values_appear_in_the_managers_args_env_pod_and_related_objects() -> None:
    objects = render(INSTALLS["everything"])
    pod, container = pod_of(objects), container_of(objects)
    assert container["image"] == f"registry.example:5000/team/bao-backup@{DIGEST}"
    assert container["imagePullPolicy"] == "Always"
    assert container["args"] == [
        "operator",
        "--listen=0.0.0.0:9999",
        "--log-format=text",
        "--image=registry.example/runs:1",
        "--image-pull-policy=Never",
        "--image-pull-secret=run-pull",
        container["args"][6],  # --allowed is checked by the tests of the allowlist below.
        "--max-runs=20",
        "--lease-name=backups",
        "--no-network-policy",
        "--verbose",
    ]
    variables = {each["name"]: each.get("value") for each in container["env"]}
    assert variables == {
        "POD_NAME": None,
        "POD_NAMESPACE": None,
        "OPENBAO_JWT_AUDIENCE": "openbao",
        "HTTPS_PROXY": "http://proxy.example:3128",
    }
    assert container["resources"] == {
        "limits": {"memory": "1Gi"},
        "requests": {"cpu": "50m", "memory": "128Mi"},
    }
    assert pod["serviceAccountName"] == "keeper"
    assert pod["imagePullSecrets"] == [{"name": "pull"}]
    assert pod["topologySpreadConstraints"] == INSTALLS["everything"]["topologySpreadConstraints"]
    for name in ("nodeSelector", "tolerations", "affinity", "priorityClassName"):
        assert pod[name] == INSTALLS["everything"][name]
    template = the_only(objects, "Deployment")["spec"]["template"]["metadata"]
    assert template["annotations"] == {"example.com/why": "backup"}
    assert template["labels"]["team"] == "platform"
    assert the_only(objects, "PodDisruptionBudget")["spec"]["maxUnavailable"] == 2
    assert the_only(objects, "ServiceAccount")["metadata"]["annotations"] == {"example.com/owner": "platform"}
    assert the_only(objects, "ServiceMonitor")["metadata"]["labels"]["release"] == "prometheus"
    assert the_only(objects, "Service")["spec"]["ports"][0]["port"] == 9999


def test_the_charts_rules_equal_the_rules_file() -> None:
    """The tests of the alerts read the file. Helm must keep its empty labels and its templates."""
    rules = the_only(render({"metrics": {"alerts": True}}), "PrometheusRule")["spec"]
    assert rules == yaml.safe_load((CHART / "files" / "alerts.yaml").read_text())


@installs
def test_the_operator_command_parses_the_rendered_args_into_the_chosen_settings(
    values: dict[str, Any],
) -> None:
    first, *rest = container_of(render(values))["args"]
    context = operator_command.make_context(first, list(rest))
    assert first == operator_command.name
    everywhere = values.get("allNamespaces", False)
    assert context.params["namespaces"] == (
        () if everywhere else tuple(values.get("namespaces", ["bao-backup"]))
    )
    assert context.params["lease"] == values.get("lease", {}).get("enabled", True)
    assert context.params["network_policy"] == values.get("networkPolicy", {}).get("runs", True)
    assert context.params["openshift"] == values.get("openshift", False)
    assert context.params["image"]


def test_runs_default_to_the_managers_image_pull_policy_and_pull_secrets() -> None:
    container = container_of(render({"image": IMAGE["image"] | {"tag": "2"}, "imagePullSecrets": ["pull"]}))
    assert container["image"] == "registry.example/bao-backup:2"
    wanted = {
        "--image=registry.example/bao-backup:2",
        "--image-pull-policy=IfNotPresent",
        "--image-pull-secret=pull",
    }
    assert wanted <= set(container["args"])


@pytest.mark.parametrize(
    ("manager", "runs", "refused"),
    [
        ({}, "registry.example/bao-backup:0.9.5", True),
        ({"tag": "0.10.0"}, "registry.example:5000/bao-backup:0.9.5-slim", True),
        ({"tag": "v0.10.0"}, f"bao-backup:v0.9.5@{DIGEST}", True),
        ({"tag": "2027.01.05"}, f"registry.example/bao-backup:{__version__}", False),
        ({"tag": "0.10.0"}, "registry.example/bao-backup:0.10.0-slim", False),
        ({"tag": "0.10.0"}, "registry.example/bao-backup:0.11.0", False),
        ({"tag": "0.9.5"}, "registry.example/bao-backup:0.9.5-slim", False),
        ({"digest": DIGEST}, "registry.example/bao-backup:0.9.5-slim", False),
        ({"tag": "stable"}, "registry.example/bao-backup:0.9.5-slim", False),
        ({"tag": "2026.01.05"}, "registry.example/bao-backup:2026.01.05-slim", False),
        ({}, f"registry.example/bao-backup@{DIGEST}", False),
        ({}, "0.0.0.1:5000/bao-backup:slim", False),
    ],
)
def test_a_run_image_is_refused_if_its_tag_is_older_than_the_managers(manager, runs, refused):
    """An old safe pins both images, and must still install with a newer chart."""
    values = {"image": IMAGE["image"] | manager, "run": {"image": runs}}
    done = call_helm("template", CHART, "--values", "-", values=values)
    assert (done.returncode, "run.image" in done.stderr) == (refused, refused), done.stderr


def test_the_charts_default_allowlist_equals_the_programs_default() -> None:
    """A manager that is started by hand allows the same as one that the chart installs."""
    (option,) = [word for word in container_of(render({}))["args"] if word.startswith("--allowed=")]
    assert parse_allowlist(option.removeprefix("--allowed=")) == Allowlist()


def test_the_manager_and_the_admission_policies_get_the_same_allowlist() -> None:
    """The policies get the patterns as regular expressions, plus the install's own image and audience."""
    objects = render(INSTALLS["everything"])
    (option,) = [word for word in container_of(objects)["args"] if word.startswith("--allowed=")]
    allowlist = parse_allowlist(option.removeprefix("--allowed="))
    assert allowlist.images == ("registry.example/*",)
    assert allowlist.egress_rules
    for policy in of_kind(objects, "ValidatingAdmissionPolicy"):
        variables = {each["name"]: each["expression"] for each in policy["spec"]["variables"]}
        assert json.loads(variables["images"]) == ["^registry[.]example/.*$", "^registry[.]example/runs:1$"]
        assert json.loads(variables["tokenAudiences"]) == ["^openbao$"]
        assert json.loads(variables["endpoints"]) == ["^minio[.]storage[.]svc$"]
        refused = [f"^{pattern.replace('*', '.*')}$" for pattern in CLUSTER_KEY_SECRETS]
        assert json.loads(variables["refusedSecrets"]) == refused


def test_the_admission_policy_allows_exactly_the_job_commands_that_runs_use() -> None:
    backup = BackupSpec(schedule="@daily", target=Target(provider=Provider.FILE, path="/backups"))
    tasks = {build_task_command(task, backup).arguments[0] for task in Task}
    (policy,) = (p for p in of_kind(render({}), POLICY) if p["metadata"]["name"].startswith("manager."))
    expressions = " ".join(each["expression"] for each in policy["spec"]["validations"])
    (listed,) = re.findall(r"orValue\(\[''\]\)\[0\] in \[(.*?)\]", expressions)
    assert {each.strip(" '") for each in listed.split(",")} == tasks | {"backup", "restore"}


def test_the_document_policy_is_bound_only_to_the_managed_namespaces() -> None:
    """One admission policy validates the cluster documents.

    The other restricts the manager's service account, and is bound in all namespaces.
    """
    for values, namespaces in (({}, ["bao-backup"]), ({"namespaces": ["a", "b"]}, ["a", "b"])):
        documents, manager = of_kind(render(values), "ValidatingAdmissionPolicyBinding")
        (expression,) = documents["spec"]["matchResources"]["namespaceSelector"]["matchExpressions"]
        assert expression["values"] == namespaces
        assert "matchResources" not in manager["spec"]
    for binding in of_kind(render({"allNamespaces": True}), "ValidatingAdmissionPolicyBinding"):
        assert binding["spec"]["validationActions"] == ["Deny"]
        assert "matchResources" not in binding["spec"]


def test_the_default_network_policy_admits_only_pods_to_the_metrics_port() -> None:
    """The manager's egress is restricted only on request, and the policy can be switched off."""
    policy = the_only(render({}), "NetworkPolicy")["spec"]
    assert policy["policyTypes"] == ["Ingress"]
    assert policy["ingress"] == [
        {"ports": [{"protocol": "TCP", "port": "http"}], "from": [{"namespaceSelector": {}}]}
    ]
    assert the_only(render(INSTALLS["everything"]), "NetworkPolicy")["spec"]["policyTypes"] == [
        "Ingress",
        "Egress",
    ]
    assert of_kind(render({"networkPolicy": {"metrics": False}}), "NetworkPolicy") == []


@pytest.mark.parametrize(("openshift", "ports"), [(False, [53]), (True, [53, 5353])])
def test_the_managers_egress_policy_allows_dns_and_adds_port_5353_on_openshift(
    openshift: bool, ports: list[int]
) -> None:
    """OpenShift's DNS pods listen on port 5353."""
    policy = the_only(render({"openshift": openshift, "networkPolicy": {"manager": True}}), "NetworkPolicy")
    expected = [{"protocol": protocol, "port": port} for port in ports for protocol in ("UDP", "TCP")]
    assert policy["spec"]["egress"][0] == {"ports": expected}


def test_fullname_override_common_labels_and_scrape_interval_are_applied() -> None:
    objects = render({**INSTALLS["everything"], "crds": {"install": True}})
    definitions = of_kind(objects, "CustomResourceDefinition")
    assert len(definitions) == 2
    for each in objects:
        name = each["metadata"]["name"]
        assert "backups" in name or name == "keeper" or each in definitions
        assert each["metadata"]["labels"]["team"] == "storage"
        assert each["metadata"]["labels"]["app.kubernetes.io/name"] == "bao-backup"
    assert the_only(objects, "ServiceMonitor")["spec"]["endpoints"][0]["interval"] == "1m"


def test_helm_lint_prints_no_recommendation_or_warning() -> None:
    """Helm would recommend an icon, for example, if the chart had none."""
    done = call_helm("lint", CHART, "--values", "-", values=IMAGE)
    assert (done.returncode, "[INFO]" in done.stdout, "[WARNING]" in done.stdout) == (0, False, False), (
        done.stdout
    )


def test_custom_pod_labels_do_not_stop_the_selectors_from_matching_the_pods() -> None:
    """The selectors belong to the Deployment, the disruption budget, the network policy and the Service."""
    objects = render(INSTALLS["everything"])
    labels = the_only(objects, "Deployment")["spec"]["template"]["metadata"]["labels"]
    selectors = [
        the_only(objects, "Deployment")["spec"]["selector"]["matchLabels"],
        the_only(objects, "PodDisruptionBudget")["spec"]["selector"]["matchLabels"],
        the_only(objects, "NetworkPolicy")["spec"]["podSelector"]["matchLabels"],
        the_only(objects, "Service")["spec"]["selector"],
    ]
    for selector in selectors:
        assert selector.items() <= labels.items()


def test_a_disruption_budget_is_rendered_for_two_replicas_but_not_for_one() -> None:
    """With a single replica, a budget would protect nothing."""
    assert of_kind(render({"replicas": 1}), "PodDisruptionBudget") == []
    assert the_only(render({}), "PodDisruptionBudget")["spec"]["maxUnavailable"] == 1


def test_the_three_probes_use_the_named_http_port_and_the_health_paths() -> None:
    container = container_of(render({}))
    assert container["ports"] == [{"name": "http", "containerPort": 9180}]
    paths = {
        probe: container[probe]["httpGet"]["path"]
        for probe in ("startupProbe", "livenessProbe", "readinessProbe")
    }
    assert paths == {"startupProbe": "/healthz", "livenessProbe": "/healthz", "readinessProbe": "/readyz"}
    assert {container[probe]["httpGet"]["port"] for probe in paths} == {"http"}


def test_crds_are_installed_by_default_and_annotated_to_survive_an_uninstall() -> None:
    """`crds.install: false` omits them, for clusters where another operator has installed the CRDs."""
    kept = of_kind(render({}), "CustomResourceDefinition")
    assert {crd["metadata"]["name"] for crd in kept} == {
        "openbaoclusters.openbao.org",
        "openbaorestores.openbao.org",
    }
    assert {crd["metadata"]["annotations"]["helm.sh/resource-policy"] for crd in kept} == {"keep"}
    assert of_kind(render(INSTALLS["no-crds"]), "CustomResourceDefinition") == []


@pytest.mark.parametrize(("values", "field"), WRONG.values(), ids=WRONG)
def test_helm_template_fails_on_an_invalid_value_and_names_the_field(
    values: Mapping[str, Any], field: str
) -> None:
    """The mistake is caught before anything is sent to a Kubernetes cluster."""
    done = call_helm("template", "x", CHART, "--values", "-", values=IMAGE | dict(values))
    assert done.returncode != 0
    assert field in done.stderr
    assert done.stdout == ""


def test_rendering_without_an_image_fails_and_names_image_repository() -> None:
    """Only a released chart has a default repository."""
    done = call_helm("template", "x", CHART)
    assert done.returncode != 0
    assert "image.repository" in done.stderr


@installs
def test_install_notes_name_the_managed_namespaces_and_the_rollout_command(values: dict[str, Any]) -> None:
    done = call_helm(
        *("install", "bao-backup", CHART, "--namespace", "bao-backup", "--dry-run=client", "--values", "-"),
        values=IMAGE | values,
    )
    assert done.returncode == 0, done.stderr
    notes = done.stdout.partition("NOTES:")[2]
    name = values.get("fullnameOverride", "bao-backup")
    assert f"kubectl -n bao-backup rollout status deployment/{name}" in notes
    listed = ", ".join(values.get("namespaces", ["bao-backup"]))
    assert ("all namespaces." if values.get("allNamespaces") else f"the namespaces {listed}.") in notes
