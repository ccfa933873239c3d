"""Enables engines, auth methods and namespaces in a running server. What exists is left as it is."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any

from msgspec.structs import replace

from bao_backup.adapters.openbao.secrets.folder import OUTSIDE, Folders, ServerFolder
from bao_backup.adapters.openbao.secrets.kind import Setting
from bao_backup.adapters.openbao.secrets.session import Session
from bao_backup.core.barrier.mounts import POLICIES, Mount
from bao_backup.core.errors.keys import SecretNotWrittenError
from bao_backup.core.secrets.item import Item
from bao_backup.core.secrets.mount_requests import other_tuning
from bao_backup.core.secrets.plan import CONFLICT, Found, Incomplete, Presence, Right
from bao_backup.core.secrets.roles import AUTH, is_auth

#: In the state of an item whose engine or namespace the plan creates.
_NEW = "new"
#: In a name, it sets a mount's configuration apart from a secret that is called "config".
APART = "\0"


def entry_at_server(session: Session, mount: Mount) -> dict[str, Any]:
    """What is enabled at a mount's path, as the server's table has it. Empty if nothing is."""
    table = session.read(f"{mount.namespace}sys/{'auth' if is_auth(mount) else 'mounts'}") or {}
    return dict(table.get(mount.path.removeprefix(AUTH), {}))


def type_at_server(session: Session, mount: Mount) -> str:
    """The type of what is enabled at a mount's path. Empty if nothing is."""
    return str(entry_at_server(session, mount).get("type", "")).removeprefix("ns_")


def supports_namespaces(session: Session, item: Item) -> bool:
    """False if the server answers as Vault's community edition does for a `namespace_item`."""
    reply = session.call(f"read {item.name} at {session.address}", "GET", item.name)
    return not (reply.status == 404 and "enterprise-only" in reply.errors())


def has_namespace(session: Session, item: Item) -> bool:
    """Whether the namespace of a `namespace_item` exists. Raises SecretNotWrittenError if it is going."""
    found = session.read(item.name)
    if found and found.get("tainted"):
        why = "the server is still deleting this namespace"
        raise SecretNotWrittenError(
            f"restore {item.guards}", why, hint="try again when the deletion has finished"
        )
    return found is not None


class Enabling(ServerFolder):
    """The one call that creates a `mount`, or else a namespace. Its item `guards` what it creates."""

    def __init__(self, session: Session, item: Item, mount: Mount | None = None) -> None:
        super().__init__(session, "", item.name)
        self._mount = mount
        session.absent.add(item.guards)

    def names(self) -> Iterator[str]:
        """None."""
        return iter(())

    def look(self, item: Item) -> Found:
        """Only what was missing has such an item. It is there after a write whose response was lost."""
        if not (entry := self._read()):
            return Found(Presence.MISSING)
        if entry.get("type", "").removeprefix("ns_") != item.data.get("type", ""):
            return Found(Presence.KEPT, note="the server has a mount of a different type at this path")
        if changed := other_tuning(item.data, entry):
            return Found(Presence.KEPT, {"changed": changed}, f"different {', '.join(changed)} on the server")
        self._session.absent.discard(item.guards)
        return Found(Presence.SAME)

    def rights(self, item: Item, found: Found) -> Iterable[Right]:  # noqa: ARG002 - the port's
        """An auth method needs `sudo`."""
        sudo = self._mount is not None and is_auth(self._mount)
        return [Right(self.path(""), each) for each in ("update", "sudo")[: 1 + sudo]]

    def write(self, item: Item, found: Found) -> str:  # noqa: ARG002 - the port's
        """The server refuses a mount whose path is in use."""
        body = dict(item.data)
        if version := body.pop("plugin_version", ""):  # servers return it outside, and take it only here
            body["config"] = body["config"] | {"plugin_version": version}
        return self._session.post(self.path(""), body, secrets=())

    def read_back(self, item: Item, seen: Found) -> str:
        """Servers ignore tuning that they do not know. The mount is filled all the same."""
        found = self.look(item)
        if found.presence is Presence.SAME:
            return ""
        if "changed" not in found.state:
            return super().read_back(item, seen)
        self._session.absent.discard(item.guards)
        return Incomplete(
            f"the mount is enabled, but the server did not store {', '.join(found.state['changed'])}"
        )

    def _read(self) -> dict[str, Any] | None:
        if self._mount is None:
            return self._session.read(self.path(""))
        return entry_at_server(self._session, self._mount)


class Lockout(Setting):
    """The user lockout of an auth method, at the path that tunes it."""

    has_schema = False  # the API takes the fields under other names

    def read(self, name: str) -> dict[str, Any] | None:
        """Only the fields of the lockout."""
        method = self.path(name).removesuffix("tune").replace("sys/auth/", AUTH, 1)
        fields = None if self._session.is_absent(method) else super().read(name)
        return {
            key: value for key, value in (fields or {}).items() if key.startswith("user_lockout_")
        } or None

    def rights(self, item: Item, found: Found) -> Iterable[Right]:  # noqa: ARG002 - the port's
        """As for enabling."""
        return [Right(self.path(""), each) for each in ("update", "sudo")]

    def body(self, item: Item, found: Found) -> dict[str, Any]:  # noqa: ARG002 - the port's
        """The API takes them nested, and numbers as text."""
        fields = {name.removeprefix("user_"): value for name, value in item.data.items()}
        return {"user_lockout_config": {k: v if isinstance(v, bool) else str(v) for k, v in fields.items()}}


class Tree(Folders):
    """Several mounts as one `Destination`. Names are whole paths, and mounts may not be enabled yet."""

    def path(self, name: str) -> str:
        """The name, for people."""
        return name.replace(APART, "").rpartition(OUTSIDE)[2]

    def look(self, item: Item) -> Found:
        """What a new mount has is known only after it is enabled."""
        found = super().look(item)
        if self._session.is_absent(item.name):
            return replace(found, state=found.state | {_NEW: True}, guarded=True)
        return found

    def rights(self, item: Item, found: Found) -> Iterable[Right]:
        """As its folder."""
        state = {name: value for name, value in found.state.items() if name != _NEW}
        return super().rights(item, replace(found, state=state))

    def write(self, item: Item, found: Found) -> str:
        """In a new mount, replace nothing but the default policy, with which a namespace starts."""
        if _NEW in found.state:
            found = super().look(item)
            if found.presence is Presence.SAME:
                return ""
            if found.presence is not Presence.MISSING and not item.name.endswith(f"/{POLICIES}default"):
                return CONFLICT
        return super().write(item, found)
