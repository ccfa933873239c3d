"""Finds the shell's variables that the set-up was tested with. Neither systemd nor cron passes them on."""

import os
from collections.abc import Iterable

from bao_backup.core.documents.target import Target
from bao_backup.net.proxy import PROXY_VARIABLES, find_server_proxy, proxy_for

_CA_VARIABLES = ("SSL_CERT_FILE", "SSL_CERT_DIR")
#: Stands for a service whose host is not in its URL: a cloud's store, or a chat.
_ANY_HOST = "https://"


def find_ca_variables() -> dict[str, str]:
    """Return the variables that name trusted CAs, with absolute paths."""
    paths = {name: os.environ.get(name, "") for name in _CA_VARIABLES}
    return {name: os.path.abspath(path) for name, path in paths.items() if os.path.exists(path)}


def find_proxy_variables(targets: Iterable[Target], receivers: Iterable[str]) -> tuple[str, ...]:
    """Return the names of the shell's proxy variables, if the server, a store or a receiver uses one."""
    urls = [_http_url(url) for url in receivers if not url.startswith("mailto")]
    urls += (_http_url(target.endpoint) for target in targets if not (target.path or target.proxy))
    if not any((find_server_proxy(), *map(proxy_for, urls))):
        return ()
    return tuple(name for name in PROXY_VARIABLES if name in os.environ)


def find_login_variables(target: Target) -> tuple[str, ...]:
    """Return the names of the shell's variables that choose or hold a login to this store."""
    credentials = target.provider.facts.credentials
    names = [name for key, spellings in credentials.items() if key != "region" for name in spellings[1:]]
    if "credentials.json" in credentials:
        names.append("GOOGLE_APPLICATION_CREDENTIALS")
    return tuple(filter(os.environ.get, names))


def _http_url(url: str) -> str:
    return url if url.lower().startswith(("http://", "https://")) else _ANY_HOST
