"""A flag in a mount's configuration that is enabled only while a restore writes, such as `disable_upsert`.

If the process is killed, the flag alone does not show whether a restore or an administrator enabled it. So a
marker is written to the token's cubbyhole before the flag is set, and deleted after it is reset. A flag
without a marker is left alone.
"""

import hashlib
from collections.abc import Iterator, Mapping
from functools import cached_property
from typing import Any

from bao_backup.adapters.openbao.secrets.engine_parts import ObjectPart, StoredEngine
from bao_backup.adapters.openbao.secrets.session import Session
from bao_backup.core import shell
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.keys import SecretNotWrittenError
from bao_backup.core.errors.restore import SecretWriteUnknownError
from bao_backup.core.secrets.item import Item, Stage
from bao_backup.core.secrets.kv import parse_json_object
from bao_backup.core.secrets.plan import Comparison, PathCapability


class _Marker:
    """The record in the token's cubbyhole that a restore has turned on the flag at `path`."""

    def __init__(self, session: Session, engine: str, path: str) -> None:
        self._session = session
        self._flag_path = path
        self._name = f"cubbyhole/bao-backup/{hashlib.sha256(path.encode()).hexdigest()}"
        #: `_name` with the namespace of the token's cubbyhole. Empty if no cubbyhole can be read.
        self._path = ""
        self.exists = False
        #: The earlier values of the fields that are changed together with the flag.
        self.original_values: dict[str, Any] = {}
        # A token has a cubbyhole only in its own namespace, which is the mount's or one above it.
        prefixes = [engine[: end + 1] for end, character in enumerate(engine[:-1]) if character == "/"]
        for namespace in ("", *prefixes):
            response = session.call(self._describe_action("read"), "GET", namespace + self._name)
            if response.status == 200 or (response.status == 404 and not response.errors()):
                self._path = namespace + self._name
                self.exists = response.status == 200
                data = (parse_json_object(response.body) or {}).get("data") or {}
                self.original_values = data.get("before") or {}
                break

    def create(self, original_values: dict[str, Any]) -> None:
        """Write the marker to the token's cubbyhole, with the values to put back when the flag is reset.

        A denied write is not an error. The default policy allows the write, but batch tokens have no
        cubbyhole.
        """
        is_current = self.exists and original_values == self.original_values
        self.original_values = original_values
        if self._path and not is_current:
            body = {"path": self._flag_path, "before": original_values}
            self.exists = (
                self._session.call(self._describe_action("write"), "POST", self._path, body).status < 300
            )

    def delete(self) -> None:
        """Delete the marker if it exists."""
        if self.exists:
            self.exists = (
                self._session.call(self._describe_action("delete"), "DELETE", self._path).status >= 300
            )

    def _describe_action(self, verb: str) -> str:
        return f"{verb} the marker for {self._flag_path} at {self._session.address}"


class TemporaryFlag(ObjectPart):
    """A configuration path with a temporary flag. It is both an `EnginePart` and a `TemporarySetting`.

    List it first among the base classes of a part. The part then sees the flag's original value.
    """

    #: The field's name. Its default is false, and writing it alone leaves the other fields unchanged.
    flag: str
    #: The part whose writes need it, such as "keys/".
    covered_folder: str
    #: What happens without it, such as "an application can create a key under an old name".
    risk_without_flag: str
    #: See `TemporarySetting`.
    first_stage: int = Stage.DEPENDENCY
    blocks_clients = False

    #: Whether the flag is on because of this restore or an interrupted one.
    _enabled_by_restore = False
    _planned = False
    #: Whether the marker was written before the mount was enabled.
    _prepared = False
    _on_in_backup = False

    @property
    def path_prefix(self) -> str:
        """See `TemporarySetting`."""
        return self._engine + self.covered_folder

    @property
    def is_mounted(self) -> bool:
        """See `TemporarySetting`."""
        return not self._session.is_absent(self._engine)

    def companion_fields(self, fields: Mapping[str, Any]) -> dict[str, Any]:  # noqa: ARG002 - for subclasses
        """Return the values that other fields need while the flag is on, given the server's `fields`."""
        return {}

    def attach(self, backup: StoredEngine) -> None:
        """Detect whether an interrupted restore left the flag on. Call this before any other method."""
        self._on_in_backup = any(item.data.get(self.flag) for item in self.load(backup, None))
        self._enabled_by_restore = self._marker.exists and self._is_on()

    def read(self, name: str) -> dict[str, Any] | None:
        """Read the server's fields, as they will be once the flag is reverted."""
        fields = super().read(name)
        return fields | self._original_fields if fields and self._enabled_by_restore else fields

    def write(self, item: Item, comparison: Comparison) -> str:
        """Write the backup's configuration. After that, the flag keeps the backup's value."""
        was_enabled = self._enabled_by_restore
        self._enabled_by_restore = False  # so that the write is read back unaltered
        try:
            rejection = super().write(item, comparison)
        except BaoBackupError:
            self._enabled_by_restore = was_enabled
            raise
        if rejection:
            self._enabled_by_restore = was_enabled
        else:
            self._prepared = False
            self._marker.delete()
        return rejection

    def plan(self, writes: int) -> Iterator[str]:
        """Decide whether the restore will enable the flag, and yield warnings for the plan.

        `writes` is the number of planned writes that need the flag.
        """
        path = self.path("")
        if self._enabled_by_restore:
            self._planned = bool(writes)
            yield f"an interrupted restore left {self.flag} enabled at {path}; this restore resets it"
        elif self._is_on():
            # The backup's configuration may turn it off first.
            self._planned = bool(writes) and not self._denial_reason()
            if not self._on_in_backup:
                yield (
                    f"{self.flag} is enabled at {path}, but not in the backup. If an interrupted restore "
                    f"left it enabled, run this when the restore is complete: {self._reset_command}"
                )
        elif writes and (why := self._denial_reason()):
            yield (
                f"{self.flag} cannot be enabled at {path} during "
                f"the restore ({why}), so {self.risk_without_flag}"
            )
        elif writes:
            self._planned = True
            if self.blocks_clients and not self.is_mounted:
                yield (
                    f"{self._engine} is briefly open to clients before {self.flag} is enabled, so "
                    f"{self.risk_without_flag}"
                )

    def prepare(self) -> None:
        """Write the marker early if the flag must block clients from a mount that is not enabled yet.

        A new mount is open to clients until the flag is set. Writing the marker beforehand shortens that
        time.
        """
        if self._planned and self.blocks_clients and not self.is_mounted:
            self._marker.create({})
            self._prepared = True

    def apply(self) -> str:
        """Write the marker and enable the flag, if planned. Return a warning if that fails, or ""."""
        if not self._planned or self._enabled_by_restore:
            return ""
        companions: dict[str, Any] = {}
        if not self._prepared:
            fields = self._session.read(self.path(""), optional=True) or {}
            if fields.get(self.flag):
                return ""
            companions = self.companion_fields(fields)
            self._marker.create({name: fields.get(name) for name in companions})
        self._enabled_by_restore = True  # even if the response is lost
        if not (rejection := self._write_flag({self.flag: True} | companions)):
            return ""
        self._enabled_by_restore = False
        return (
            f"{self.flag} could not be enabled at {self.path('')} ({rejection}), so {self.risk_without_flag}"
        )

    def revert(self) -> str:
        """Reset the flag if a restore enabled it, and delete the marker. Return why that failed, or ""."""
        if self._enabled_by_restore:
            if rejection := self._write_flag(self._original_fields):
                return rejection
            self._enabled_by_restore = False
        self._marker.delete()
        return ""

    def leftover_warning(self, why: str) -> str:
        """See `TemporarySetting`."""
        if not self._enabled_by_restore:
            return ""
        warning = f"{self.flag} is still enabled at {self.path('')}: {why}"
        if self._marker.exists:
            return (
                f"{warning}. To reset it, rerun the command with the same token, or run: "
                f"{self._reset_command}"
            )
        return f"{warning}. To reset it, run: {self._reset_command}"

    @cached_property
    def _marker(self) -> _Marker:
        return _Marker(self._session, self._engine, self.path(""))

    @property
    def _original_fields(self) -> dict[str, Any]:
        return {self.flag: False} | self._marker.original_values

    @property
    def _reset_command(self) -> str:
        companions = (f"{name}={value}" for name, value in self._marker.original_values.items())
        return "bao write " + shell.operands(self.path(""), f"{self.flag}=false", *companions)

    def _write_flag(self, fields: Mapping[str, Any]) -> str:
        """Write the flag and its `companion_fields`, and read it back. Return why that failed, or ""."""
        try:
            rejection = self._session.post(self.path(""), fields, secrets=())
        except (SecretNotWrittenError, SecretWriteUnknownError) as error:
            rejection = error.why
        stored = bool((self._session.read(self.path("")) or {}).get(self.flag))
        if stored == fields[self.flag]:
            return ""
        return rejection or "the server ignored the write"

    def _is_on(self) -> bool:
        """Return whether the flag is on. If the token cannot read it, assume the backup's value."""
        fields = self._session.read(self.path(""), optional=True)
        return self.is_mounted and self._on_in_backup if fields is None else bool(fields.get(self.flag))

    def _denial_reason(self) -> str:
        """Return why the token cannot read and update the flag, or "" if it can."""
        try:
            missing = self.missing_capabilities(
                [PathCapability(self.path(""), capability) for capability in ("read", "update")]
            )
        except SecretNotWrittenError as error:
            return error.why
        return f"the token lacks {', '.join(map(str, missing))}" if missing else ""
