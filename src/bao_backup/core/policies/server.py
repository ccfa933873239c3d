"""The policy bundle for OpenBao or Vault: the policy, the role that grants it, and the commands.

Sources: Vault and OpenBao documentation, "Raft storage backend (API)", "Policies", and the page of each
auth method. Tests on a real server run these commands, and remove each capability in turn, to show that it is
needed.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from bao_backup.core.policies.bundle import File, PolicyBundle, PolicyStep, command
from bao_backup.core.policies.request import PolicyRequest, Purpose
from bao_backup.core.policies.server_logins import login_steps
from bao_backup.core.server.auth_methods import AuthMethod

SNAPSHOT = "sys/storage/raft/snapshot"
FORCE = "sys/storage/raft/snapshot-force"
REVOKE = "auth/token/revoke-self"
LOOKUP = "auth/token/lookup-self"
RENEW = "auth/token/renew-self"
MARKER = "sys/wrapping/wrap"
MEMBERS = "sys/storage/raft/configuration"
CAPABILITIES = "sys/capabilities-self"

_VAULT_AS_BAO = 'command -v bao > /dev/null || bao() { vault "$@"; }'

_WHY = {
    SNAPSHOT: "A snapshot of the whole cluster: read to back up, update to restore.",
    FORCE: "A restore with other unseal keys, with force: true.",
    REVOKE: "Revokes the token at the end.",
    LOOKUP: "Reads when the token expires, and whether it is still valid after a restore.",
    RENEW: "Renews a periodic token at each run, so that it does not expire.",
    MARKER: "Writes a marker that only other data lacks: it shows whether a restore happened.",
    MEMBERS: "Reads the number of nodes, to show what is overwritten.",
    CAPABILITIES: "Reads the permissions of the token before anything begins.",
}


def server_bundle(request: PolicyRequest) -> PolicyBundle:
    """The policy, followed by the steps for the document's login method."""
    if request.purpose in {Purpose.VERIFY, Purpose.PRUNE, Purpose.COPY}:
        note = "Nothing is needed: verify, list, show, download, prune and copy never ask the server."
        return PolicyBundle(subject="server", about=request.where, notes=(note,))
    policy = policy_name(request)
    file = File(name=f"{policy}.hcl", content=to_hcl(rules(request)))
    write = command("bao", "policy", "write", policy, file.name)
    first = PolicyStep(why="The policy.", files=(file,), commands=(_VAULT_AS_BAO, write))
    login = login_steps(request, policy) if request.auth else ()
    return PolicyBundle(subject="server", about=request.where, steps=(first, *login), notes=_notes(request))


def policy_name(request: PolicyRequest) -> str:
    """The name of the policy in the server."""
    return f"bao-{request.purpose}"


def rules(request: PolicyRequest) -> dict[str, tuple[str, ...]]:
    """Path -> capabilities: everything that a run needs. The policy `default` is not required."""
    found: dict[str, tuple[str, ...]] = {}
    if request.purpose is Purpose.BACKUP:
        found[SNAPSHOT] = ("read",)
    else:
        # Reading is for the safety backup, and for checking afterwards whose data the server holds.
        found[SNAPSHOT] = ("read", "update")
        if request.force:
            found[FORCE] = ("update",)
        found[LOOKUP] = ("read",)
        found[MARKER] = ("update",)
        found[MEMBERS] = ("read",)
    if request.auth is None or request.auth.method is not AuthMethod.TOKEN:
        found[REVOKE] = ("update",)
    else:
        found[LOOKUP] = ("read",)
        if request.purpose is Purpose.BACKUP:
            found[RENEW] = ("update",)
    found[CAPABILITIES] = ("update",)
    return found


def to_hcl(rules_: Mapping[str, Sequence[str]]) -> str:
    """The rules in HCL, as the server expects them."""
    blocks = []
    for path, capabilities in rules_.items():
        words = ", ".join(f'"{each}"' for each in capabilities)
        blocks.append(f'# {_WHY[path]}\npath "{path}" {{\n  capabilities = [{words}]\n}}')
    return "\n\n".join(blocks)


def _notes(request: PolicyRequest) -> tuple[str, ...]:
    found = [
        (
            "Run this in the root namespace, with permission to write policies and roles. Where bao is "
            "not installed, the commands use vault."
        ),
        (
            "The policy default is not needed: this policy contains the needed parts of it, and tokens are "
            "created without default. Anyone who can read a snapshot and has the unseal keys can read all "
            "secrets."
        ),
    ]
    if request.purpose is Purpose.RESTORE:
        found.append(
            "The permission to read is for the safety backup, and to compare the server with the backup "
            "afterwards. Without it, the outcome may stay unknown. Do not give this role to anybody "
            "permanently: anyone who can restore can replace every policy of the server."
        )
        found.append(
            "secrets restore needs other permissions, which its --help lists. To restore an auth method "
            "with its restrictions, they include identity/entity-alias, identity/group-alias, "
            "identity/mfa/login-enforcement and sys/quotas."
        )
        if request.auth is not None and not request.auth.role:
            found.append(
                "The document names no role for restores, so name this login in the OpenBaoRestore, or log "
                "in and give the token to restore --token-file. restore --kubernetes needs a role: set "
                "spec.restore.jwtAuthRole, and print this again."
            )
        if not request.force:
            found.append(f"A restore with force: true needs {FORCE}, too (--force prints it).")
    if request.auth is None:
        found.append("The document names no login, so no role is printed.")
    elif request.auth.method is AuthMethod.TOKEN:
        found.append("A configured token is never revoked, so it needs no permission for that.")
    return tuple(found)
