"""Folders of KV engines in a running server (https://openbao.org/api-docs/secret/kv/)."""

from abc import ABC, abstractmethod
from collections.abc import Iterable, Iterator
from typing import Any

import msgspec
from msgspec.structs import replace

from bao_backup.adapters.openbao.secrets.folder import ServerFolder, hash_fields
from bao_backup.adapters.openbao.secrets.session import UNEXPECTED_RESPONSE, Session
from bao_backup.core.errors.keys import SecretNotWrittenError
from bao_backup.core.secrets.item import Item, same_value
from bao_backup.core.secrets.kv_plan import (
    EngineConfig,
    KvWrite,
    ServerMetadata,
    ValueMatch,
    compare_secret,
    describe_lifetime,
    may_lack_metadata,
    plan_writes,
    unstored_metadata,
)
from bao_backup.core.secrets.plan import UNVERSIONED_LOSS, Comparison, PathCapability, Presence


class _KvFolder(ServerFolder, ABC):
    """The base of KV folders.

    `mismatch` is the warning for a backup whose engine has another KV version. Each step of the plan repeats
    it.
    """

    def __init__(self, session: Session, engine: str, folder: str, mismatch: str) -> None:
        super().__init__(session, engine, folder)
        self._mismatch = mismatch

    def compare(self, item: Item) -> Comparison:
        """Compare a secret with the server's, and add the warning about a KV version mismatch."""
        comparison = self._compare(item)
        warning = "; ".join(filter(None, (self._mismatch, comparison.warning)))
        # A plan shows warnings only for writes, but applications cannot find an unchanged secret either.
        notes = (comparison.note, self._mismatch if comparison.presence is Presence.SAME else "")
        return replace(comparison, warning=warning, note="; ".join(filter(None, notes)))

    @abstractmethod
    def _compare(self, item: Item) -> Comparison: ...


class KvV1Folder(_KvFolder):
    """A folder of KV version 1. It has neither check-and-set nor metadata."""

    def names(self) -> Iterator[str]:
        """Return the names of all secrets."""
        return self._list_recursively(self.path(""))

    def _compare(self, item: Item) -> Comparison:
        """Compare the values."""
        data = self._session.read(self.path(item.name))
        warning = "the metadata is not restored: KV version 1 has none" if item.settings else ""
        warning = "; ".join(filter(None, (warning, describe_lifetime(item, 0))))
        if data is None:
            return Comparison(Presence.MISSING, warning=warning)
        state = {"digest": hash_fields(data)}
        if same_value(item.data, data):
            return Comparison(Presence.SAME, state, warning=warning)
        return Comparison(Presence.DIFFERENT, state, warning=warning, loss=UNVERSIONED_LOSS)

    def required_capabilities(self, item: Item, comparison: Comparison) -> Iterable[PathCapability]:
        """Return `create` or `update` on the secret."""
        return [PathCapability(self.path(item.name), "update" if comparison.state else "create")]

    def write(self, item: Item, comparison: Comparison) -> str:  # noqa: ARG002 - required by the port
        """Send the value."""
        return self._session.post(self.path(item.name), item.data)


class KvV2Folder(_KvFolder):
    """A folder of KV version 2. A value becomes a new version, with check-and-set.

    Args:
        session: the server.
        engine: the path of the engine with its namespace.
        folder: the prefix of each name in the engine.
        mismatch: see `_KvFolder`.
        overwrite: whether metadata that the server has is replaced.
        skip_value_read: write each value without comparing it, so that no read capability is needed. A
            value that an earlier restore may have written is still compared, if the token can read it.

    Attributes:
        config: the settings of the engine, if they can be read.
        assumed_config: the settings that the plan uses otherwise. By default, those of a new engine.
    """

    def __init__(
        self,
        session: Session,
        engine: str,
        folder: str,
        mismatch: str,
        *,
        overwrite: bool,
        skip_value_read: bool,
    ) -> None:
        super().__init__(session, engine, folder, mismatch)
        self._overwrite = overwrite
        self._skip_value_read = skip_value_read
        self.config = self._read_config()
        self.assumed_config = EngineConfig()

    def names(self) -> Iterator[str]:
        """Return the names of all secrets, including deleted ones."""
        return self._list_recursively(self._api_path("metadata", ""))

    def _compare(self, item: Item) -> Comparison:
        """Compare the current version and the metadata."""
        path = self._api_path("metadata", item.name)
        metadata = self._decode(path, self._session.read(path), ServerMetadata)
        current = self._match_value(item, metadata) if metadata else ValueMatch.ABSENT
        config = self.config
        if config and metadata and metadata.recoverable_versions and current is not ValueMatch.SAME:
            config = self._read_config()  # the limit may have been lowered since the plan
        return compare_secret(
            item, metadata, current, config or self.assumed_config, overwrite=self._overwrite
        )

    def required_capabilities(self, item: Item, comparison: Comparison) -> Iterable[PathCapability]:
        """Return `create` for the first write of a new secret, and `update` for every other write."""
        return [
            PathCapability(
                self._api_path(write.part, item.name),
                "update" if number or comparison.state["exists"] else "create",
            )
            for number, write in enumerate(plan_writes(item, comparison))
        ]

    def write(self, item: Item, comparison: Comparison) -> str:
        """Send value and metadata."""
        completed: list[KvWrite] = []
        for write in plan_writes(item, comparison):
            if rejection := self._session.post(self._api_path(write.part, item.name), write.body):
                has_value = any(earlier.part == "data" for earlier in completed)
                return f"the value was written, but not the metadata: {rejection}" if has_value else rejection
            completed.append(write)
        return ""

    def read_back(self, item: Item, planned: Comparison) -> str:
        """Check that the written value and metadata were stored. Return what is wrong, or "".

        If the new version cannot be read back, it is enough that the metadata shows a high enough version
        number.
        """
        version = planned.state["version"] + 1
        value_unconfirmed = planned.state["value"]
        if value_unconfirmed:
            response = self._session.read(self._api_path("data", item.name), optional=True) or {}
            if (response.get("metadata") or {}).get("version") == version:
                if not same_value(item.data, response.get("data"), rounded=True):
                    return "the server stored a different value"
                value_unconfirmed = False
        if not (value_unconfirmed or planned.state["changes"]):
            return ""
        path = self._api_path("metadata", item.name)
        metadata = self._decode(path, self._session.read(path), ServerMetadata)
        if metadata is None or (value_unconfirmed and metadata.current_version < version):
            return "the server accepted it, but it is missing"
        changed = unstored_metadata(item, planned, metadata)
        return f"the server stored it with different {', '.join(changed)}" if changed else ""

    def _match_value(self, item: Item, metadata: ServerMetadata) -> ValueMatch:
        """Read the server's current value, and compare it with the item's."""
        if not metadata.current_version:
            return ValueMatch.ABSENT
        if self._skip_value_read and not may_lack_metadata(item, metadata):
            return ValueMatch.DIFFERENT
        # The server's clock decides whether a version has expired.
        response = self._session.read(self._api_path("data", item.name), optional=self._skip_value_read) or {}
        if response.get("data") is None:
            return ValueMatch.DIFFERENT if self._skip_value_read else ValueMatch.ABSENT
        return (
            ValueMatch.SAME if same_value(item.data, response["data"], rounded=True) else ValueMatch.DIFFERENT
        )

    def _read_config(self) -> EngineConfig | None:
        path = f"{self._engine}config"
        return self._decode(path, self._session.read(path, optional=True), EngineConfig)

    def _decode[T](self, path: str, response: dict[str, Any] | None, struct_type: type[T]) -> T | None:
        try:
            return None if response is None else msgspec.convert(response, struct_type, str_keys=True)
        except msgspec.ValidationError:
            raise SecretNotWrittenError(
                f"read {path} at {self._session.address}", UNEXPECTED_RESPONSE
            ) from None

    def _api_path(self, part: str, name: str) -> str:
        return f"{self._engine}{part}/{self._folder}{name}"
