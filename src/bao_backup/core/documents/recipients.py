"""Resolves the recipients that a target's snapshots are encrypted to.

Every target passes through here before anything is written: a document's targets when it is parsed, and a
target given by URL when it is opened. `flows/transfer/writer.py` applies the result.
"""

from collections.abc import Iterable
from posixpath import normpath

from msgspec.structs import replace

from bao_backup.core.documents.target import Target


def with_recipients(target: Target, origin: Target, configured: Iterable[Target] = ()) -> Target:
    """Return the target with its effective recipients.

    In order of precedence: its own, those of a configured target at the same location, those of `origin`.

    Args:
        target: where snapshots go.
        origin: where they come from: the primary target, or the source of a copy.
        configured: the targets of the document, if `target` was given by URL.
    """
    if target.recipients:
        return target
    at_same_location = (
        other for other in configured if other.recipients and _may_share_location(target, other)
    )
    return replace(target, encryption=next(at_same_location, origin).encryption)


def _may_share_location(target: Target, other: Target) -> bool:
    """Whether the two targets may be the same bucket or folder.

    An empty endpoint or account matches any value, because a target URL may leave them to the environment.
    """
    if target.provider is not other.provider:
        return False
    if not target.provider.facts.remote:
        return _prefixed_folder(target) == _prefixed_folder(other) or normpath(target.path) == normpath(
            other.path
        )
    return (
        target.bucket == other.bucket
        and _equal_or_unset(target.endpoint.rstrip("/"), other.endpoint.rstrip("/"))
        and _equal_or_unset(target.account, other.account)
    )


def _equal_or_unset(first: str, second: str) -> bool:
    return first == second or not first or not second


def _prefixed_folder(target: Target) -> str:
    return normpath(f"{target.path}/{target.path_prefix}")
