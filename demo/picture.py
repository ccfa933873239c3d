"""Draws the manual's terminal pictures from sessions that run against a real OpenBao.

make picture                     draw all pictures
python -m demo.picture drill     draw only the named ones
"""

import sys
import tempfile
from pathlib import Path

from rich.text import Text

from demo.drawing import command_rows, draw, output_rows
from demo.recording import Command
from demo.sessions import SESSIONS, Session
from demo.stage import Stage, stage

IMAGES = Path(__file__).resolve().parent.parent / "docs" / "images"


def rows_of(session: Session, place: Stage) -> list[Text]:
    """Run the steps of a session, and return the rows that the terminal shows at the end."""
    rows: list[Text] = []
    for step in session.steps:
        if isinstance(step, Command):
            rows += command_rows(step.line)
            rows += output_rows(place.run(step).lines)
        else:
            step(place)
    return rows


def main(wanted: list[str]) -> None:
    """Run all sessions, because each builds on the previous one, and write the requested pictures."""
    with tempfile.TemporaryDirectory() as folder, stage(Path(folder)) as place:
        for name, session in SESSIONS.items():
            rows = rows_of(session, place)
            if not wanted or name in wanted:
                (IMAGES / f"{name}.svg").write_text(draw(rows), encoding="utf-8")


if __name__ == "__main__":
    main(sys.argv[1:])
