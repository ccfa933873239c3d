"""A KV 2 engine without secrets does not count as data, in new receipts and in stored ones."""

import pytest
from msgspec.structs import replace
from tests.core.snapshot.test_inventory import UUID, encrypted, of

from bao_backup.core.snapshot.contents import Area, Inventory
from bao_backup.core.snapshot.inventory_diff import count_engine_entries

MOUNT = f"logical/{UUID}"
IN_NAMESPACE = f"namespaces/{UUID}/{MOUNT}"
BOOKKEEPING = [f"{UUID}/{name}" for name in ("archive/metadata", "policy/metadata", "upgrading")]


def as_of_0_10(inventory):
    """Return the inventory as 0.10.0 wrote it, without a kind for KV 1 and for empty KV 2 engines."""
    parts = {part.name for part in inventory.parts}
    kinds = {
        name: kind
        for name, kind in inventory.kinds.items()
        if kind not in {"other", "kv2"} or f"{name}/names" in parts
    }
    return replace(inventory, kinds=kinds)


#: The keys in a mount, and how many of them count.
ENGINES = {
    "new, on Vault": ([f"{UUID}/upgrading"], 0),
    "new, on OpenBao": (BOOKKEEPING, 0),
    "configured and emptied": ([*BOOKKEEPING, f"{UUID}/config", f"{UUID}/salt"], 0),
    "one secret": ([*BOOKKEEPING, f"{UUID}/metadata/a", f"{UUID}/versions/a/b"], 5),
    "only metadata": ([*BOOKKEEPING, f"{UUID}/metadata/a"], 4),
    "KV 1": (["1", "2", "upgrading"], 3),
    "KV 1 with a UUID as a folder": ([f"{UUID}/a", f"{UUID}/b/c", f"{UUID}/upgrading-notes"], 3),
}


@pytest.mark.parametrize("mount", [MOUNT, IN_NAMESPACE])
@pytest.mark.parametrize(("keys", "counted"), ENGINES.values(), ids=ENGINES)
def test_a_kv2_engine_counts_only_with_a_secret(mount, keys, counted):
    inventory = of(*((f"{mount}/{key}".encode(), encrypted(1)) for key in sorted(keys)))
    assert count_engine_entries(inventory) == counted


#: The name, entries and bytes of an engine on a real server, and whether it counts.
MEASURED = {
    "Vault 1.19, new": (MOUNT, 1, 146, False),
    "Vault 1.19, configured and read": (MOUNT, 4, 1643, False),
    "Vault 1.19, emptied": (MOUNT, 5, 1804, False),
    "OpenBao 2.6, new": (MOUNT, 3, 1837, False),
    "OpenBao 2.7, new": (MOUNT, 3, 1904, False),
    "OpenBao 2.7, configured": (MOUNT, 4, 2032, False),
    "OpenBao 2.7, emptied": (MOUNT, 5, 2193, False),
    "OpenBao 2.7, in a namespace": (IN_NAMESPACE, 3, 2051, False),
    "three small secrets in KV 1": (MOUNT, 3, 279, True),
}


@pytest.mark.parametrize(("name", "entries", "size", "counts"), MEASURED.values(), ids=MEASURED)
def test_the_size_decides_only_if_the_receipt_gives_the_engine_no_kind(name, entries, size, counts):
    engine = Area(name=name, entries=entries, size=size)
    stored = Inventory(entries=entries, size=size, areas=(engine,), parts=(), kinds={})
    assert count_engine_entries(stored) == entries * counts
    assert count_engine_entries(replace(stored, kinds={name: "other"})) == entries
