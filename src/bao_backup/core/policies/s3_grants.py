"""The commands that give an S3 policy to a user or role on AWS or MinIO."""

import json
from collections.abc import Mapping
from typing import Any

from bao_backup.core.policies.bundle import shell_command
from bao_backup.core.policies.repeatable import attempt, if_contains, subshell, tolerate, warn
from bao_backup.core.policies.request import PolicyRequest

POLICY_FILE = "store-policy.json"
#: MinIO prints a policy as Go does.
_GO_ESCAPES = str.maketrans({"&": "\\u0026", "<": "\\u003c", ">": "\\u003e"})
#: Until October 2024, mc failed if there was nothing to attach.
_NO_CHANGE = "already in effect"


def policy_name(request: PolicyRequest) -> str:
    """Return the name of the policy, which no other location has."""
    return f"{request.label}-{request.location_digest}"


def aws_grant(request: PolicyRequest, kind: str, identity: str) -> str:
    """Attach the policy inline. `kind` is "user" or "role"."""
    put = ("aws", "iam", f"put-{kind}-policy", f"--{kind}-name", identity)
    document = ("--policy-document", f"file://{POLICY_FILE}")
    return shell_command(*put, "--policy-name", policy_name(request), *document)


def minio_user_grant(request: PolicyRequest) -> str:
    """Create the policy, and attach it to the user."""
    name = policy_name(request)
    attach = shell_command("mc", "admin", "policy", "attach", "<ALIAS>", name, "--user", "<USER>")
    return subshell(_create_minio_policy(name), tolerate(attach, _NO_CHANGE))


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
    read = shell_command("mc", "admin", "policy", "info", "<ALIAS>", request.label, "--json")
    return subshell(attempt(read, {"does not exist": (create,)}, then=(update,)))


def _create_minio_policy(name: str) -> str:
    return shell_command("mc", "admin", "policy", "create", "<ALIAS>", name, POLICY_FILE)


def _minio_objects(policy: Mapping[str, Any]) -> str:
    """Return the ARN of the cluster's objects, from the first statement, as MinIO prints it."""
    return json.dumps([policy["Statement"][0]["Resource"]], ensure_ascii=False).translate(_GO_ESCAPES)
