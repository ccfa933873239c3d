"""Normalises what a user types as a target, such as a folder, into a target URL."""

import os
import re
from collections.abc import Mapping
from urllib.parse import parse_qs, quote, unquote

from bao_backup.core.catalog.name_matching import parse_backup_path
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.host.file_names import may_be_secret

_VARIABLE_PATTERN = re.compile(r"\$(?:(\w+)|\{(\w+)\})")
_AZURE_LOCATION_PATTERN = re.compile(r"azure://(?P<account>[a-z0-9]+)/(?P<path>[^?]+)\?(?P<options>.*)")


def normalize_target_option(target: str) -> str:
    """Convert the value of --target to a URL. A value that is no URL or folder is returned unchanged."""
    if "://" not in target and not may_be_secret(target):
        target = target_url_from_input(target, os.environ)
    return _strip_azure_account(backup_folder_url(target) or target)


def _strip_azure_account(url: str) -> str:
    """Remove the account from azure://ACCOUNT/CONTAINER, the form that messages print.

    That form is recognised by an endpoint that ends in the account's name.
    """
    match = _AZURE_LOCATION_PATTERN.fullmatch(url)
    if match is None:
        return url
    endpoints = parse_qs(match["options"]).get("endpoint", ())
    if any(endpoint.rstrip("/").endswith(f"/{match['account']}") for endpoint in endpoints):
        return f"azure://{match['path']}?{match['options']}"
    return url


def backup_folder_url(text: str) -> str:
    """Return the URL of the cluster's folder for the URL of a backup or its receipt, otherwise ""."""
    path, separator, options = text.partition("?")
    if "://" not in path or not parse_backup_path(path):
        return ""
    return f"{path.rstrip('/').rpartition('/')[0]}{separator}{options}"


def _is_backup_file(path: str) -> bool:
    return bool(parse_backup_path(path)) and os.path.isfile(path)


def target_url_from_input(text: str, environment: Mapping[str, str]) -> str:
    """Convert a typed folder to a file:// URL, handling quotes, `~` and variables as a shell would.

    Any other text is returned as it is, without its quotes.
    """
    if len(text) > 1 and text[0] == text[-1] and text[0] in "\"'":
        text = text[1:-1]
    path = text
    separator = ""
    options = ""
    if text.startswith("file://"):
        escaped, separator, options = text.removeprefix("file://").partition("?")
        path = unquote(escaped)
        if "#" in escaped or not re.search(r"^[.~]|\$", path):
            return text
    if not (path.startswith(("/", ".", "~", "$")) or os.path.isdir(path) or _is_backup_file(path)):
        return text
    if not os.path.isdir(path):
        expanded = _VARIABLE_PATTERN.sub(lambda name: environment.get(name[1] or name[2], name[0]), path)
        path = os.path.expanduser(expanded)
    if path.startswith(("~", "$")) or "://" in path:
        why = "the ~ or $VARIABLE at its start does not expand to a folder"
        hint = "type the folder's full path, or a URL"
        raise ConfigurationError("read the target", why, hint=hint)
    return f"file://{quote(os.path.abspath(path), errors='surrogateescape')}{separator}{options}"
