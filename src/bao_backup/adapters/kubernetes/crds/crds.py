"""The CRDs `OpenBaoCluster` and `OpenBaoRestore`, generated from the structs that parse the documents.

Names, group and version match the OpenBao operator's: if its CRDs are installed, these are not needed.
"""

from __future__ import annotations

from typing import Any

import yaml

from bao_backup.adapters.kubernetes.crds.schema import Schema, first_words, schema_of
from bao_backup.core.documents.cluster import (
    API_VERSION,
    CLUSTER_KIND,
    ClusterSpec,
    ClusterStatus,
    OpenBaoCluster,
)
from bao_backup.core.documents.restore import RESTORE_KIND, OpenBaoRestore, RestoreSpec, RestoreStatus
from bao_backup.core.documents.status import BackupStatus
from bao_backup.core.values import Value

GROUP, VERSION = API_VERSION.split("/")
_HEAD = "# Generated from the structs that parse the document, by `make manifests`: do not edit.\n"


def crds() -> dict[str, dict[str, Any]]:
    """Build both CRDs, keyed by their plural name."""
    return {"openbaoclusters": cluster_crd(), "openbaorestores": restore_crd()}


def cluster_crd() -> dict[str, Any]:
    """Build the CRD `OpenBaoCluster`."""
    status = schema_of(ClusterStatus, of_status=True)
    status["properties"]["backup"] = schema_of(BackupStatus, of_status=True)
    status["properties"]["conditions"] = status["properties"]["backup"]["properties"]["conditions"]
    columns = [
        _column("Phase", "string", ".status.phase"),
        _column("Schedule", "string", ".spec.backup.schedule"),
        _column("Last Backup", "date", ".status.backup.lastBackupTime"),
        _column("Failures", "integer", ".status.backup.consecutiveFailures"),
        # Not of type "date": kubectl cannot show a date in the future.
        _column("Next", "string", ".status.backup.nextScheduledBackup"),
        _column("Age", "date", ".metadata.creationTimestamp"),
        # These follow Age, because scripts may read the columns above by position.
        _column("Ready", "string", f"{_READY}.status"),
        _column("Reason", "string", f"{_READY}.reason"),
        _column("Backup Ready", "string", _REASON, wide=True),
        _column("Last Key", "string", ".status.backup.lastBackupName", wide=True),
    ]
    spec = schema_of(ClusterSpec)
    return _crd(CLUSTER_KIND, ["bao", "baoc"], _document(OpenBaoCluster, spec, status), columns)


def restore_crd() -> dict[str, Any]:
    """Build the CRD `OpenBaoRestore`."""
    columns = [
        _column("Cluster", "string", ".spec.cluster"),
        _column("Phase", "string", ".status.phase"),
        _column("Age", "date", ".metadata.creationTimestamp"),
        _column("Message", "string", ".status.message", wide=True),
    ]
    schema = _document(OpenBaoRestore, schema_of(RestoreSpec), schema_of(RestoreStatus, of_status=True))
    schema["required"] = ["spec"]
    return _crd(RESTORE_KIND, ["obrestore"], schema, columns)


def to_yaml(crd: dict[str, Any]) -> str:
    """Render the CRD as YAML, deterministically."""
    return _HEAD + yaml.dump(
        crd, Dumper=_Indented, sort_keys=False, allow_unicode=True, width=100, default_flow_style=False
    )


_READY = '.status.conditions[?(@.type=="Ready")]'
_REASON = '.status.backup.conditions[?(@.type=="BackupReady")].reason'


def _crd(kind: str, short_names: list[str], schema: Schema, columns: list[dict[str, Any]]) -> dict[str, Any]:
    singular = kind.lower()
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{singular}s.{GROUP}"},
        "spec": {
            "group": GROUP,
            "scope": "Namespaced",
            "names": {
                "kind": kind,
                "listKind": f"{kind}List",
                "plural": f"{singular}s",
                "singular": singular,
                "shortNames": short_names,
            },
            "versions": [
                {
                    "name": VERSION,
                    "served": True,
                    "storage": True,
                    "subresources": {"status": {}},
                    "additionalPrinterColumns": columns,
                    "schema": {"openAPIV3Schema": schema},
                }
            ],
        },
    }


def _document(struct: type[Value], spec: Schema, status: Schema) -> Schema:
    return {
        "description": first_words(struct),
        "type": "object",
        "properties": {
            "apiVersion": {"type": "string"},
            "kind": {"type": "string"},
            "metadata": {"type": "object"},
            "spec": spec,
            "status": status,
        },
    }


def _column(name: str, kind: str, path: str, *, wide: bool = False) -> dict[str, Any]:
    return {"name": name, "type": kind, "jsonPath": path} | ({"priority": 1} if wide else {})


class _Indented(yaml.SafeDumper):
    """Indents the items of lists, and writes no aliases."""

    def increase_indent(self, flow: bool = False, indentless: bool = False) -> None:  # noqa: ARG002 - pyyaml's signature
        super().increase_indent(flow, indentless=False)

    def ignore_aliases(self, data: object) -> bool:  # noqa: ARG002 - pyyaml's signature
        return True
