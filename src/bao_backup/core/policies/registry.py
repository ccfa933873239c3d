"""The subjects of `bao-backup policy`, with the function that builds the bundle of each."""

from collections.abc import Callable, Mapping

from msgspec.structs import replace

from bao_backup.core.policies.bundle import PolicyBundle
from bao_backup.core.policies.lifecycle import lifecycle_bundle
from bao_backup.core.policies.openbao import server_bundle
from bao_backup.core.policies.request import PolicyRequest, Purpose
from bao_backup.core.policies.stores import load_policies


def store_bundle(request: PolicyRequest) -> PolicyBundle:
    """Build the least-privilege bundle for the target's store."""
    bundle = load_policies(request.target.provider).permissions(request)
    if request.purpose is Purpose.READ and bundle.steps:
        note = "Fill in a new user or identity, not that of the runs, which keeps its permission to write."
        return replace(bundle, notes=(note, *bundle.notes))
    return bundle


#: Subject -> the function that builds its bundle, in the order of printing.
SUBJECTS: Mapping[str, Callable[[PolicyRequest], PolicyBundle]] = {
    "store": store_bundle,
    "server": server_bundle,
    "lifecycle": lifecycle_bundle,
}
