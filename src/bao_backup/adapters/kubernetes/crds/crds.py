"""The CRDs `OpenBaoCluster` and `OpenBaoRestore`, generated from the structs that parse the documents.

Names, group and version match the OpenBao operator's: if its CRDs are installed, these are not needed.
"""

from typing import Any

import yaml

from bao_backup.adapters.kubernetes.crds.misplaced_encryption import refuse_misplaced_encryption
from bao_backup.adapters.kubernetes.crds.schema import Schema, build_schema, docstring_summary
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
_YAML_HEADER = "# Generated from the structs that parse the document, by `make manifests`: do not edit.\n"


def build_crds() -> dict[str, dict[str, Any]]:
    """Build both CRDs, keyed by their plural name."""
    return {"openbaoclusters": cluster_crd(), "openbaorestores": restore_crd()}


def cluster_crd() -> dict[str, Any]:
    """Build the CRD `OpenBaoCluster`."""
    status = build_schema(ClusterStatus, is_status=True)
    status["properties"]["backup"] = build_schema(BackupStatus, is_status=True)
    status["properties"]["conditions"] = status["properties"]["backup"]["properties"]["conditions"]
    columns = [
        _printer_column("Phase", "string", ".status.phase"),
        _printer_column("Schedule", "string", ".spec.backup.schedule"),
        _printer_column("Last Backup", "date", ".status.backup.lastBackupTime"),
        _printer_column("Failures", "integer", ".status.backup.consecutiveFailures"),
        # Not of type "date": kubectl cannot show a date in the future.
        _printer_column("Next", "string", ".status.backup.nextScheduledBackup"),
        _printer_column("Ready", "string", f"{_READY_PATH}.status"),
        _printer_column("Reason", "string", f"{_READY_PATH}.reason"),
        _printer_column("Backup Ready", "string", _BACKUP_READY_REASON_PATH, wide=True),
        _printer_column("Last Key", "string", ".status.backup.lastBackupName", wide=True),
        _printer_column("Age", "date", ".metadata.creationTimestamp"),
    ]
    spec = build_schema(ClusterSpec)
    refuse_misplaced_encryption(spec["properties"]["backup"])
    return _build_crd(CLUSTER_KIND, ["bao", "baoc"], _root_schema(OpenBaoCluster, spec, status), columns)


def restore_crd() -> dict[str, Any]:
    """Build the CRD `OpenBaoRestore`."""
    columns = [
        _printer_column("Cluster", "string", ".spec.cluster"),
        _printer_column("Phase", "string", ".status.phase"),
        _printer_column("Message", "string", ".status.message", wide=True),
        _printer_column("Age", "date", ".metadata.creationTimestamp"),
    ]
    schema = _root_schema(
        OpenBaoRestore, build_schema(RestoreSpec), build_schema(RestoreStatus, is_status=True)
    )
    schema["required"] = ["spec"]
    return _build_crd(RESTORE_KIND, ["obrestore"], schema, columns)


def to_yaml(crd: dict[str, Any]) -> str:
    """Render the CRD as YAML, deterministically."""
    return _YAML_HEADER + yaml.dump(
        crd, Dumper=_IndentingDumper, sort_keys=False, allow_unicode=True, width=100, default_flow_style=False
    )


_READY_PATH = '.status.conditions[?(@.type=="Ready")]'
_BACKUP_READY_REASON_PATH = '.status.backup.conditions[?(@.type=="BackupReady")].reason'


def _build_crd(
    kind: str, short_names: list[str], schema: Schema, columns: list[dict[str, Any]]
) -> dict[str, Any]:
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


def _root_schema(struct: type[Value], spec: Schema, status: Schema) -> Schema:
    return {
        "description": docstring_summary(struct),
        "type": "object",
        "properties": {
            "apiVersion": {"type": "string"},
            "kind": {"type": "string"},
            "metadata": {"type": "object"},
            "spec": spec,
            "status": status,
        },
    }


def _printer_column(name: str, kind: str, path: str, *, wide: bool = False) -> dict[str, Any]:
    return {"name": name, "type": kind, "jsonPath": path} | ({"priority": 1} if wide else {})


class _IndentingDumper(yaml.SafeDumper):
    """Indents the items of lists, and writes no aliases."""

    def increase_indent(self, flow: bool = False, indentless: bool = False) -> None:  # noqa: ARG002 - pyyaml's signature
        super().increase_indent(flow, indentless=False)

    def ignore_aliases(self, data: object) -> bool:  # noqa: ARG002 - pyyaml's signature
        return True
