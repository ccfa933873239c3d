"""Decides which server program may drill a backup, and whether its failure is evidence against the backup."""

from bao_backup.core.restore.compatibility import backup_product
from bao_backup.core.snapshot.contents import Inventory
from bao_backup.core.snapshot.inventory import version_sort_key
from bao_backup.core.values import Value


class Release(Value, frozen=True, kw_only=True):
    """A product and its version. Each is empty if it is unknown."""

    product: str
    #: Such as "2.7.2".
    version: str

    def __str__(self) -> str:
        """Format as "OpenBao 2.7.2"."""
        return f"{self.product or 'an unknown product'} {self.version or 'of an unknown version'}"

    def is_other_product(self, other: Release) -> bool:
        """Whether both products are known, and differ."""
        return bool(self.product and other.product) and self.product != other.product


class ServerProgram(Release, frozen=True, kw_only=True):
    """A server program on this machine."""

    path: str


def detect_release(inventory: Inventory, receipt_version: str = "") -> Release:
    """Return the release of the server that created a backup.

    Both the backup's data and its receipt may name a server version. The higher one counts, since older
    releases of OpenBao write "2.0.0" into their data.
    """
    version = max(receipt_version.removeprefix("v"), inventory.server_version, key=version_sort_key)
    return Release(product=backup_product(inventory, version), version=version)


def can_load(server_version: str, backup_version: str) -> bool:
    """Whether a server can load a backup of the same product: its release series must not be older.

    An unknown version is accepted: the drill itself finds out.
    """
    server = version_sort_key(server_version)
    backup = version_sort_key(backup_version)
    return not server or not backup or server[:2] >= backup[:2]


def can_drill(server: Release, backup: Release, *, explicit: bool) -> bool:
    """Whether a server of this release may be used to drill the backup.

    A server of the other product, such as OpenBao for a Vault backup, qualifies only if it is `explicit`: the
    user chose its binary.
    """
    return explicit if server.is_other_product(backup) else can_load(server.version, backup.version)


def is_same_series(server: Release, backup: Release) -> bool:
    """Whether the server is of the product, edition and release series that made the backup.

    Only such a server must accept the data. Any other may fail for reasons of its own.
    """
    server_series = version_sort_key(server.version)[:2]
    backup_series = version_sort_key(backup.version)[:2]
    same_series = bool(server_series) and server_series == backup_series
    same_edition = ("+ent" in server.version) == ("+ent" in backup.version)
    return server.product == backup.product and same_series and same_edition
