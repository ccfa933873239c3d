"""The interface of the providers' policy modules, and the expiry rules that they translate.

Each provider has a module of the same name in this package, which defines `POLICIES`.
"""

import json
import re
from collections.abc import Callable, Sequence
from importlib import import_module
from typing import NamedTuple

from bao_backup.core import shell
from bao_backup.core.catalog.names import PRE_UPGRADE_KIND
from bao_backup.core.policies.bundle import PolicyBundle, PolicyStep, shell_command
from bao_backup.core.policies.repeatable import if_else, subshell, warn
from bao_backup.core.policies.request import PolicyRequest, Purpose
from bao_backup.core.storage.providers import Provider
from bao_backup.core.values import Value

#: The file that the lifecycle rules are written to.
LIFECYCLE_JSON_FILE = "lifecycle.json"
#: For Google Cloud and Azure.
PROPAGATION_NOTE = (
    "New roles and grants can take several minutes to apply. If this script does not find a new role, or the "
    "first run is denied, wait and repeat it."
)
#: What follows the cluster's name in the names of its lifecycle rules.
RULE_SUFFIXES = ("", f"-{PRE_UPGRADE_KIND}", "-abandoned")


class StorePolicies(NamedTuple):
    """The policies of one provider."""

    #: Builds the least-privilege bundle.
    permissions: Callable[[PolicyRequest], PolicyBundle]
    #: Builds the steps that set lifecycle rules. No steps if the store has no such rules.
    lifecycle: Callable[[PolicyRequest, tuple[LifecycleExpiry, ...]], tuple[PolicyStep, ...]] = lambda *_: ()


def load_policies(provider: Provider) -> StorePolicies:
    """Import the provider's module in this package, and return its `POLICIES`."""
    policies: StorePolicies = import_module(f"{__package__}.{provider}").POLICIES
    return policies


def restore_account_notes(request: PolicyRequest) -> tuple[str, ...]:
    """Return a note that restores need their own script, if this one admits the backups' ServiceAccount."""
    admits_account = bool(request.account) and not request.has_static_keys
    is_secondary_target = request.purpose is Purpose.COPY and bool(request.target_name)
    if not admits_account or not (request.purpose is Purpose.BACKUP or is_secondary_target):
        return ()
    target = f" --target-name {shell.quote(request.target_name)}" if is_secondary_target else ""
    note = (
        f"Also run the script of policy store --for restore{target}. On Kubernetes, restore Jobs have their "
        "own ServiceAccount, which this script does not admit."
    )
    return (note,)


class LifecycleExpiry(Value, frozen=True, kw_only=True):
    """Objects with this key prefix expire after this number of days."""

    id: str
    prefix: str
    days: int
    #: Only objects with `EXPIRY_TAG`, so that pinned backups stay.
    tagged: bool = False


def rule_name(request: PolicyRequest, suffix: str) -> str:
    """Return the name of one of the cluster's lifecycle rules. `suffix` is one of `RULE_SUFFIXES`."""
    return f"bao-backup-{request.namespace}-{request.name}{suffix}"[:255]


def _string_pattern(text: str) -> str:
    """Return a pattern for `replace_own_rules` that matches this text as a JSON string."""
    return re.sub(r"[\\[.*^$]", r"\\\g<0>", json.dumps(text, ensure_ascii=False).replace(" ", ""))


def own_rule_names(request: PolicyRequest, field: str) -> list[str]:
    """Return a mark for `replace_own_rules`: this field with any name that the cluster's rules have."""
    return [f'"{field}":{_string_pattern(rule_name(request, suffix))}' for suffix in RULE_SUFFIXES]


def below_pattern(prefix: str) -> str:
    """Return a pattern for `replace_own_rules` that matches a path directly below `prefix`, in JSON."""
    return _string_pattern(f"{prefix}/").removesuffix('"') + '[^"/]*"'


def replace_own_rules(read: str, put: str, *marks: Sequence[str]) -> str:
    """Run `put`, which replaces all lifecycle rules, only if all of them are this cluster's.

    `read` leaves the rules in $output, as JSON. Every rule has the first of the `marks` once, if whitespace
    is removed. A rule of this cluster also has the others. Each mark is a list of alternative grep patterns.
    """

    def count(mark: Sequence[str]) -> str:
        return f"$({shell_command('count', *(f'-e{text}' for text in mark))})"

    # Without a match, grep exits with 1, which would end the script under pipefail.
    matches = '{ grep -o "$@" || [ $? = 1 ]; }'
    define = rf"""count() {{ printf '%s\n' "$output" | tr -d ' \r\n' | {matches} | wc -l; }}"""
    rules, *own = map(count, marks)
    are_all_own = " &&\n  ".join(f"[ {number} -eq $rules ]" for number in own)
    message = f"other lifecycle rules exist, so none were changed. Add those of {LIFECYCLE_JSON_FILE} to them"
    return subshell(read, define, f"rules={rules}", if_else(are_all_own, (put,), (warn(message),)))
