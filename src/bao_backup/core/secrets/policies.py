"""Parses ACL policies, and detects whether one restricts what others grant.

Policies come from decrypted records (`vault/policy_store.go`) or from the API. The matching rules follow
openbao.org/docs/concepts/policies.
"""

import re
from collections.abc import Collection, Iterator, Mapping
from typing import Any, NamedTuple

from bao_backup.core.secrets.fields import reject_unknown_fields, unknown_fields
from bao_backup.core.secrets.kv import parse_json_object

#: The server stores these policies, but its API neither lists nor changes them.
INTERNAL_POLICIES = frozenset({"response-wrapping", "control-group"})
#: The options that OpenBao stores with the rules: stored name -> API name.
_OPTIONS = {
    "CASRequired": "cas_required",
    "Expiration": "expiration",
    "AllowWildcardsInIdentityTemplates": "allow_wildcards_in_identity_templates",
    "AllowSlashesInIdentityTemplates": "allow_slashes_in_identity_templates",
}
#: Fields that a server computes on each write.
_DERIVED_FIELDS = ("Version", "DataVersion", "Modified", "Templated")
#: Go's zero time.
_ZERO_TIME = "0001-01-01T00:00:00Z"

#: A comment, a string, a word or a brace. That is enough for both HCL and JSON.
_TOKEN_PATTERN = re.compile(r'#[^\n]*|//[^\n]*|/\*.*?\*/|"((?:[^"\\]|\\.)*)"|([\w.-]+)|([{}])', re.DOTALL)
_TEMPLATE_PATTERN = re.compile(r"\{\{.*?\}\}")
_WILDCARD_PATTERN = re.compile(r"[+*]|$")
_CAPABILITIES = frozenset(
    {"create", "read", "update", "patch", "delete", "list", "scan", "sudo", "subscribe", "recover"}
)
#: The old syntax, `policy = "write"`.
_LEGACY_LEVELS = {
    "read": {"read", "list"},
    "write": {"create", "read", "update", "delete", "list"},
    "sudo": {"create", "read", "update", "delete", "list", "sudo"},
}
_RESTRICTING_KEYWORDS = frozenset(
    {
        "deny",
        "allowed_parameters",
        "denied_parameters",
        "required_parameters",
        "min_wrapping_ttl",
        "max_wrapping_ttl",
        "mfa_methods",
        "control_group",
        "pagination_limit",
        "list_scan_response_keys_filter_path",
    }
)


def read_policy(plaintext: bytes) -> dict[str, Any] | None:
    """Parse a decrypted policy record into the format of `policy_fields`, or return None.

    Unknown fields that are set keep their stored names.
    """
    record = parse_json_object(plaintext)
    if record is None or not isinstance(record.get("Raw"), str):
        return None
    api_fields = {"policy": record["Raw"]} | {name: record.get(key) for key, name in _OPTIONS.items()}
    return policy_fields(api_fields) | unknown_fields(record, ("Raw", *_OPTIONS, *_DERIVED_FIELDS))


def check_policy(fields: Mapping[str, Any]) -> None:
    """Raise UnknownFieldsError if `read_policy` has found an unknown field. It may be a restriction."""
    reject_unknown_fields(fields, ("policy", *_OPTIONS.values()))


def policy_fields(response: Mapping[str, Any]) -> dict[str, Any]:
    """Extract the rules and the set options of a policy from an API response."""
    options = {
        name: response[name]
        for name in _OPTIONS.values()
        if response.get(name) not in (None, False, _ZERO_TIME)
    }
    return {"policy": response.get("policy", ""), **options}


class Rule(NamedTuple):
    """One `path` block of a policy."""

    path: str
    capabilities: frozenset[str]
    #: Whether it denies, or limits what it allows.
    has_constraints: bool


def parse_rules(policy: str) -> list[Rule]:
    """Parse the `path` blocks of a policy in HCL or JSON. A server must have accepted its syntax."""
    rules = []
    # A stack of the open blocks, each with its label and the words read in it so far.
    blocks: list[tuple[str, list[str]]] = [("", [])]
    for token in _TOKEN_PATTERN.finditer(policy):
        string, word, brace = token.groups()
        words = blocks[-1][1]
        if brace == "{":
            blocks.append((words[-1] if words else "", []))
        elif brace and len(blocks) > 1:
            label = blocks.pop()[0]
            keys = {word.lower() for word in words}
            if keys & {"capabilities", "policy"}:
                levels = (
                    _LEGACY_LEVELS[level] for level in _LEGACY_LEVELS if "policy" in keys and level in keys
                )
                granted = _CAPABILITIES.intersection(keys).union(*levels)
                rules.append(Rule(label.removeprefix("/"), granted, bool(keys & _RESTRICTING_KEYWORDS)))
        elif string is not None or word:
            words.append(word or string)
    return rules


def restricting_rules(rules: Collection[Rule], other_rules: Collection[Rule]) -> Iterator[Rule]:
    """Yield those `rules` that deny or limit something that `other_rules` may allow.

    Only the most specific path applies to a request, so a narrow grant also shadows a wider one.
    """
    for rule in rules:
        effective = rule.capabilities.union(
            *(other.capabilities for other in other_rules if other.path == rule.path)
        )
        if rule.has_constraints or any(
            other.capabilities - effective and _shadows(rule.path, other.path) for other in other_rules
        ):
            yield rule


def restricts_grants(rules: Collection[Rule], other_rules: Collection[Rule]) -> bool:
    """Return whether `rules` deny or limit access to a path that `other_rules` grant."""
    granted = [_path_segments(other.path) for other in other_rules if other.capabilities]
    return any(
        _patterns_overlap(_path_segments(rule.path), path)
        for rule in restricting_rules(rules, other_rules)
        for path in granted
    )


def _shadows(narrow: str, wide: str) -> bool:
    """Return whether the path `narrow` overlaps `wide` and takes priority over it."""
    overlaps = _patterns_overlap(_path_segments(narrow), _path_segments(wide))
    return overlaps and _priority(narrow) > _priority(wide)


def _priority(path: str) -> tuple[int, bool, int, int]:
    """Return a sort key that is higher for a more specific policy path."""
    wildcard = _WILDCARD_PATTERN.search(path)
    first_wildcard = wildcard.start() if wildcard and wildcard.group() else 1 << 20
    return first_wildcard, not path.endswith("*"), -path.count("+"), len(path)


def _path_segments(path: str) -> list[str]:
    """Split a policy path into segments, treating a templated segment as the wildcard "+"."""
    return [
        "+" if _TEMPLATE_PATTERN.search(segment) and "*" not in segment else segment
        for segment in path.split("/")
    ]


def _patterns_overlap(left: list[str], right: list[str]) -> bool:
    """Return whether some request matches both patterns."""
    for left_segment, right_segment in zip(left, right, strict=False):
        if left_segment.endswith("*") or right_segment.endswith("*"):
            prefixes = (
                _TEMPLATE_PATTERN.split(segment)[0].rstrip("*+") for segment in (left_segment, right_segment)
            )
            shorter, longer = sorted(prefixes, key=len)
            return longer.startswith(shorter)
        if left_segment != right_segment and "+" not in (left_segment, right_segment):
            return False
    return len(left) == len(right)
