"""Reads the records of a backup that refer to its mounts: identities, MFA rules, templates and quotas."""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from functools import partial

from bao_backup.core.barrier.keyring import Keyrings
from bao_backup.core.barrier.mounts import POLICIES, MountCollector, decompress
from bao_backup.core.secrets.gaps import Gaps
from bao_backup.core.secrets.identities import ENTITIES, GROUPS, LOCAL_ALIASES, StoredIdentities
from bao_backup.core.secrets.policies import read_policy
from bao_backup.core.secrets.quotas import QUOTAS, Quota, read_quota
from bao_backup.flows.barrier.entries import BEHIND_ALL, raise_if_damaged, read_until
from bao_backup.flows.secrets.get import read_folder
from bao_backup.flows.verify.source import SnapshotSource

_ACCESSOR = re.compile(rb"identity\.entity\.aliases\.([\w-]+)\.")
#: The type of an engine -> its storage folders that may hold templates, and their paths in the API.
_TEMPLATES = {
    "identity": {"oidc_tokens/roles/": "oidc/role/", "oidc_provider/scope/": "oidc/scope/"},
    "pki": {"role/": "roles/"},
    "ssh": {"roles/": "roles/"},
}

#: Called with a record's name in its folder, and its plaintext, or None if it cannot be decrypted.
_Reader = Callable[[str, bytes | None], None]


@dataclass
class Ties:
    """Everything in a backup that refers to the accessors of its auth methods."""

    #: By the path of a namespace.
    identities: defaultdict[str, StoredIdentities] = field(
        default_factory=lambda: defaultdict(StoredIdentities)
    )
    #: An accessor -> the API paths of the policies, roles, scopes and MFA methods whose templates name it.
    templates: defaultdict[str, list[str]] = field(default_factory=lambda: defaultdict(list))
    #: An accessor -> the number of users that were locked out after failed logins.
    locked_users: Counter[str] = field(default_factory=Counter)


def read_ties(source: SnapshotSource, keyrings: Keyrings, mounts: MountCollector) -> Ties:
    """Read the bindings of all open namespaces in one pass. Raises like `raise_if_damaged`."""
    bindings = Ties()
    gaps = Gaps()
    handlers = dict(_readers(bindings, mounts))
    folders = sorted(handlers, reverse=True)
    for path, value in read_until(source, BEHIND_ALL):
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


def _readers(ties: Ties, mounts: MountCollector) -> Iterator[tuple[bytes, _Reader]]:
    """Yield each relevant storage folder, with the handler that adds its records to `bindings`."""
    for namespace, folder in mounts.namespaces.items():
        stored = ties.identities[namespace]
        yield folder + b"sys/policy/", partial(_take_policy, ties, namespace)
        yield folder + b"sys/login-mfa/enforcement/", partial(_take_identities, stored, "")
        yield (
            folder + b"sys/login-mfa/method/",
            partial(_take_templates, ties, f"{namespace}identity/mfa/method/"),
        )
        yield (
            folder + b"core/login/lockedUsers/",
            lambda name, _: ties.locked_users.update(name.split("/")[-2:-1]),
        )
    for mount in mounts.mounts:
        for subfolder, api_folder in _TEMPLATES.get(mount.type, {}).items():
            yield (
                mount.folder + subfolder.encode(),
                partial(_take_templates, ties, mount.full_path + api_folder),
            )
        if mount.type == "identity":
            stored = ties.identities[mount.namespace]
            for subfolder in (ENTITIES, LOCAL_ALIASES, GROUPS):
                yield mount.folder + subfolder.encode(), partial(_take_identities, stored, subfolder)


def _take_identities(stored: StoredIdentities, buckets: str, _name: str, text: bytes | None) -> None:
    """Add a bucket from `bucket_folder` to `stored`, or an MFA rule if `bucket_folder` is empty."""
    try:
        if text is None:
            stored.unreadable += 1
        elif buckets:
            stored.take_bucket(buckets, text)
        else:
            stored.take_mfa_rule(text)
    except ValueError:  # neither Snappy nor protobuf
        stored.unreadable += 1


def _take_policy(ties: Ties, namespace: str, name: str, text: bytes | None) -> None:
    if policy := read_policy(text or b""):
        ties.identities[namespace].policies[name] = policy["policy"]
        _take_templates(ties, namespace + POLICIES, name, text)


def _take_templates(ties: Ties, folder: str, name: str, text: bytes | None) -> None:
    """Record this record's API path under each accessor that its templates refer to."""
    for accessor in {*_ACCESSOR.findall(decompress(text or b""))}:
        ties.templates[accessor.decode()].append(folder + name)
