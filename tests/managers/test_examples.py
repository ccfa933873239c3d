"""The examples in docs/examples are valid and complete."""

import re
import subprocess
from collections.abc import Iterator, Mapping
from enum import Enum
from pathlib import Path
from typing import Any

import pytest
from msgspec import NODEFAULT, inspect
from tests.harness import debian

from bao_backup.adapters.documents import read_documents
from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.documents.restore import RestoreSpec, parse_restore
from bao_backup.core.documents.schema.part import DocumentPart
from bao_backup.core.resolve.local import settings_from_document

EXAMPLES = Path(__file__).parents[2] / "docs" / "examples"
CLUSTERS = EXAMPLES / "clusters.yaml"
RESTORES = EXAMPLES / "restores.yaml"
UNIT = EXAMPLES / "bao-backup.service"
#: Fields that the examples omit because nobody should use them. Those of a later version are either accepted
#: and ignored, or refused with an alternative.
LEFT_OUT = {
    "spec.backup.restoreTest.everySuccessfulBackups",
    "spec.backup.target.azure.encryptionScope",
    # Aliases of the target's own fields.
    "spec.backup.target.s3.region",
    "spec.backup.target.s3.usePathStyle",
    "spec.backup.target.s3.roleArn",
}
#: These repeat other fields: `preUpgrade` those of retention, and a copy's target those of a target.
SAME_AGAIN = ("spec.backup.retention.preUpgrade.", "spec.backup.copy.target.")


def fields(kind: type[DocumentPart], path: str) -> Iterator[tuple[str, inspect.Field]]:
    """Yield the path and description of each field of a document part, recursively."""
    described = inspect.type_info(kind)
    assert isinstance(described, inspect.StructType)
    for field in described.fields:
        place = f"{path}.{field.encode_name}"
        yield place, field
        for part in parts_in(field.type):
            yield from fields(part, place)


def parts_in(kind: inspect.Type) -> Iterator[type[DocumentPart]]:
    """The structs that a field may contain."""
    match kind:
        case inspect.Metadata(type=inner):
            yield from parts_in(inner)
        case inspect.UnionType(types=types):
            for each in types:
                yield from parts_in(each)
        case inspect.StructType(cls=cls) if issubclass(cls, DocumentPart):
            yield cls


def paths(content: Mapping[str, Any], path: str) -> Iterator[str]:
    """Every path in a document."""
    for name, value in content.items():
        place = f"{path}.{name}" if path else name
        yield place
        if isinstance(value, Mapping):
            yield from paths(value, place)


#: A restore's target has the same fields as a cluster's.
SAME_TARGET = "spec.source.target."
OF_RESTORES = {path: field for path, field in fields(RestoreSpec, "spec") if not path.startswith(SAME_TARGET)}
#: Fields of a later version, which are accepted and ignored, or refused. `file` is for use outside
#: Kubernetes.
NOT_IN_RESTORES = {
    "spec.clusterTemplate",
    "spec.targetLifecycle",
    "spec.cleanupAfterSeconds",
    "spec.serviceAccountName",
    "spec.source.maxSnapshotSizeBytes",
    "spec.auth.file",
    "spec.auth.region",
}
ALL_FIELDS = {**dict(fields(BackupSpec, "spec.backup")), **dict(fields(ConnectionSpec, "spec.connection"))}


def test_example_clusters_are_valid_uniquely_named_and_usable_without_kubernetes() -> None:
    documents = read_documents(CLUSTERS)
    assert len(documents) >= 3
    for document in documents:
        cluster = parse_cluster(document.content, strict=True)
        settings_from_document(cluster, "/etc/bao-backup/secrets")
    names = {
        (each.content["metadata"]["name"], each.content["metadata"].get("namespace")) for each in documents
    }
    assert len(names) == len(documents)


def test_example_clusters_show_every_supported_backup_and_connection_field() -> None:
    """Aliases are exempt, and so are the fields that repeat those of the retention or of a target."""
    shown = {path for document in read_documents(CLUSTERS) for path in paths(document.content, "")}
    shown |= {path.replace("retentionPolicy", "retention") for path in shown}
    missing = {
        path
        for path in ALL_FIELDS.keys() - shown - LEFT_OUT
        if not path.startswith(SAME_AGAIN) and not path.startswith("spec.backup.retentionPolicy.")
    }
    assert missing == set()


def test_example_restores_are_valid_and_show_every_supported_field_and_default() -> None:
    """They also use no field that would be ignored.

    The fields of the source's target and those in `NOT_IN_RESTORES`, such as `spec.auth.file`, are exempt.
    """
    documents = [each.content for each in read_documents(RESTORES)]
    assert all(parse_restore(document, strict=True).ignored == () for document in documents)
    assert len({document["metadata"]["name"] for document in documents}) == len(documents)
    shown = {path for document in documents for path in paths(document, "")}
    assert OF_RESTORES.keys() - shown == NOT_IN_RESTORES
    for path in shown & OF_RESTORES.keys():
        says_its_default(RESTORES, path, OF_RESTORES[path])


def says_its_default(file: Path, path: str, field: inspect.Field) -> None:
    """Assert that the comment beside a field states its default, if it has one."""
    if field.default is NODEFAULT or field.default is None or field.default in ("", ()):
        return
    default = str(field.default.value if isinstance(field.default, Enum) else field.default)
    default = default.lower() if isinstance(field.default, bool) else default
    name = path.rpartition(".")[2]
    assert re.search(rf"^.*\b{name}: .*# default {re.escape(default)}\b", file.read_text(), re.MULTILINE), (
        path
    )


@pytest.mark.parametrize("path", [path for path in ALL_FIELDS if path not in LEFT_OUT])
def test_example_clusters_state_each_fields_default_in_a_comment(path: str) -> None:
    """Aliases, unsupported fields, and fields whose default is absent or empty need no such comment."""
    says_its_default(CLUSTERS, path, ALL_FIELDS[path])


def test_the_example_units_stop_timeout_exceeds_the_managers_grace_period() -> None:
    """Systemd must wait for the grace period plus the time that runs have to abort."""
    text = UNIT.read_text()
    grace, stop = re.search(r"--grace (\d+)", text), re.search(r"^TimeoutStopSec=(\d+)$", text, re.MULTILINE)
    assert grace is not None
    assert stop is not None
    assert int(stop[1]) > int(grace[1]) + 20
    assert "\nKillMode=process\n" in text


@pytest.mark.system
def test_systemd_analyze_accepts_the_example_unit_and_rates_its_exposure_low(tmp_path: Path) -> None:
    debian.require_packages(["systemd"])
    program = tmp_path / "bao-backup"
    program.write_text("#!/bin/sh\n")
    program.chmod(0o755)
    unit = tmp_path / UNIT.name
    unit.write_text(UNIT.read_text().replace("/opt/bao-backup/bin/bao-backup", str(program)))
    verified = subprocess.run(
        ["systemd-analyze", "verify", "--man=no", str(unit)], check=False, capture_output=True, text=True
    )
    assert (verified.returncode, verified.stdout + verified.stderr) == (0, "")
    judged = subprocess.run(
        ["systemd-analyze", "security", "--offline=true", "--threshold=25", str(unit)],
        check=False,
        capture_output=True,
        text=True,
    )
    assert judged.returncode == 0, judged.stdout[-300:] + judged.stderr
