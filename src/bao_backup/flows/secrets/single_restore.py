"""Restores one secret or policy, whatever value the server has under its name."""

from __future__ import annotations

from msgspec.structs import replace

from bao_backup.core.errors.keys import SecretNotInBackupError, SecretNotWrittenError
from bao_backup.core.errors.restore import SecretWriteUnknownError
from bao_backup.core.secrets.item import Item
from bao_backup.core.secrets.kv import Secret
from bao_backup.core.secrets.plan import CONFLICT, Action, Found, Presence, Step
from bao_backup.ports.secrets import Destination


class OneRestore:
    """The restore of one item. Making it only reads the server, and raises SecretNotWrittenError.

    Attributes:
        secret: what the backup has.
        path: of the item at the server.
        existed: whether the server has a value, or had one.
        version: the server's current version. 0 in an engine without versions.
        deletion: how that version has ended, or when it will. Empty if it stays.
        stays: whether the write is certain not to destroy that version.
        warnings: what the write destroys, and what of the item is not restored.
        earlier_warnings: those that were shown while the backup was read.
        counts: as those of `ManyRestore`.
        steps: the plan, which has one.
    """

    def __init__(self, destination: Destination, secret: Secret, item: Item) -> None:
        self._destination = destination
        self._item = item
        self.secret = secret
        self.path = destination.path(item.name)
        if item.absent:
            raise SecretNotInBackupError(
                f"restore {self.path}", item.absent, hint="secrets get can still read it"
            )
        found = destination.look(item)
        unrestored = ""
        # A token that may write only the value still restores it.
        changes = found.state.get("changes")
        if changes and (why := self._why_no_metadata(found)):
            unrestored = f"the metadata {', '.join(changes)} is not restored: {why}"
            self._item = replace(item, settings=found.state["settings"])
            found = destination.look(self._item)
        self._seen = found
        self.version: int = found.state.get("version", 0)
        self.existed = bool(self.version) or found.presence is not Presence.MISSING
        self.deletion: str = found.state.get("deletion", "")
        self.stays: bool = found.state.get("stays", False)
        notes = (found.loss, item.note, item.unknown, found.warning, unrestored)
        self.warnings = [note for note in (*notes, item.plan_warning, found.plan_warning) if note]
        self.earlier_warnings: list[str] = []
        action = Action.OVERWRITE if self.existed else Action.CREATE
        self.counts: dict[Action, int] = dict.fromkeys(Action, 0) | {action: 1}
        self.steps = (Step(action=action, path=self.path, note="; ".join(self.warnings)),)

    def check_rights(self) -> None:
        """Nothing: the server judges the rights for one item when it is written."""

    def write(self) -> None:
        """Raises SecretNotWrittenError, and SecretWriteUnknownError if the outcome is not known."""
        refusal = write_unless_changed(self._destination, self._item, self._seen)
        if refusal:
            hint = "check the current secret, and restore again if you still want to"
            raise SecretNotWrittenError(f"write {self.path}", refusal, hint=hint)

    def _why_no_metadata(self, found: Found) -> str:
        try:
            lacking = self._destination.lacking([*self._destination.rights(self._item, found)])
        except SecretNotWrittenError as error:
            return error.why
        return f"the token lacks {', '.join(map(str, lacking))}" if lacking else ""


def write_unless_changed(destination: Destination, item: Item, seen: Found) -> str:
    """Write an item if the server still has what was `seen`, and read it back.

    Returns why it is not restored, or "". Check-and-set does not notice new metadata or a deletion, and not
    every engine has it. Raises SecretWriteUnknownError only if neither the response nor reading back shows
    the outcome.
    """
    if not seen.guarded and destination.look(item) != seen:
        return CONFLICT
    try:
        refusal = destination.write(item, seen)
    except SecretWriteUnknownError as error:
        return _find_out(destination, item, seen, error)
    try:
        return refusal or destination.read_back(item, seen)
    except SecretNotWrittenError as error:
        return f"the server accepted it, but it cannot be read back: {error.why}"


def _find_out(destination: Destination, item: Item, seen: Found, error: SecretWriteUnknownError) -> str:
    """Read an item back after a write without a clear response. Returns why it is not restored, or ""."""
    try:
        found = destination.look(item)
    except SecretNotWrittenError:
        raise error from None
    if found.presence is seen.presence is Presence.NOT_COMPARED:
        raise error
    if found.presence in (Presence.SAME, Presence.NOT_COMPARED):
        return ""
    if found.presence is Presence.MISSING or found == seen:
        return f"the write failed ({error.why}), and reading it back confirms that; check the server's log"
    raise error
