"""Lists which backups the unseal keys of the last `prove` open, by comparing key generations."""

from __future__ import annotations

from datetime import UTC, datetime

from bao_backup.cli.selection.target import SelectedBackups
from bao_backup.core.attestations.opened import OpenedBackup
from bao_backup.core.catalog.backups import KeysState
from bao_backup.core.catalog.names import short_name
from bao_backup.core.catalog.selection import Selection
from bao_backup.core.errors.storage import ObjectArchivedError
from bao_backup.core.snapshot.contents import Inventory
from bao_backup.core.text import age_in_words, time_in_words
from bao_backup.core.verify.levels import Level
from bao_backup.flows.attestations.key_proof import find_last_opening, judge_keys
from bao_backup.flows.storage.read import read_receipt
from bao_backup.terminal.output import print_json, print_message, print_table

#: How many digits of a generation are printed: enough to distinguish generations.
_DIGITS = 12


def list_keys(selected: SelectedBackups, selection: Selection, output: str) -> None:
    """Print the backups with their key generations, and whether the keys of the last `prove` open them."""
    last_opened = find_last_opening(selected.store, selected.backups(), selected.trusted)
    rows = []
    for backup in selection.of(selected.backups()):
        inventory = Inventory(entries=0, size=0)
        try:
            if backup.proven:
                inventory = read_receipt(selected.store, backup.key).inventory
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
                    "keys": judge_keys(last_opened, inventory.key_generation),
                }
                for backup, inventory in rows
            ]
        )
        return
    now = datetime.now(UTC)
    table = [
        (
            short_name(backup.key),
            time_in_words(backup.taken),
            inventory.key_generation[:_DIGITS] or "-",
            keys_in_words(last_opened, inventory.key_generation, now),
            backup.key,
        )
        for backup, inventory in rows
    ]
    if not table:
        print_message("no backups with a receipt found")
    print_table(("ID", "TAKEN", "GENERATION", "UNSEAL KEYS", "KEY"), table, optional=("KEY", "TAKEN"))


def keys_in_words(last: OpenedBackup | None, key_generation: str, now: datetime) -> str:
    """Describe whether the keys of the last `prove` open a backup of this key generation."""
    proof = judge_keys(last, key_generation)
    if proof is None:
        return f"never {Level.OPENED}" if key_generation else "-"
    age = age_in_words(proof.time, now)
    return {
        KeysState.COVERED: f"{Level.OPENED} a backup {age}",
        KeysState.REKEYED: f"differ from those that {Level.OPENED} a backup {age}",
        KeysState.UNREADABLE: f"damaged records {age}",
    }[proof.state]
