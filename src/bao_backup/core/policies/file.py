"""The policy bundle for a target that is a folder."""

from __future__ import annotations

from bao_backup.core.policies.bundle import PolicyBundle, PolicyStep, command
from bao_backup.core.policies.request import PolicyRequest, Purpose
from bao_backup.core.policies.stores import StorePolicies

#: The system user that docs/start/embedded.md creates.
USER = "bao-backup"
#: The user and group of pods.
POD_USER = 1000


def folder_bundle(request: PolicyRequest) -> PolicyBundle:
    """The commands that set the folder's owner and mode."""
    mode = "0750"
    create = command("install", "-d", "-o", USER, "-g", USER, "-m", mode, request.target.path)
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
        f"The folder belongs to the user who makes backups: here {USER}, the user of the service. Skip this "
        "if you make them yourself. Nobody else may write there."
    )
    return PolicyBundle(
        subject="store",
        about=f"the folder {request.target.path} of {request.where}",
        steps=(PolicyStep(why=why, commands=(create,)),),
        notes=tuple(notes),
    )


POLICIES = StorePolicies(folder_bundle)
