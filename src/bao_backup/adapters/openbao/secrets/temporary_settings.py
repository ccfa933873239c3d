"""A flag in a mount's configuration that is on only while a restore writes, such as `disable_upsert`.

After a kill, the flag alone does not tell whether a restore or an administrator has turned it on. So a marker
in the token's cubbyhole is written before the flag, and deleted after it. A flag without one is left alone.
"""

from __future__ import annotations

import hashlib
import shlex
from collections.abc import Iterator, Mapping
from functools import cached_property
from typing import Any

from bao_backup.adapters.openbao.secrets.kind import Fields, StoredEngine
from bao_backup.adapters.openbao.secrets.session import Session
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.keys import SecretNotWrittenError
from bao_backup.core.errors.restore import SecretWriteUnknownError
from bao_backup.core.secrets.item import Item, Stage
from bao_backup.core.secrets.kv import read_data
from bao_backup.core.secrets.plan import Found, Right


class _Marker:
    """The record in the token's cubbyhole that a restore has turned on the flag at `path`."""

    def __init__(self, session: Session, engine: str, path: str) -> None:
        self._session, self._flag_path = session, path
        self._name = f"cubbyhole/bao-backup/{hashlib.sha256(path.encode()).hexdigest()}"
        self._path = ""
        self.exists = False
        #: The earlier values of the fields that are changed together with the flag.
        self.before: dict[str, Any] = {}
        # A token has a cubbyhole only in its own namespace, which is the mount's or one above it.
        above = [engine[: end + 1] for end, character in enumerate(engine[:-1]) if character == "/"]
        for home in ("", *above):
            reply = session.call(self._doing("read"), "GET", home + self._name)
            if reply.status == 200 or (reply.status == 404 and not reply.errors()):
                self._path, self.exists = home + self._name, reply.status == 200
                self.before = ((read_data(reply.body) or {}).get("data") or {}).get("before") or {}
                break

    def create(self, before: dict[str, Any]) -> None:
        """Write it if the token may: batch tokens have no cubbyhole, and the default policy grants it."""
        current, self.before = self.exists and before == self.before, before
        if self._path and not current:
            body = {"path": self._flag_path, "before": before}
            self.exists = self._session.call(self._doing("write"), "POST", self._path, body).status < 300

    def delete(self) -> None:
        """Delete it, if it exists."""
        if self.exists:
            self.exists = self._session.call(self._doing("delete"), "DELETE", self._path).status >= 300

    def _doing(self, verb: str) -> str:
        return f"{verb} the marker for {self._flag_path} at {self._session.address}"


class TemporaryFlag(Fields):
    """A path of the configuration with such a flag. It is a `TemporarySetting` beside being a part.

    A kind puts it first among the bases of that part. The part then sees the flag as it was before.
    """

    #: The field. Its default is false, and a write of it alone leaves the other fields as they are.
    flag: str
    #: The part whose writes need it, such as "keys/".
    covered: str
    #: What happens without it, such as "an application can create a key under an old name".
    without: str
    #: See `TemporarySetting`.
    first_stage: int = Stage.BASIS
    protects = False

    #: Whether the flag is on because of this restore or an interrupted one.
    _held = False
    _wanted = False
    #: Whether the marker was written before the mount was enabled.
    _prepared = False
    _on_in_backup = False

    @property
    def covers(self) -> str:
        """See `TemporarySetting`."""
        return self._engine + self.covered

    @property
    def is_mounted(self) -> bool:
        """See `TemporarySetting`."""
        return not self._session.is_absent(self._engine)

    def companions(self, fields: Mapping[str, Any]) -> dict[str, Any]:  # noqa: ARG002 - for subclasses
        """The values that other fields must have while the flag is on, given the server's fields."""
        return {}

    def attach(self, backup: StoredEngine) -> None:
        """Find out whether an interrupted restore has left the flag on. Call it before all else."""
        self._on_in_backup = any(item.data.get(self.flag) for item in self.load(backup, None))
        self._held = self._marker.exists and self._is_on()

    def read(self, name: str) -> dict[str, Any] | None:
        """The server's fields, as they will be when the flag is put back."""
        fields = super().read(name)
        return fields | self._original if fields and self._held else fields

    def write(self, item: Item, found: Found) -> str:
        """Write the backup's configuration. From then on, the flag has the backup's value for good."""
        held, self._held = self._held, False  # the write is read back as it is
        try:
            refusal = super().write(item, found)
        except BaoBackupError:
            self._held = held
            raise
        if refusal:
            self._held = held
        else:
            self._prepared = False
            self._marker.delete()
        return refusal

    def plan(self, writes: int) -> Iterator[str]:
        """See `TemporarySetting`."""
        path = self.path("")
        if self._held:
            self._wanted = bool(writes)
            yield f"an interrupted restore left {self.flag} enabled at {path}; this restore resets it"
        elif self._is_on():
            self._wanted = bool(writes)  # the backup's configuration may turn it off first
            if not self._on_in_backup:
                yield (
                    f"{self.flag} is enabled at {path}, but not in the backup. If an interrupted restore "
                    f"left it enabled, run this when the restore is complete: {self._command}"
                )
        elif writes and (why := self._why_impossible()):
            yield f"{self.flag} cannot be enabled at {path} during the restore ({why}), so {self.without}"
        elif writes:
            self._wanted = True
            if self.protects and not self.is_mounted:
                yield (
                    f"{self._engine} is briefly open to clients before {self.flag} is enabled, so "
                    f"{self.without}"
                )

    def prepare(self) -> None:
        """A new mount is open from its first moment, so nothing else should be left to do by then."""
        if self._wanted and self.protects and not self.is_mounted:
            self._marker.create({})
            self._prepared = True

    def apply(self) -> str:
        """See `TemporarySetting`."""
        if not self._wanted or self._held:
            return ""
        companions: dict[str, Any] = {}
        if not self._prepared:
            fields = self._session.read(self.path(""), optional=True) or {}
            if fields.get(self.flag):
                return ""
            companions = self.companions(fields)
            self._marker.create({name: fields.get(name) for name in companions})
        self._held = True  # also if the response is lost
        if not (refusal := self._set({self.flag: True} | companions)):
            return ""
        self._held = False
        return f"{self.flag} could not be enabled at {self.path('')} ({refusal}), so {self.without}"

    def revert(self) -> str:
        """See `TemporarySetting`."""
        if self._held:
            if refusal := self._set(self._original):
                return refusal
            self._held = False
        self._marker.delete()
        return ""

    def describe_left(self, why: str) -> str:
        """See `TemporarySetting`."""
        if not self._held:
            return ""
        left = f"{self.flag} is still enabled at {self.path('')}: {why}"
        if self._marker.exists:
            return f"{left}. To reset it, rerun the command with the same token, or run: {self._command}"
        return f"{left}. To reset it, run: {self._command}"

    @cached_property
    def _marker(self) -> _Marker:
        return _Marker(self._session, self._engine, self.path(""))

    @property
    def _original(self) -> dict[str, Any]:
        return {self.flag: False} | self._marker.before

    @property
    def _command(self) -> str:
        others = (f"{name}={value}" for name, value in self._marker.before.items())
        return shlex.join(["bao", "write", self.path(""), f"{self.flag}=false", *others])

    def _set(self, fields: Mapping[str, Any]) -> str:
        """Write the flag with its companions, and read it back. Returns why that failed, or ""."""
        try:
            refusal = self._session.post(self.path(""), fields, secrets=())
        except (SecretNotWrittenError, SecretWriteUnknownError) as error:
            refusal = error.why
        stored = bool((self._session.read(self.path("")) or {}).get(self.flag))
        return "" if stored == fields[self.flag] else refusal or "the server ignored the write"

    def _is_on(self) -> bool:
        return bool((self._session.read(self.path(""), optional=True) or {}).get(self.flag))

    def _why_impossible(self) -> str:
        try:
            lacking = self.lacking([Right(self.path(""), capability) for capability in ("read", "update")])
        except SecretNotWrittenError as error:
            return error.why
        return f"the token lacks {', '.join(map(str, lacking))}" if lacking else ""
