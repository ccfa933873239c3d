"""Which writes must not happen, because an item that they depend on is not restored."""

from __future__ import annotations

from bao_backup.core.recovery.item import Item


class Failures:
    """The items that are not restored. Paths are those at the server."""

    def __init__(self) -> None:
        #: The path of such an item, or of a folder above it -> the path of the first cause.
        self._causes: dict[str, str] = {}
        #: What such an item guards -> its stage, and the path of the first cause.
        self._guards: dict[str, tuple[int, str]] = {}

    def add(self, item: Item, path: str, cause: str = "") -> None:
        """Record that an item is not restored. One that was held back has the `cause` of that."""
        cause = cause or path
        folders = (path[: end + 1] for end, character in enumerate(path) if character == "/")
        for needed in (path, *folders):
            self._causes.setdefault(needed, cause)
        earlier = self._guards.get(item.guards)
        if item.blocks and not item.left_out and (earlier is None or item.stage < earlier[0]):
            self._guards[item.guards] = (item.stage, cause)

    def holding_back(self, item: Item) -> str:
        """The path of the item for whose lack this one must not be written. Empty if there is none."""
        for guarded, (stage, cause) in self._guards.items():
            if item.stage > stage and item.name.startswith(guarded):
                return cause
        return next((self._causes[path] for path in item.needs if path in self._causes), "")
