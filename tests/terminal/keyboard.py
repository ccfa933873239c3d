"""Runs a program on its own controlling terminal, so that Ctrl-C and job control work as for a user."""

import os
import pty
import select
import subprocess
from contextlib import suppress

from tests.harness.process import wait_until
from tests.harness.running import Running

CTRL_C = "\x03"


class Keyboard(Running):
    """Types into a command's terminal, and reads the screen."""

    def __init__(self, command, variables):
        self.screen, self._seen = "", 0
        self.terminal, self._slave = pty.openpty()
        streams = dict.fromkeys(("stdin", "stdout", "stderr"), self._slave)
        self.process = subprocess.Popen(["setsid", "--ctty", *command], env=variables, **streams)

    def type(self, text):
        """Press these keys."""
        os.write(self.terminal, text.encode())

    def expect(self, text):
        """Wait for the text, and return what was printed between the previous expected text and this one."""

        def shown():
            ended = self.process.poll() is not None
            while select.select([self.terminal], [], [], 0)[0] and (read := self._read()):
                self.screen += read
            assert text in self.screen[self._seen :] or not ended, self.screen
            return text in self.screen[self._seen :]

        try:
            wait_until(f"{text!r} on the screen", shown, seconds=120)
        finally:
            print(self.screen[self._seen :])
        start, end = self._seen, self.screen.index(text, self._seen)
        self._seen = end + len(text)
        return self.screen[start:end]

    def stop(self):
        """Hang up the terminal, which terminates everything that runs on it."""
        os.close(self._slave)
        os.close(self.terminal)
        self.process.kill()
        self.process.wait()

    def _read(self):
        with suppress(OSError):  # the session has ended
            return os.read(self.terminal, 1 << 16).decode(errors="replace").replace("\r", "")
        return ""
