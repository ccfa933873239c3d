"""The policy bundle for a target that is a folder."""

from __future__ import annotations

from bao_backup.core.policies.bundle import PolicyBundle, PolicyStep, shell_command, shell_if
from bao_backup.core.policies.request import PolicyRequest, Purpose
from bao_backup.core.policies.stores import StorePolicies

#: The system user that docs/start/embedded.md creates.
SERVICE_USER = "bao-backup"
#: The user and group of pods.
POD_USER = 1000


def folder_bundle(request: PolicyRequest) -> PolicyBundle:
    """Build the commands that create the folder and set its owner and mode."""
    mode = "0750"
    path = request.target.path
    create = shell_command("mkdir", "-p", "-m", mode, path)
    can_set_owner = f'[ "$(id -u)" = 0 ] && id {SERVICE_USER} > /dev/null 2>&1'
    set_owner = shell_command("install", "-d", "-o", SERVICE_USER, "-g", SERVICE_USER, "-m", mode, path)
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
        f"service user, {SERVICE_USER}, the owner, if that user exists. Otherwise an existing folder keeps "
        "its owner and mode."
    )
    return PolicyBundle(
        subject="store",
        about=f"the folder {request.target.path} of {request.title}",
        steps=(PolicyStep(why=why, commands=(create, shell_if(can_set_owner, set_owner))),),
        notes=tuple(notes),
    )


POLICIES = StorePolicies(folder_bundle)
