"""Extracts the commands from a Markdown page, and runs them on a terminal as if a user had pasted them."""

import os
import pty
import re
import select
import shlex
import subprocess
import termios
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from tests.harness.errors import HarnessError
from tests.harness.process import SLOWER, kill_group, wait_until
from tests.harness.running import Running

#: The languages of code blocks that hold commands. Their expected output follows in a `text` block.
COMMANDS = ("sh", "console", "bash", "shell")
PRINTED = "text"
_FENCE = re.compile(r"^```(\w*)$(.*?)^```$", re.DOTALL | re.MULTILINE)
_HEADING = re.compile(r"^#+ (.*)$", re.MULTILINE)
#: In expected output, a word that contains a digit matches any word.
_VARIABLE = re.compile(r"\S*\d\S*")
_AGE = r"(?:now|\S+(?: \d\S*)? ago)"
#: Reads script paths from descriptor 3, sources each in this same shell, and reports the failed commands on
#: descriptor 4. The commands' processes inherit neither descriptor.
_LOOP = """
trap 'code=$?; [[ $BASH_COMMAND = "source "* ]] || failed="$failed $code:${BASH_COMMAND%% *}"' ERR
while read -r block <&3; do failed=; source "$block" 3<&- 4>&-; echo "done$failed" >&4; done
"""


@dataclass(frozen=True)
class Block:
    """One code block of commands on a page."""

    #: The nearest heading above the block.
    heading: str
    #: The block's position under that heading, starting at 1.
    number: int
    text: str
    #: The output that the page shows for the commands, or "" if it shows none.
    prints: str = ""

    @property
    def name(self) -> tuple[str, int]:
        """The heading and number by which tests refer to the block."""
        return self.heading, self.number


def blocks_of(page: str) -> list[Block]:
    """Return all command blocks of a page, in order."""
    found: list[Block] = []
    counts: dict[str, int] = {}
    end = 0
    for fence in _FENCE.finditer(page):
        kind, text = fence[1], fence[2].strip("\n")
        if kind in COMMANDS:
            headings = _HEADING.findall(_FENCE.sub("", page[: fence.start()]))
            heading = headings[-1] if headings else ""
            counts[heading] = counts.get(heading, 0) + 1
            found.append(Block(heading, counts[heading], text))
        elif kind == PRINTED and found and "\n#" not in page[end : fence.start()]:
            last = found.pop()
            found.append(Block(last.heading, last.number, last.text, text))
        end = fence.end()
    return found


def with_values(block: str, values: Mapping[str, str]) -> str:
    """Return a block of variable assignments with `values` in place of the page's values.

    Raises HarnessError unless the block sets each of these variables exactly once.
    """
    for name, value in values.items():
        quoted = shlex.quote(value).replace("\\", r"\\")
        pattern = re.compile(rf'^((?:export .*)?\b{name}=)"[^"]*"', re.MULTILINE)
        block, count = pattern.subn(rf"\g<1>{quoted}", block)
        if count != 1:
            raise HarnessError(f"the page sets {name} {count} times")
    return block


def not_printed(says: str, printed: str) -> list[str]:
    """Return the expected lines that are missing from the output `printed`.

    A word with a digit matches any word, `...` matches anything, and a space matches any number of spaces. An
    age such as "12s ago" matches any other age, and "now".
    """
    lines = [" ".join(line.split()) for line in printed.splitlines()]
    missing = []
    for line in filter(str.strip, says.splitlines()):
        words = [r"\S+" if _VARIABLE.fullmatch(word) else re.escape(word) for word in line.split()]
        expression = " ".join(words).replace(r"\.\.\.", ".*").replace(r"\S+ ago", _AGE)
        pattern = re.compile(expression)
        if not any(pattern.search(each) for each in lines):
            missing.append(line)
    return missing


@dataclass(frozen=True)
class Pasted:
    """The result of running a block."""

    printed: str
    #: The exit code and program of each failed command, in order, such as "4:bao-backup 2:bao".
    failed: str


class Terminal(Running):
    """A bash on its own terminal, driven as a user would drive it. Stopping it kills all that it started."""

    def __init__(self, folder: Path, variables: Mapping[str, str]) -> None:
        folder.mkdir(parents=True, exist_ok=True)
        self._folder = folder
        self._count = 0
        self._master, slave = pty.openpty()
        orders, self._orders = os.pipe()
        self._answers, answers = os.pipe()
        descriptors = f"exec 3<&{orders} 4>&{answers} {orders}<&- {answers}>&-\n"
        self._process = subprocess.Popen(
            ["bash", "--noprofile", "--norc", "-c", descriptors + _LOOP],
            env=dict(variables),
            cwd=folder,
            stdin=slave,
            stdout=slave,
            stderr=slave,
            pass_fds=(orders, answers),
            start_new_session=True,
        )
        for descriptor in (slave, orders, answers):
            os.close(descriptor)

    def paste(
        self,
        text: str,
        answers: Sequence[tuple[str, str]] = (),
        seconds: float = 90,
        *,
        if_asked: Sequence[tuple[str, str]] = (),
    ) -> Pasted:
        """Run commands. For each (prompt, reply) in `answers`, type the reply once the prompt has appeared.

        The prompts in `if_asked` may appear in any order, or not at all. Raises HarnessError on a timeout, or
        if a prompt in `answers` did not appear.
        """
        file = self._folder / f"pasted-{self._count}.sh"
        self._count += 1
        file.write_text(text + "\n", encoding="utf-8")
        os.write(self._orders, f"{file}\n".encode())
        left, optional, printed, seen = list(answers), list(if_asked), "", 0
        deadline = time.monotonic() + seconds * SLOWER
        while time.monotonic() < deadline:
            ready = select.select([self._master, self._answers], [], [], 0.1)[0]
            if self._master in ready:
                printed += os.read(self._master, 1 << 16).decode(errors="replace").replace("\r\n", "\n")
                for question, line in (*left[:1], *optional):
                    if question in printed[seen:]:
                        seen = printed.index(question, seen) + len(question)
                        self._type(question, line)
                        (left if (question, line) in left else optional).remove((question, line))
                        break
            elif self._answers in ready and not select.select([self._master], [], [], 0)[0]:
                status_line = os.read(self._answers, 1 << 16).decode().strip()
                if left:
                    raise HarnessError(f"it did not ask {left[0][0]!r}: {printed}")
                return Pasted(printed, status_line.removeprefix("done").strip())
        raise HarnessError(f"not done within {seconds * SLOWER:g} s: {text}\n{printed}")

    def _type(self, question: str, line: str) -> None:
        if "will be hidden" in question:  # the servers' CLIs print the prompt before they turn off echo
            wait_until("no echo", lambda: not termios.tcgetattr(self._master)[3] & termios.ECHO, seconds=30)
        os.write(self._master, f"{line}\n".encode())

    def stop(self) -> None:
        """Kill the shell and everything that it started."""
        if self._process.poll() is None:
            kill_group(self._process.pid)
        self._process.wait()
        for descriptor in (self._master, self._orders, self._answers):
            os.close(descriptor)
