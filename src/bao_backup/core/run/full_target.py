"""The hint for a target that is full. Each target has its own retention, and another one's frees nothing."""

from collections.abc import Iterator
from contextlib import contextmanager

from bao_backup.core import shell
from bao_backup.core.documents.secondary_targets import COPY, PRIMARY
from bao_backup.core.errors.storage import StorageFullError


def full_target_hint(error_type: type[StorageFullError], name: str | None) -> str:
    """Return how to make room in the target `name`. None: no document names the target."""
    if name is None:
        return error_type.relief
    if name == PRIMARY:
        return f"{error_type.relief}, or lower spec.backup.retention and run bao-backup prune"
    if name == COPY:  # `spec.backup.copy` has no retention
        return f"{error_type.relief}, or give the target {COPY} a retention in spec.backup.secondaryTargets"
    return (
        f"{error_type.relief}, or set or lower the retention of the target {name} in "
        f"spec.backup.secondaryTargets and run bao-backup prune --target-name {shell.quote(name)}"
    )


@contextmanager
def writing_to_target(name: str | None) -> Iterator[None]:
    """Give a StorageFullError from the `with` block the hint for the target `name`."""
    try:
        yield
    except StorageFullError as error:
        error.hint = full_target_hint(type(error), name)
        raise
