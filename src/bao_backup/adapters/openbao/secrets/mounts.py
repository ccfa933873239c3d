"""Enables engines, auth methods and namespaces in a running server. Existing ones are not modified."""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import Any

from msgspec.structs import replace

from bao_backup.adapters.openbao.secrets.engine_parts import ConfigPart, StoredEngine
from bao_backup.adapters.openbao.secrets.folder import EXTERNAL_PATH_MARKER, CompositeFolder, ServerFolder
from bao_backup.adapters.openbao.secrets.session import Session
from bao_backup.core.barrier.mounts import POLICIES, Mount
from bao_backup.core.errors.keys import SecretNotWrittenError
from bao_backup.core.secrets.item import Item
from bao_backup.core.secrets.kv import parse_json_object
from bao_backup.core.secrets.mount_requests import differing_tuning, is_configured
from bao_backup.core.secrets.plan import CONFLICT_REASON, Comparison, Incomplete, PathCapability, Presence
from bao_backup.core.secrets.roles import AUTH, CONFIG, is_auth

#: A key in `Comparison.state` that marks an item whose engine or namespace the plan creates.
_IN_NEW_MOUNT = "new"
#: In an item's name, this distinguishes a mount's configuration from a secret that is called "config".
CONFIG_MARKER = "\0"
#: A storage folder of mounts that cannot be restored -> the API folder that lists the same names.
_LISTED_FOLDERS = {"user": "users/", "group": "groups/", "key": "keys/", "role": "roles/", "roles": "roles/"}


def read_mount_entry(session: Session, mount: Mount) -> dict[str, Any]:
    """Return the server's mount table entry at the mount's path, or {} if nothing is enabled there."""
    table = session.read(f"{mount.namespace}sys/{'auth' if is_auth(mount) else 'mounts'}") or {}
    return dict(table.get(mount.path.removeprefix(AUTH), {}))


def read_mount_type(session: Session, mount: Mount) -> str:
    """Return the type of the server's mount at the mount's path, or "" if nothing is enabled there."""
    return str(read_mount_entry(session, mount).get("type", "")).removeprefix("ns_")


def find_missing_contents(session: Session, stored: StoredEngine) -> list[str]:
    """Return the paths in a mount of any type that the backup has, and that the server is known to lack.

    Only the names of users, groups, keys and roles are compared, and whether there is a configuration. A
    path that the mount does not have, or that the token cannot read, is skipped.
    """
    mount_path = stored.mount.full_path
    backed_up = defaultdict[str, set[str]](set)
    for record in stored.names():
        if record.count("/") == 1:
            folder, name = record.split("/")
            backed_up[folder].add(name)
    missing = []
    with suppress(SecretNotWrittenError):
        was_configured = is_configured(parse_json_object(stored.record(CONFIG) or b""))
        if was_configured and not is_configured(session.read(mount_path + CONFIG)):
            missing.append(CONFIG)
    for folder in backed_up.keys() & _LISTED_FOLDERS:
        listed = _LISTED_FOLDERS[folder]
        with suppress(SecretNotWrittenError):
            missing += (listed + name for name in backed_up[folder] - {*session.list(mount_path + listed)})
    return sorted(missing)


def supports_namespaces(session: Session, item: Item) -> bool:
    """Return whether the server supports namespaces, which Vault's community edition does not.

    `item` comes from `namespace_item`. Its API path is requested as a probe.
    """
    response = session.call(f"read {item.name} at {session.address}", "GET", item.name)
    return not (response.status == 404 and "enterprise-only" in response.errors())


def has_namespace(session: Session, item: Item) -> bool:
    """Return whether the namespace of a `namespace_item` exists.

    Raises SecretNotWrittenError if it is being deleted.
    """
    namespace = session.read(item.name)
    if namespace and namespace.get("tainted"):
        why = "the server is still deleting this namespace"
        raise SecretNotWrittenError(
            f"restore {item.guards}", why, hint="try again when the deletion has finished"
        )
    return namespace is not None


class MountCreator(ServerFolder):
    """Creates one `mount`, or a namespace if that is None. The item's `guards` is the created path."""

    def __init__(self, session: Session, item: Item, mount: Mount | None = None) -> None:
        super().__init__(session, "", item.name)
        self._mount = mount
        session.absent.add(item.guards)

    def names(self) -> Iterator[str]:
        """Return no names: this destination is a single path."""
        return iter(())

    def compare(self, item: Item) -> Comparison:
        """Compare the mount's type and tuning with the server's. If they match, mark it as existing.

        A `MountCreator` is planned only for a missing mount. This method also runs after the write, to verify
        it or to find out whether a write without a response took effect.
        """
        if not (entry := self._read()):
            return Comparison(Presence.MISSING)
        if entry.get("type", "").removeprefix("ns_") != item.data.get("type", ""):
            return Comparison(Presence.KEPT, note="the server has a mount of a different type at this path")
        if changed := differing_tuning(item.data, entry):
            return Comparison(
                Presence.KEPT, {"changed": changed}, f"different {', '.join(changed)} on the server"
            )
        self._session.absent.discard(item.guards)
        return Comparison(Presence.SAME)

    def required_capabilities(self, item: Item, comparison: Comparison) -> Iterable[PathCapability]:  # noqa: ARG002 - required by the port
        """Return `update` on the path, and also `sudo` for an auth method."""
        required = [PathCapability(self.path(""), "update")]
        if self._mount is not None and is_auth(self._mount):
            required.append(PathCapability(self.path(""), "sudo"))
        return required

    def write(self, item: Item, comparison: Comparison) -> str:  # noqa: ARG002 - required by the port
        """Create the mount or namespace. The server rejects a mount whose path is in use."""
        body = dict(item.data)
        if version := body.pop("plugin_version", ""):  # servers accept it only inside `config`
            body["config"] = body["config"] | {"plugin_version": version}
        return self._session.post(self.path(""), body, secrets=())

    def read_back(self, item: Item, planned: Comparison) -> str:
        """Check that the new mount exists with the backup's tuning. Return what is wrong, or "".

        Servers silently ignore unknown tuning fields. In that case the result is `Incomplete`, so that the
        items in the mount are still written.
        """
        current = self.compare(item)
        if current.presence is Presence.SAME:
            return ""
        if "changed" not in current.state:
            return super().read_back(item, planned)
        self._session.absent.discard(item.guards)
        return Incomplete(
            f"the mount is enabled, but the server did not store {', '.join(current.state['changed'])}"
        )

    def _read(self) -> dict[str, Any] | None:
        if self._mount is None:
            return self._session.read(self.path(""))
        return read_mount_entry(self._session, self._mount)


class UserLockout(ConfigPart):
    """The user lockout of an auth method, at the path that tunes it."""

    has_schema = False  # the API takes the fields under other names

    def read(self, name: str) -> dict[str, Any] | None:
        """Read only the lockout fields of the method's tuning. Return None if there are none."""
        method = self.path(name).removesuffix("tune").replace("sys/auth/", AUTH, 1)
        fields = None if self._session.is_absent(method) else super().read(name)
        lockout = {key: value for key, value in (fields or {}).items() if key.startswith("user_lockout_")}
        return lockout or None

    def required_capabilities(self, item: Item, comparison: Comparison) -> Iterable[PathCapability]:  # noqa: ARG002 - required by the port
        """Return `update` and `sudo` on the tuning path, as for enabling an auth method."""
        return [PathCapability(self.path(""), capability) for capability in ("update", "sudo")]

    def request_body(self, item: Item, comparison: Comparison) -> dict[str, Any]:  # noqa: ARG002 - required by the port
        """Nest the fields under `user_lockout_config`, with numbers as strings, as the API requires."""
        fields = {name.removeprefix("user_"): value for name, value in item.data.items()}
        config = {name: value if isinstance(value, bool) else str(value) for name, value in fields.items()}
        return {"user_lockout_config": config}


class MountTree(CompositeFolder):
    """Several mounts as one `Destination`. Names are full paths, and mounts may not be enabled yet."""

    def path(self, name: str) -> str:
        """Return the name for display, without internal markers."""
        return name.replace(CONFIG_MARKER, "").rpartition(EXTERNAL_PATH_MARKER)[2]

    def compare(self, item: Item) -> Comparison:
        """Compare the item. If its mount is not enabled yet, mark it to be compared again by `write`."""
        comparison = super().compare(item)
        if self._session.is_absent(item.name):
            return replace(comparison, state=comparison.state | {_IN_NEW_MOUNT: True}, guarded=True)
        return comparison

    def required_capabilities(self, item: Item, comparison: Comparison) -> Iterable[PathCapability]:
        """Delegate to the item's folder, without the marker for a new mount."""
        state = {name: value for name, value in comparison.state.items() if name != _IN_NEW_MOUNT}
        return super().required_capabilities(item, replace(comparison, state=state))

    def write(self, item: Item, comparison: Comparison) -> str:
        """Write an item to its mount. Return why that failed, or "".

        If this restore created the mount or namespace, the plan could not compare the item, so that is done
        now. An existing, different item is then a conflict with another client. The exception is the
        `default` policy, which every new namespace starts with, and which is overwritten.
        """
        if _IN_NEW_MOUNT in comparison.state:
            comparison = super().compare(item)
            if comparison.presence is Presence.SAME:
                return ""
            if comparison.presence is not Presence.MISSING and not item.name.endswith(f"/{POLICIES}default"):
                return CONFLICT_REASON
        return super().write(item, comparison)
