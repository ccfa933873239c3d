"""Finds the place in a running server that a path names."""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import Any

import msgspec

from bao_backup.adapters.openbao.secrets.kv import PlainFolder, VersionedFolder
from bao_backup.adapters.openbao.secrets.policies import PolicyFolder
from bao_backup.adapters.openbao.secrets.session import NO_SERVER, Session
from bao_backup.core.barrier.mounts import KV_TYPES
from bao_backup.core.errors.keys import SecretNotWrittenError
from bao_backup.core.secrets.location import Place
from bao_backup.ports.secrets import Destination


class Engine(msgspec.Struct):
    """An engine or auth method, as the server describes it."""

    path: str
    type: str
    options: dict[str, str] | None = None
    #: Its tuning. Empty while it is yet to be enabled.
    config: dict[str, Any] = {}


def find_destination(
    session: Session, place: Place, warn: Callable[[str], None], *, overwrite: bool
) -> Destination:
    """The server's folder at this place. The plan says if its engine has another version than the backup's.

    Raises SecretNotWrittenError if no KV engine would get the secrets. It is the call of `kv put`.
    """
    if place.policies:
        return PolicyFolder(session, place.policies, place.folder.removeprefix(place.policies))
    found = find_engine(session, place, KV_TYPES, "KV")
    engine = found.path
    folder = place.folder.removeprefix(engine)
    version = 2 if (found.options or {}).get("version") == "2" else 1
    mismatch = ""
    if version != place.version:
        old, new = (f"{engine}{'data/' * (each == 2)}PATH" for each in (place.version, version))
        upgrade = f"; to upgrade it, run bao kv enable-versioning {engine}" if version == 1 else ""
        mismatch = (
            f"{engine} is KV version {version}, but the backup's engine is version {place.version}: "
            f"applications and policies must use {new} instead of {old}"
        )
        if place.name:
            mismatch += upgrade
        else:  # once for the folder, so that it is not lost in a long plan
            warn(f"warning: {mismatch}{upgrade}")
    if version == 2:
        return VersionedFolder(session, engine, folder, mismatch, overwrite=overwrite, blind=bool(place.name))
    return PlainFolder(session, engine, folder, mismatch)


def find_engine(session: Session, place: Place, types: Collection[str], what: str) -> Engine:
    """The engine at this place, with its whole path. Raises SecretNotWrittenError for another type."""
    if session.is_absent(place.path):
        return Engine(place.engine, next(iter(types)), {"version": str(place.version)})
    doing, path = (
        f"find the engine of {place.path} at {session.address}",
        place.path.removeprefix(place.namespace),
    )
    reply = session.call(doing, "GET", f"{place.namespace}sys/internal/ui/mounts/{path}")
    missing = SecretNotWrittenError(
        doing, f"there is no {what} engine at {place.engine or place.path}", hint=place.hint
    )
    if reply.status == 403 and "preflight" in reply.errors():
        raise SecretNotWrittenError(
            doing, f"{missing.why}, or the token has no permission on that path", hint=place.hint
        )
    if reply.status != 200:
        raise session.refused(doing, reply, f"a permission on {place.path}")
    try:
        found = msgspec.convert(reply.decode().get("data"), Engine)
    except msgspec.ValidationError:
        raise SecretNotWrittenError(doing, NO_SERVER) from None
    engine = place.namespace + found.path
    if not f"{place.path}/".startswith(engine) and found.path.startswith(place.namespace):
        engine = found.path  # an engine of a namespace below the asked one has its whole path
    if found.type not in types or place.engine not in ("", engine):
        raise missing
    if not place.folder.startswith(engine):
        raise SecretNotWrittenError(doing, "the path names an engine, not a secret", hint=f"use {engine}")
    return Engine(engine, found.type, found.options, found.config)


def find_namespace(session: Session, place: Place, engine: str) -> str:
    """The namespace of the engine that `find_engine` found. Its path does not show where that ends."""
    namespace = engine
    while not place.engine and len(namespace := namespace[: namespace.rfind("/", 0, -1) + 1]) > len(
        place.namespace
    ):
        doing = f"find the namespace of {engine} at {session.address}"
        path = f"{namespace}sys/internal/ui/mounts/{engine.removeprefix(namespace)}"
        if session.call(doing, "GET", path).status == 200:
            return namespace
    return place.namespace
