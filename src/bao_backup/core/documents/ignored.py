"""Finds the fields of a valid document that have no effect, so that they can be reported by name.

Most belong to the OpenBao operator, whose CRD also preserves unknown fields of its later releases. Encryption
settings without effect get a warning of their own. Those that are an `EncryptionRequest` stop plain backups.
So does a target's `encryption` in a document that was rejected, or from which the API server pruned it.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from difflib import get_close_matches
from functools import lru_cache
from itertools import islice

from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.encryption import EncryptionSpec, mentions_key, parse_key_line
from bao_backup.core.documents.encryption_requests import EncryptionRequest
from bao_backup.core.documents.schema.parsing import field_path, list_item_types, nested_part_types
from bao_backup.core.documents.schema.part import DocumentPart
from bao_backup.core.documents.secondary_targets import COPY, PRIMARY
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.base import printable
from bao_backup.core.errors.configuration import Problem

#: Limits for the reported paths, which go into a condition's message.
_MAX_PATHS = 20
_MAX_UNKNOWN_NAME_LENGTH = 100
#: Flags outside `spec.backup` that affect the OpenBao operator's backups.
_OPERATOR_FLAGS = (
    "spec.upgrade.preUpgradeSnapshot",
    "spec.upgrade.blueGreen.preUpgradeSnapshot",
    "spec.workloadHardening.appArmorEnabled",
)
_IGNORED_RESTORE_FIELDS = (
    "spec.targetLifecycle",
    "spec.cleanupAfterSeconds",
    "spec.serviceAccountName",
    "spec.source.maxSnapshotSizeBytes",
)

_SECONDARY_PATTERN = re.compile(r"spec\.backup\.(?:copy|secondaryTargets\[\d+\])")
_EMPTY_ENCRYPTION_MESSAGE = (
    "this field is empty and is ignored; list public keys under recipients, or remove it"
)
_AGE_KEY_PATTERN = re.compile(r"age1[a-z0-9]{58}")
_ENCRYPTION_WORD_PATTERN = re.compile(r"\bencryption\b")
_COMMENT_PATTERN = re.compile(r"(?<!\S)#.*")
#: Fields that tools write. They repeat our fields, or have unrelated recipients.
_GENERATED_FIELDS = frozenset({"status", "managedFields", "sops"})
#: Matches names like that of our encryption variable, in `jobTemplate.env` or in annotations.
_ENCRYPTION_VARIABLE_PATTERN = re.compile(r"(?:bao|backup).*(?:encrypt|recipient)", re.IGNORECASE)
_MAX_NAME_LENGTH = 100


def find_ignored_cluster_fields(content: Mapping[str, object], backup: BackupSpec | None) -> tuple[str, ...]:
    """Return the paths of a cluster's fields that have no effect. `backup` is its parsed `spec.backup`."""
    if backup is None:
        return ()
    paths = [*_find_unknown_fields(BackupSpec, _value_at(content, "spec.backup"), "spec.backup")]
    if backup.restore_test and not backup.drills:
        restore_test = "spec.backup.restoreTest"
        paths = [restore_test, *(path for path in paths if not path.startswith(f"{restore_test}."))]
    paths += _find_overridden_login(content, "spec.backup")
    paths += (path for path in _OPERATOR_FLAGS if _value_at(content, path))
    verification = "spec.operatorImageVerification"
    if _value_at(content, verification) and _value_at(content, f"{verification}.enabled") is not False:
        paths.append(verification)
    if _value_at(content, "spec.tls.mode") == "ACME" and not _value_at(content, "spec.connection"):
        paths.append("spec.tls.acme")  # runs expect the CA in a Secret that ACME clusters do not have
    return _truncate_paths(paths)


def find_ignored_restore_fields(
    content: Mapping[str, object], spec_type: type[DocumentPart]
) -> tuple[str, ...]:
    """Return the paths of a restore's fields that have no effect."""
    paths = [path for path in _IGNORED_RESTORE_FIELDS if _value_at(content, path) is not None]
    if _value_at(content, "spec.initialize") and _value_at(content, "spec.acceptOtherKeys"):
        paths.append("spec.acceptOtherKeys")  # an empty server has no keys to replace
    return _truncate_paths(
        (
            *paths,
            *_find_overridden_login(content, "spec"),
            *_find_unknown_fields(spec_type, _value_at(content, "spec"), "spec"),
        )
    )


def _find_overridden_login(content: Mapping[str, object], path: str) -> Iterator[str]:
    """Yield the path of `tokenSecretRef` if `jwtAuthRole` takes precedence over it."""
    if _value_at(content, f"{path}.jwtAuthRole") and _value_at(content, f"{path}.tokenSecretRef.name"):
        yield f"{path}.tokenSecretRef"


def _find_unknown_fields(part_type: type[DocumentPart], content: object, path: str) -> Iterator[str]:
    parts = nested_part_types(part_type)
    if not isinstance(content, Mapping):
        return
    for name, value in content.items():
        if name not in parts:
            if value is not None and not (part_type.is_local and name == "namespace"):
                yield field_path(path, printable(str(name)[:_MAX_UNKNOWN_NAME_LENGTH]) or '""')
        elif nested_type := parts[name]:
            yield from _find_unknown_fields(nested_type, value, field_path(path, name))


def _value_at(content: object, path: str) -> object:
    """Return the value at a dotted path, or None if it is absent."""
    for name in path.split("."):
        content = content.get(name) if isinstance(content, Mapping) else None
    return content


def _truncate_paths(paths: Iterable[str]) -> tuple[str, ...]:
    first = tuple(islice(paths, _MAX_PATHS + 1))
    return first if len(first) <= _MAX_PATHS else (*first[:_MAX_PATHS], "and more")


def find_target_encryption(content: Mapping[str, object], why: str) -> Iterator[Problem]:
    """Yield a request for each target's `encryption`, valid or not, in a raw document that is not in effect.

    `why` says what keeps the field from taking effect.
    """
    backup = _value_at(content, "spec.backup")
    owners = [("spec.backup", backup, PRIMARY), ("spec.backup.copy", _value_at(backup, "copy"), COPY)]
    secondaries = _value_at(backup, "secondaryTargets")
    if isinstance(secondaries, list):
        owners += (
            (f"spec.backup.secondaryTargets[{index}]", secondary, str(_value_at(secondary, "name")))
            for index, secondary in enumerate(secondaries)
        )
    names = frozenset(name for _, owner, name in owners if owner)
    for path, owner, name in owners:
        if _value_at(owner, "target.encryption") is not None:
            # All targets inherit the recipients of the primary one.
            other_targets = frozenset() if name == PRIMARY else names - {name}
            yield EncryptionRequest(f"{path}.target.encryption", why, other_targets)


def has_gained_encryption(text: str, in_effect: Iterable[object]) -> bool:
    """Whether the text of a file that cannot be parsed has an `encryption` that its last valid version lacks.

    `in_effect` has the raw documents of that version.
    """
    written = _ENCRYPTION_WORD_PATTERN.findall(_COMMENT_PATTERN.sub("", text))
    return len(written) > len(_ENCRYPTION_WORD_PATTERN.findall(str(list(in_effect))))


def find_ignored_encryption(
    part_type: type[DocumentPart], content: Mapping[str, object], path: str = ""
) -> Iterator[Problem]:
    """Yield a problem for each encryption setting in `content` that has no effect, at any depth.

    Such a setting is misplaced, misspelt or empty, or is an unusable key in an SSH key's comment. `content`
    is the raw form of a `part_type`, and `path` is its location in the document.
    """
    parts = nested_part_types(part_type)
    item_types = list_item_types(part_type)
    for name, value in content.items():
        field = field_path(path, printable(str(name)[:_MAX_NAME_LENGTH]))
        if name in _GENERATED_FIELDS:
            continue
        if name not in parts:
            if _requests_encryption(str(name), value) or _is_misnamed_request(path, str(name), value):
                yield EncryptionRequest(field, _describe_ignored(path))
            elif _looks_like_encryption_field(str(name)[:_MAX_NAME_LENGTH]) or _has_recipients(value):
                yield Problem(field, _describe_ignored(path))
        elif part_type is Target and name == "encryption" and value is None:
            yield Problem(field, _EMPTY_ENCRYPTION_MESSAGE)
        elif (nested_type := parts[name]) and isinstance(value, Mapping):
            yield from find_ignored_encryption(nested_type, value, field)
        elif name == "annotations" and isinstance(value, Mapping):
            if any(
                _ENCRYPTION_VARIABLE_PATTERN.search(str(key)) and _has_recipients(text)
                for key, text in value.items()
            ):
                yield Problem(field, _describe_ignored(path, "a recipient here"))
        elif isinstance(value, list | tuple):
            for index, item in enumerate(value):
                yield from _find_ignored_encryption_in_item(
                    part_type, item_types.get(name), item, f"{field}[{index}]"
                )


def _find_ignored_encryption_in_item(
    parent_type: type[DocumentPart], item_type: type[DocumentPart] | None, item: object, path: str
) -> Iterator[Problem]:
    """Yield the encryption problems in a list item: a recipient, nested part or environment variable."""
    if parent_type is EncryptionSpec and isinstance(item, str):
        if " " in item and (problem := parse_key_line(item).problem):
            yield Problem(path, f"a key in the comment of this SSH key is ignored: {problem}")
    elif item_type and isinstance(item, Mapping):
        yield from find_ignored_encryption(item_type, item, path)
    elif (
        isinstance(item, Mapping)
        and ".env[" in path
        and _ENCRYPTION_VARIABLE_PATTERN.search(str(item.get("name")))
    ):
        yield Problem(path, _describe_ignored(path, "this variable"))


def _describe_ignored(path: str, subject: str = "this field") -> str:
    """Return the message for a setting below `path`, which suggests the nearest target's `encryption`."""
    secondary = _SECONDARY_PATTERN.match(path)
    owner = secondary[0] if secondary else "spec.backup"
    return f'{subject} is ignored, so it encrypts nothing. Did you mean "{owner}.target.encryption"?'


def _requests_encryption(name: str, value: object, *, nested: bool = False) -> bool:
    """Whether an unknown field is, or contains, an `encryption` with a public key or with `recipients`.

    A `nested` one may be another tool's, so it counts only with a key. `selfInit.requests` are data that the
    OpenBao operator sends to the server.
    """
    if _is_spelt_like_encryption(name[:_MAX_NAME_LENGTH]):
        return mentions_key(str(value)) or (not nested and bool(_value_at(value, "recipients")))
    if isinstance(value, Mapping):
        return any(_requests_encryption(str(key), item, nested=True) for key, item in value.items())
    if isinstance(value, list | tuple):
        return name != "requests" and any(_requests_encryption(name, item, nested=nested) for item in value)
    return False


def _is_misnamed_request(path: str, name: str, value: object) -> bool:
    """Whether an unknown field has a public key under a related name, where no other tool has fields."""
    is_ours = path.startswith("spec.backup") or f"{path}.{name}" in {"spec.recipient", "spec.recipients"}
    return is_ours and _looks_like_encryption_field(name[:_MAX_NAME_LENGTH]) and mentions_key(str(value))


@lru_cache(maxsize=1024)
def _is_spelt_like_encryption(name: str) -> bool:
    return bool(get_close_matches(name.lower(), ("encryption",), cutoff=0.8))


@lru_cache(maxsize=1024)
def _looks_like_encryption_field(name: str) -> bool:
    letters = re.sub("[^a-z]", "", name.lower())
    if letters == "age" or re.search("encrypt|recipient", letters):
        return True
    return bool(get_close_matches(letters, ("encryption", "encryptto", "recipients"), n=1, cutoff=0.8))


def _has_recipients(value: object) -> bool:
    """Whether an unknown field holds recipients at any depth.

    A nested `encryption` field alone is not enough, because other tools may use that name too.
    """
    if isinstance(value, str):
        return _AGE_KEY_PATTERN.search(value) is not None
    if isinstance(value, Mapping):
        has_recipients_field = _value_at(value, "encryption.recipients") is not None
        return has_recipients_field or any(map(_has_recipients, value.values()))
    return isinstance(value, list | tuple) and any(map(_has_recipients, value))
