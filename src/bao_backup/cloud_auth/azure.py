"""The login fields for the `azure` auth method: a Microsoft Entra ID token, and the VM's names.

Sources: Vault documentation, "Azure auth method", login; Azure documentation, "Azure Instance Metadata
Service".
"""

import os
from collections.abc import Mapping
from functools import partial
from urllib.parse import urlsplit

import msgspec

from bao_backup.adapters.storage.azure.credentials import Bearer
from bao_backup.adapters.storage.azure.identity import NO_CREDENTIALS_HINT, ambient_identity
from bao_backup.adapters.storage.azure.token_services import Resource, fetch_token
from bao_backup.adapters.storage.credentials.cache import CredentialCache
from bao_backup.adapters.storage.credentials.context import RequestContext
from bao_backup.adapters.storage.credentials.transport import Transport
from bao_backup.adapters.storage.errors.translate import ErrorTranslator
from bao_backup.cloud_auth.hints import replace_hint
from bao_backup.core.documents.auth import Auth
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.storage.settings import find_credentials
from bao_backup.net.tls import create_tls_context

_NO_IDENTITY_HINT = "give the machine a managed identity, or the pod a workload identity"
_INSTANCE_METADATA_PATH = "/metadata/instance/compute?api-version=2021-02-01&format=json"


class _Instance(msgspec.Struct, rename="camel"):
    """A virtual machine's instance metadata."""

    subscription_id: str = ""
    resource_group_name: str = ""
    name: str = ""
    vm_scale_set_name: str = ""


def prove_identity(auth: Auth, doing: str) -> Mapping[str, str]:
    """Return the login fields: a token for the server's audience and, on a VM, the machine's names.

    Raises StorageError if there is no identity, and ConfigurationError.
    """
    variables = ("AZURE_CLIENT_ID", "AZURE_TENANT_ID")
    ids = find_credentials({name: os.environ[name] for name in variables if name in os.environ})
    translator = ErrorTranslator(doing)
    context = RequestContext(doing, create_tls_context, translator)
    # With a slash after the resource, the token's audience is exactly the resource.
    resource = Resource(auth.audience, f"{auth.audience}/.default")
    with replace_hint(NO_CREDENTIALS_HINT, _NO_IDENTITY_HINT):
        identity = ambient_identity(ids, os.environ, doing)
        # The cache is only used for its retries.
        granted = CredentialCache(partial(fetch_token, identity, context, resource), translator).current()
    assert isinstance(granted.access, Bearer)  # noqa: S101 - only stores have keys or a SAS
    vm_fields = _fetch_vm_fields(granted.metadata_url, context) if granted.metadata_url else {}
    return {"jwt": granted.access.token, **vm_fields}


def _fetch_vm_fields(url: str, context: RequestContext) -> Mapping[str, str]:
    """Fetch the login fields that identify this VM from the metadata service at `url`, or {} on failure.

    The server needs these fields for a role that is bound to a resource group or subscription.
    """
    parts = urlsplit(url)
    transport = Transport(
        context, f"{context.doing} with the VM's instance metadata", is_local=True, retry_delays=(1.0,)
    )
    try:
        response = transport.send(
            "GET", f"{parts.scheme}://{parts.netloc}{_INSTANCE_METADATA_PATH}", {"Metadata": "true"}
        )
        instance = msgspec.json.decode(response.body, type=_Instance)
    except StorageError, msgspec.MsgspecError:
        return {}  # metadata proxies for pods serve only tokens, and most roles need no names
    fields = {
        "subscription_id": instance.subscription_id,
        "resource_group_name": instance.resource_group_name,
        "vm_name": instance.name,
        "vmss_name": instance.vm_scale_set_name,
    }
    return {name: value for name, value in fields.items() if value}
