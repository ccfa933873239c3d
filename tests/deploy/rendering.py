"""Helpers that render the chart with Helm and pick objects out of the result."""

import functools
import json
import os
import subprocess
import tempfile
from collections.abc import Mapping, Sequence
from copy import deepcopy
from pathlib import Path
from typing import Any

import yaml
from tests.harness import build
from tests.harness.errors import HarnessError

ROOT = Path(__file__).parents[2]
CHART = ROOT / "deploy" / "chart"
#: Every rendering needs an image repository. This registry does not exist.
IMAGE = {"image": {"repository": "registry.example/bao-backup"}}

Object = dict[str, Any]
Values = Mapping[str, Any]


def call_helm(
    *arguments: str | Path, values: Values | None = None, binary: Path | None = None
) -> subprocess.CompletedProcess[str]:
    """Run Helm in an empty home folder, without the user's settings. `--values -` reads `values`."""
    with tempfile.TemporaryDirectory() as home:
        folders = {f"HELM_{kind}_HOME": f"{home}/{kind.lower()}" for kind in ("CACHE", "CONFIG", "DATA")}
        return subprocess.run(
            [str(each) for each in (binary or build.binary("helm"), *arguments)],
            env={"PATH": os.environ["PATH"], "HOME": home, **folders},
            input=yaml.safe_dump(dict(values or {})),
            capture_output=True,
            text=True,
            check=False,
        )


def render_text(
    values: Values, *, release: str = "bao-backup", namespace: str = "bao-backup", helm: Path | None = None
) -> str:
    """The output of `helm template`; raises HarnessError with Helm's error if it refuses."""
    arguments = ("template", release, CHART, "--namespace", namespace, "--values", "-")
    done = call_helm(*arguments, values=values, binary=helm)
    if done.returncode != 0:
        raise HarnessError(f"helm template: {done.stderr.strip()}")
    return done.stdout


def render(values: Values, *, release: str = "bao-backup", namespace: str = "bao-backup") -> list[Object]:
    """The objects that the chart produces for these values and an image."""
    return deepcopy(_rendered(json.dumps(IMAGE | dict(values)), release, namespace))


@functools.cache
def _rendered(values: str, release: str, namespace: str) -> list[Object]:
    text = render_text(json.loads(values), release=release, namespace=namespace)
    return [each for each in yaml.load_all(text, Loader=yaml.CSafeLoader) if each]


def of_kind(objects: Sequence[Object], kind: str) -> list[Object]:
    """Return the objects of the given kind."""
    return [each for each in objects if each["kind"] == kind]


def the_only(objects: Sequence[Object], kind: str) -> Object:
    """The only object of a kind; raises ValueError if there is none or more than one."""
    (found,) = of_kind(objects, kind)
    return found


def pod_of(objects: Sequence[Object]) -> Object:
    """Return the pod spec of the manager's Deployment."""
    spec: Object = the_only(objects, "Deployment")["spec"]["template"]["spec"]
    return spec


def container_of(objects: Sequence[Object]) -> Object:
    """The managers' container."""
    (container,) = pod_of(objects)["containers"]
    found: Object = container
    return found


def rights_of(rules: Sequence[Object]) -> set[tuple[str, str, str]]:
    """Return the (group, resource, verb) triples that RBAC rules grant, ignoring `resourceNames`."""
    return {
        (group, resource, verb)
        for rule in rules
        for group in rule["apiGroups"]
        for resource in rule["resources"]
        for verb in rule["verbs"]
    }
