"""The policy bundle for Google Cloud Storage: roles, bindings, and the identity of the runs.

Sources: Cloud Storage documentation, "IAM permissions for JSON methods" and "IAM Conditions" (a
condition on an object's name never matches a listing, which is a bucket operation); GKE
documentation, "Authenticate to Google Cloud APIs from GKE workloads".
"""

import re
from typing import Any, NamedTuple

import msgspec

from bao_backup.core import shell
from bao_backup.core.policies.bundle import File, PolicyBundle, PolicyStep, shell_command
from bao_backup.core.policies.repeatable import create_if_missing, subshell
from bao_backup.core.policies.request import (
    Operation,
    Permissions,
    PolicyRequest,
    Purpose,
    required_permissions,
)
from bao_backup.core.policies.stores import (
    LIFECYCLE_JSON_FILE,
    PROPAGATION_NOTE,
    LifecycleExpiry,
    StorePolicies,
    below_pattern,
    replace_own_rules,
    restore_account_notes,
)

#: The annotation that links a Kubernetes ServiceAccount to a Google service account.
GKE_ACCOUNT_ANNOTATION = "iam.gke.io/gcp-service-account"
LIST_ROLE = "baoBackupList"
CONDITION_FILE = "store-condition.json"
_PERMISSIONS: Permissions = {
    "storage.objects.create": {Operation.UPLOAD, Operation.WRITE},
    "storage.objects.get": {Operation.READ},
    "storage.objects.delete": {Operation.DELETE, Operation.REPLACE},
    "storage.objects.setRetention": {Operation.LOCK},
}


class Grant(NamedTuple):
    """A role for objects, and the condition of its binding."""

    #: Distinguishes it from the other roles of the request. Empty for the first.
    suffix: str
    permissions: list[str]
    expression: str


def gcs_bundle(request: PolicyRequest) -> PolicyBundle:
    """Build the steps that create or update custom IAM roles and bind them on the bucket.

    One role covers all objects below the cluster's prefix, and one allows listing the bucket and reading its
    settings. A purpose that may write or delete only some objects, such as receipts, gets extra roles limited
    to their name patterns.
    """
    about = f"gs://{request.target.bucket}/{request.prefix}/ of {request.title}"
    steps = (_roles_step(request), _bindings_step(request), *_workload_identity_steps(request))
    return PolicyBundle(subject="store", about=about, steps=steps, notes=_notes(request))


def object_permissions(request: PolicyRequest) -> list[str]:
    """Return the permissions needed on all objects below the prefix."""
    return required_permissions(_PERMISSIONS, request.operations.unrestricted)


def build_grants(request: PolicyRequest) -> list[Grant]:
    """Return the roles to grant on objects, each with the IAM condition that limits it.

    The first applies to all objects below the cluster's prefix. A "write" and a "delete" role follow if the
    purpose needs further permissions on only some objects, such as writing "*.snap.json".
    """
    operations = request.operations
    base_permissions = object_permissions(request)
    role_grants = [Grant("", base_permissions, _name_condition(request, "*"))]
    for suffix, allowed, patterns in (
        ("write", operations.restricted, operations.restricted_patterns),
        ("delete", {Operation.DELETE}, operations.deletable_patterns),
    ):
        required = required_permissions(_PERMISSIONS, allowed)
        extra_permissions = [permission for permission in required if permission not in base_permissions]
        if extra_permissions and patterns:
            expression = " || ".join(f"({_name_condition(request, pattern)})" for pattern in patterns)
            role_grants.append(Grant(suffix, extra_permissions, expression))
    return role_grants


def _name_condition(request: PolicyRequest, pattern: str) -> str:
    """Translate an object name pattern into a CEL expression for an IAM condition.

    The pattern is relative to the cluster's prefix. Its first * matches any text. A second *, as in
    "*.verified-*.json", matches a timestamp, which is recognized by the year's leading "2".
    """
    start, _, end = pattern.partition("*")
    parts = [f"resource.name.startsWith({_cel_string(_resource_prefix(request) + start)})"]
    if "*" in end:
        parts.append(
            f"resource.name.extract({_cel_string(end.replace('*', '{time}'))}).startsWith({_cel_string('2')})"
        )
    elif end:
        parts.append(f"resource.name.endsWith({_cel_string(end)})")
    return " && ".join(parts)


def _role_command(request: PolicyRequest, verb: str, role: str, *options: str) -> str:
    return shell_command("gcloud", "iam", "roles", verb, role, "--project", _project_id(request), *options)


def _roles_step(request: PolicyRequest) -> PolicyStep:
    def define(role: str, title: str, allowed: list[str], update_option: str) -> str:
        permissions = ",".join(allowed)
        update = _role_command(request, "update", role, update_option, permissions)
        create = _role_command(request, "create", role, "--title", title, "--permissions", permissions)
        return subshell(create_if_missing(_role_command(request, "describe", role), create, existing=update))

    base_title = f"bao-backup, {request.purpose}"
    commands = []
    for suffix, allowed, _ in build_grants(request):
        title = f"{base_title}, {suffix}" if suffix else base_title
        commands.append(define(_role_id(request, suffix), title, allowed, "--permissions"))
    # All clusters of the project share this role, so it never loses a permission.
    listing = ["storage.objects.list", "storage.buckets.get"]
    commands.append(define(LIST_ROLE, "bao-backup, list", listing, "--add-permissions"))
    why = "Create or update roles with only the required permissions."
    return PolicyStep(why=why, commands=tuple(commands))


def _bindings_step(request: PolicyRequest) -> PolicyStep:
    def binding(role: str, condition_option: str) -> str:
        return shell_command(
            "gcloud",
            "storage",
            "buckets",
            "add-iam-policy-binding",
            f"gs://{request.target.bucket}",
            "--member",
            f"serviceAccount:{_service_account_email(request)}",
            "--role",
            f"projects/{_project_id(request)}/roles/{role}",
            condition_option,
        )

    files = []
    commands = []
    for suffix, _, expression in build_grants(request):
        file_name = f"store-{suffix}-condition.json" if suffix else CONDITION_FILE
        title = f"{request.label}-{suffix}" if suffix else request.label
        files.append(File(name=file_name, content={"title": title, "expression": expression}))
        condition = f"--condition-from-file={file_name}"
        commands.append(binding(_role_id(request, suffix), condition))
    commands.append(binding(LIST_ROLE, "--condition=None"))
    why = "Bind the roles: the first for objects under the prefix, the second for listing the bucket."
    if len(files) > 1:
        why = (
            "Bind the roles: the first for objects under the prefix, the last for listing the bucket, and "
            "the others for specific object names."
        )
    return PolicyStep(why=why, files=tuple(files), commands=(subshell(*commands),))


def _resource_prefix(request: PolicyRequest) -> str:
    """Return the resource name prefix of the cluster's objects, for IAM conditions."""
    return f"projects/_/buckets/{request.target.bucket}/objects/{request.prefix}/"


def _cel_string(text: str) -> str:
    """Quote text as a CEL string literal. CEL accepts JSON's escapes."""
    return msgspec.json.encode(text).decode()


def _workload_identity_steps(request: PolicyRequest) -> tuple[PolicyStep, ...]:
    """Build the step that lets the runs' pods use the Google service account, unless keys are used."""
    if request.has_static_keys:
        return ()
    project = _project_id(request)
    binding = shell_command(
        "gcloud",
        "iam",
        "service-accounts",
        "add-iam-policy-binding",
        _service_account_email(request),
        "--role",
        "roles/iam.workloadIdentityUser",
        "--member",
        f"serviceAccount:{project}.svc.id.goog[{request.namespace}/{request.account}]",
    )
    why = (
        "On GKE, allow pods of this ServiceAccount to use the Google service account. Set it as "
        f"{GKE_ACCOUNT_ANNOTATION} in target.workloadIdentity.serviceAccountAnnotations."
    )
    return (PolicyStep(why=why, commands=(binding,)),)


def _notes(request: PolicyRequest) -> tuple[str, ...]:
    """Return the explanatory notes that are printed with the GCS access policy."""
    notes = [
        *restore_account_notes(request),
        PROPAGATION_NOTE,
        (
            "Conditions require uniform bucket-level access. The list permission exposes all object "
            "names in the bucket, because Google checks it at the bucket level. To prevent that, give "
            "each cluster its own bucket."
        ),
    ]
    if request.target.kms_key:
        notes.append(
            "The KMS key is used by the Cloud Storage service agent, not by runs: gcloud storage "
            f"service-agent --authorize-cmek {shell.quote(request.target.kms_key)}"
        )
    if request.may_replace:
        notes.append(
            "storage.objects.delete is needed for retention, and to replace a damaged copy or the object "
            "from an earlier attempt of the same run. With a prune Secret, it is left out."
        )
    if request.purpose is Purpose.COPY:
        notes.append("Copies delete pins and marks, to replicate unpin and accept.")
    if request.purpose is Purpose.RESTORE:
        notes.append("storage.objects.create is for the safety backup. Remove it if safetyBackup is false.")
    if request.purpose is Purpose.PRUNE:
        notes.append(
            "storage.objects.create is for the receipts of backups that the store did not delete, and to "
            "compare the clocks."
        )
    if request.purpose is Purpose.VERIFY:
        notes.append(
            "The create permission is for receipts and check results, and delete is for damage records. "
            "--for read leaves out both."
        )
    return tuple(notes)


def _role_id(request: PolicyRequest, suffix: str) -> str:
    """Return the ID of a grant's custom role: 3 to 64 letters, digits, dots and underscores."""
    purpose = f"{request.purpose}_{suffix}" if suffix else request.purpose
    name = f"bao_{purpose}_{request.namespace}_{request.name}"
    return re.sub(r"[^A-Za-z0-9_.]", "_", name)[:53] + f"_{request.location_digest}"


def _project_id(request: PolicyRequest) -> str:
    """Return the configured Google Cloud project, else the service account's, else a placeholder."""
    # user@PROJECT.iam.gserviceaccount.com
    host = request.annotations.get(GKE_ACCOUNT_ANNOTATION, "").partition("@")[2]
    return request.project or host.removesuffix(".iam.gserviceaccount.com") or "<PROJECT>"


def _service_account_email(request: PolicyRequest) -> str:
    return request.annotations.get(GKE_ACCOUNT_ANNOTATION) or "<SERVICE-ACCOUNT>"


def gcs_rules(expiries: tuple[LifecycleExpiry, ...]) -> dict[str, Any]:
    """Build the lifecycle configuration of a Google Cloud Storage bucket."""
    return {
        "rule": [
            {
                "action": {"type": "Delete"},
                "condition": {"age": expiry.days, "matchesPrefix": [expiry.prefix]},
            }
            for expiry in expiries
        ]
    }


def gcs_lifecycle(request: PolicyRequest, expiries: tuple[LifecycleExpiry, ...]) -> tuple[PolicyStep, ...]:
    """Build the step that sets the bucket's lifecycle rules, if there are any."""
    if not expiries:
        return ()
    update = shell_command(
        "gcloud",
        "storage",
        "buckets",
        "update",
        f"gs://{request.target.bucket}",
        f"--lifecycle-file={LIFECYCLE_JSON_FILE}",
    )
    describe = shell_command(
        "gcloud", "storage", "buckets", "describe", f"gs://{request.target.bucket}", "--format=json"
    )
    # Google's rules have no names. One with a further prefix or condition was written by somebody else.
    condition = rf'"condition":{{"age":[0-9]*,"matchesPrefix":\[{below_pattern(request.prefix)}]}}'
    marks = (['"action":'], ['"type":"Delete"'], [condition])
    command = replace_own_rules(f"output=$({describe})", update, *marks)
    file = File(name=LIFECYCLE_JSON_FILE, content=gcs_rules(expiries))
    why = "Set the bucket's lifecycle rules, unless it has others."
    return (PolicyStep(why=why, files=(file,), commands=(command,)),)


POLICIES = StorePolicies(gcs_bundle, gcs_lifecycle)
