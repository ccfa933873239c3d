"""Writes the generated files below `deploy`: the chart's copies of the CRDs, and the plain manifests.

    python -m tools.manifests [--helm PROGRAM]      (make manifests)

The CRDs in `deploy/crds` must be generated first. Helm renders the plain manifests from the chart.
"""

import argparse
import shutil
from pathlib import Path
from typing import Any

import yaml
from tests.deploy.rendering import CHART, IMAGE, ROOT, Object, render_text

CRDS = ROOT / "deploy" / "crds"
CHART_CRDS = CHART / "files" / "crds"
MANIFESTS = ROOT / "deploy" / "manifests"
#: The namespace of the all-namespaces install, and the placeholder in the one-namespace install.
OWN_NAMESPACE = "bao-backup"
SAMPLE_NAMESPACE = "my-namespace"

_COPY = "# Made by `make manifests` from deploy/crds: change nothing here.\n"
_HEAD = """\
# Made by `make manifests` from deploy/chart: change nothing here.
#
# The manager, for {what}. It needs the CRDs: those in deploy/crds,
# or the OpenBao operator's where they are installed already. Put your image in its place, and
# apply it:
#
#     sed {replacements} \\
#       deploy/manifests/{name} | kubectl apply -f -
#
"""
#: Labels that say that Helm manages an object, which is not true of the plain manifests.
_OF_HELM = ("app.kubernetes.io/managed-by", "helm.sh/chart")
_IMAGE = "-e 's#registry.example/bao-backup:[^ ]*#YOUR_IMAGE#'"


def chart_crds() -> dict[Path, str]:
    """Return the chart's copy of each CRD by path, with the annotation that keeps it on uninstall."""
    copies = {}
    for source in sorted(CRDS.glob("*.yaml")):
        crd = yaml.safe_load(source.read_text(encoding="utf-8"))
        crd["metadata"].setdefault("annotations", {})["helm.sh/resource-policy"] = "keep"
        copies[CHART_CRDS / source.name] = _COPY + _dump(crd)
    return copies


def plain_manifests(helm: Path | None = None) -> dict[Path, str]:
    """Return the plain manifests by path. The pinned Helm renders them, unless `helm` names another."""
    values: dict[str, Any] = IMAGE | {"crds": {"install": False}}
    everywhere = render_text(values | {"allNamespaces": True}, namespace=OWN_NAMESPACE, helm=helm)
    # The user who applies this manifest may have no permission for cluster-scoped objects.
    one = render_text(values | {"admission": {"enabled": False}}, namespace=SAMPLE_NAMESPACE, helm=helm)
    return {
        MANIFESTS / "all-namespaces.yaml": _HEAD.format(
            what="all namespaces", replacements=_IMAGE, name="all-namespaces.yaml"
        )
        + _joined([_namespace(OWN_NAMESPACE), *_plain(everywhere)]),
        MANIFESTS / "one-namespace.yaml": _HEAD.format(
            what="one namespace, in which it lives, too",
            replacements=f"{_IMAGE} -e 's#{SAMPLE_NAMESPACE}#YOUR_NAMESPACE#'",
            name="one-namespace.yaml",
        )
        + _joined(_plain(one)),
    }


def _namespace(name: str) -> Object:
    labels = {"pod-security.kubernetes.io/enforce": "restricted"}
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": labels}}


def _plain(text: str) -> list[Object]:
    objects = [each for each in yaml.safe_load_all(text) if each]
    for each in objects:
        for label in _OF_HELM:
            each["metadata"]["labels"].pop(label, None)
    return objects


def _joined(objects: list[Object]) -> str:
    return "".join(f"---\n{_dump(each)}" for each in objects)


def _dump(what: Object) -> str:
    return yaml.dump(what, Dumper=_Plain, sort_keys=False, width=110, allow_unicode=True)


class _Plain(yaml.SafeDumper):
    """Repeats equal values instead of writing YAML aliases, which a text search cannot follow."""

    def ignore_aliases(self, data: object) -> bool:  # noqa: ARG002 - the base class's signature
        return True


def generated() -> dict[Path, str]:
    """Return the text of all generated files, by path."""
    return chart_crds() | plain_manifests()


def present() -> set[Path]:
    """Return the files that exist in the folders for generated files."""
    return {*CHART_CRDS.glob("*.yaml"), *MANIFESTS.glob("*.yaml")}


def _program(name: str) -> Path:
    found = shutil.which(name)
    if found is None:
        raise argparse.ArgumentTypeError(f"no such program: {name}")
    return Path(found).absolute()


def main() -> None:
    """Write the files, and remove those that are no longer generated."""
    parser = argparse.ArgumentParser(prog="python -m tools.manifests")
    parser.add_argument("--helm", type=_program, help="your own Helm, in place of the pinned one")
    files = chart_crds() | plain_manifests(parser.parse_args().helm)
    for path, text in files.items():
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text, encoding="utf-8")
    for path in present() - files.keys():
        path.unlink()


if __name__ == "__main__":
    main()
