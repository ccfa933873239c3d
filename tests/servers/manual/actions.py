"""What a reader does with a step, by its language. Each action returns what the step printed."""

import re
import sys
from pathlib import Path

import yaml
from tests.servers.manual import grants
from tests.servers.manual.document import with_fragment
from tests.servers.manual.output import commands_in
from tests.servers.manual.pages import CRONTAB, PYTHON, SHELL, YAML

_BACKUP_ID = re.compile(r"\b[0-9a-f]{8}\b")


def paste_command(reader, text, shown=""):
    """Paste a command, and then the commands that it prints."""
    printed = _run(reader, text, shown)
    follow(reader, printed, shown)
    return printed


def follow(reader, printed, shown="", earlier=()):
    """Paste the printed commands, and those that they print.

    Each undo prints the next undo, and takes many seconds. So a restore is pasted once in each form.
    """
    if "log in again" in printed:
        reader.log_in()
    for command in commands_in(printed):
        form = _BACKUP_ID.sub("ID", command)
        if form not in (reader.followed if command.startswith("bao-backup restore") else earlier):
            reader.followed.append(form)
            follow(reader, _run(reader, command, shown), shown, (*earlier, form))


def _run(reader, text, shown):
    match text.split():
        case ["bao-backup", "policy", *_]:
            return grants.follow_policy(reader, text)
        case ["bao-backup", "serve", *_]:
            reader.launch("serve", text, ready="receivers of notifications")
            return ""
        case ["bao-backup", "status", "--watch", *_]:
            reader.launch("watch", text, ready="CLUSTER")
            return reader.interrupt("watch")
        case _:
            return reader.run(text, shown)


def edit_document(reader, text, _shown):
    """Add the fields to `clusters.yaml`."""
    grants.install(reader, with_fragment(reader.site.read_document(), yaml.safe_load(text)))
    return ""


def run_python(reader, text, shown):
    """Save a program, and run it."""
    return reader.run(f"{sys.executable} {reader.site.write('example.py', text)}", shown)


def run_cron_jobs(reader, text, shown):
    """Run the command of each line without a terminal, and with the PATH of the first line, as cron does."""
    path, *jobs = text.splitlines()
    path = path.replace("/usr/local/bin", f"{reader.site.home}/bin:{Path(sys.executable).parent}")
    commands = [f"{path} {line.split(maxsplit=5)[5]}" for line in jobs]
    return "".join(
        reader.run(f"(set -o pipefail; {each} < /dev/null 2>&1 | cat)", shown) for each in commands
    )


ACTIONS = {SHELL: paste_command, YAML: edit_document, PYTHON: run_python, CRONTAB: run_cron_jobs}
