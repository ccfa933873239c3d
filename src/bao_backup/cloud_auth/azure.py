"""The proof for the login method `azure`: a token of Microsoft Entra ID, and the names of the machine.

Sources: Vault documentation, "Azure auth method", login; Azure documentation, "Azure Instance Metadata
Service".
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from functools import partial
from urllib.parse import urlsplit

import msgspec

from bao_backup.adapters.storage.azure.credentials import Bearer
from bao_backup.adapters.storage.azure.identity import REMEDY, ambient_identity
from bao_backup.adapters.storage.azure.token_services import Resource, fetch
from bao_backup.adapters.storage.credentials.cache import CredentialCache
from bao_backup.adapters.storage.credentials.request import RequestContext
from bao_backup.adapters.storage.credentials.transport import Transport
from bao_backup.adapters.storage.errors.translate import Translator
from bao_backup.cloud_auth.hints import with_hint
from bao_backup.core.documents.auth import Auth
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.storage.settings import find_credentials
from bao_backup.net.tls import trusting

_REMEDY = "give the machine a managed identity, or the pod a workload identity"
_INSTANCE = "/metadata/instance/compute?api-version=2021-02-01&format=json"


class _Instance(msgspec.Struct, rename="camel"):
    """What the metadata service says about a virtual machine."""

    subscription_id: str = ""
    resource_group_name: str = ""
    name: str = ""
    vm_scale_set_name: str = ""


def prove_identity(auth: Auth, doing: str) -> Mapping[str, str]:
    """A token for the resource that the server expects. On a virtual machine also the machine's names.

    Raises StorageError if there is no identity, and ConfigurationError.
    """
    names = ("AZURE_CLIENT_ID", "AZURE_TENANT_ID")
    given = find_credentials({name: os.environ[name] for name in names if name in os.environ})
    translator = Translator(doing)
    asking = RequestContext(doing, trusting, translator)
    # With a slash after the resource, the token's audience is the resource, letter by letter.
    resource = Resource(auth.audience, f"{auth.audience}/.default")
    with with_hint(REMEDY, _REMEDY):
        identity = ambient_identity(given, os.environ, doing)
        # Repeats the request where the service is unavailable.
        granted = CredentialCache(partial(fetch, identity, asking, resource), translator).current()
    assert isinstance(granted.access, Bearer)  # noqa: S101 - the others are keys of a store
    return {"jwt": granted.access.token, **(_names(granted.machine, asking) if granted.machine else {})}


def _names(url: str, asking: RequestContext) -> Mapping[str, str]:
    """The names of this machine. A role that is bound to a group or subscription needs them."""
    parts = urlsplit(url)
    transport = Transport(
        asking, f"{asking.doing} with the VM's instance metadata", nearby=True, pauses=(1.0,)
    )
    try:
        answer = transport.send("GET", f"{parts.scheme}://{parts.netloc}{_INSTANCE}", {"Metadata": "true"})
        found = msgspec.json.decode(answer.body, type=_Instance)
    except (StorageError, msgspec.MsgspecError):
        return {}  # proxies for pods only have tokens, and most roles need no names
    names = {
        "subscription_id": found.subscription_id,
        "resource_group_name": found.resource_group_name,
        "vm_name": found.name,
        "vmss_name": found.vm_scale_set_name,
    }
    return {name: value for name, value in names.items() if value}
