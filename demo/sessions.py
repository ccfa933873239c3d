"""The terminal sessions that the manual shows. `/backups` is a placeholder for a temporary folder."""

from dataclasses import dataclass

from demo.recording import Command
from demo.stage import Scene, Stage

TARGET = "--target file:///backups"


@dataclass(frozen=True, slots=True)
class Session:
    """A sequence of commands, with scenes that change the stage between them."""

    steps: tuple[Command | Scene, ...]

    @property
    def commands(self) -> list[Command]:
        """The steps that are commands."""
        return [step for step in self.steps if isinstance(step, Command)]


#: The session of each picture, by name. The sessions run in this order, on the same servers.
SESSIONS = {
    "session": Session(
        (
            Command(f"bao-backup backup {TARGET}"),
            Command(f"bao-backup list {TARGET}"),
            Command(f"bao-backup verify {TARGET} --all"),
        )
    ),
    "one-secret": Session(
        (
            Command("bao kv put secret/app/db password=oops"),
            Command(f"bao-backup secrets get {TARGET} latest secret/app/db --unseal-keys keys"),
            Command(
                f"bao-backup secrets restore {TARGET} latest secret/app/db \\\n"
                "  --unseal-keys keys --to https://vault-0.example:8200 --ca-file ca.crt --token-file token",
                answers={"Write it?": "yes"},
            ),
            Command("bao kv get secret/app/db"),
        )
    ),
    "check": Session((Command("bao-backup check --config vault.yaml"),)),
    "drill": Session((Command(f"bao-backup drill {TARGET} --unseal-keys keys --canary secret/app/db"),)),
    "status": Session(
        (
            Stage.manager,
            Command("bao-backup trigger vault --wait"),
            Command("bao-backup status"),
        )
    ),
    "restore": Session(
        (Command(f"bao-backup restore {TARGET} --latest", answers={"to continue": "default/openbao"}),),
    ),
    "empty-server": Session(
        (
            Stage.new_server,
            Command(
                f"bao-backup restore {TARGET} --latest --init \\\n"
                "  --to https://new-0.example:8200 --ca-file ca.crt --unseal-keys keys",
                answers={"to continue": "default/openbao"},
            ),
            Command("bao login -no-print - < old-token"),
            Command("bao kv get secret/app/db"),
        ),
    ),
}
