"""Refreshes the token of a kubeconfig's `oidc` auth provider, and verifies the provider as kubectl does.

The library would send the refresh token to an unverified server, and fails if the kubeconfig contains a CA.
"""

from typing import Any

from aiohttp import ClientError, TCPConnector
from kubernetes_asyncio.config import ConfigException
from kubernetes_asyncio.config.kube_config import FileOrData, KubeConfigLoader
from kubernetes_asyncio.config.openid import OpenIDRequestor

from bao_backup.net.tls import create_kubernetes_tls_context


class _VerifyingRequestor(OpenIDRequestor):
    def _get_connector(self) -> TCPConnector:
        return TCPConnector(ssl=create_kubernetes_tls_context(self._ssl_ca_cert))


class OpenIdVerifyingLoader(KubeConfigLoader):
    """The library's kubeconfig loader, with our TLS policy for the OpenID provider."""

    async def _refresh_oidc(self, provider: Any) -> None:
        settings = provider["config"]
        if "refresh-token" not in settings:
            raise ConfigException("the OpenID token is missing or has expired, and there is no refresh-token")
        ca_file = FileOrData(settings, "idp-certificate-authority").as_file()
        secret = settings.value.get("client-secret", "")  # a public client has none
        requestor = _VerifyingRequestor(settings["client-id"], secret, settings["idp-issuer-url"], ca_file)
        try:
            tokens = await requestor.refresh_token(settings["refresh-token"])
        except (ClientError, ConfigException) as error:
            advice = "log in again, or check idp-issuer-url and idp-certificate-authority"
            raise ConfigException(f"cannot refresh the OpenID token ({advice}): {error}") from error
        settings.value["id-token"] = tokens["id_token"]
        settings.value["refresh-token"] = tokens.get("refresh_token", settings["refresh-token"])
        self._config_persister(self._config.value)
