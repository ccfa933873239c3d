"""A simulated reader at a terminal, who pastes commands, answers their prompts, and records faults."""

import re

from tests.harness import trust
from tests.harness.page import Terminal
from tests.harness.process import wait_until
from tests.harness.running import Running
from tests.servers.manual.output import alarms
from tests.servers.program import NOWHERE

#: The manual says that the first backup after a restore warns of it.
ANNOUNCEMENT = re.compile(r"the cluster was restored at \S+ \S+")


class Reader(Running):
    """A reader who continues after a fault, so that one run finds all faults.

    The transcript goes to standard output.
    """

    def __init__(self, site, leak_checker):
        self.site, self._leak_checker = site, leak_checker
        self._terminal = Terminal(site.folder, site.variables())
        self._logs = {}
        self._place = "before the first page"
        self._notified = 0
        #: The reader's answer to each prompt.
        self.answers = {f"Unseal key {number} of": key for number, key in enumerate(site.unseal_keys, 1)}
        self.answers |= {"? (yes/no)": "yes", "(backup) $ ": "exit"}
        self.faults = []
        #: The restores that the webhook has heard of.
        self.announced = set()
        #: The printed commands that were pasted.
        self.followed = []

    def stop(self):
        """Kill the shell and every process that it started."""
        self._terminal.stop()

    def open_new_shell(self, folder):
        """Kill the shell and its jobs, and open one in `folder` without a server address, login or CA."""
        self.stop()
        self._logs.clear()
        variables = self.site.variables() | trust.OF_TESTS | {"AWS_ENDPOINT_URL": NOWHERE}
        del variables["BAO_ADDR"], variables["BAO_CACERT"]
        self._terminal = Terminal(self.site.home / "pasted", variables)
        self.run(f"cd {folder}")

    def go_to(self, place):
        """Record the notifications that arrived at the current place in the manual, then move to `place`."""
        self.read_notifications()
        self._place = place
        print(f"===== {place}")

    def read_notifications(self):
        """Record each new notification at the webhook as a fault, except the first about each restore."""
        news = self.site.hook.findings()[self._notified :]
        self._notified += len(news)
        for finding in news:
            restores = set(ANNOUNCEMENT.findall(finding["message"]))
            if finding["code"] != "ClusterRestored" or restores & self.announced:
                self.note(f"notification: {finding['state']} {finding['code']} {finding['cluster']}")
            self.announced |= restores

    def note(self, *faults):
        """Record faults, that is, differences from what the manual says."""
        for fault in faults:
            print(f"FAULT: {fault}")
            self.faults.append(f"{self._place}\n    {fault}")

    def run(self, command, shown=""):
        """Run a command and return its output. A failure, or an alarm that is not `shown`, is a fault."""
        done = self._terminal.paste(command, seconds=60, if_asked=list(self.answers.items()))
        print(f"$ {command}\n{done.printed}")
        self._leak_checker.saw(self._place, done.printed)
        if done.failed:
            self.note(f"failed with {done.failed}: {command}")
        unexpected = (line for line in alarms(done.printed, shown) if "ClusterRestored" not in line)
        self.note(*(line for line in unexpected if not ANNOUNCEMENT.search(line)))
        return done.printed

    def export(self, **variables):
        """Set variables in the shell, without adding them to the transcript."""
        self._terminal.paste("\n".join(f"export {name}='{value}'" for name, value in variables.items()))

    def log_in(self):
        """Export the reader's own token, which is older than every backup and so survives a restore."""
        self.export(BAO_TOKEN=(self.site.folder / "token.txt").read_text())

    def launch(self, name, command, ready):
        """Start a command as if in another terminal, and wait until it has printed `ready`."""
        self.interrupt(name)
        log = self._logs[name] = self.site.write(f"../{name}.log", "")
        self.run(f"{command.partition(' #')[0].strip()} > {log} 2>&1 & {name}=$!")
        wait_until(name, lambda: ready in log.read_text(), seconds=30, log=log)

    def output_of(self, name):
        """Return what the command that was launched under this name has printed so far."""
        return self._logs[name].read_text()

    def interrupt(self, name):
        """Stop the command that was launched under this name, if there is one, and return its output."""
        if name not in self._logs:
            return ""
        self._terminal.paste(f"kill ${name}; wait ${name}")
        return self.run(f"cat {self._logs.pop(name)}")

    def back_up(self):
        """Take a backup with the site's document, and return its key."""
        printed = self.run(f"bao-backup backup --config {self.site.document}")
        return re.search(r"^\S+\.snap(\.age)?$", printed, re.MULTILINE)[0]

    def choose(self, key):
        """Substitute this backup's ID for the example IDs on the pages."""
        self.site.examples[r"(?<!-)\b(5c7ad90e|ID)\b"] = re.search(r"(\w{8})\.snap", key)[1]
