"""The pages about Kubernetes describe the installation correctly."""

import re

import yaml
from tests.deploy.installs import LEASE, RIGHTS
from tests.deploy.rendering import CHART, ROOT

NAMES = ("start/kubernetes", "how-to/kubernetes-operate", "reference/kubernetes-reference", "how-to/moving")
PAGE = "\n".join((ROOT / "docs" / f"{name}.md").read_text(encoding="utf-8") for name in NAMES)
GROUPS = {(group, resource) for group, resource, _ in RIGHTS | LEASE}


def rights_on_the_page() -> set[tuple[str, str, str]]:
    """Return the (group, resource, verb) triples in the manual's table of permissions."""
    table = PAGE.partition("| what | verbs | why |\n")[2].partition("\n\n")[0]
    rows = [line.strip("|").split("|") for line in table.splitlines()[1:]]
    return {
        (group, resource, verb)
        for what, verbs, _ in rows
        for resource in re.findall(r"`([a-z/]+)`", what)
        for group in [group for group, known in GROUPS if known == resource] or ["unknown"]
        for verb in re.findall(r"\b(get|list|watch|create|update|patch|delete)\b", verbs)
    }


def test_the_manuals_rbac_table_lists_exactly_the_managers_permissions() -> None:
    assert rights_on_the_page() == RIGHTS | LEASE


def test_chart_values_named_in_the_kubernetes_pages_exist_in_values_yaml() -> None:
    """This covers the arguments of `--set`, and dotted names in backticks."""
    values = yaml.safe_load((CHART / "values.yaml").read_text(encoding="utf-8"))
    parts = "|".join(name for name, value in values.items() if isinstance(value, dict) and value)
    named = set(re.findall(rf"`((?:{parts})\.[a-zA-Z]+)(?:=\w+)?`", PAGE))
    named |= set(re.findall(r"--set '?([a-zA-Z.]+)=", PAGE))
    assert {"image.repository", "namespaces", "crds.install", "networkPolicy.runs"} <= named
    for name in named:
        first, _, second = name.partition(".")
        assert first in values, name
        assert not second or second in values[first], name


def test_deploy_paths_named_in_the_kubernetes_pages_exist() -> None:
    named = set(re.findall(r"\bdeploy/[\w./-]+", PAGE))
    assert "deploy/Containerfile" in named
    assert [name for name in named if not (ROOT / name).exists()] == []
