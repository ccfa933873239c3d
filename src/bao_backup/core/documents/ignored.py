"""Finds the fields of a valid document that have no effect, so that they can be reported by name.

Most belong to the OpenBao operator, whose CRD also preserves unknown fields of its later releases. Encryption
settings without effect get a warning of their own, and backups continue.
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

#: Limits for the reported paths, which go into a condition's message.
_MOST = 20
_LONGEST = 100
#: Flags outside `spec.backup` that affect the OpenBao operator's backups.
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
#: Fields that tools write. They repeat our fields, or have unrelated recipients.
_NOT_THE_AUTHORS = frozenset({"status", "managedFields", "sops"})
#: Matches names like that of our encryption variable, in `jobTemplate.env` or in annotations.
_OUR_NAME = re.compile(r"(?:bao|backup).*(?:encrypt|recipient)", re.IGNORECASE)
_MAX_NAME = 100


def ignored_in_cluster(content: Mapping[str, object], backup: BackupSpec | None) -> tuple[str, ...]:
    """Return the paths of a cluster's fields that have no effect. `backup` is its parsed `spec.backup`."""
    if backup is None:
        return ()
    paths = [*_unknown(BackupSpec, _at(content, "spec.backup"), "spec.backup")]
    if backup.restore_test and not backup.drills:
        restore_test = "spec.backup.restoreTest"
        paths = [restore_test, *(path for path in paths if not path.startswith(f"{restore_test}."))]
    paths += _second_login(content, "spec.backup")
    paths += (path for path in _SWITCHES if _at(content, path))
    verification = "spec.operatorImageVerification"
    if _at(content, verification) and _at(content, f"{verification}.enabled") is not False:
        paths.append(verification)
    if _at(content, "spec.tls.mode") == "ACME" and not _at(content, "spec.connection"):
        paths.append("spec.tls.acme")  # runs expect the CA in a Secret that ACME clusters do not have
    return _bounded(paths)


def ignored_in_restore(content: Mapping[str, object], spec: type[DocumentPart]) -> tuple[str, ...]:
    """Return the paths of a restore's fields that have no effect."""
    paths = [path for path in _OF_RESTORES if _at(content, path) is not None]
    if _at(content, "spec.initialize") and _at(content, "spec.acceptOtherKeys"):
        paths.append("spec.acceptOtherKeys")  # an empty server has no keys to replace
    return _bounded((*paths, *_second_login(content, "spec"), *_unknown(spec, _at(content, "spec"), "spec")))


def _second_login(content: Mapping[str, object], path: str) -> Iterator[str]:
    """Yield the path of `tokenSecretRef` if `jwtAuthRole` takes precedence over it."""
    if _at(content, f"{path}.jwtAuthRole") and _at(content, f"{path}.tokenSecretRef.name"):
        yield f"{path}.tokenSecretRef"


def _unknown(kind: type[DocumentPart], content: object, path: str) -> Iterator[str]:
    parts = parts_of(kind)
    if not isinstance(content, Mapping):
        return
    for name, value in content.items():
        if name not in parts:
            if value is not None and not (kind.is_local and name == "namespace"):
                yield below(path, printable(str(name)[:_LONGEST]) or '""')
        elif nested_type := parts[name]:
            yield from _unknown(nested_type, value, below(path, name))


def _at(content: object, path: str) -> object:
    """Return the value at a dotted path, or None if it is absent."""
    for name in path.split("."):
        content = content.get(name) if isinstance(content, Mapping) else None
    return content


def _bounded(paths: Iterable[str]) -> tuple[str, ...]:
    first = tuple(islice(paths, _MOST + 1))
    return first if len(first) <= _MOST else (*first[:_MOST], "and more")


def find_ignored_encryption(
    kind: type[DocumentPart], content: Mapping[str, object], path: str = ""
) -> Iterator[Problem]:
    """Yield a problem for each misplaced, misspelt or empty encryption setting, and for unused keys."""
    parts = parts_of(kind)
    item_types = items_of(kind)
    for name, value in content.items():
        field = below(path, printable(str(name)[:_MAX_NAME]))
        if name in _NOT_THE_AUTHORS:
            continue
        if name not in parts:
            if _is_about_encryption(str(name)[:_MAX_NAME]) or _has_recipients(value):
                yield Problem(field, _IGNORED)
        elif kind is Target and name == "encryption" and value is None:
            yield Problem(field, _EMPTY)
        elif (nested_type := parts[name]) and isinstance(value, Mapping):
            yield from find_ignored_encryption(nested_type, value, field)
        elif name == "annotations" and isinstance(value, Mapping):
            if any(_OUR_NAME.search(str(key)) and _has_recipients(text) for key, text in value.items()):
                yield Problem(field, _IGNORED.replace("this field", "a recipient here"))
        elif isinstance(value, list | tuple):
            for index, item in enumerate(value):
                yield from _in_item(kind, item_types.get(name), item, f"{field}[{index}]")


def _in_item(
    owner: type[DocumentPart], kind: type[DocumentPart] | None, item: object, path: str
) -> Iterator[Problem]:
    """Yield the encryption problems in one list item: a recipient, a nested part or a variable."""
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
    """Whether an unknown field holds recipients at any depth.

    A nested `encryption` field alone is not enough, because other tools may use that name too.
    """
    if isinstance(value, str):
        return _AGE_KEY.search(value) is not None
    if isinstance(value, Mapping):
        encryption = value.get("encryption")
        has_recipients_field = isinstance(encryption, Mapping) and "recipients" in encryption
        return has_recipients_field or any(map(_has_recipients, value.values()))
    return isinstance(value, list | tuple) and any(map(_has_recipients, value))
