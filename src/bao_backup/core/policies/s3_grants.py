"""The commands that give an S3 policy to a user or role on AWS or MinIO.

A policy's name includes its location. Until 0.6 it was the request's label, which clusters of one name share,
so a policy of that name may serve another site.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

from bao_backup.core.policies.bundle import shell_command, shell_if
from bao_backup.core.policies.repeatable import (
    FAIL,
    attempt,
    if_contains,
    query_literal,
    subshell,
    tolerate,
    warn,
)
from bao_backup.core.policies.request import PolicyRequest

POLICY_FILE = "store-policy.json"
#: MinIO prints a policy as Go does.
_GO_ESCAPES = str.maketrans({"&": "\\u0026", "<": "\\u003c", ">": "\\u003e"})
#: Until October 2024, mc failed if there was nothing to attach or detach.
_NO_CHANGE = "already in effect"


def policy_name(request: PolicyRequest) -> str:
    """Return the name of the policy, which no other location has."""
    return f"{request.label}-{request.location_digest}"


def aws_grant(request: PolicyRequest, policy: Mapping[str, Any], kind: str, identity: str) -> str:
    """Attach the policy inline, and delete the former one. `kind` is "user" or "role"."""

    def words(verb: str, name: str) -> tuple[str, ...]:
        return "aws", "iam", f"{verb}-{kind}-policy", f"--{kind}-name", identity, "--policy-name", name

    def put(name: str) -> str:
        return shell_command(*words("put", name), "--policy-document", f"file://{POLICY_FILE}")

    query = f"PolicyDocument.Statement[0].Resource == {query_literal(_objects(policy))}"
    read = shell_command(*words("get", request.label), "--query", query, "--output", "json")
    errors = {"NoSuchEntity": (), "AccessDenied": (_warn_unchecked(request),)}
    compare = if_contains('"$output"', "true", ("former=ours",), ("former=foreign",))
    # The inline policies of a user may have 2,048 characters in all, which two of ours can exceed.
    still_needed = (
        f"the {kind} has no room for another inline policy, so this site keeps using {request.label}, which "
        "was updated. Do not delete that policy, even if another site's script prints a command to delete it"
    )
    replace_former = shell_if('[ "$former" = ours ]', put(request.label), warn(still_needed), "exit 0")
    too_large = (replace_former, FAIL)
    delete = words("delete", request.label)
    retire = (
        shell_if('[ "$former" = ours ]', shell_command(*delete)),
        shell_if('[ "$former" = foreign ]', _warn_foreign(request, delete)),
    )
    return subshell(
        "former=none",
        attempt(read, errors, then=(compare,)),
        attempt(put(policy_name(request)), {"LimitExceeded": too_large}, then=retire),
    )


def minio_user_grant(request: PolicyRequest, policy: Mapping[str, Any]) -> str:
    """Create the policy, attach it to the user, and detach the former one. Other users keep that."""
    name = policy_name(request)
    attach = shell_command("mc", "admin", "policy", "attach", "<ALIAS>", name, "--user", "<USER>")
    detach = ("mc", "admin", "policy", "detach", "<ALIAS>", request.label, "--user", "<USER>")
    retire = if_contains(
        '"$output"',
        _minio_objects(policy),
        (tolerate(shell_command(*detach), _NO_CHANGE),),
        (_warn_foreign(request, detach),),
    )
    denied = {"Access Denied": (_warn_unchecked(request),)}
    inspect = attempt(_read_minio_policy(request), {"does not exist": (), **denied}, then=(retire,))
    read_user = shell_command("mc", "admin", "user", "info", "<ALIAS>", "<USER>", "--json")
    find = (
        """policies=${output#*'"policyName":"'}""",
        if_contains(""",${policies%%'"'*},""", f",{request.label},", (inspect,), ()),
    )
    return subshell(
        _create_minio_policy(name), tolerate(attach, _NO_CHANGE), attempt(read_user, denied, then=find)
    )


def minio_role_grant(request: PolicyRequest, policy: Mapping[str, Any]) -> str:
    """Create the policy under the label, which MinIO's configuration names, unless another site has that."""
    name = policy_name(request)
    create = _create_minio_policy(request.label)
    message = (
        f"the policy {request.label} is for another location, and was left as it is. Name {name} in this "
        "role's MINIO_IDENTITY_OPENID_ROLE_POLICY"
    )
    create_apart = (_create_minio_policy(name), warn(message))
    update = if_contains('"$output"', _minio_objects(policy), (create,), create_apart)
    return subshell(attempt(_read_minio_policy(request), {"does not exist": (create,)}, then=(update,)))


def _create_minio_policy(name: str) -> str:
    return shell_command("mc", "admin", "policy", "create", "<ALIAS>", name, POLICY_FILE)


def _read_minio_policy(request: PolicyRequest) -> str:
    return shell_command("mc", "admin", "policy", "info", "<ALIAS>", request.label, "--json")


def _objects(policy: Mapping[str, Any]) -> str:
    """Return the ARN of the cluster's objects, which every release has put into the first statement."""
    return str(policy["Statement"][0]["Resource"])


def _minio_objects(policy: Mapping[str, Any]) -> str:
    return json.dumps([_objects(policy)], ensure_ascii=False).translate(_GO_ESCAPES)


def _warn_foreign(request: PolicyRequest, removal: tuple[str, ...]) -> str:
    message = (
        f"{request.label} is still attached, and grants access to another location. When every site has its "
        "new policy, run:"
    )
    return warn(message, *removal)


def _warn_unchecked(request: PolicyRequest) -> str:
    return warn(f"you may not read policies. If {request.label} is attached, too, it still grants access")
