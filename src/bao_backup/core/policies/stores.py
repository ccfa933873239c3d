"""The policies of each provider: the record `POLICIES` of the module that has the provider's name.

Expiry by a store's own lifecycle rules.
"""

from __future__ import annotations

from collections.abc import Callable
from importlib import import_module
from typing import NamedTuple

from bao_backup.core.policies.bundle import PolicyBundle, PolicyStep
from bao_backup.core.policies.request import PolicyRequest
from bao_backup.core.storage.providers import Provider
from bao_backup.core.values import Value

#: The file with the rules.
JSON = "lifecycle.json"


class StorePolicies(NamedTuple):
    """The policies of one provider."""

    #: Builds the bundle with the least rights.
    rights: Callable[[PolicyRequest], PolicyBundle]
    #: Builds the steps that set lifecycle rules. No steps if the store has no such rules.
    lifecycle: Callable[[PolicyRequest, tuple[Expiry, ...]], tuple[PolicyStep, ...]] = lambda *_: ()


def load_policies(provider: Provider) -> StorePolicies:
    """Load the provider's module in this package."""
    policies: StorePolicies = import_module(f"{__package__}.{provider}").POLICIES
    return policies


class Expiry(Value, frozen=True, kw_only=True):
    """Objects with this key prefix expire after this number of days."""

    id: str
    prefix: str
    days: int
    #: Only objects with `EXPIRY_TAG`, so that pinned backups stay.
    tagged: bool = False
