"""The policy bundle for a target that is a folder."""

from __future__ import annotations

import re

from bao_backup.core import shell
from bao_backup.core.policies.bundle import PolicyBundle, PolicyStep, shell_command, shell_if
from bao_backup.core.policies.repeatable import for_each, if_else, subshell, warn, warn_if_differs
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
        "-quit",
    )
    is_shared = ("(", "!", "-user", "root", "-o", "-perm", "-020", ")")
    find_users = shell_command("find", ".", "-prune", "!", "-user", SERVICE_USER, *is_shared)
    give = shell_command("install", "-d", "-o", SERVICE_USER, "-g", SERVICE_USER, "-m", _MODE, ".")

    def enter(word: str) -> tuple[str, ...]:
        # Whoever can write to the folder could otherwise choose what root gives away.
        refuse = (warn(f"{own} leads through a link, so it keeps its owner"), "exit 0")
        return (
            f"expected=${{PWD%/}}/{word}",
            f"cd -P ./{word}",
            shell_if('[ "$PWD" != "$expected" ]', *refuse),
        )

    prefix = shell_command(request.prefix)
    give_subfolder = (f"(umask 022; {shell_command('mkdir', '-p', own)})", *enter(prefix), give)
    # Root's earlier backups leave folders that the service cannot enter.
    give_each_level = for_each(
        "part", request.prefix.split("/"), '[ -d "./$part" ] || break', *enter('"$part"'), give
    )
    as_service = ("setpriv", "--reuid", SERVICE_USER, "--regid", SERVICE_USER, "--init-groups")
    unreachable = (
        f"the user {SERVICE_USER} cannot reach its folder, so the service's backups will fail. Let it enter "
        f"{request.target.path} and the folders above and below, or choose another target"
    )
    return subshell(
        shell_command("cd", "-P", request.target.path),
        f"users=$({find_users})",
        f"content=$({find_content})",
        f"subfolder=${{PWD%/}}/{prefix}",
        if_else('[ -n "$users$content" ]', give_subfolder, (give, give_each_level)),
        f'{shell_command(*as_service)} test -w "$PWD" || {warn(unreachable)}',
        shell_if('[ "$PWD" = "$subfolder" ]', _warn_of_earlier_backups(request)),
    )


def _warn_of_earlier_backups(request: PolicyRequest) -> str:
    """Warn if the current folder has files that the service does not own, and print the repair."""
    prefix = shell.quote(request.prefix)
    # A link may appear before the command is pasted, and chown follows those that lead to its operand.
    repair = (
        shell.join(("cd", "-P", request.target.path)),
        f"own=${{PWD%/}}/{prefix}",
        'cd -P "$own"',
        '[ "$PWD" = "$own" ]',
        f"chown -hR {SERVICE_USER}:{SERVICE_USER} .",
    )
    message = (
        f"the user {SERVICE_USER} does not own the earlier backups in {request.prefix}, so the service's "
        f"runs may fail. To give it only that subfolder, as root, run: ({' && '.join(repair)})"
    )
    return warn_if_differs(
        shell_command("find", ".", "!", "-user", SERVICE_USER, "-print", "-quit"), "", message
    )


POLICIES = StorePolicies(folder_bundle)
