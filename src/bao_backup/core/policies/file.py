"""The policy bundle for a target that is a folder."""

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
    about = f"the folder {request.target.path} of {request.title}"
    if request.purpose is Purpose.READ:
        note = "A folder has no access keys. Mount it read-only for the reader, or give the reader a copy."
        return PolicyBundle(subject="store", about=about, notes=(note,))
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
        "only the cluster's subfolder. A group other than root's keeps its access to earlier backups."
    )
    return PolicyBundle(
        subject="store",
        about=about,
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
    give_with_group = shell_command("install", "-d", "-o", SERVICE_USER, "-g", SERVICE_USER, "-m", _MODE, ".")
    # Another job may read earlier backups through the folder's group. A new folder merely inherits one.
    give_without_group = (f"chown {SERVICE_USER} .", "chmod u+rwx,o-rwx .")
    give = (
        f"readers=$({shell_command('find', '.', '-prune', '!', '-group', '0', '!', '-empty')})",
        if_else('[ -z "$readers" ]', (give_with_group,), give_without_group),
    )
    linked = (
        f"{own} leads through a link, so it keeps its owner, and backups will fail. Replace the link with a "
        "folder, or choose another target"
    )
    # Whoever can write to the folder could otherwise choose what root gives away.
    enter = (
        'expected=${PWD%/}/"$part"',
        'cd -P ./"$part"',
        shell_if('[ "$PWD" != "$expected" ]', warn(linked), "exit 0"),
    )
    levels = request.prefix.split("/")
    create = '[ -d "./$part" ] || (umask 022; mkdir "./$part")'
    give_subfolder = (for_each("part", levels, create, *enter), *give)
    # Root's earlier backups leave folders that the service cannot enter.
    give_each_level = for_each("part", levels, '[ -d "./$part" ] || break', *enter, *give)
    return subshell(
        shell_command("cd", "-P", request.target.path),
        f"users=$({find_users})",
        f"content=$({find_content})",
        "target=$PWD",
        f"subfolder=${{PWD%/}}/{shell_command(request.prefix)}",
        if_else('[ -n "$users$content" ]', give_subfolder, (*give, give_each_level)),
        *_warn_of_missing_access(levels),
        shell_if('[ "$PWD" = "$subfolder" ]', _warn_of_earlier_backups(request)),
    )


def _warn_of_missing_access(levels: list[str]) -> tuple[str, ...]:
    """Warn unless the service can read and enter each folder from `$target` down, and write to the last."""

    def require(test: str, access: str, remedy: str) -> str:
        as_service = f"setpriv --reuid {SERVICE_USER} --regid {SERVICE_USER} --init-groups"
        template = (
            f"warning: the user {SERVICE_USER} cannot {access} %s, so its backups will fail. {remedy}, "
            "or choose another target\\n"
        )
        return f'{as_service} test {test} || {shell_command("printf", template)} "$PWD" >&2'

    # Testing "." keeps one closed folder from failing all those below it.
    each_level = for_each(
        "part",
        (".", *levels),
        '[ -d "./$part" ] || break',
        'cd -P ./"$part"',
        require("-r . -a -x .", "read and enter", "Give it both permissions on that folder alone"),
    )
    return (
        'cd -P "$target"',
        require('-e "$PWD"', "reach", "Let it enter the folders above that one"),
        each_level,
        require("-w .", "write to", "Give it write permission on that folder alone"),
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
        f"chown -hR {SERVICE_USER} .",
    )
    message = (
        f"the user {SERVICE_USER} does not own the earlier backups in {request.prefix}, so the service's "
        f"runs may fail. To give it only that subfolder, as root, run: ({' && '.join(repair)})"
    )
    return warn_if_differs(
        shell_command("find", ".", "!", "-user", SERVICE_USER, "-print", "-quit"), "", message
    )


POLICIES = StorePolicies(folder_bundle)
