"""Finds the fields that a document may have, but that have no effect here. They are reported by name.

Most are the OpenBao operator's. Its CRD also keeps fields of its later releases, which nobody here knows.

Finds where a valid document asks for encryption without effect. It goes on backing up, with a warning.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from difflib import get_close_matches
from functools import lru_cache
from itertools import islice

from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.encryption import EncryptionSpec, keys_of_line
from bao_backup.core.documents.schema.parsing import below, items_of, parts_of
from bao_backup.core.documents.schema.part import DocumentPart
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.base import printable
from bao_backup.core.errors.configuration import Problem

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

_IGNORED = 'this field is ignored, so it encrypts nothing. Did you mean "spec.backup.target.encryption"?'
_EMPTY = "this field is empty and is ignored; list public keys under recipients, or remove it"
_AGE_KEY = re.compile(r"age1[a-z0-9]{58}")
#: Others write these. They repeat our fields, or have recipients of their own.
_NOT_THE_AUTHORS = frozenset({"status", "managedFields", "sops"})
#: Our variable, as the name of a variable in `jobTemplate.env` or of an annotation.
_OUR_NAME = re.compile(r"(?:bao|backup).*(?:encrypt|recipient)", re.IGNORECASE)
_MAX_NAME = 100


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


def find_ignored_encryption(
    kind: type[DocumentPart], content: Mapping[str, object], path: str = ""
) -> Iterator[Problem]:
    """Encryption settings that are misplaced, misspelt or empty, and keys in a comment that are not used."""
    parts, items = parts_of(kind), items_of(kind)
    for name, value in content.items():
        field = below(path, printable(str(name)[:_MAX_NAME]))
        if name in _NOT_THE_AUTHORS:
            continue
        if name not in parts:
            if _is_about_encryption(str(name)[:_MAX_NAME]) or _has_recipients(value):
                yield Problem(field, _IGNORED)
        elif kind is Target and name == "encryption" and value is None:
            yield Problem(field, _EMPTY)
        elif (inner := parts[name]) and isinstance(value, Mapping):
            yield from find_ignored_encryption(inner, value, field)
        elif name == "annotations" and isinstance(value, Mapping):
            if any(_OUR_NAME.search(str(key)) and _has_recipients(text) for key, text in value.items()):
                yield Problem(field, _IGNORED.replace("this field", "a recipient here"))
        elif isinstance(value, list | tuple):
            for number, item in enumerate(value):
                yield from _in_item(kind, items.get(name), item, f"{field}[{number}]")


def _in_item(
    owner: type[DocumentPart], kind: type[DocumentPart] | None, item: object, path: str
) -> Iterator[Problem]:
    if owner is EncryptionSpec and isinstance(item, str):
        if " " in item and (problem := keys_of_line(item).problem):
            yield Problem(path, f"a key in the comment of this SSH key is ignored: {problem}")
    elif kind and isinstance(item, Mapping):
        yield from find_ignored_encryption(kind, item, path)
    elif isinstance(item, Mapping) and ".env[" in path and _OUR_NAME.search(str(item.get("name"))):
        yield Problem(path, _IGNORED.replace("this field", "this variable"))


@lru_cache(maxsize=1024)
def _is_about_encryption(name: str) -> bool:
    letters = re.sub("[^a-z]", "", name.lower())
    if letters == "age" or re.search("encrypt|recipient", letters):
        return True
    return bool(get_close_matches(letters, ("encryption", "encryptto", "recipients"), n=1, cutoff=0.8))


def _has_recipients(value: object) -> bool:
    """Whether an unknown field holds recipients at any depth. Others' fields may speak of encryption, too."""
    if isinstance(value, str):
        return _AGE_KEY.search(value) is not None
    if isinstance(value, Mapping):
        inner = value.get("encryption")
        named = isinstance(inner, Mapping) and "recipients" in inner
        return named or any(map(_has_recipients, value.values()))
    return isinstance(value, list | tuple) and any(map(_has_recipients, value))
