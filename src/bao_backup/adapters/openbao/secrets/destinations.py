"""Resolves a restore location to an engine, a namespace and a `Destination` in a running server."""

from collections.abc import Callable, Collection
from typing import Any

import msgspec

from bao_backup.adapters.openbao.secrets.kv import KvV1Folder, KvV2Folder
from bao_backup.adapters.openbao.secrets.policies import PolicyFolder
from bao_backup.adapters.openbao.secrets.session import UNEXPECTED_RESPONSE, Session
from bao_backup.core import shell
from bao_backup.core.barrier.mounts import KV_TYPES
from bao_backup.core.errors.keys import SecretNotWrittenError
from bao_backup.core.secrets.location import RestoreLocation
from bao_backup.ports.secrets import Destination


class Engine(msgspec.Struct):
    """An engine or auth method, as the server describes it."""

    path: str
    type: str
    options: dict[str, str] | None = None
    #: Its tuning. Empty until it is enabled.
    config: dict[str, Any] = {}
    accessor: str = ""


def find_destination(
    session: Session, location: RestoreLocation, warn: Callable[[str], None], *, overwrite: bool
) -> Destination:
    """Return the KV or policy folder at `location`, looking up the engine as `kv put` does.

    The plan reports if the engine has another KV version than the backup's. Raises SecretNotWrittenError if
    there is no KV engine at the location.
    """
    if location.policies_path:
        return PolicyFolder(
            session, location.policies_path, location.folder.removeprefix(location.policies_path)
        )
    mount = find_engine(session, location, KV_TYPES, "KV")
    engine = mount.path
    folder = location.folder.removeprefix(engine)
    version = 2 if (mount.options or {}).get("version") == "2" else 1
    mismatch = ""
    if version != location.version:
        old_path = f"{engine}data/PATH" if location.version == 2 else f"{engine}PATH"
        new_path = f"{engine}data/PATH" if version == 2 else f"{engine}PATH"
        command = f"bao kv enable-versioning {shell.operands(engine)}"
        upgrade = f"; to upgrade it, run {command}" if version == 1 else ""
        mismatch = (
            f"{engine} is KV version {version}, but the backup's engine is version {location.version}: "
            f"applications and policies must use {new_path} instead of {old_path}"
        )
        if location.name:
            mismatch += upgrade
        else:  # once for the folder, so that it is not lost in a long plan
            warn(f"warning: {mismatch}{upgrade}")
    if version == 2:
        return KvV2Folder(
            session, engine, folder, mismatch, overwrite=overwrite, skip_value_read=bool(location.name)
        )
    return KvV1Folder(session, engine, folder, mismatch)


def find_engine(
    session: Session, location: RestoreLocation, types: Collection[str], type_label: str
) -> Engine:
    """Look up the engine at `location` on the server, and return it with its full path.

    Raise SecretNotWrittenError unless its type is one of `types`. `type_label`, such as "KV", names them in
    the error. If the restore has yet to enable the engine, return a placeholder without sending a request.
    """
    if session.is_absent(location.path):
        return Engine(location.engine, next(iter(types)), {"version": str(location.version)})
    doing = f"find the engine of {location.path} at {session.address}"
    path = location.path.removeprefix(location.namespace)
    response = session.call(doing, "GET", f"{location.namespace}sys/internal/ui/mounts/{path}")
    not_found = SecretNotWrittenError(
        doing, f"there is no {type_label} engine at {location.engine or location.path}", hint=location.hint
    )
    if response.status == 403 and "preflight" in response.errors():
        raise SecretNotWrittenError(
            doing, f"{not_found.why}, or the token has no permission on that path", hint=location.hint
        )
    if response.status != 200:
        raise session.request_error(doing, response, f"a permission on {location.path}")
    try:
        mount = msgspec.convert(response.decode().get("data"), Engine)
    except msgspec.ValidationError:
        raise SecretNotWrittenError(doing, UNEXPECTED_RESPONSE) from None
    engine = location.namespace + mount.path
    if not f"{location.path}/".startswith(engine) and mount.path.startswith(location.namespace):
        engine = mount.path  # the server returns the full path for an engine in a child namespace
    if mount.type not in types or location.engine not in ("", engine):
        raise not_found
    if not location.folder.startswith(engine):
        raise SecretNotWrittenError(
            doing, "the path names an engine, not a secret", hint=f"use {shell.quote(engine)}"
        )
    return Engine(engine, mount.type, mount.options, mount.config, mount.accessor)


def find_namespace(session: Session, location: RestoreLocation, engine: str) -> str:
    """Return the namespace of an engine from `find_engine`.

    The engine's path does not show where the namespace ends, so each prefix is tried, longest first.
    """
    if location.engine:
        return location.namespace
    namespace = engine
    while True:
        namespace = namespace[: namespace.rfind("/", 0, -1) + 1]  # drop the last segment
        if len(namespace) <= len(location.namespace):
            return location.namespace
        doing = f"find the namespace of {engine} at {session.address}"
        path = f"{namespace}sys/internal/ui/mounts/{engine.removeprefix(namespace)}"
        if session.call(doing, "GET", path).status == 200:
            return namespace
