"""A reader at a terminal, who pastes commands, answers their questions, and notes what is not clean."""

import re

from tests.harness import trust
from tests.harness.page import Terminal
from tests.harness.process import wait_until
from tests.harness.running import Running
from tests.servers.manual.output import alarms
from tests.servers.program import NOWHERE


class Reader(Running):
    """Goes on after a fault, so that one run finds them all. The transcript goes to standard output."""

    def __init__(self, site, leak_checker):
        self.site, self._leak_checker = site, leak_checker
        self._terminal = Terminal(site.folder, site.variables())
        self._logs = {}
        self._place = "before the first page"
        self._notified = 0
        #: What the reader types when asked.
        self.answers = {f"Unseal key {number} of": key for number, key in enumerate(site.unseal_keys, 1)}
        self.answers |= {"? (yes/no)": "yes", "(backup) $ ": "exit"}
        self.faults = []
        #: The printed commands that were pasted.
        self.followed = []

    def stop(self):
        """End the shell, and all that it started."""
        self._terminal.stop()

    def open_new_shell(self, folder):
        """Kill the shell and its jobs. The next one knows no server, no login and no CA."""
        self.stop()
        self._logs.clear()
        variables = self.site.variables() | trust.OF_TESTS | {"AWS_ENDPOINT_URL": NOWHERE}
        del variables["BAO_ADDR"], variables["BAO_CACERT"]
        self._terminal = Terminal(self.site.home / "pasted", variables)
        self.run(f"cd {folder}")

    def go_to(self, place):
        """Leave the present place in the manual, and note the notifications that have come there."""
        self.read_notifications()
        self._place = place
        print(f"===== {place}")

    def read_notifications(self):
        """Every finding that reaches the webhook is a fault."""
        news = self.site.hook.notifications()[self._notified :]
        self._notified += len(news)
        self.note(*(f"notification: {' '.join(each)}" for each in news))

    def note(self, *faults):
        """Remember what is not as the manual says."""
        for fault in faults:
            print(f"FAULT: {fault}")
            self.faults.append(f"{self._place}\n    {fault}")

    def run(self, command, shown=""):
        """Run a command, and return its output. It must succeed, with no alarm that is not `shown`."""
        done = self._terminal.paste(command, seconds=60, if_asked=list(self.answers.items()))
        print(f"$ {command}\n{done.printed}")
        self._leak_checker.saw(self._place, done.printed)
        if done.failed:
            self.note(f"failed with {done.failed}: {command}")
        self.note(*alarms(done.printed, shown))
        return done.printed

    def export(self, **variables):
        """Set variables in the shell, off the transcript."""
        self._terminal.paste("\n".join(f"export {name}='{value}'" for name, value in variables.items()))

    def log_in(self):
        """Use the reader's own token, which is older than every backup."""
        self.export(BAO_TOKEN=(self.site.folder / "token.txt").read_text())

    def launch(self, name, command, ready):
        """Start a command as if in another terminal, and wait until it has printed `ready`."""
        self.interrupt(name)
        log = self._logs[name] = self.site.write(f"../{name}.log", "")
        self.run(f"{command.partition(' #')[0].strip()} > {log} 2>&1 & {name}=$!")
        wait_until(name, lambda: ready in log.read_text(), seconds=30, log=log)

    def interrupt(self, name):
        """End that command, if it runs, and return its output."""
        if name not in self._logs:
            return ""
        self._terminal.paste(f"kill ${name}; wait ${name}")
        return self.run(f"cat {self._logs.pop(name)}")

    def back_up(self):
        """Make a backup by the document, and return its key."""
        printed = self.run(f"bao-backup backup --config {self.site.document}")
        return re.search(r"^\S+\.snap(\.age)?$", printed, re.MULTILINE)[0]

    def choose(self, key):
        """Let this backup be the one that the pages name by an ID."""
        self.site.examples[r"(?<!-)\b(5c7ad90e|ID)\b"] = re.search(r"(\w{8})\.snap", key)[1]
