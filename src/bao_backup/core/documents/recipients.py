"""Decides whom the snapshots that are written into a target are encrypted to.

Every target gets its recipients here before anything is written: those of a document when it is read, and one
that a URL names when it is opened. `flows/transfer/writer.py` carries the decision out.
"""

from __future__ import annotations

from collections.abc import Iterable
from posixpath import normpath

from msgspec.structs import replace

from bao_backup.core.documents.target import Target


def with_recipients(target: Target, origin: Target, described: Iterable[Target] = ()) -> Target:
    """The target with the recipients of everything that is written there.

    Its own recipients count first, then those that a document gives the same place, then those of `origin`.

    Args:
        target: where snapshots go.
        origin: where they come from: the primary target, or the source of a copy.
        described: the targets of the document, if a URL names `target`.
    """
    if target.recipients:
        return target
    same = (other for other in described if other.recipients and _may_be_one_place(target, other))
    return replace(target, encryption=next(same, origin).encryption)


def _may_be_one_place(one: Target, other: Target) -> bool:
    """Whether both may name one bucket or folder. A URL may leave the endpoint to the environment."""
    if one.provider is not other.provider:
        return False
    if not one.provider.facts.remote:
        return _folder(one) == _folder(other) or normpath(one.path) == normpath(other.path)
    services = ((one.endpoint.rstrip("/"), other.endpoint.rstrip("/")), (one.account, other.account))
    return one.bucket == other.bucket and all(a == b or not a or not b for a, b in services)


def _folder(target: Target) -> str:
    return normpath(f"{target.path}/{target.path_prefix}")
