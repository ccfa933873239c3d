"""What `init --production` prints: its plan, and the steps that are left to the user."""

from __future__ import annotations

import os
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path

from bao_backup.core import shell
from bao_backup.core.documents.target_url import format_target_url
from bao_backup.core.formatting import format_age, format_count, shorten_recipient
from bao_backup.core.policies.file import SERVICE_USER
from bao_backup.core.policies.request import Purpose
from bao_backup.core.products import VAULT
from bao_backup.core.setup import layout
from bao_backup.core.setup.document import cron_jobs
from bao_backup.executor.setup.host import is_closed_to_service, is_hidden, is_shared_with_service
from bao_backup.executor.setup.run import Answers, Plan
from bao_backup.terminal.output import print_message, print_warnings

_ADD_USER = f"useradd --system --home-dir /var/lib/bao-backup --shell /usr/sbin/nologin {SERVICE_USER}"


def service_warnings(folder: str | Path) -> Iterator[str]:
    """Yield a warning if the service could not see this folder."""
    if is_hidden(folder):
        yield f"the systemd service cannot see {folder}: use cron, or a folder outside /home, /root and /tmp"


def print_plan(plan: Plan) -> None:
    """Print the settings, the changes, and then the warnings."""
    print_message("")
    print_message("The set-up:")
    for label, value in _settings(plan).items():
        print_message(f"  {label:<11}{value}")
    print_message("This will:")
    for change in _changes(plan):
        print_message(f"  - {change}")
    print_message("Your own token is not saved.")
    print_warnings(_warnings(plan))


def _settings(plan: Plan) -> dict[str, str]:
    answers, spec = plan.answers, plan.document["spec"]
    backup, leader = spec["backup"], answers.cluster.leader
    retention = backup.get("retention", backup.get("retentionPolicy", {}))
    jobs = ", ".join(f'{job} "{schedule}"' for job, schedule in cron_jobs(backup).items())
    return {
        "cluster": f"{answers.name}: {leader.product} {leader.version}, ID {leader.cluster_id}",
        "servers": ", ".join(spec["connection"]["addresses"]),
        "target": format_target_url(answers.target),
        "backups": _describe_existing(answers),
        "access": _describe_access(answers),
        "schedules": f"{jobs} ({backup.get('timeZone', 'UTC')})",
        "retention": ", ".join(f"{rule} {value}" for rule, value in retention.items()) or "keep all backups",
        "receivers": ", ".join(answers.receivers) or "none",
    }


def _describe_existing(answers: Answers) -> str:
    existing = answers.existing
    if existing is None:
        return "unknown: the store accepts the login, but has not granted it permissions yet"
    if not existing.number:
        return "none yet"
    age = format_age(existing.taken, datetime.now(UTC))
    return f"{format_count(existing.number, 'backup')}, the newest taken {age}"


def _describe_access(answers: Answers) -> str:
    if Purpose.PRUNE in answers.users:
        return "one user makes backups, and another deletes old ones"
    who = "the folder's owner" if answers.target.path else "this machine's cloud identity"
    return f"{who} makes backups, and deletes old ones"


def _changes(plan: Plan) -> Iterator[str]:
    answers = plan.answers
    paths = answers.layout
    yield from (change.description for change in plan.server_changes)
    yield from (f"save a login of {role.name} in {folder}" for folder, role in plan.logins.items())
    if answers.target.path and not os.path.exists(answers.target.path):
        yield f"create the folder {answers.target.path}"
    yield "encrypt backups to two identities: the safe's, and this host's for drills"
    yield from (f"no longer encrypt to {shorten_recipient(key)}" for key in plan.dropped_recipients)
    beside = f"{layout.SECRETS}, {layout.STORE_SCRIPT}, {layout.UNIT} and {layout.CRONTAB}"
    yield f"write {paths.document}, and beside it {beside}"
    yield "leave the safe as it is" if answers.saved else f"write the safe {paths.safe}"


def _warnings(plan: Plan) -> Iterator[str]:
    answers = plan.answers
    cluster = answers.cluster
    yield from cluster.left_out
    if cluster.left_out:
        yield (
            "backups fail while such a node leads, unless the given address follows the leader;"
            " to avoid that, give --address once for each node"
        )
    if plan.drill_program is None:
        yield f"drills are left out: the PATH has no bao or vault of version {cluster.leader.version}"
    for file in filter(None, (plan.drill_program, cluster.connection.client_key_file)):
        if is_closed_to_service(file):
            yield f"the systemd service needs {file}: let it read that, outside /home, /root and /tmp"
    if answers.target.path:
        yield from service_warnings(answers.target.path)
    if not answers.receivers:
        yield "nobody is notified when backups fail: give a ping and a receiver, or --notify-file"
    if answers.takes_over_backups:
        yield (
            "this retention will also delete the backups that are there, and a new safe cannot decrypt them;"
            " after the loss of a host, give its --safe; a copy of a cluster needs a target of its own"
        )
    if plan.other_addresses:
        yield f"the safe does not name {', '.join(plan.other_addresses)}: a copy must never use its target"


def print_next_steps(plan: Plan) -> None:
    """Print each step as a sentence, and its commands on lines of their own."""
    for sentence, *commands in _steps(plan):
        print_message("")
        print_message(sentence)
        for command in commands:
            print_message(f"  {command}")


def _steps(plan: Plan) -> Iterator[tuple[str, ...]]:
    answers = plan.answers
    paths = answers.layout
    config = f"--config {shell.quote(str(paths.document))}"
    if not is_shared_with_service(paths.folder):
        folder = shell.quote(str(paths.folder))
        files = shell.join((str(paths.document), str(paths.secrets)))
        yield (
            "For systemd, create the service's user, and let it read these files:",
            f"id {SERVICE_USER} 2> /dev/null || {_ADD_USER}",
            f"chgrp {SERVICE_USER} {folder} && chmod g+rx {folder}",
            f"chgrp -R {SERVICE_USER} {files} && chmod -R g+rX {files}",
        )
    yield _store_step(plan)
    yield (
        "Start the service, and let it make a backup:",
        f"systemctl enable --now {shell.quote(str(paths.folder / layout.UNIT))}",
        f"bao-backup trigger {shell.quote(answers.name)} --wait",
    )
    crontab = shell.quote(str(paths.folder / layout.CRONTAB))
    yield (
        "Or use cron instead, which needs plain cron schedules and goes by this machine's time zone:",
        f"(crontab -l 2> /dev/null | grep -vxFf {crontab}; cat {crontab}) | crontab -",
        f"bao-backup backup {config}",
    )
    drill = [f"bao-backup drill {config}"] if plan.drill_program else []
    yield "Then test the set-up:", f"bao-backup check {config}", *drill
    if plan.dropped_recipients:
        yield from _lost_host_steps(plan)
    if plan.other_addresses:
        yield (f"Copy the new document into the safe, and correct the addresses in its {layout.SAFE_PAGE}.",)
    has_page = (paths.safe / layout.SAFE_PAGE).exists()  # a safe that was made by hand has none
    guide = f"Its {layout.SAFE_PAGE}" if has_page else "The manual"
    yield (f"Move the safe, {paths.safe}, off this machine. {guide} says how to recover.",)


def _store_step(plan: Plan) -> tuple[str, ...]:
    script = plan.script
    sentences = ["Grant the permissions, as the store's administrator."]
    sentences += [f"{name} is {meaning}." for name, meaning in script.variables.items()]
    if script.placeholders:
        sentences.append(f"First fill in {', '.join(script.placeholders)}, as the script's comments say.")
    variables = "".join(f"{name}=NAME " for name in script.variables)
    file = shell.quote(str(plan.answers.layout.folder / layout.STORE_SCRIPT))
    return " ".join(sentences), f"{variables}sh {file}"


def _lost_host_steps(plan: Plan) -> Iterator[tuple[str, ...]]:
    client = "vault" if plan.answers.cluster.leader.product == VAULT else "bao"
    role = shell.quote(plan.logins[plan.answers.layout.secrets / layout.LOGIN].path)
    accessors = f"{client} list -format=yaml {role}/secret-id | cut -c3-"
    look_up = f"{client} write {role}/secret-id-accessor/lookup secret_id_accessor=$id"
    yield (
        "The lost host's secret ID still works. Find it by its host and time. The newest is this host's:",
        f"for id in $({accessors}); do {look_up}; done",
    )
    yield (
        "Revoke it by its accessor. If the host may be in other hands, replace the store's keys, too:",
        f"{client} write {role}/secret-id-accessor/destroy secret_id_accessor=ACCESSOR",
    )
