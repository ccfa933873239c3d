"""The script with which a store's administrator grants the store's users their permissions."""

import re
import shlex
from collections.abc import Mapping
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.policies.bundle import ACCESS_TABLE, PLACEHOLDERS, PolicyBundle, PolicyStep, to_script
from bao_backup.core.policies.from_document import policy_request_for_target
from bao_backup.core.policies.gcs import GKE_ACCOUNT_ANNOTATION
from bao_backup.core.policies.registry import store_bundle
from bao_backup.core.policies.request import Accounts, PolicyRequest, Purpose
from bao_backup.core.policies.s3_policy import is_amazon
from bao_backup.core.storage.providers import Provider

_HEAD = f"""\
#!/bin/sh
# Grants the permissions for backups. Run it as the store's administrator; it can be run again.
# Whether it fits your store and keys: see {ACCESS_TABLE}.
set -e
"""
_IN_TEMPORARY_FOLDER = """\
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
"""
#: Only MinIO's script needs this variable.
MINIO_ALIAS_VARIABLE = "MC_ALIAS"
#: Placeholders that only stand as whole arguments, and the variables that take their place.
_VARIABLES = {"<ALIAS>": MINIO_ALIAS_VARIABLE, "<ROLE>": "IAM_ROLE"}


class StoreScript(NamedTuple):
    """The script, and what its reader must supply."""

    text: str
    #: The meaning of each variable that it needs.
    variables: Mapping[str, str]
    #: The placeholders that are left in the text.
    placeholders: tuple[str, ...]


def store_script(
    document: OpenBaoCluster, users: Mapping[Purpose, Mapping[str, str]], target: str = PRIMARY
) -> StoreScript:
    """Build the named target's script for these users' credentials. It names them, but holds no secret."""
    bundles = [
        _user_bundle(policy_request_for_target(document, target, purpose, Accounts("", "")), credentials)
        for purpose, credentials in users.items()
    ]
    variables = {}
    for placeholder, name in _VARIABLES.items():
        if placeholder in bundles[0].placeholders:
            variables[name] = PLACEHOLDERS[placeholder]
            bundles = [_fill_in(bundle, placeholder, f'"${name}"') for bundle in bundles]
    checks = "".join(f': "${{{name}:?set it to {meaning}}}"\n' for name, meaning in variables.items())
    parts = [to_script((bundle,)) for bundle in bundles]
    # Replacing every <PRINCIPAL> at once would let the backups' identity delete.
    parts[1:] = [re.sub("<(PRINCIPAL|SERVICE-ACCOUNT)>", r"<PRUNE-\1>", part) for part in parts[1:]]
    body = "\n\n".join(parts)
    placeholders = tuple(dict.fromkeys(re.findall("<[A-Z-]+>", body)))
    return StoreScript(f"{_HEAD}{checks}{_IN_TEMPORARY_FOLDER}\n{body}\n", variables, placeholders)


def _user_bundle(request: PolicyRequest, credentials: Mapping[str, str]) -> PolicyBundle:
    if request.target.provider is Provider.S3:
        return _s3_bundle(request, credentials.get("accessKeyId"))
    google_key = msgspec.json.decode(credentials.get("credentials.json", "{}"))
    account = {GKE_ACCOUNT_ANNOTATION: str(google_key.get("client_email", ""))}
    # As with keys, a machine's identity needs no binding to a Kubernetes ServiceAccount.
    return store_bundle(replace(request, has_static_keys=True, annotations=account))


def _s3_bundle(request: PolicyRequest, access_key: str | None) -> PolicyBundle:
    bundle = store_bundle(request)
    if access_key is None:
        # The machine has its role already. The earlier steps would let pods assume it.
        return replace(bundle, steps=bundle.steps[-1:])
    if not is_amazon(request):
        return _fill_in(bundle, "<USER>", shlex.quote(access_key))
    find_user = ("aws", "iam", "get-access-key-last-used", "--access-key-id", access_key)
    name_only = ("--query", "UserName", "--output", "text")
    # Only in an assignment does a failed lookup end the script.
    lookup = f"user=$({shlex.join((*find_user, *name_only))})"
    step = PolicyStep(why="Find the user who owns the access keys.", commands=(lookup,))
    return _fill_in(replace(bundle, steps=(step, *bundle.steps)), "<USER>", '"$user"')


def _fill_in(bundle: PolicyBundle, placeholder: str, word: str) -> PolicyBundle:
    """Replace each argument that is this placeholder with a word of the shell."""
    argument = shlex.quote(placeholder)
    steps = (
        replace(step, commands=tuple(command.replace(argument, word) for command in step.commands))
        for step in bundle.steps
    )
    return replace(bundle, steps=tuple(steps))
