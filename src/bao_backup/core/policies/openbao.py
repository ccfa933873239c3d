"""The policy bundle for OpenBao or Vault: the policy, the role that grants it, and the commands.

Sources: Vault and OpenBao documentation, "Raft storage backend (API)", "Policies", and the page of each
auth method. Tests on a real server run these commands, and remove each capability in turn, to show that it is
needed.
"""

from collections.abc import Mapping, Sequence

from bao_backup.core.policies.bundle import (
    File,
    PolicyBundle,
    PolicyStep,
    commented_commands,
    shell_command,
    shell_if,
)
from bao_backup.core.policies.openbao_roles import check_existing, login_checks, login_steps, read_field
from bao_backup.core.policies.repeatable import define_function, if_contains, stop, subshell
from bao_backup.core.policies.request import PolicyRequest, Purpose
from bao_backup.core.server.auth_methods import AuthMethod

SNAPSHOT_PATH = "sys/storage/raft/snapshot"
SNAPSHOT_FORCE_PATH = "sys/storage/raft/snapshot-force"
REVOKE_PATH = "auth/token/revoke-self"
LOOKUP_PATH = "auth/token/lookup-self"
RENEW_PATH = "auth/token/renew-self"
MARKER_PATH = "sys/wrapping/wrap"
RAFT_CONFIGURATION_PATH = "sys/storage/raft/configuration"
CAPABILITIES_PATH = "sys/capabilities-self"

_VAULT_AS_BAO = 'command -v bao > /dev/null || bao() { vault "$@"; }'

#: Prints the policy in `$1` with one rule on each line, and without comments and spaces.
_PRINT_RULES = r"""printf '%s\n' "$1" | sed 's/#.*//' | tr -d '[:space:]' | tr '}' '\n'"""
#: The rules that depend on the login method or on `force`: path -> capability.
_OPTIONAL_RULES = {
    Purpose.BACKUP: {REVOKE_PATH: "update", LOOKUP_PATH: "read", RENEW_PATH: "update"},
    Purpose.RESTORE: {REVOKE_PATH: "update", SNAPSHOT_FORCE_PATH: "update"},
}

_PATH_COMMENTS = {
    SNAPSHOT_PATH: "Snapshots of the whole cluster: read is for backups, update is for restores.",
    SNAPSHOT_FORCE_PATH: "Restores a backup that has different unseal keys (force: true).",
    REVOKE_PATH: "Revokes the token when the run ends.",
    LOOKUP_PATH: "Reads when the token expires, and whether it is still valid after a restore.",
    RENEW_PATH: "Renews a periodic token on each run, so that it does not expire.",
    MARKER_PATH: "Writes a marker that a restore erases, to detect whether the restore happened.",
    RAFT_CONFIGURATION_PATH: "Reads the number of nodes, to show what will be overwritten.",
    CAPABILITIES_PATH: "Checks the token's permissions before starting.",
}


def server_bundle(request: PolicyRequest) -> PolicyBundle:
    """Build the steps that write the server policy and set up the document's login method."""
    if request.purpose in {Purpose.VERIFY, Purpose.READ, Purpose.PRUNE, Purpose.COPY}:
        note = "No policy is needed: verify, list, show, download, prune and copy never contact the server."
        return PolicyBundle(subject="server", about=request.title, notes=(note,))
    policy = policy_name(request)
    file = File(name=f"{policy}.hcl", content=to_hcl(acl_rules(request)))
    write = shell_command("bao", "policy", "write", policy, file.name)
    changes = (
        _policy_check(request, file),
        *login_checks(request, policy),
        PolicyStep(why="Write the policy.", commands=(write,)),
        *login_steps(request, policy),
    )
    steps = (
        PolicyStep(why="Save the policy.", files=(file,)),
        PolicyStep(
            why="Set up the server. The parentheses make the first failure skip the rest.",
            commands=(_VAULT_AS_BAO, subshell(*commented_commands(changes))),
        ),
    )
    return PolicyBundle(subject="server", about=request.title, steps=steps, notes=_notes(request))


def _policy_check(request: PolicyRequest, file: File) -> PolicyStep:
    """Build the step that stops a script before it removes a rule from a policy that is not ours.

    Every policy that a script of ours has written has a rule for CAPABILITIES_PATH, and differs from today's
    only in `_OPTIONAL_RULES` and in rules that were added since. The manual's only have fewer rules.
    """
    policy = policy_name(request)
    path = f"sys/policies/acl/{policy}"
    optional = [
        f'path"{rule}"{{capabilities=["{capability}"]}}'
        for rule, capability in _OPTIONAL_RULES[request.purpose].items()
    ]
    add_optional = f'ours="$ours $({shell_command("printf", "%s", *optional)})"'
    delete = shell_command("bao", "policy", "delete", policy)
    foreign = stop(
        f"the policy {policy} has rules that this script would remove, so another tool may use it. Nothing "
        "was changed. Copy the policy to a new name, and give that to its users. Then, before you run this "
        f"script again, run: {delete}"
    )
    compare = (
        f"found=$({read_field(path, 'policy')})",
        f"ours=$(cat {shell_command(file.name)})",
        if_contains('"$found"', CAPABILITIES_PATH, (add_optional,), (":",)),
        shell_if('rules "$found" | grep -vxF "$(rules "$ours")" > /dev/null', foreign),
    )
    return PolicyStep(
        why="Stop if another tool has a policy of this name.",
        commands=(define_function("rules", _PRINT_RULES), check_existing(path, *compare)),
    )


def policy_name(request: PolicyRequest) -> str:
    """Return the policy's name on the server."""
    return f"bao-{request.purpose}"


def acl_rules(request: PolicyRequest) -> dict[str, tuple[str, ...]]:
    """Return all capabilities that a run needs, by path. The `default` policy is not required."""
    capabilities: dict[str, tuple[str, ...]] = {}
    if request.purpose is Purpose.BACKUP:
        capabilities[SNAPSHOT_PATH] = ("read",)
    else:
        # Reading is for the safety backup, and for checking afterwards whose data the server holds.
        capabilities[SNAPSHOT_PATH] = ("read", "update")
        if request.force:
            capabilities[SNAPSHOT_FORCE_PATH] = ("update",)
        capabilities[LOOKUP_PATH] = ("read",)
        capabilities[MARKER_PATH] = ("update",)
        capabilities[RAFT_CONFIGURATION_PATH] = ("read",)
    if request.auth is None or request.auth.method is not AuthMethod.TOKEN:
        capabilities[REVOKE_PATH] = ("update",)
    else:
        capabilities[LOOKUP_PATH] = ("read",)
        if request.purpose is Purpose.BACKUP:
            capabilities[RENEW_PATH] = ("update",)
    capabilities[CAPABILITIES_PATH] = ("update",)
    return capabilities


def to_hcl(capabilities_by_path: Mapping[str, Sequence[str]]) -> str:
    """Format ACL rules as an HCL policy, with a comment on each path."""
    blocks = []
    for path, capabilities in capabilities_by_path.items():
        quoted = ", ".join(f'"{capability}"' for capability in capabilities)
        blocks.append(f'# {_PATH_COMMENTS[path]}\npath "{path}" {{\n  capabilities = [{quoted}]\n}}')
    return "\n\n".join(blocks)


def _notes(request: PolicyRequest) -> tuple[str, ...]:
    """Return the explanatory notes that are printed with the server policy."""
    notes = [
        (
            "Run this in the root namespace, with permission to write policies and roles. If bao is "
            "not installed, the commands use vault."
        ),
        (
            "The default policy is not needed: this policy includes the required parts of it, and "
            "tokens are created without it. Anyone who can read a snapshot and has the unseal keys can "
            "read all secrets."
        ),
    ]
    if request.purpose is Purpose.RESTORE:
        notes.append(
            "The read permission is for the safety backup, and for comparing the server with the backup "
            "afterwards. Without it, the outcome may remain unknown. Never bind this role to the identity of "
            "the backups: anyone who can restore can replace every policy on the server."
        )
        notes.append(
            "secrets restore needs different permissions, which its --help lists. To restore an auth "
            "method with its restrictions, they include identity/entity-alias, identity/group-alias, "
            "identity/mfa/login-enforcement and sys/quotas."
        )
        if request.auth is not None and not request.auth.role:
            notes.append(
                "The document has no role for restores, so configure this login in the OpenBaoRestore, or "
                "log in and pass the token to restore --token-file. restore --kubernetes requires a role: "
                "set spec.restore.kubernetesAuth or spec.restore.jwtAuthRole, and print this policy again."
            )
        if not request.force:
            notes.append(
                f"A restore with force: true also needs {SNAPSHOT_FORCE_PATH} (use --force to include it)."
            )
    if request.auth is None:
        notes.append("The document configures no login, so no role is printed.")
    elif request.auth.method is AuthMethod.TOKEN:
        notes.append("A configured token is never revoked, so it needs no revoke permission.")
    return tuple(notes)
