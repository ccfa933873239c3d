"""The reader's action for each language of a step. Each action returns the step's output."""

import re
import shlex
import sys
from pathlib import Path

import yaml
from tests.servers.manual import grants
from tests.servers.manual.document import with_fragment
from tests.servers.manual.output import commands_in
from tests.servers.manual.pages import CRONTAB, PYTHON, SHELL, YAML, steps_of
from tests.servers.manual.route import how_to

_BACKUP_ID = re.compile(r"\b[0-9a-f]{8}\b")
#: These warnings are expected, because the systemd service cannot see a test's temporary folder, or a
#: checkout in /tmp or in a home directory.
_HIDDEN_FROM_SERVICE = """\
warning: the systemd service could not run this installation, as it cannot read ...
warning: the systemd service cannot see .../work...: use cron
warning: the systemd service needs ...: let it read that
warning: the jobs do not get ..., since the systemd service cannot read ...
"""


def paste_command(reader, text, shown=""):
    """Paste a command, and then the commands that it prints."""
    if text.startswith("bao-backup init --production"):
        return _set_up(reader, text)
    printed = _run(reader, text, shown)
    follow(reader, printed, shown)
    return printed


def follow(reader, printed, shown="", earlier=()):
    """Paste the commands that the output suggests, and in turn those that their output suggests.

    Each undo prints another undo command and takes many seconds, so each form of a restore command is pasted
    only once.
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
        case ["MC_ALIAS=store", "sh", _]:
            reader.site.administrator.paste(text)
            return ""
        case ["systemctl", "enable", "--now", unit]:
            _start_service(reader, Path(unit).read_text())
            return ""
        case ["bao-backup", "serve", *_]:
            reader.launch("serve", text, ready="receivers of notifications")
            return ""
        case ["bao-backup", "status", "--watch", *_]:
            reader.launch("watch", text, ready="CLUSTER")
            return reader.interrupt("watch")
        case _:
            return reader.run(text, shown)


def _set_up(reader, command):
    """Run `init`, and set a schedule that has no slot during the test.

    The commands that `init` prints are not pasted, because they are the page's next steps.
    """
    site = reader.site
    printed = reader.run(command, _HIDDEN_FROM_SERVICE)
    site.document.write_text(re.sub("schedule: .*", f"schedule: {site.schedule}", site.document.read_text()))
    return printed


def _start_service(reader, unit):
    """Run the unit's command with the unit's environment. `deploy/test_deb` tests a real systemd."""
    settings = dict(re.findall(r"^(\w+)=(.*)$", unit, re.MULTILINE))
    command = f"{_bare_environment(reader)} {settings['Environment']} {settings['ExecStart']}"
    reader.launch("serve", command, ready="receivers of notifications")


def _bare_environment(reader):
    return shlex.join(
        ["env", "-i", *(f"{name}={value}" for name, value in reader.site.bare_variables().items())]
    )


def edit_document(reader, text, _shown):
    """Merge the step's YAML into `clusters.yaml`."""
    grants.install(reader, with_fragment(reader.site.read_document(), yaml.safe_load(text)))
    return ""


def update_the_safe(reader):
    """Run the first command of "Keep it working" as the administrator."""
    site = reader.site
    update = site.fill_in(steps_of(how_to("keep-it-working"))[0].text)
    token = site.write("../admin.token", site.cluster.root_token)
    reader.run(f"{update} --token-file {token}", "warning: the document also needs the Secret ...")


def run_python(reader, text, shown):
    """Save the step as a Python program, and run it."""
    return reader.run(f"{shlex.quote(sys.executable)} {reader.site.write('example.py', text)}", shown)


def run_cron_jobs(reader, text, shown):
    """Run a page's crontab, as if the programs were in /usr/local/bin, and the system trusted the store."""
    site = reader.site
    text = text.replace("/usr/local/bin", shlex.quote(f"{site.home}/bin:{Path(sys.executable).parent}"))
    return run_crontab(reader, f"SSL_CERT_FILE={site.minio.ca_file}\n{text}", shown)


def run_crontab(reader, text, shown=""):
    """Run each job as cron does: in `sh`, at home, without a terminal, and with the crontab's variables."""
    variables = re.findall(r"^\w+=.*", text, re.MULTILINE)
    jobs = [line.split(maxsplit=5)[5] for line in text.splitlines() if line not in variables]
    commands = [
        f"cd; {_bare_environment(reader)} {shlex.join([*variables, '/bin/sh', '-c', job])}" for job in jobs
    ]
    return "".join(
        reader.run(f"(set -o pipefail; {each} < /dev/null 2>&1 | cat)", shown) for each in commands
    )


ACTIONS = {SHELL: paste_command, YAML: edit_document, PYTHON: run_python, CRONTAB: run_cron_jobs}
