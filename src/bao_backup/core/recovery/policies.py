"""ACL policies, from their opened records and from the API (`vault/policy_store.go`)."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from bao_backup.core.barrier.kv import read_data
from bao_backup.core.recovery.fields import check_known, unknown_fields

#: The server stores these policies, but its API neither lists nor changes them.
INTERNAL_POLICIES = frozenset({"response-wrapping", "control-group"})
#: What OpenBao keeps beside the rules: the name in the record -> the name in the API.
_OPTIONS = {
    "CASRequired": "cas_required",
    "Expiration": "expiration",
    "AllowWildcardsInIdentityTemplates": "allow_wildcards_in_identity_templates",
    "AllowSlashesInIdentityTemplates": "allow_slashes_in_identity_templates",
}
#: What a server derives from each write.
_DERIVED = ("Version", "DataVersion", "Modified", "Templated")
#: Go's zero time.
_NEVER = "0001-01-01T00:00:00Z"


def read_policy(text: bytes) -> dict[str, Any] | None:
    """The fields of a policy in a decrypted record, as `policy_fields` gives them. None for other data.

    Unknown fields that are set keep their stored names.
    """
    record = read_data(text)
    if record is None or not isinstance(record.get("Raw"), str):
        return None
    known = {"policy": record["Raw"]} | {name: record.get(key) for key, name in _OPTIONS.items()}
    return policy_fields(known) | unknown_fields(record, ("Raw", *_OPTIONS, *_DERIVED))


def check_policy(fields: Mapping[str, Any]) -> None:
    """Raise UnknownFieldsError if `read_policy` has found an unknown field. It may be a restriction."""
    check_known(fields, ("policy", *_OPTIONS.values()))


def policy_fields(answer: Mapping[str, Any]) -> dict[str, Any]:
    """The rules of a policy that the API returned, and its options that are set."""
    options = {
        name: answer[name] for name in _OPTIONS.values() if answer.get(name) not in (None, False, _NEVER)
    }
    return {"policy": answer.get("policy", ""), **options}
