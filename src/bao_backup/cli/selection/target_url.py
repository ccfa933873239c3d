"""Turns a folder that was typed as a target into its URL."""

from __future__ import annotations

import os
import re
from collections.abc import Mapping
from urllib.parse import parse_qs, quote, unquote

from bao_backup.core.catalog.name_matching import backup_path
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.file_names import may_be_secret

_VARIABLE = re.compile(r"\$(?:(\w+)|\{(\w+)\})")
_AZURE_LOCATION = re.compile(r"azure://(?P<account>[a-z0-9]+)/(?P<path>[^?]+)\?(?P<options>.*)")


def url_of_option(target: str) -> str:
    """The URL for the value of --target. What is neither a folder nor spelled like one stays as it is."""
    if "://" not in target and not may_be_secret(target):
        target = target_url_of(target, os.environ)
    return _without_azure_account(folder_of_url(target) or target)


def _without_azure_account(url: str) -> str:
    """Messages print azure://ACCOUNT/CONTAINER. An endpoint that ends in the account shows that form."""
    found = _AZURE_LOCATION.fullmatch(url)
    options = parse_qs(found["options"]) if found else {}
    if found and any(
        given.rstrip("/").endswith(f"/{found['account']}") for given in options.get("endpoint", ())
    ):
        return f"azure://{found['path']}?{found['options']}"
    return url


def folder_of_url(text: str) -> str:
    """The URL of the cluster's folder, if the text is the URL of a backup or its receipt. Otherwise empty."""
    path, mark, options = text.partition("?")
    if "://" not in path or not backup_path(path):
        return ""
    return f"{path.rstrip('/').rpartition('/')[0]}{mark}{options}"


def _is_backup_file(path: str) -> bool:
    return bool(backup_path(path)) and os.path.isfile(path)


def target_url_of(answer: str, environment: Mapping[str, str]) -> str:
    """The URL of a typed target. No shell has seen it, so a folder may have quotes, `~` and variables."""
    if len(answer) > 1 and answer[0] == answer[-1] and answer[0] in "\"'":
        answer = answer[1:-1]
    path, mark, options = answer, "", ""
    if answer.startswith("file://"):
        escaped, mark, options = answer.removeprefix("file://").partition("?")
        path = unquote(escaped)
        if "#" in escaped or not re.search(r"^[.~]|\$", path):
            return answer
    if not (path.startswith(("/", ".", "~", "$")) or os.path.isdir(path) or _is_backup_file(path)):
        return answer
    if not os.path.isdir(path):
        expanded = _VARIABLE.sub(lambda name: environment.get(name[1] or name[2], name[0]), path)
        path = os.path.expanduser(expanded)
    if path.startswith(("~", "$")) or "://" in path:
        why, hint = (
            "the ~ or $VARIABLE at its start does not expand to a folder",
            "type the folder's full path, or a URL",
        )
        raise ConfigurationError("read the target", why, hint=hint)
    return f"file://{quote(os.path.abspath(path), errors='surrogateescape')}{mark}{options}"
