"""The command blocks of the disaster recovery pages, and the prompts that their commands show."""

from pathlib import Path

from tests.harness.page import Block, blocks_of

DOCS = Path(__file__).parents[3] / "docs"
STEPS, OTHER_CASES, ROLL_BACK_PAGE, SURVIVOR_PAGE = (
    (DOCS / "how-to" / name).read_text(encoding="utf-8")
    for name in ("disaster-recovery.md", "disaster-other-cases.md", "roll-back.md", "lost-quorum.md")
)
#: The page for Kubernetes is run by `cluster/node/test_disaster`.
FOR_MACHINES = STEPS + OTHER_CASES
#: No test pastes the survivor's commands for pods: see docs/explanation/not-tested.md.
_SURVIVOR_BLOCKS = [block for block in blocks_of(SURVIVOR_PAGE) if block.heading != "On Kubernetes"]
BLOCKS = [*blocks_of(FOR_MACHINES), *blocks_of(ROLL_BACK_PAGE), *_SURVIVOR_BLOCKS]
#: `test_redo_page` pastes this section, with all its subsections.
REDO_BLOCKS = blocks_of(ROLL_BACK_PAGE.split("\n## Redo revocations and rotations\n")[1].split("\n## ")[0])
#: `test_redo_page` also pastes this section of the page on other cases.
AUDIT_SEARCH = "Revoked logins without a newer backup"
FILL_IN = "1. Fill this in"
PIN_LAST_BACKUP = "Pin the last backup"
SURVIVOR = "With systemd"
COMPARE_SURVIVOR = "Compare the survivor with the backup"
TOKEN_PROMPT = "Token (will be hidden): "
KEY_PROMPT = "Key (will be hidden): "


def blocks_below(heading: str) -> list[Block]:
    """Return the command blocks under a heading, in order."""
    found = [block for block in BLOCKS if block.heading == heading]
    assert found, f"no page has commands below {heading!r}"
    return found
