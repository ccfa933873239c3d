"""The results of the archive reader: metadata, digests and inventory."""

from bao_backup.core.formatting import format_count
from bao_backup.core.values import Value


class Server(Value, frozen=True, kw_only=True):
    """A member of the Raft configuration in `meta.json`."""

    id: str
    address: str
    suffrage: str = "Voter"


class SnapshotMeta(Value, frozen=True, kw_only=True):
    """`meta.json` of a snapshot archive."""

    id: str
    index: int
    term: int
    version: int
    size: int
    configuration_index: int = 0
    servers: tuple[Server, ...] = ()


class Area(Value, frozen=True, kw_only=True):
    """The number and size of the entries in one storage area. Never contains a key."""

    name: str
    entries: int
    size: int


#: The types of the seals whose key is in a cloud's key service.
CLOUD_SEALS = frozenset({"alicloudkms", "awskms", "azurekeyvault", "gcpckms", "ocikms"})
#: The type of an automatic seal whose server does not report which one it is.
UNKNOWN_SEAL = "unknown"


class Seal(Value, frozen=True, kw_only=True):
    """A seal, from `core/seal-config` in a snapshot or from a server's `sys/seal-status`.

    With an automatic seal, the shares do not describe the unseal keys, but stored keys and recovery keys.
    """

    type: str
    shares: int
    threshold: int

    @property
    def automatic(self) -> bool:
        """Whether the server unseals itself with a key service, instead of with unseal keys."""
        return self.type != "shamir"

    def describe(self, keys: tuple[str, ...] = ()) -> str:
        """Format the seal: "shamir, 2 of 3 shares", "awskms, key arn:...".

        Args:
            keys: the names of the keys in the seal blobs.
        """
        if not self.automatic:
            return f"{self.type}, {self.threshold} of {self.shares} shares"
        # A transit seal records only the version of its key.
        label = "key version" if self.type == "transit" else "key"
        name = "automatic (type unknown)" if self.type == UNKNOWN_SEAL else self.type
        return f"{name}, {label} {', '.join(keys)}" if keys else name


class Inventory(Value, frozen=True, kw_only=True):
    """The facts about `state.bin` that are readable without a key."""

    entries: int
    size: int
    areas: tuple[Area, ...] = ()
    #: Counts inside the areas: mounts in namespaces, and mounts' `values`, `names` and `passing` (transient)
    #: entries. None if there were too many parts, or if the version that wrote the inventory did not count
    #: them.
    parts: tuple[Area, ...] | None = None
    #: The guessed kinds of mounts, such as "pki", by the names of their areas or parts. None: as for `parts`.
    kinds: dict[str, str] | None = None
    seal: Seal | None = None
    #: The highest barrier key term on any value; 0 if there is none.
    barrier_term: int = 0
    #: The newest server version that `core/versions/` names; empty when none.
    server_version: str = ""
    #: The product that last wrote the data. Empty if its records do not show it.
    product: str = ""
    #: The key generation, which identifies the unseal keys: SHA-256 of the stored seal blob. Empty without
    #: one.
    key_generation: str = ""
    #: The names of an automatic seal's keys, from the seal blob: the id of a static key, the id or ARN of a
    #: cloud's key, for transit only the key's version. Empty for Shamir. Several if several seals can open
    #: it.
    seal_keys: tuple[str, ...] = ()
    #: How many namespaces have a seal of their own (OpenBao 2.6 and later). Only their own keys open them.
    sealed_namespaces: int = 0
    #: Whether all of `state.bin` was readable. If not, its digest is still verified.
    complete: bool = True

    @property
    def seal_in_words(self) -> str:
        """A description of the seal, with its key if known. Empty without a seal configuration."""
        return self.seal.describe(self.seal_keys) if self.seal else ""

    @property
    def sealed_namespaces_in_words(self) -> str:
        """A note on how many namespaces have their own seal. Empty if there are none."""
        count = self.sealed_namespaces
        if not count:
            return ""
        return f"{format_count(count, 'namespace')} with a separate seal, to be unsealed separately"


class Contents(Value, frozen=True, kw_only=True):
    """The verified contents of one complete archive."""

    size: int
    sha256: str
    meta: SnapshotMeta
    #: member name -> SHA-256 of its bytes, as computed from the stream
    members: dict[str, str]
    inventory: Inventory
    #: The names of the keys that sealed the checksums: the seal's newest when the snapshot was taken.
    checksum_keys: tuple[str, ...] = ()
