"""Finds the fields that a document may have, but that have no effect here. They are reported by name.

Most are the OpenBao operator's. Its CRD also keeps fields of its later releases, which nobody here knows.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from itertools import islice

from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.schema.parsing import below, parts_of
from bao_backup.core.documents.schema.part import DocumentPart
from bao_backup.core.errors.base import printable

#: The most names, and the longest: they go into a condition's message.
_MOST, _LONGEST = 20, 100
#: Switches outside `spec.backup` that change that operator's backups.
_SWITCHES = (
    "spec.upgrade.preUpgradeSnapshot",
    "spec.upgrade.blueGreen.preUpgradeSnapshot",
    "spec.workloadHardening.appArmorEnabled",
)
_OF_RESTORES = (
    "spec.targetLifecycle",
    "spec.cleanupAfterSeconds",
    "spec.serviceAccountName",
    "spec.source.maxSnapshotSizeBytes",
)


def ignored_in_cluster(content: Mapping[str, object], backup: BackupSpec | None) -> tuple[str, ...]:
    """The paths of the fields without effect. `backup` is what was read of the content."""
    if backup is None:
        return ()
    found = [*_unknown(BackupSpec, _at(content, "spec.backup"), "spec.backup")]
    if backup.restore_test and not backup.drills:
        part = "spec.backup.restoreTest"
        found = [part, *(path for path in found if not path.startswith(f"{part}."))]
    found += _second_login(content, "spec.backup")
    found += (path for path in _SWITCHES if _at(content, path))
    verification = "spec.operatorImageVerification"
    if _at(content, verification) and _at(content, f"{verification}.enabled") is not False:
        found.append(verification)
    if _at(content, "spec.tls.mode") == "ACME" and not _at(content, "spec.connection"):
        found.append("spec.tls.acme")  # runs look for the CA in a Secret that such a cluster lacks
    return _bounded(found)


def ignored_in_restore(content: Mapping[str, object], spec: type[DocumentPart]) -> tuple[str, ...]:
    """The paths of the fields without effect. `spec` is the type of the restore's `spec`."""
    known = [path for path in _OF_RESTORES if _at(content, path) is not None]
    if _at(content, "spec.initialize") and _at(content, "spec.acceptOtherKeys"):
        known.append("spec.acceptOtherKeys")  # an empty server has no keys to replace
    return _bounded((*known, *_second_login(content, "spec"), *_unknown(spec, _at(content, "spec"), "spec")))


def _second_login(content: Mapping[str, object], path: str) -> Iterator[str]:
    if _at(content, f"{path}.jwtAuthRole") and _at(content, f"{path}.tokenSecretRef.name"):
        yield f"{path}.tokenSecretRef"


def _unknown(kind: type[DocumentPart], content: object, path: str) -> Iterator[str]:
    parts = parts_of(kind)
    for name, value in content.items() if isinstance(content, Mapping) else ():
        if name not in parts:
            if value is not None and not (kind.is_local and name == "namespace"):
                yield below(path, printable(str(name)[:_LONGEST]) or '""')
        elif inner := parts[name]:
            yield from _unknown(inner, value, below(path, name))


def _at(content: object, path: str) -> object:
    for name in path.split("."):
        content = content.get(name) if isinstance(content, Mapping) else None
    return content


def _bounded(paths: Iterable[str]) -> tuple[str, ...]:
    first = tuple(islice(paths, _MOST + 1))
    return first if len(first) <= _MOST else (*first[:_MOST], "and more")
