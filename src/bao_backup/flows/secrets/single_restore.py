"""Restores one secret or policy, whatever value the server has under its name."""

from contextlib import suppress

from msgspec.structs import replace

from bao_backup.core.errors.keys import SecretNotInBackupError, SecretNotWrittenError
from bao_backup.core.errors.restore import SecretWriteUnknownError
from bao_backup.core.secrets.item import Item
from bao_backup.core.secrets.kv import Secret
from bao_backup.core.secrets.plan import CONFLICT_REASON, UNVERSIONED_LOSS, Action, Comparison, Presence, Step
from bao_backup.ports.secrets import Destination


class SingleRestore:
    """The restore of one item. The constructor only reads the server, and may raise SecretNotWrittenError.

    Attributes:
        secret: the secret in the backup.
        path: the item's path on the server.
        existed: whether the server has a value, or had one.
        version: the server's current version. 0 in an engine without versions.
        writes_value: false if that version has the backup's value, as after an earlier restore.
        deletion: whether that version is destroyed, or as of when it is deleted. Otherwise empty.
        version_survives: whether the write is certain not to destroy that version.
        version_at_risk: whether some servers destroy that version, and others keep it.
        warnings: what the write destroys, and which parts of the item are not restored.
        details: those of `warnings` that hold for every such restore, and need no action.
        earlier_warnings: the warnings that were shown while the backup was read.
        counts: see `BulkRestore`.
        steps: the plan, which has a single step.
    """

    def __init__(self, destination: Destination, secret: Secret, item: Item) -> None:
        self._destination = destination
        self._item = item
        self.secret = secret
        self.path = destination.path(item.name)
        if item.absent_reason:
            raise SecretNotInBackupError(
                f"restore {self.path}", item.absent_reason, hint="secrets get can still read it"
            )
        comparison = destination.compare(item)
        self._metadata_failure = ""
        # A token that may write only the value still restores that, and then the restore fails.
        changes = comparison.state.get("changes")
        if changes and (why := self._metadata_denial_reason(comparison)):
            self._metadata_failure = f"the metadata {', '.join(changes)} is not restored: {why}"
            self._item = replace(item, settings=comparison.state["settings"])
            comparison = destination.compare(self._item)
        self._comparison = comparison
        self.version: int = comparison.state.get("version", 0)
        self.existed = bool(self.version) or comparison.presence is not Presence.MISSING
        self.writes_value: bool = comparison.state.get("value", True)
        self.deletion: str = comparison.state.get("deletion", "")
        self.version_survives: bool = comparison.state.get("stays", False)
        self.version_at_risk: bool = comparison.state.get("atRisk", False)
        # If the server still has the secret, it has its own earlier versions, too.
        versions_note = "" if self.version else item.detail
        notes = (
            comparison.loss,
            item.note,
            versions_note,
            item.unknown,
            comparison.warning,
            self._metadata_failure,
        )
        self.warnings = [note for note in (*notes, item.plan_warning, comparison.plan_warning) if note]
        self.details = {item.detail, UNVERSIONED_LOSS}
        self.earlier_warnings: list[str] = []
        action = Action.OVERWRITE if self.existed else Action.CREATE
        self.counts: dict[Action, int] = dict.fromkeys(Action, 0) | {action: 1}
        self.steps = (Step(action=action, path=self.path, note="; ".join(self.warnings)),)

    def check_capabilities(self) -> None:
        """Do nothing: for a single item, the server checks the capabilities when it is written."""

    def check_dry_run(self) -> None:
        """Raise SecretNotWrittenError if the token is known to lack a capability for the write."""
        why = self._metadata_failure
        with suppress(SecretNotWrittenError):  # the write works without the permission to ask
            why = self._denial_reason(self._comparison) or why
        if why:
            raise SecretNotWrittenError(f"write {self.path}", why, hint=SecretNotWrittenError.denied_hint)

    def write(self) -> None:
        """Write the item.

        Raises SecretNotWrittenError, or SecretWriteUnknownError if the outcome is unknown.
        """
        failure = write_unless_changed(self._destination, self._item, self._comparison)
        if failure:
            hint = "check the current secret, and restore again if you still want to"
            raise SecretNotWrittenError(f"write {self.path}", failure, hint=hint)
        if self._metadata_failure:
            hint = f"only the value is restored; add --overwrite, and {SecretNotWrittenError.denied_hint}"
            raise SecretNotWrittenError(f"restore all of {self.path}", self._metadata_failure, hint=hint)

    def _metadata_denial_reason(self, comparison: Comparison) -> str:
        """Return why the token cannot write the item with its metadata, or "" if it can."""
        try:
            return self._denial_reason(comparison)
        except SecretNotWrittenError as error:
            return error.why

    def _denial_reason(self, comparison: Comparison) -> str:
        required = [*self._destination.required_capabilities(self._item, comparison)]
        missing = self._destination.missing_capabilities(required)
        return f"the token lacks {', '.join(map(str, missing))}" if missing else ""


def write_unless_changed(destination: Destination, item: Item, planned: Comparison) -> str:
    """Write an item unless it has changed on the server since the `planned` comparison, and read it back.

    Return why it was not restored, or "". The item is compared again because check-and-set does not detect
    new metadata or a deletion, and not every engine supports it. Raises SecretWriteUnknownError only if
    neither the response nor reading back shows the outcome.
    """
    if not planned.guarded and destination.compare(item) != planned:
        return CONFLICT_REASON
    try:
        rejection = destination.write(item, planned)
    except SecretWriteUnknownError as error:
        return _resolve_unknown_write(destination, item, planned, error)
    try:
        return rejection or destination.read_back(item, planned)
    except SecretNotWrittenError as error:
        return f"the server accepted it, but it cannot be read back: {error.why}"


def _resolve_unknown_write(
    destination: Destination, item: Item, planned: Comparison, error: SecretWriteUnknownError
) -> str:
    """Read an item back to find out whether a write without a clear response took effect.

    Return "" if the item was written, and a message if it was not. Raise `error`, the write's original error,
    if the outcome is still unknown. `planned` is the comparison from before the write.
    """
    try:
        current = destination.compare(item)
    except SecretNotWrittenError:
        raise error from None
    if current.presence is planned.presence is Presence.NOT_COMPARED:
        raise error
    if current.presence in (Presence.SAME, Presence.NOT_COMPARED):
        return ""
    if current.presence is Presence.MISSING or current == planned:
        return f"the write failed ({error.why}), and reading it back confirms that; check the server's log"
    raise error
