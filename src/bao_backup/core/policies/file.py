"""The policy bundle for a target that is a folder."""

from __future__ import annotations

from bao_backup.core.policies.bundle import PolicyBundle, PolicyStep, command, only_if
from bao_backup.core.policies.request import PolicyRequest, Purpose
from bao_backup.core.policies.stores import StorePolicies

#: The system user that docs/start/embedded.md creates.
USER = "bao-backup"
#: The user and group of pods.
POD_USER = 1000


def folder_bundle(request: PolicyRequest) -> PolicyBundle:
    """The commands that set the folder's owner and mode."""
    mode = "0750"
    path = request.target.path
    create = command("mkdir", "-p", "-m", mode, path)
    has_service = f'[ "$(id -u)" = 0 ] && id {USER} > /dev/null 2>&1'
    hand_over = command("install", "-d", "-o", USER, "-g", USER, "-m", mode, path)
    notes = [
        (
            "New folders get the mode 0750 and files 0640, reduced by the umask. They belong to the user "
            "who made the backup; root gives them to the folder's owner. Members of the group can read them, "
            "which is enough to verify, list and download."
        ),
        (
            f"On Kubernetes, runs have the user and group {POD_USER}. Kubernetes gives them the volume "
            "(fsGroup), if its type supports that."
        ),
    ]
    if request.purpose is Purpose.VERIFY:
        notes.append("verify only writes receipts and results if it runs as that user.")
    why = (
        "The folder belongs to the user who makes backups, and nobody else may write there. Run as root, "
        f"this gives it to the service's user, {USER}, if that user exists."
    )
    return PolicyBundle(
        subject="store",
        about=f"the folder {request.target.path} of {request.where}",
        steps=(PolicyStep(why=why, commands=(create, only_if(has_service, hand_over))),),
        notes=tuple(notes),
    )


POLICIES = StorePolicies(folder_bundle)
