"""Lists which backups the unseal keys of the last `prove` open, by comparing key generations."""

from collections.abc import Sequence
from datetime import UTC, datetime

from bao_backup.cli.selection.target import SelectedBackups
from bao_backup.core.attestations.opened import OpenedBackup
from bao_backup.core.catalog.backups import KeysState, StoredBackup
from bao_backup.core.catalog.names import display_id
from bao_backup.core.errors.storage import ObjectArchivedError
from bao_backup.core.formatting import format_age, format_time
from bao_backup.core.snapshot.contents import Inventory
from bao_backup.core.verify.levels import Level
from bao_backup.flows.attestations.key_proof import evaluate_keys, find_last_prove_result
from bao_backup.flows.storage.read import Readable, read_receipt
from bao_backup.terminal.output import print_json, print_message, print_table

#: How many digits of a generation are printed: enough to distinguish generations.
_GENERATION_DIGITS = 12


def print_key_generations(
    selected: SelectedBackups, store: Readable, backups: Sequence[StoredBackup], output: str
) -> None:
    """Print the key generations of the backups in `store`, and whether the last `prove`'s keys open them."""
    last_opened = find_last_prove_result(selected.store, selected.backups(), selected.trusted)
    rows = []
    for backup in backups:
        inventory = Inventory(entries=0, size=0)
        try:
            if backup.proven:
                inventory = read_receipt(store, backup.key).inventory
        except ObjectArchivedError:
            print_message(f"warning: the keys of {backup.key} are unknown: its receipt is archived")
        rows.append((backup, inventory))
    if output == "json":
        print_json(
            [
                {
                    "key": backup.key,
                    "keyGeneration": inventory.key_generation,
                    "sealKeys": inventory.seal_keys,
                    "opened": backup.opened,
                    "keys": evaluate_keys(last_opened, inventory.key_generation),
                }
                for backup, inventory in rows
            ]
        )
        return
    now = datetime.now(UTC)
    table = [
        (
            display_id(backup.key),
            format_time(backup.real_time),
            inventory.key_generation[:_GENERATION_DIGITS] or "-",
            format_key_status(last_opened, inventory.key_generation, now),
            backup.key,
        )
        for backup, inventory in rows
    ]
    if not table:
        print_message("no backups with a receipt found")
    print_table(("ID", "TAKEN", "GENERATION", "UNSEAL KEYS", "KEY"), table, optional=("KEY", "TAKEN"))


def format_key_status(last_opened: OpenedBackup | None, key_generation: str, now: datetime) -> str:
    """Describe whether the keys of the last `prove` open a backup of this key generation."""
    proof = evaluate_keys(last_opened, key_generation)
    if proof is None:
        return f"never {Level.OPENED}" if key_generation else "-"
    age = format_age(proof.time, now)
    return {
        KeysState.COVERED: f"{Level.OPENED} a backup {age}",
        KeysState.REKEYED: f"differ from those that {Level.OPENED} a backup {age}",
        KeysState.UNREADABLE: f"damaged records {age}",
    }[proof.state]
