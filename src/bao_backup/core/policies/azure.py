"""The policy bundle for Azure Blob Storage: a role for the container, and its assignment.

Sources: Azure documentation, "Permissions for calling data operations" of the storage services' REST
API, "Azure custom roles", "Example Azure role assignment conditions for Blob Storage", and "Workload
identity federation".
"""

import re
from typing import Any

from bao_backup.core.policies.bundle import (
    ACCESS_TABLE,
    File,
    PolicyBundle,
    PolicyStep,
    shell_command,
    shell_if,
)
from bao_backup.core.policies.repeatable import if_else, query_literal, subshell, tolerate, warn_if_differs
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
    own_rule_names,
    replace_own_rules,
    restore_account_notes,
)
from bao_backup.core.storage.facts import EXPIRY_TAG, EXPIRY_TAG_EXPIRES

ROLE_FILE = "store-role.json"
CONDITION_FILE = "store-condition.txt"
#: The audience of a pod's token for Azure.
AUDIENCE = "api://AzureADTokenExchange"
_BLOB_ACTION_PREFIX = "Microsoft.Storage/storageAccounts/blobServices/containers/blobs"
#: For `check`, which reads the container's lock and encryption settings.
_READ_CONTAINER_ACTION = "Microsoft.Storage/storageAccounts/blobServices/containers/read"
_SUBSCRIPTION = "/subscriptions/<SUBSCRIPTION>"
#: The read permission includes listing, and the write permission includes creating and replacing.
_ACTIONS: Permissions = {
    f"{_BLOB_ACTION_PREFIX}/read": {Operation.READ},
    f"{_BLOB_ACTION_PREFIX}/write": {Operation.UPLOAD, Operation.WRITE},
    f"{_BLOB_ACTION_PREFIX}/delete": {Operation.DELETE},
    f"{_BLOB_ACTION_PREFIX}/tags/read": {Operation.TAG},
    f"{_BLOB_ACTION_PREFIX}/tags/write": {Operation.TAG},
    f"{_BLOB_ACTION_PREFIX}/immutableStorage/runAsSuperUser/action": {Operation.LOCK},
}


def azure_bundle(request: PolicyRequest) -> PolicyBundle:
    """Build the steps that create or update a custom role and assign it on the container."""
    about = f"the container {request.target.bucket} of {request.title}"
    steps = (_role_step(request), _assignment_step(request), *_workload_identity_steps(request))
    return PolicyBundle(subject="store", about=about, steps=steps, notes=_notes(request))


def role_definition(request: PolicyRequest) -> dict[str, Any]:
    """Build the custom role's definition. It allows changes only to blobs."""
    return {
        "Name": _role_name(request),
        "Description": f"bao-backup: {request.purpose} of {request.namespace}/{request.name}",
        "IsCustom": True,
        "Actions": [_READ_CONTAINER_ACTION],
        "NotActions": [],
        "DataActions": required_permissions(_ACTIONS, request.operations.all),
        "NotDataActions": [],
        "AssignableScopes": [_SUBSCRIPTION],
    }


def assignment_condition(request: PolicyRequest) -> str:
    """Build the Azure role assignment condition that limits which blobs may be written or deleted.

    For example, `verify` may write only receipts and check results. The blob name patterns come from
    `request.operations`. Returns "" if there are no such limits.
    """
    # These characters are special in patterns or string literals. ? matches any one character.
    prefix = re.sub(r"[*?\\']", "?", request.prefix)

    def restrict(patterns: tuple[str, ...], *actions: str) -> str:
        """Return a clause that allows `actions` only on blobs matching `patterns`, or "" without any."""
        name_matches = " OR ".join(
            f"@Resource[{_BLOB_ACTION_PREFIX}:path] StringLike '{prefix}/{pattern}'" for pattern in patterns
        )
        is_other_action = " AND ".join(
            f"!(ActionMatches{{'{_BLOB_ACTION_PREFIX}/{action}'}})" for action in actions
        )
        return f"(({is_other_action}) OR ({name_matches}))" if patterns else ""

    operations = request.operations
    limits = (
        restrict(operations.restricted_patterns, "write", "add/action"),
        restrict(operations.deletable_patterns, "delete"),
    )
    return " AND ".join(filter(None, limits))


def _storage_account(request: PolicyRequest) -> str:
    return request.target.account or "<STORAGE-ACCOUNT>"


def _role_name(request: PolicyRequest) -> str:
    """Return the role's name, which must be unique in the tenant."""
    return f"bao-{request.purpose}-{request.name}-{_storage_account(request)}-{request.location_digest}"


def _find(query: str, *arguments: str) -> str:
    """Format an az command that leaves the result of the query in $found."""
    return f"found=$({shell_command('az', *arguments, '--query', query, '--output', 'tsv')})"


def _role_step(request: PolicyRequest) -> PolicyStep:
    name = _role_name(request)
    find = _find("[].name", "role", "definition", "list", "--name", name, "--scope", _SUBSCRIPTION)
    update = shell_command("az", "role", "definition", "update", "--role-definition", f"@{ROLE_FILE}")
    create = shell_command("az", "role", "definition", "create", "--role-definition", f"@{ROLE_FILE}")
    return PolicyStep(
        why="Create or update a role with only the required permissions.",
        files=(File(name=ROLE_FILE, content=role_definition(request)),),
        commands=(subshell(find, if_else('[ -n "$found" ]', (update,), (create,))),),
    )


def _assignment_step(request: PolicyRequest) -> PolicyStep:
    account = _storage_account(request)
    scope = (
        f"{_SUBSCRIPTION}/resourceGroups/<RESOURCE-GROUP>/providers/Microsoft.Storage/storageAccounts/"
        f"{account}/blobServices/default/containers/{request.target.bucket}"
    )
    condition = assignment_condition(request)
    files: tuple[File, ...] = ()
    condition_options: tuple[str, ...] = ()
    expected_condition = ""
    if condition:
        files = (File(name=CONDITION_FILE, content=condition),)
        expected_condition = f"@{CONDITION_FILE}"
        condition_options = ("--condition", expected_condition, "--condition-version", "2.0")
    # If the assignment exists, az prints it and changes nothing.
    assign = shell_command(
        "az",
        "role",
        "assignment",
        "create",
        "--role",
        _role_name(request),
        "--scope",
        scope,
        "--assignee-object-id",
        "<PRINCIPAL>",
        "--assignee-principal-type",
        "ServicePrincipal",
        *condition_options,
        "--query",
        "condition",
        "--output",
        "tsv",
    )
    differs = (
        "the role is already assigned with another condition. Delete that assignment, and run this again"
    )
    command = subshell(warn_if_differs(assign, expected_condition, differs))
    why = "Assign the role to the identity, scoped to this container."
    return PolicyStep(why=why, files=files, commands=(command,))


def _workload_identity_steps(request: PolicyRequest) -> tuple[PolicyStep, ...]:
    """Build the step that lets the runs' ServiceAccount use a managed identity, unless keys are used."""
    if request.has_static_keys:
        return ()
    identity = ("--identity-name", "<IDENTITY>", "--resource-group", "<RESOURCE-GROUP>")
    issuer = request.issuer or "<ISSUER>"
    # Azure refuses a second credential for one issuer and subject, which all targets of a cluster share.
    query = (
        f"[?issuer=={query_literal(issuer)} && subject=={query_literal(request.token_subject)}"
        f" && contains(audiences, {query_literal(AUDIENCE)})].name"
    )
    find = _find(query, "identity", "federated-credential", "list", *identity)
    create = shell_command(
        "az",
        "identity",
        "federated-credential",
        "create",
        "--name",
        f"{request.label}-{request.location_digest}",
        *identity,
        "--issuer",
        issuer,
        "--subject",
        request.token_subject,
        "--audiences",
        AUDIENCE,
    )
    why = "With Azure Workload Identity: allow this ServiceAccount to use the managed identity."
    return (PolicyStep(why=why, commands=(subshell(find, shell_if('[ -z "$found" ]', create)),)),)


def _notes(request: PolicyRequest) -> tuple[str, ...]:
    """Return the explanatory notes that are printed with the Azure access policy."""
    notes = [
        *restore_account_notes(request),
        PROPAGATION_NOTE,
        (
            "A container is the smallest scope for a role. If clusters must not see one another's "
            "backups, give each its own container."
        ),
        (
            "Roles do not restrict an account key, which has full access. A SAS token has its own "
            "permissions: it needs rl to read, or racwl to write, t for tags, and d only if the role above "
            f"may delete backups. See {ACCESS_TABLE}."
        ),
    ]
    if request.purpose is Purpose.RESTORE:
        notes.append("The write permission is for the safety backup. Remove it if safetyBackup is false.")
    if request.purpose is Purpose.PRUNE:
        notes.append(
            "The condition limits writes to the receipts of backups that the store did not delete, and to "
            "a small object that is used to read the store's clock."
        )
    if request.purpose is Purpose.VERIFY:
        notes.append(
            "The condition limits writes to receipts and check results, and deletes to damage records. "
            "--for read leaves out both."
        )
    if request.purpose is Purpose.COPY and not request.deletes_backups:
        notes.append(
            "The condition limits deletes to pins and marks, because copy replicates unpin and accept."
        )
    return tuple(notes)


def azure_rules(request: PolicyRequest, expiries: tuple[LifecycleExpiry, ...]) -> dict[str, Any]:
    """Build a storage account's management policy. Its prefixes start with the container's name."""
    tag = {"name": EXPIRY_TAG, "op": "==", "value": EXPIRY_TAG_EXPIRES}
    return {
        "rules": [
            {
                "enabled": True,
                "name": expiry.id,
                "type": "Lifecycle",
                "definition": {
                    "actions": {"baseBlob": {"delete": {"daysAfterModificationGreaterThan": expiry.days}}},
                    "filters": {
                        "blobTypes": ["blockBlob"],
                        "prefixMatch": [f"{request.target.bucket}/{expiry.prefix}"],
                        **({"blobIndexMatch": [tag]} if expiry.tagged else {}),
                    },
                },
            }
            for expiry in expiries
        ]
    }


def azure_lifecycle(request: PolicyRequest, expiries: tuple[LifecycleExpiry, ...]) -> tuple[PolicyStep, ...]:
    """Build the step that sets the account's lifecycle rules, if there are any."""
    if not expiries:
        return ()
    az = ("az", "storage", "account", "management-policy")
    account = ("--account-name", _storage_account(request), "--resource-group", "<RESOURCE-GROUP>")
    show = shell_command(*az, "show", *account, "--query", "policy.rules", "--output", "json")
    create = shell_command(*az, "create", *account, "--policy", f"@{LIFECYCLE_JSON_FILE}")
    read = tolerate(show, "ManagementPolicyNotFound")
    prefix = f"{request.target.bucket}/{request.prefix}"
    sole_prefix = rf'"prefixMatch":\[{below_pattern(prefix)}]'
    command = replace_own_rules(
        read, create, ['"definition":'], own_rule_names(request, "name"), [sole_prefix]
    )
    file = File(name=LIFECYCLE_JSON_FILE, content=azure_rules(request, expiries))
    why = "Set the account's lifecycle rules, unless it has others."
    return (PolicyStep(why=why, files=(file,), commands=(command,)),)


POLICIES = StorePolicies(azure_bundle, azure_lifecycle)
