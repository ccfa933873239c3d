"""Finds the place in a running server that a path names."""

from __future__ import annotations

import msgspec

from bao_backup.adapters.openbao.recovery.kv import PlainFolder, VersionedFolder
from bao_backup.adapters.openbao.recovery.policies import PolicyFolder
from bao_backup.adapters.openbao.recovery.session import NO_SERVER, Session
from bao_backup.core.barrier.mounts import KV_TYPES
from bao_backup.core.errors.keys import SecretNotWrittenError
from bao_backup.core.recovery.place import Place
from bao_backup.ports.recovery import Destination


class _Engine(msgspec.Struct):
    """An engine, as the server describes it."""

    path: str
    type: str
    options: dict[str, str] | None = None


def find_destination(session: Session, place: Place, *, overwrite: bool) -> Destination:
    """The server's folder at this place. Its engine may have another version than the backup's.

    Raises SecretNotWrittenError if no KV engine would get the secrets. It is the call of `kv put`.
    """
    if place.policies:
        return PolicyFolder(session, place.policies, place.folder.removeprefix(place.policies))
    doing, path = (
        f"find the engine of {place.path} at {session.address}",
        place.path.removeprefix(place.namespace),
    )
    reply = session.call(doing, "GET", f"{place.namespace}sys/internal/ui/mounts/{path}")
    missing = SecretNotWrittenError(
        doing, f"there is no KV engine at {place.engine or place.path}", hint=place.hint
    )
    if reply.status == 403 and "preflight" in reply.errors():
        raise SecretNotWrittenError(doing, f"{missing.why}, or the token has no right there", hint=place.hint)
    if reply.status != 200:
        raise session.refused(doing, reply, f"a right on {place.path}")
    try:
        found = msgspec.convert(reply.decode().get("data"), _Engine)
    except msgspec.ValidationError:
        raise SecretNotWrittenError(doing, NO_SERVER) from None
    engine = place.namespace + found.path
    if not f"{place.path}/".startswith(engine) and found.path.startswith(place.namespace):
        engine = found.path  # an engine of a namespace below the asked one has its whole path
    if found.type not in KV_TYPES or place.engine not in ("", engine):
        raise missing
    if not place.folder.startswith(engine):
        raise SecretNotWrittenError(doing, "it names an engine, and no secret", hint=f"write {engine}")
    folder = place.folder.removeprefix(engine)
    if (found.options or {}).get("version") == "2":
        return VersionedFolder(session, engine, folder, overwrite=overwrite, blind=bool(place.name))
    return PlainFolder(session, engine, folder)
