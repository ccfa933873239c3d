"""Finds the encryption settings that the API server has pruned from a cluster, by their traces.

A client-side apply leaves its whole document in an annotation. A server-side apply leaves the names of its
fields in `managedFields`. The next apply replaces either trace. Other writes leave none.
"""

from collections.abc import Iterator
from typing import NamedTuple

from bao_backup.adapters.kubernetes.api.objects import LAST_APPLIED, JsonObject, annotations_of, last_applied
from bao_backup.core.documents.cluster import find_encryption_problems
from bao_backup.core.documents.ignored import find_target_encryption
from bao_backup.core.errors.configuration import Problem

_PRUNED_MESSAGE = (
    "this field was applied, but the installed CRD dropped it; apply the document again, either without the "
    "field, or after installing bao-backup's CRD"
)
#: Stands in for a value that the API server has pruned.
_ANY_KEY = "ssh-ed25519 AAAA"


class AppliedEncryption(NamedTuple):
    """The encryption settings that were applied to a cluster. The stored document may lack them."""

    #: Those that no later write has removed, or that have no effect with any CRD.
    current: tuple[Problem, ...] = ()
    #: Those of the targets in the last client-side apply. A patch may have removed them since.
    last_applied: tuple[Problem, ...] = ()


def read_applied_encryption(body: JsonObject) -> AppliedEncryption:
    """Return the encryption settings in the traces of a cluster's applies."""
    managed = tuple(_find_in_managed_fields(body))
    metadata = body["metadata"]
    # The search saves decoding the annotation at every change of the status.
    applied = (
        last_applied(metadata) if "recipient" in annotations_of(metadata).get(LAST_APPLIED, "") else None
    )
    if not isinstance(applied, dict):
        return AppliedEncryption(managed)
    try:
        misplaced = find_encryption_problems(applied)
    except RecursionError:
        return AppliedEncryption(managed)  # anybody may write the annotation
    return AppliedEncryption((*managed, *misplaced), tuple(find_target_encryption(applied, _PRUNED_MESSAGE)))


def _find_in_managed_fields(body: JsonObject) -> Iterator[Problem]:
    for entry in body["metadata"].get("managedFields", ()):
        # An update's entry would keep a pruned name for good, even after its owner has removed the field.
        if entry.get("operation") == "Apply":
            pruned = _outline_pruned_recipients(entry.get("fieldsV1", {}), body)
            yield from find_encryption_problems(pruned)
            yield from find_target_encryption(pruned, _PRUNED_MESSAGE)


def _outline_pruned_recipients(fields: JsonObject, stored: object) -> dict[str, object]:
    """Return a document with only the recipients that a `fieldsV1` names and the stored object lacks.

    Their values are lost, so each is assumed to be a key.
    """
    stored_fields = stored if isinstance(stored, dict) else {}
    outline: dict[str, object] = {}
    for key, nested_fields in fields.items():
        name = key.removeprefix("f:")
        if name in {"recipient", "recipients"} and name not in stored_fields:
            outline[name] = _ANY_KEY
        elif nested := _outline_pruned_recipients(nested_fields, stored_fields.get(name)):
            outline[name] = nested
    return outline
