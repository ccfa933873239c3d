"""The interface of the providers' policy modules, and the expiry rules that they translate.

Each provider has a module of the same name in this package, which defines `POLICIES`.
"""

from __future__ import annotations

from collections.abc import Callable
from importlib import import_module
from typing import NamedTuple

from bao_backup.core.policies.bundle import PolicyBundle, PolicyStep
from bao_backup.core.policies.request import PolicyRequest
from bao_backup.core.storage.providers import Provider
from bao_backup.core.values import Value

#: The file that the lifecycle rules are written to.
LIFECYCLE_JSON_FILE = "lifecycle.json"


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


class LifecycleExpiry(Value, frozen=True, kw_only=True):
    """Objects with this key prefix expire after this number of days."""

    id: str
    prefix: str
    days: int
    #: Only objects with `EXPIRY_TAG`, so that pinned backups stay.
    tagged: bool = False
