"""Reads the records of a backup that refer to its mounts: identities, MFA rules, templates and quotas."""

import re
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from functools import partial

from bao_backup.core.barrier.keyring import Keyrings
from bao_backup.core.barrier.mounts import POLICIES, MountCollector, decompress
from bao_backup.core.secrets.gaps import Gaps
from bao_backup.core.secrets.identities import (
    ENTITY_FOLDER,
    GROUP_FOLDER,
    LOCAL_ALIAS_FOLDER,
    StoredIdentities,
)
from bao_backup.core.secrets.policies import read_policy
from bao_backup.core.secrets.quotas import QUOTAS, Quota, read_quota
from bao_backup.flows.barrier.entries import END_OF_PATHS, raise_if_damaged, read_until
from bao_backup.flows.secrets.get import read_folder
from bao_backup.flows.verify.source import SnapshotSource

_ACCESSOR_PATTERN = re.compile(rb"identity\.entity\.aliases\.([\w-]+)\.")
#: The type of an engine -> its storage folders that may hold templates, and their paths in the API.
_TEMPLATE_FOLDERS = {
    "identity": {"oidc_tokens/roles/": "oidc/role/", "oidc_provider/scope/": "oidc/scope/"},
    "pki": {"role/": "roles/"},
    "ssh": {"roles/": "roles/"},
}

#: Called with a record's name in its folder, and its plaintext, or None if it cannot be decrypted.
_RecordHandler = Callable[[str, bytes | None], None]


@dataclass
class StoredBindings:
    """Everything in a backup that refers to the accessors of its auth methods."""

    #: By the path of a namespace.
    identities: defaultdict[str, StoredIdentities] = field(
        default_factory=lambda: defaultdict(StoredIdentities)
    )
    #: An accessor -> the API paths of the policies, roles, scopes and MFA methods whose templates name it.
    templates: defaultdict[str, list[str]] = field(default_factory=lambda: defaultdict(list))
    #: An accessor -> the number of users that were locked out after failed logins.
    locked_users: Counter[str] = field(default_factory=Counter)


def read_bindings(source: SnapshotSource, keyrings: Keyrings, mounts: MountCollector) -> StoredBindings:
    """Read the identities, MFA rules, templates and locked users of all open namespaces.

    The backup is read once. Raises like `raise_if_damaged`.
    """
    bindings = StoredBindings()
    gaps = Gaps()
    handlers = dict(_record_handlers(bindings, mounts))
    folders = sorted(handlers, reverse=True)
    for path, value in read_until(source, END_OF_PATHS):
        # Records and folders are both sorted, and no folder is in another.
        while folders and path > folders[-1] and not path.startswith(folders[-1]):
            folders.pop()
        if folders and path.startswith(folders[-1]):
            folder = folders[-1]
            name = path[len(folder) :].decode("utf-8", "replace")
            handlers[folder](name, gaps.decrypt(keyrings, path, value))
    raise_if_damaged(source, gaps)
    return bindings


def read_quotas(source: SnapshotSource, keyrings: Keyrings) -> list[Quota]:
    """Read the quotas of all mounts and namespaces. Raises like `raise_if_damaged`."""
    gaps = Gaps()
    quotas = [
        read_quota(path.decode("utf-8", "replace"), gaps.decrypt(keyrings, path, value) or b"")
        for path, value in read_folder(source, QUOTAS.encode())
    ]
    raise_if_damaged(source, gaps)
    return [quota for quota in quotas if quota]


def _record_handlers(
    bindings: StoredBindings, mounts: MountCollector
) -> Iterator[tuple[bytes, _RecordHandler]]:
    """Yield each relevant storage folder, with the handler that adds its records to `bindings`."""
    for namespace, folder in mounts.namespaces.items():
        stored = bindings.identities[namespace]
        yield folder + b"sys/policy/", partial(_add_policy, bindings, namespace)
        yield folder + b"sys/token/roles/", partial(_add_unrestorable, stored, "auth/token/roles/")
        yield folder + b"sys/login-mfa/enforcement/", partial(_add_identities, stored, "")
        yield (
            folder + b"sys/login-mfa/method/",
            partial(_add_templates, bindings, f"{namespace}identity/mfa/method/"),
        )
        yield (
            folder + b"core/login/lockedUsers/",
            lambda name, _: bindings.locked_users.update(name.split("/")[-2:-1]),
        )
    for mount in mounts.mounts:
        for subfolder, api_folder in _TEMPLATE_FOLDERS.get(mount.type, {}).items():
            yield (
                mount.folder + subfolder.encode(),
                partial(_add_templates, bindings, mount.full_path + api_folder),
            )
        if mount.type == "identity":
            stored = bindings.identities[mount.namespace]
            yield (
                mount.folder + b"oidc_provider/client/",
                partial(_add_unrestorable, stored, "identity/oidc/client/"),
            )
            for subfolder in (ENTITY_FOLDER, LOCAL_ALIAS_FOLDER, GROUP_FOLDER):
                yield mount.folder + subfolder.encode(), partial(_add_identities, stored, subfolder)


def _add_identities(
    stored: StoredIdentities, bucket_folder: str, _name: str, plaintext: bytes | None
) -> None:
    """Parse a record with entities, aliases, groups or an MFA rule, and add its contents to `stored`.

    `bucket_folder` is the record's folder in the identity engine, or "" for an MFA rule. A record that cannot
    be decrypted or parsed is counted in `stored.unreadable`.
    """
    try:
        if plaintext is None:
            stored.unreadable += 1
        elif bucket_folder:
            stored.add_bucket(bucket_folder, plaintext)
        else:
            stored.add_mfa_rule(plaintext)
    except ValueError:  # neither Snappy nor protobuf
        stored.unreadable += 1


def _add_unrestorable(stored: StoredIdentities, api_folder: str, name: str, _plaintext: bytes | None) -> None:
    stored.unrestorable[api_folder].append(name)


def _add_policy(bindings: StoredBindings, namespace: str, name: str, plaintext: bytes | None) -> None:
    if policy := read_policy(plaintext or b""):
        bindings.identities[namespace].policies[name] = policy["policy"]
        _add_templates(bindings, namespace + POLICIES, name, plaintext)


def _add_templates(bindings: StoredBindings, folder: str, name: str, plaintext: bytes | None) -> None:
    """Find the auth method accessors that a record's templates use, and add them to `bindings`.

    A template looks like `{{identity.entity.aliases.ACCESSOR.name}}`. `folder + name` is the record's API
    path.
    """
    for accessor in {*_ACCESSOR_PATTERN.findall(decompress(plaintext or b""))}:
        bindings.templates[accessor.decode()].append(folder + name)
