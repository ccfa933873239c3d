"""The subjects of `bao-backup policy`, with the function that builds the bundle of each."""

from collections.abc import Callable, Mapping

from msgspec.structs import replace

from bao_backup.core.policies.bundle import PolicyBundle
from bao_backup.core.policies.lifecycle import lifecycle_bundle
from bao_backup.core.policies.openbao import server_bundle
from bao_backup.core.policies.request import PolicyRequest, Purpose
from bao_backup.core.policies.stores import load_policies

#: Who gets the permissions, unless they are for backups. Grants add up, so the backups' user could otherwise
#: delete, and a reader could write.
_GRANTEES = {
    Purpose.RESTORE: "that restores backups",
    Purpose.COPY: "that copies backups into this target",
    Purpose.PRUNE: "that only prunes, never the one that takes backups",
    Purpose.VERIFY: "that only verifies, never the one that takes backups",
    Purpose.READ: "that only reads, never the one that takes backups",
}


def store_bundle(request: PolicyRequest) -> PolicyBundle:
    """Build the least-privilege bundle for the target's store."""
    bundle = load_policies(request.target.provider).permissions(request)
    grantee = _GRANTEES.get(request.purpose)
    if grantee is None:
        return bundle
    meanings = {
        "<USER>": f"the user {grantee}",
        "<SERVICE-ACCOUNT>": f"the email address of the Google service account {grantee}",
        "<PRINCIPAL>": f"the object ID of the identity {grantee}: az identity show --query principalId",
    }
    return replace(bundle, meanings=meanings)


#: Subject -> the function that builds its bundle, in the order of printing.
SUBJECTS: Mapping[str, Callable[[PolicyRequest], PolicyBundle]] = {
    "store": store_bundle,
    "server": server_bundle,
    "lifecycle": lifecycle_bundle,
}
