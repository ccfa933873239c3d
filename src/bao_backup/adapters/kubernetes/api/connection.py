"""Loads the API server's address and credentials from a kubeconfig or the pod's ServiceAccount."""

import json
import os
import ssl
from base64 import urlsafe_b64decode
from pathlib import Path
from urllib.parse import urlsplit

from kubernetes_asyncio.client import ApiClient, Configuration
from kubernetes_asyncio.config import load_incluster_config

from bao_backup.adapters.kubernetes.api.kubeconfigs import (
    KUBECONFIG_ERRORS,
    Kubeconfig,
    KubeconfigLogin,
    default_kubeconfig,
    describe_kubeconfig_error,
    find_kubeconfig_files,
)
from bao_backup.adapters.kubernetes.api.transport import RenewingTransport, replace_session
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.plain_http import is_remote_plain_http
from bao_backup.host.file_names import redact_path
from bao_backup.net.proxy import Proxy, parse_proxy, proxy_for

#: An environment variable that is set in every pod.
IN_POD_VARIABLE = "KUBERNETES_SERVICE_HOST"
SERVICE_ACCOUNT_FOLDER = Path("/var/run/secrets/kubernetes.io/serviceaccount")


async def connect(kubeconfig: str = "", context: str = "") -> Configuration:
    """Load the client configuration from a kubeconfig if there is one, else the in-cluster one.

    Raises ConfigurationError when there is no configuration, or it cannot be read.
    """
    configuration = Configuration()
    paths = [kubeconfig] if kubeconfig else default_kubeconfig().split(os.pathsep)
    doing = f"read the kubeconfig {os.pathsep.join(dict.fromkeys(map(redact_path, paths)))}"
    needs_file = bool(kubeconfig or context or IN_POD_VARIABLE not in os.environ)
    files = find_kubeconfig_files(kubeconfig, has_pod_login=not needs_file)
    if needs_file and not files:
        raise ConfigurationError(doing, "the file does not exist", hint="pass another file with --kubeconfig")
    try:
        if files:
            configuration = await Kubeconfig(files, context).load()
        else:
            load_incluster_config(client_configuration=configuration)
    except KUBECONFIG_ERRORS as error:
        hint = (
            "check the kubeconfig, or select another file with --kubeconfig or another context with --context"
        )
        raise ConfigurationError(doing, describe_kubeconfig_error(error), hint=hint) from error
    # No limit: each watch holds a connection, and callers limit their own concurrency.
    configuration.connection_pool_maxsize = 0
    configuration.proxy = _select_proxy(str(configuration.host), configuration.proxy)
    return configuration


def open_client(configuration: Configuration) -> ApiClient:
    """Create a client for use in `async with`. Requires a running event loop. Raises ConfigurationError."""
    try:
        client = ApiClient(configuration)
    except ssl.SSLError as error:
        why = "expected PEM certificates and a matching key, as ASCII text"
        hint = "check certificate-authority, client-certificate and client-key in the kubeconfig"
        raise ConfigurationError("read the certificates for Kubernetes", why, hint=hint) from error
    replace_session(client.rest_client, configuration)
    if isinstance(configuration, KubeconfigLogin):
        client.rest_client = RenewingTransport(configuration, client.rest_client)  # type: ignore[assignment]
    return client


def find_exec_plugin_login(client: ApiClient) -> KubeconfigLogin | None:
    """Return the client's current configuration if its credentials came from an exec plugin."""
    transport: object = client.rest_client
    if isinstance(transport, RenewingTransport) and transport.login.from_exec_plugin:
        return transport.login
    return None


def context_namespace(configuration: Configuration) -> str:
    """Return the namespace that kubectl would use: the kubeconfig context's, or else this pod's."""
    return configuration.namespace if isinstance(configuration, KubeconfigLogin) else pod_namespace()


def _select_proxy(url: str, kubeconfig_proxy: str | None) -> str | None:
    """Return the proxy URL, if any. As in kubectl, NO_PROXY does not apply to a kubeconfig's proxy."""
    if kubeconfig_proxy:
        proxy: Proxy | None = parse_proxy("the kubeconfig", kubeconfig_proxy)
    elif urlsplit(url).scheme == "http" and not is_remote_plain_http(url):
        proxy = None  # HTTP_PROXY would carry the credentials for loopback across the network
    else:
        proxy = proxy_for(url, all_proxy=False)
    if proxy and proxy.is_socks:  # the library would speak HTTP to it
        why = "the Kubernetes client does not support SOCKS proxies"
        hint = "use an HTTP proxy, or add the API server to NO_PROXY"
        raise ConfigurationError(f"use the proxy {proxy} from {proxy.source}", why, hint=hint)
    return proxy.url if proxy else None


def pod_namespace() -> str:
    """Return the namespace of this process's pod, or "default" outside a pod."""
    if namespace := os.environ.get("POD_NAMESPACE"):
        return namespace
    try:
        return (SERVICE_ACCOUNT_FOLDER / "namespace").read_text(encoding="utf-8").strip()
    except OSError:
        return "default"


def api_audiences(folder: Path = SERVICE_ACCOUNT_FOLDER) -> tuple[str, ...]:
    """Read the API server's audiences from this pod's token. Empty outside a pod.

    The token's signature is not verified. The audiences are only used to reject them in documents.
    """
    try:
        _, payload, _ = (folder / "token").read_text(encoding="utf-8").split(".")
        claims = json.loads(urlsafe_b64decode(payload + "=" * (-len(payload) % 4)))
    except OSError, ValueError:
        return ()
    audience = claims.get("aud") if isinstance(claims, dict) else None
    return tuple(str(value) for value in audience) if isinstance(audience, list) else (str(audience or ""),)
