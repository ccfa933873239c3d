"""The policy bundle for a target that is a folder."""

from __future__ import annotations

import re

from bao_backup.core.policies.bundle import PolicyBundle, PolicyStep, shell_command, shell_if
from bao_backup.core.policies.repeatable import subshell, warn
from bao_backup.core.policies.request import PolicyRequest, Purpose
from bao_backup.core.policies.stores import StorePolicies

#: The system user that the Debian package creates, as does docs/start/production.md.
SERVICE_USER = "bao-backup"
#: The user and group of pods.
POD_USER = 1000
_MODE = "0750"


def folder_bundle(request: PolicyRequest) -> PolicyBundle:
    """Build the commands that create the folder and set its owner and mode."""
    create = shell_command("mkdir", "-p", "-m", _MODE, request.target.path)
    can_set_owner = f'[ "$(id -u)" = 0 ] && id {SERVICE_USER} > /dev/null 2>&1'
    notes = [
        (
            "New folders get mode 0750 and files 0640, reduced by the umask. They are owned by the "
            "user who took the backup, or by the folder's owner if that user is root. Members of the "
            "group can read them, which is enough to verify, list and download."
        ),
        (
            f"On Kubernetes, runs use the user and group ID {POD_USER}. Kubernetes gives that group "
            "access to the volume (fsGroup), if the volume type supports it."
        ),
    ]
    if request.purpose is Purpose.VERIFY:
        notes.append("verify writes receipts and results only if it runs as that user.")
    why = (
        "Create the folder, writable only by the user who takes backups. When run as root, this makes the "
        f"service user, {SERVICE_USER}, the owner, if that user exists. Of a folder that others use, it gets "
        "only the cluster's subfolder."
    )
    return PolicyBundle(
        subject="store",
        about=f"the folder {request.target.path} of {request.title}",
        steps=(PolicyStep(why=why, commands=(create, shell_if(can_set_owner, _give_to_service(request)))),),
        notes=tuple(notes),
    )


def _give_to_service(request: PolicyRequest) -> str:
    """Make the service the owner of the folder, or of the cluster's subfolder if the folder is shared.

    It is shared if it has other content, another owner than root or the service, or a group that may write.
    """
    own = f"./{request.prefix}"
    parts = re.sub(r"[][*?\\]", r"\\\g<0>", own).split("/")
    *above, own_pattern = ("/".join(parts[: length + 1]) for length in range(len(parts)))
    find_content = shell_command(
        *("find", ".", "-path", own_pattern, "-prune", "-o", "-path", "./lost+found", "-prune", "-o"),
        *(word for folder in above for word in ("!", "-path", folder)),
        "-print",
    )
    is_shared = ("(", "!", "-user", "root", "-o", "-perm", "-020", ")")
    find_users = shell_command("find", ".", "-prune", "!", "-user", SERVICE_USER, *is_shared)
    enter_own = (
        f"(umask 022; {shell_command('mkdir', '-p', own)})",
        f"expected=${{PWD%/}}/{shell_command(request.prefix)}",
        shell_command("cd", "-P", own),
        # Whoever can write to the folder could otherwise choose what root gives away.
        shell_if(
            '[ "$PWD" != "$expected" ]', warn(f"{own} leads through a link, so it keeps its owner"), "exit 0"
        ),
    )
    as_service = ("setpriv", "--reuid", SERVICE_USER, "--regid", SERVICE_USER, "--init-groups")
    unreachable = (
        f"the user {SERVICE_USER} cannot reach its folder, so the service's backups will fail. Let it enter "
        f"{request.target.path} and the folders above and below, or choose another target"
    )
    return subshell(
        shell_command("cd", "-P", request.target.path),
        f"users=$({find_users})",
        f"content=$({find_content} | head -n 1)",
        shell_if('[ -n "$users$content" ]', *enter_own),
        shell_command("install", "-d", "-o", SERVICE_USER, "-g", SERVICE_USER, "-m", _MODE, "."),
        f'{shell_command(*as_service)} test -w "$PWD" || {warn(unreachable)}',
    )


POLICIES = StorePolicies(folder_bundle)
