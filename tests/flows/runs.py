"""Run settings for flow tests, which pass the server and the store to the flow directly."""

from typing import Any

from msgspec.structs import replace

from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.documents.target import Target
from bao_backup.core.run.settings import RunSettings
from bao_backup.core.server.auth_methods import AuthMethod

NO_SERVER = ServerAccess(connection=ConnectionSpec(), auth=Auth(method=AuthMethod.TOKEN))


def run_to(key: str, **changes: Any) -> RunSettings:
    """Return the settings of a run that writes the backup at `key`. The key determines the cluster."""
    *above, namespace, name, _ = key.split("/")
    target = Target(path_prefix="/".join(above))
    settings = RunSettings(namespace=namespace, name=name, key=key, bao=NO_SERVER, target=target)
    return replace(settings, **changes)
