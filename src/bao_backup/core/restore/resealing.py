"""Detects a restore that left the root key under a retired version of an automatic seal's key.

A server seals a snapshot's checksums with the newest version, but reseals its root key only when it becomes
leader, as it does after a restore. It tests only the checksums' version before it accepts a snapshot, and
with force none. It needs the root key's version only at its next start.
"""

from bao_backup.core.errors.restore import SealKeyRetiredError
from bao_backup.core.restore.proposal import Proposal
from bao_backup.core.snapshot.contents import UNKNOWN_SEAL, Contents


def has_untested_seal_key(proposal: Proposal) -> bool:
    """Whether the server accepts the backup without testing the key that seals its root key.

    A seal of another type does not count: the user has agreed to reconfigure the servers.
    """
    contents = proposal.contents
    seal = contents.inventory.seal
    if seal is None or not seal.automatic or proposal.seal.type not in (seal.type, UNKNOWN_SEAL):
        return False
    return proposal.force or _awaits_resealing(contents)


def find_retired_key(proposal: Proposal, restored: Contents, safety_key: str) -> SealKeyRetiredError | None:
    """Return the error if the leader should have resealed the backup's root key, and has not.

    Args:
        proposal: the restore.
        restored: the leader's snapshot after the restore.
        safety_key: the key of the safety backup. Empty without one.
    """
    inventory = proposal.contents.inventory
    if restored.inventory.key_generation != inventory.key_generation or not _awaits_resealing(restored):
        return None
    old, newest = ", ".join(inventory.seal_keys), ", ".join(restored.checksum_keys)
    why = (
        "the backup is restored, but a server that restarts will stay sealed: the root key needs version"
        f" {old} of the seal's key, which seems to be retired, since the leader has not resealed it with"
        f" {newest}"
    )
    backup = f"the safety backup {safety_key}" if safety_key else "a later backup from before it"
    hint = f"before any restart, enable {old} again, or undo the restore with {backup}"
    return SealKeyRetiredError(f"finish the restore of {proposal.namespace}/{proposal.name}", why, hint=hint)


def _awaits_resealing(contents: Contents) -> bool:
    """Whether the keys of a snapshot's root key and of its checksums are both known, and differ."""
    root_keys = set(contents.inventory.seal_keys)
    return bool(root_keys and contents.checksum_keys) and root_keys.isdisjoint(contents.checksum_keys)
