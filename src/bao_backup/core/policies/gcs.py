"""The policy bundle for Google Cloud Storage: roles, bindings, and the identity of the runs.

Sources: Cloud Storage documentation, "IAM permissions for JSON methods" and "IAM Conditions" (a
condition on an object's name never holds for listing, which is asked of the bucket); GKE
documentation, "Authenticate to Google Cloud APIs from GKE workloads".
"""

from __future__ import annotations

import re
from typing import Any, NamedTuple

import msgspec

from bao_backup.core.policies.bundle import File, PolicyBundle, PolicyStep, command
from bao_backup.core.policies.request import Operation, Permissions, PolicyRequest, Purpose, needed
from bao_backup.core.policies.stores import JSON, Expiry, StorePolicies

#: The annotation that links a Kubernetes ServiceAccount to a Google service account.
GKE_ACCOUNT = "iam.gke.io/gcp-service-account"
LIST_ROLE = "baoBackupList"
CONDITION = "store-condition.json"
_PERMISSIONS: Permissions = {
    "storage.objects.create": {Operation.UPLOAD, Operation.WRITE},
    "storage.objects.get": {Operation.READ},
    "storage.objects.delete": {Operation.DELETE, Operation.REPLACE},
    "storage.objects.setRetention": {Operation.LOCK},
}


class Grant(NamedTuple):
    """A role for objects, and the condition of its binding."""

    #: Distinguishes it from the other roles of the request. Empty for the first.
    word: str
    permissions: list[str]
    expression: str


def gcs_bundle(request: PolicyRequest) -> PolicyBundle:
    """A role for objects below the prefix, further ones for certain names, and one for listing."""
    about = f"gs://{request.target.bucket}/{request.prefix}/ of {request.where}"
    steps = (_roles(request), _bindings(request), *_identity(request))
    return PolicyBundle(subject="store", about=about, steps=steps, notes=_notes(request))


def permissions(request: PolicyRequest) -> list[str]:
    """The permissions for all objects below the prefix."""
    return needed(_PERMISSIONS, request.operations.objects)


def grants(request: PolicyRequest) -> list[Grant]:
    """The role for all objects, then those that write and delete certain names."""
    operations, all_objects = request.operations, permissions(request)
    found = [Grant("", all_objects, _condition(request, "*"))]
    for word, allowed, patterns in (
        ("write", operations.named, operations.names),
        ("delete", {Operation.DELETE}, operations.marks),
    ):
        more = [each for each in needed(_PERMISSIONS, allowed) if each not in all_objects]
        if more and patterns:
            found.append(
                Grant(word, more, " || ".join(f"({_condition(request, each)})" for each in patterns))
            )
    return found


def _condition(request: PolicyRequest, pattern: str) -> str:
    """The condition for the names of a pattern. A second * in it stands for a time."""
    start, _, end = pattern.partition("*")
    parts = [f"resource.name.startsWith({_quoted(_objects(request) + start)})"]
    if "*" in end:
        parts.append(
            f"resource.name.extract({_quoted(end.replace('*', '{time}'))}).startsWith({_quoted('2')})"
        )
    elif end:
        parts.append(f"resource.name.endsWith({_quoted(end)})")
    return " && ".join(parts)


def _roles(request: PolicyRequest) -> PolicyStep:
    def create(role: str, title: str, allowed: list[str]) -> str:
        return command(
            *("gcloud", "iam", "roles", "create", role, "--project", _project(request)),
            *("--title", title, "--permissions", ",".join(allowed)),
        )

    what = f"bao-backup, {request.purpose}"
    return PolicyStep(
        why="Create roles with only the required permissions.",
        commands=(
            *(
                create(_role(request, word and f"_{word}"), f"{what}, {word}" if word else what, allowed)
                for word, allowed, _ in grants(request)
            ),
            create(LIST_ROLE, "bao-backup, list", ["storage.objects.list"]),
        ),
    )


def _bindings(request: PolicyRequest) -> PolicyStep:
    conditions = [
        (f"store-{word}-condition.json", _role(request, f"_{word}"), f"{request.label}-{word}", expression)
        if word
        else (CONDITION, _role(request), request.label, expression)
        for word, _, expression in grants(request)
    ]

    def bind(role: str, bound: str) -> str:
        return command(
            *("gcloud", "storage", "buckets", "add-iam-policy-binding", f"gs://{request.target.bucket}"),
            *("--member", f"serviceAccount:{_member(request)}"),
            *("--role", f"projects/{_project(request)}/roles/{role}", bound),
        )

    why = "Bind the roles: the first for objects under the prefix, the second for listing the bucket."
    if len(conditions) > 1:
        why = (
            "Bind the roles: the first for objects under the prefix, the last for listing the bucket, and "
            "the others for specific object names."
        )
    return PolicyStep(
        why=why,
        files=tuple(
            File(name=file, content={"title": title, "expression": condition})
            for file, _, title, condition in conditions
        ),
        commands=(
            *(bind(role, f"--condition-from-file={file}") for file, role, _, _ in conditions),
            bind(LIST_ROLE, "--condition=None"),
        ),
    )


def _objects(request: PolicyRequest) -> str:
    """The beginning of the names of the cluster's objects in conditions."""
    return f"projects/_/buckets/{request.target.bucket}/objects/{request.prefix}/"


def _quoted(text: str) -> str:
    """The text as a literal of CEL, which takes the escapes of JSON."""
    return msgspec.json.encode(text).decode()


def _identity(request: PolicyRequest) -> tuple[PolicyStep, ...]:
    if request.keys:
        return ()
    project = _project(request)
    binding = command(
        *("gcloud", "iam", "service-accounts", "add-iam-policy-binding", _member(request)),
        *("--role", "roles/iam.workloadIdentityUser"),
        *("--member", f"serviceAccount:{project}.svc.id.goog[{request.namespace}/{request.account}]"),
    )
    why = (
        "On GKE, allow pods of this ServiceAccount to use the Google service account. Set it as "
        f"{GKE_ACCOUNT} in target.workloadIdentity.serviceAccountAnnotations."
    )
    return (PolicyStep(why=why, commands=(binding,)),)


def _notes(request: PolicyRequest) -> tuple[str, ...]:
    found = [
        (
            "Conditions require uniform bucket-level access. The list permission exposes all object "
            "names in the bucket, because Google checks it at the bucket level. To prevent that, give "
            "each cluster its own bucket."
        ),
    ]
    if request.target.kms_key:
        found.append(
            "The KMS key is used by the Cloud Storage service agent, not by runs: gcloud storage "
            f"service-agent --authorize-cmek {request.target.kms_key}"
        )
    if request.purpose is Purpose.BACKUP:
        found.append(
            "storage.objects.delete is needed for retention, and to replace the object from an earlier "
            "attempt of the same run."
        )
    if request.purpose is Purpose.COPY:
        found.append(
            "storage.objects.delete is needed to replace a damaged copy, and to replicate unpin and accept."
        )
    if request.purpose is Purpose.RESTORE:
        found.append("storage.objects.create is for the safety backup. Remove it if safetyBackup is false.")
    if request.purpose is Purpose.PRUNE:
        found.append(
            "storage.objects.create is for the receipts of backups that the store did not delete, and to "
            "compare the clocks."
        )
    if request.purpose is Purpose.VERIFY:
        found.append(
            "The create permission is for receipts and check results, and delete is for damage records. "
            "Omit these roles if you only need list, show and download."
        )
    return tuple(found)


def _role(request: PolicyRequest, what: str = "") -> str:
    """The id of a custom role: 3 to 64 letters, digits, dots and underscores."""
    name = f"bao_{request.purpose}{what}_{request.namespace}_{request.name}"
    return re.sub(r"[^A-Za-z0-9_.]", "_", name)[:64]


def _project(request: PolicyRequest) -> str:
    # user@PROJECT.iam.gserviceaccount.com
    host = request.annotations.get(GKE_ACCOUNT, "").partition("@")[2]
    return request.project or host.removesuffix(".iam.gserviceaccount.com") or "<PROJECT>"


def _member(request: PolicyRequest) -> str:
    return request.annotations.get(GKE_ACCOUNT) or "<SERVICE-ACCOUNT>"


def gcs_rules(expiries: tuple[Expiry, ...]) -> dict[str, Any]:
    """The lifecycle rules of a Google Cloud Storage bucket."""
    return {
        "rule": [
            {
                "action": {"type": "Delete"},
                "condition": {"age": expiry.days, "matchesPrefix": [expiry.prefix]},
            }
            for expiry in expiries
        ]
    }


def gcs_lifecycle(request: PolicyRequest, expiries: tuple[Expiry, ...]) -> tuple[PolicyStep, ...]:
    """The step that sets the lifecycle rules of the bucket."""
    if not expiries:
        return ()
    update = command(
        *(
            "gcloud",
            "storage",
            "buckets",
            "update",
            f"gs://{request.target.bucket}",
            f"--lifecycle-file={JSON}",
        )
    )
    why = (
        "Set the bucket's lifecycle rules. This replaces all existing rules, so add any that you want to "
        "keep."
    )
    return (PolicyStep(why=why, files=(File(name=JSON, content=gcs_rules(expiries)),), commands=(update,)),)


POLICIES = StorePolicies(gcs_bundle, gcs_lifecycle)
