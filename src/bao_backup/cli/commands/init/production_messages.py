"""What `init --production` prints before it changes anything: its plan and its warnings."""

from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path

from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.target_url import format_target_url
from bao_backup.core.formatting import format_age, format_count, shorten_recipient
from bao_backup.core.policies.request import Purpose
from bao_backup.core.setup import layout
from bao_backup.core.setup.addresses import missing_from
from bao_backup.core.setup.document import backup_spec, cron_jobs, retention_of
from bao_backup.executor.setup.finished import is_taken_on_host
from bao_backup.executor.setup.host import is_closed_to_service, is_hidden
from bao_backup.executor.setup.run import Answers, Plan
from bao_backup.executor.setup.variables import find_ca_variables, find_login_variables
from bao_backup.terminal.output import print_message, print_warnings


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
    for note in _notes(plan):
        print_message(note)
    print_warnings(_warnings(plan))


def _settings(plan: Plan) -> dict[str, str]:
    answers, spec = plan.answers, plan.document["spec"]
    backup, leader = spec["backup"], answers.cluster.leader
    retention = retention_of(backup)
    jobs = ", ".join(f'{job} "{schedule}"' for job, schedule in cron_jobs(backup).items())
    return {
        "cluster": f"{answers.name}: {leader.product} {leader.version}, ID {leader.cluster_id}",
        "servers": ", ".join(spec["connection"]["addresses"]),
        "target": format_target_url(answers.target),
        "backups": _describe_existing(answers),
        "access": _describe_access(answers),
        "offsite": _describe_offsite(backup_spec(plan.document)),
        "schedules": f"{jobs} ({backup.get('timeZone', 'UTC')})",
        "retention": ", ".join(f"{rule} {value}" for rule, value in retention.items()) or "keep all backups",
        "receivers": ", ".join(answers.receivers) or "none",
    }


def _describe_existing(answers: Answers) -> str:
    existing = answers.existing
    if existing is None:
        return "unknown: the store accepts the login, but has not granted it permissions yet"
    if not existing.number:
        return "none yet" if existing.is_empty else "only some without a receipt"
    age = format_age(existing.taken, datetime.now(UTC))
    return f"{format_count(existing.number, 'backup')}, the newest taken {age}"


def _describe_access(answers: Answers) -> str:
    if Purpose.PRUNE in answers.users:
        return "one user makes backups, and another deletes old ones"
    who = "the folder's owner" if answers.target.path else "this machine's cloud identity"
    return f"{who} makes backups, and deletes old ones"


def _describe_offsite(backup: BackupSpec) -> str:
    descriptions = []
    for secondary in backup.secondaries:
        keeps = "has its own retention" if secondary.retention else "keeps everything"
        descriptions.append(f"{format_target_url(backup.for_target(secondary.name).target)}, which {keeps}")
    return "; ".join(descriptions) or "none, so the backups are lost with their target"


def _changes(plan: Plan) -> Iterator[str]:
    answers = plan.answers
    paths = answers.layout
    yield from (change.description for change in plan.server_changes)
    yield from (f"save a login of {role.name} in {folder}" for folder, role in plan.logins.items())
    yield from (f"create the folder {folder}" for folder in answers.new_folders)
    yield "encrypt backups to two identities: the safe's, and this host's for drills"
    yield from (f"no longer encrypt to {shorten_recipient(key)}" for key in plan.dropped_recipients)
    beside = ", ".join((layout.SECRETS, *plan.scripts, layout.UNIT, layout.CRONTAB))
    yield f"write {paths.document}, and beside it {beside} and a record of the safe"
    yield "leave the safe as it is" if answers.saved else f"write the safe {paths.safe}"


def _notes(plan: Plan) -> Iterator[str]:
    """Yield what is worth knowing, though nothing is wrong."""
    answers = plan.answers
    for address in missing_from(
        plan.document["spec"]["connection"]["addresses"], answers.cluster.given_addresses
    ):
        yield (
            f"{address} is left out, since each node has its own address. If it is a load balancer, and"
            " new nodes get new addresses, as in an autoscaling group, add it to spec.connection.addresses."
            " Never give it to restore --init."
        )
    yield "Your own token is not saved."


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
    for folder in filter(None, (target.path for target in answers.targets)):
        yield from service_warnings(folder)
    yield from _variable_warnings(plan)
    if not answers.receivers:
        yield "nobody is notified when backups fail: give a ping and a receiver, or --notify-file"
    if answers.takes_over_backups:
        yield (
            "a new safe cannot decrypt the backups that are there;"
            " after the loss of a host, give its --safe; a copy of a cluster needs a target of its own"
        )
    if is_taken_on_host(answers.layout.folder, answers.name, answers.target):
        yield (
            f"this host's service already backs up {answers.name} into this target: a second cluster needs"
            " another --cluster, or its keys can delete those backups"
        )
    if plan.other_addresses:
        yield f"the safe does not name {', '.join(plan.other_addresses)}: a copy must never use its target"


def _variable_warnings(plan: Plan) -> Iterator[str]:
    """Yield a warning for each of the shell's variables that the jobs will lack."""
    answers = plan.answers
    if plan.proxy_variables:
        yield "this shell has a proxy, which the service and cron lack: a later step gives it to them"
    for name, path in find_ca_variables().items():
        if is_closed_to_service(path):
            yield (
                f"the jobs do not get {name}, since the systemd service cannot read {path}:"
                " add any private CA in it to the system's CAs"
            )
    if not answers.users[Purpose.BACKUP] and (names := find_login_variables(answers.target)):
        yield f"the jobs do not get this shell's {', '.join(names)}: give the store's keys in --credentials"
    offsite = answers.offsite
    if offsite and not offsite.credentials and (names := find_login_variables(offsite.target)):
        yield f"the jobs do not get this shell's {', '.join(names)}: give the keys in --offsite-credentials"
