"""Runs a command on a pseudo-terminal, and records the lines that remain on the screen."""

import codecs
import os
import pty
import re
import select
import subprocess
import time
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

#: The seconds to wait before answering a prompt, which may discard input typed before it is ready.
THINKING = 1.0
#: After this many seconds without output, the program is assumed to be stuck at an unanswered prompt.
SILENCE = 60.0
#: Splits terminal output into colour codes, which are kept, other control sequences, and text.
_SENT = re.compile(
    r"(?P<colour>\x1b\[[\d;]*m)|\x1b\[(?P<control>[?\d;]*[A-Za-z])|(?P<text>[^\x1b\r\n]+|[\r\n])"
)
_INCOMPLETE = re.compile(r"\x1b(\[[?\d;]*)?$")


@dataclass(frozen=True, slots=True)
class Command:
    """A command as a user types it into a shell."""

    line: str
    #: Maps a part of each prompt to the user's answer.
    answers: Mapping[str, str] = field(default_factory=dict)
    exit_code: int = 0


@dataclass
class Recording:
    """The lines of a terminal, with their colours."""

    lines: list[str] = field(default_factory=list)
    _row: int = 0
    _rewrite: bool = False
    _rest: str = ""

    def feed(self, written: str) -> None:
        """Apply a piece of the program's output to the lines."""
        written = self._rest + written
        cut = _INCOMPLETE.search(written)
        self._rest = cut[0] if cut else ""
        for sent in _SENT.finditer(written[: cut.start()] if cut else written):
            if sent["text"] == "\n":
                self._row, self._rewrite = self._row + 1, False
                self._write("")
            elif sent["text"] == "\r":
                self._rewrite = True
            elif control := sent["control"]:
                if control.endswith("A"):
                    self._row = max(0, self._row - int(control[:-1] or 1))
                elif control.endswith("K"):
                    self._rewrite = True
                    self._write("")
            else:
                self._write(sent[0])

    def _write(self, text: str) -> None:
        while len(self.lines) <= self._row:
            self.lines.append("")
        self.lines[self._row] = text if self._rewrite else self.lines[self._row] + text
        self._rewrite = self._rewrite and not text


def record(command: Command, environment: Mapping[str, str], folder: Path) -> Recording:
    """Run the command in `folder` on a new pseudo-terminal, and answer its prompts.

    Raises SystemExit if the command hangs, or exits with an unexpected code.
    """
    ours, theirs = pty.openpty()
    process = subprocess.Popen(
        ["bash", "-c", command.line],
        env=environment,
        cwd=folder,
        stdin=theirs,
        stdout=theirs,
        stderr=theirs,
        start_new_session=True,
    )
    os.close(theirs)
    recording, written = Recording(), ""
    decoder = codecs.getincrementaldecoder("utf-8")()
    answers = list(command.answers.items())
    while True:
        if not select.select([ours], [], [], SILENCE)[0]:
            process.kill()
            raise SystemExit(f"{command.line} does not end: {_text(written)}")
        try:
            part = decoder.decode(os.read(ours, 65536))
        except OSError:  # the program closed its end of the terminal
            break
        written += part
        recording.feed(part)
        if answers and answers[0][0] in written:
            time.sleep(THINKING)
            os.write(ours, f"{answers.pop(0)[1]}\n".encode())
    os.close(ours)
    if process.wait() != command.exit_code:
        raise SystemExit(f"{command.line} ended with {process.returncode}: {_text(written)}")
    return recording


def _text(written: str) -> str:
    """Return the tail of a program's output, without colour codes and other control sequences."""
    return "".join(sent["text"] or "" for sent in _SENT.finditer(written))[-1000:]
