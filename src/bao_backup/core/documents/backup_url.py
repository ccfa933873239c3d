"""Checks whether a backup's URL or absolute path points into a given target.

Other references to a backup, such as its ID, match its copy in any target. A user who names one copy may
distrust the others, or may want to delete only that one.
"""

from posixpath import normpath
from urllib.parse import parse_qsl, unquote

from bao_backup.core.catalog.name_matching import parse_backup_path
from bao_backup.core.catalog.names import display_id
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.storage.providers import Provider

_SCHEMES = frozenset(provider.facts.scheme for provider in Provider)
_OTHER_STORE_HINT = (
    "select that store as the target, or give only the ID to use the copy in the selected target"
)


def matches_target(reference: str, prefix: str, target: Target) -> bool:
    """Whether a user's reference to a backup can refer to a copy in `target`.

    A URL or absolute path matches only if it points into the target's bucket or folder. Any other reference,
    such as an ID, names no store and always matches. `prefix` is the key prefix of the cluster's backups.
    """
    store = _parse_store(reference, prefix)
    if not store:
        return True
    if not target.provider.facts.remote:
        path = store.removeprefix("file://")
        return normpath(target.path) in {normpath(path), normpath(unquote(path))}
    options = _parse_options(reference)
    endpoint = options.get("endpoint", target.endpoint)
    if endpoint.rstrip("/").lower() != target.endpoint.rstrip("/").lower():
        return False
    scheme, _, location = store.partition("://")
    if scheme not in _SCHEMES:  # such as an HTTPS URL, whose path begins with the bucket
        return location.endswith(f"/{target.bucket}")
    # Azure's containers are printed with their account, and typed without it.
    account, _, bucket = location.rpartition("/")
    account = options.get("account", account)
    is_other_account = bool(account and target.account) and account != target.account
    return scheme == target.provider.facts.scheme and bucket == target.bucket and not is_other_account


def other_store_error(reference: str, prefix: str, target: Target, hint: str = "") -> ConfigurationError:
    """Return the error for a backup reference that points outside the selected `target`."""
    facts = target.provider.facts
    referenced_store = _format_store(
        _parse_store(reference, prefix), _parse_options(reference).get("endpoint", "")
    )
    selected_store = _format_store(
        f"{facts.scheme}://{target.bucket if facts.remote else target.path}", target.endpoint
    )
    why = f"its URL names {referenced_store}, but the selected target is {selected_store}"
    return ConfigurationError(
        f"use the backup {display_id(parse_backup_path(reference))}", why, hint=hint or _OTHER_STORE_HINT
    )


def _parse_store(reference: str, prefix: str) -> str:
    """Return the store that a backup's URL or absolute path names, or "" for other references.

    For "s3://bucket/default/vault/x.snap" and the key prefix "default/vault", the store is "s3://bucket".
    """
    folder = parse_backup_path(reference).rpartition("/")[0]
    store = folder.removesuffix(f"/{prefix}")
    return store if store != folder and ("://" in store or store.startswith("/")) else ""


def _parse_options(url: str) -> dict[str, str]:
    return dict(parse_qsl(url.partition("?")[2])) if "://" in url else {}


def _format_store(store: str, endpoint: str) -> str:
    """Format a store for a message. An address with a user name is withheld: it may hold a password."""
    description = f"{store} at {endpoint}" if endpoint else store
    is_folder = store.startswith(("/", "file://"))
    return "another store" if "@" in description and not is_folder else description
