"""Finds where a valid document asks for encryption without effect. It goes on backing up, with a warning."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from difflib import get_close_matches
from functools import lru_cache

from bao_backup.core.documents.encryption import EncryptionSpec
from bao_backup.core.documents.recipient_lists import keys_of_line
from bao_backup.core.documents.schema.parsing import below, items_of, parts_of
from bao_backup.core.documents.schema.part import DocumentPart
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.base import printable
from bao_backup.core.errors.configuration import Problem

_IGNORED = 'this field is ignored, so it encrypts nothing. Did you mean "spec.backup.target.encryption"?'
_EMPTY = "this field is empty and is ignored; list public keys under recipients, or remove it"
_AGE_KEY = re.compile(r"age1[a-z0-9]{58}")
#: Others write these. They repeat our fields, or have recipients of their own.
_NOT_THE_AUTHORS = frozenset({"status", "managedFields", "sops"})
#: Our variable, as the name of a variable in `jobTemplate.env` or of an annotation.
_OUR_NAME = re.compile(r"(?:bao|backup).*(?:encrypt|recipient)", re.IGNORECASE)
_MAX_NAME = 100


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
