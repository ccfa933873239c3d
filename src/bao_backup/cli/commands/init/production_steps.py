"""The steps that `init --production` leaves to the user."""

from collections.abc import Iterator
from pathlib import Path

from bao_backup.core import shell
from bao_backup.core.notify.receivers import Receiver, watched_command
from bao_backup.core.policies.bundle import ACCESS_TABLE
from bao_backup.core.policies.file import SERVICE_USER
from bao_backup.core.policies.request import Purpose
from bao_backup.core.products import VAULT
from bao_backup.core.setup import layout
from bao_backup.core.setup.store_script import MINIO_ALIAS_VARIABLE, StoreScript
from bao_backup.core.storage.settings import USER_LOGIN_VARIABLE
from bao_backup.executor.setup.host import find_other_service, is_shared_with_service, own_parts
from bao_backup.executor.setup.record import find_outdated_safes, record_file
from bao_backup.executor.setup.run import Plan
from bao_backup.host.paths import exists
from bao_backup.terminal.output import print_message

_ADD_USER = f"useradd --system --home-dir /var/lib/bao-backup --shell /usr/sbin/nologin {SERVICE_USER}"
_NEIGHBOURS = (
    "If a target has earlier backups, see whose they are. If they are another cluster's, delete the"
    " store's users, and start over with new ones and another name:"
)
_OWN_LOGIN = (
    "These commands and cron use your own cloud login if you have one, but the service does not. To use only"
    f" the machine's identity, put {USER_LOGIN_VARIABLE}=false in front of each command."
)
_SIGNING_KEY_SECTION = '"Change the key" under "Signed backups" in the manual'
_CRON_LIMITS = "which needs plain cron schedules and goes by this machine's time zone"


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
    if missing := [folder.name for folder in plan.further_secrets if not any(folder.glob("*"))]:
        yield _secrets_step(plan, missing)
    can_serve = find_other_service(paths.folder) is None
    if can_serve and not is_shared_with_service(paths.folder):
        yield _service_user_step(plan)
    if plan.proxy_variables:
        yield _proxy_step(plan)
    yield from (_store_step(paths.folder / name, script) for name, script in plan.scripts.items())
    # After a lost host, `check` fails until a backup is encrypted to the new drill identity.
    if None in answers.listings and not plan.dropped_recipients:
        yield _NEIGHBOURS, f"bao-backup check {config}"
    cron = f"This host's service backs up another cluster, so use cron, {_CRON_LIMITS}:"
    if can_serve:
        yield (
            "Start the service, and let it make a backup:",
            f"systemctl enable --now {shell.quote(str(paths.folder / layout.UNIT))}",
            f"bao-backup trigger {shell.quote(answers.name)} --wait",
        )
        cron = f"Or use cron instead, {_CRON_LIMITS}:"
    crontab = shell.quote(str(paths.folder / layout.CRONTAB))
    yield (
        cron,
        f"(crontab -l 2> /dev/null; crontab -l 2> /dev/null | grep -vxFf - {crontab}) | crontab -",
        f"bao-backup backup {config}",
    )
    drill = [f"bao-backup drill {config}"] if plan.drill_program else []
    yield "Then test the set-up:", f"bao-backup check {config}", *drill
    if answers.target.provider.facts.remote and not answers.users[Purpose.BACKUP]:
        yield (_OWN_LOGIN,)
    if any(watched_command(Receiver(name, url)) for name, url in answers.receivers.items()):
        yield ("See the scheduler's own ping arrive: within a minute, or at the time of cron's backup.",)
    if plan.other_addresses:
        yield "Put the new addresses into the safe:", _update_safe_command(plan, "--accept-other-addresses")
    elif find_outdated_safes(paths.document, str(paths.secrets)):
        yield "The safe lacks some of this host's settings. Update it:", _update_safe_command(plan)
    if plan.dropped_recipients:
        yield from _lost_host_steps(plan)
    has_page = (paths.safe / layout.SAFE_PAGE).exists()  # a safe that was made by hand has none
    guide = f"Its {layout.SAFE_PAGE}" if has_page else "The manual"
    yield (f"Move the safe, {paths.safe}, off this machine. {guide} says how to recover.",)


def _secrets_step(plan: Plan, missing: list[str]) -> tuple[str, ...]:
    step = (
        f"The document needs Secrets that this host lacks: {', '.join(missing)}. Create a folder for each in"
        f" {plan.answers.layout.secrets}, with a file for each key, and the same group and permissions as the"
        " other Secrets."
    )
    if exists(cas := plan.answers.layout.safe / layout.SAFE_TARGET_CAS):
        step += f" If a target has a CA in {cas}, copy it into its Secret as {layout.CA_KEY}."
    signing = plan.document["spec"]["backup"].get("signing")
    if signing and (name := signing["secretRef"].get("name")) in missing:
        step += f" The Secret {name} holds the signing key: follow {_SIGNING_KEY_SECTION}."
    return (step,)


def _service_user_step(plan: Plan) -> tuple[str, ...]:
    """A folder that also holds other files keeps its group, which their readers may need."""
    folder = plan.answers.layout.folder
    own = {
        *plan.files.paths,
        *plan.safe_files.paths,
        *plan.identities.paths,
        *plan.logins,
        *plan.further_secrets,
    }
    own.add(record_file(plan.answers.layout.document))
    parts = list(own_parts(folder, own))
    files = shell.join(map(str, parts))
    enter = "" if parts == [folder] else f" It must be able to enter {folder}, which holds others, too."
    return (
        f"For systemd, create the service's user, and let it read these files.{enter}",
        f"id {SERVICE_USER} 2> /dev/null || {_ADD_USER}",
        f"chgrp -R {SERVICE_USER} {files} && chmod -R g+rX {files}",
    )


def _proxy_step(plan: Plan) -> tuple[str, ...]:
    """The command takes the values from the user's shell, since a proxy's URL may hold a password."""
    file = shell.quote(str(plan.answers.layout.folder / layout.PROXY_VARIABLES))
    pairs = " ".join(f'{name} "${name}"' for name in plan.proxy_variables)
    return (
        "Give the proxy to the jobs, from this shell. The unit and the crontab both read this file:",
        f"""(umask 077; printf '%s=%s\\n' {pairs} | sed "s/'/%27/g; s/=/='/; s/$/'/" > {file})""",
    )


def _store_step(file: Path, script: StoreScript) -> tuple[str, ...]:
    store = "the offsite store" if file.name == layout.OFFSITE_SCRIPT else "the store"
    sentences = [f"Grant the permissions, as {store}'s administrator."]
    if MINIO_ALIAS_VARIABLE in script.variables:
        sentences.append(f"This script works only on MinIO: for another store, follow {ACCESS_TABLE}.")
    else:
        sentences.append(f"For what the backups' credentials can then delete, see {ACCESS_TABLE}.")
    sentences += [f"{name} is {meaning}." for name, meaning in script.variables.items()]
    if script.placeholders:
        sentences.append(f"First fill in {', '.join(script.placeholders)}, as the script's comments say.")
    variables = "".join(f"{name}=NAME " for name in script.variables)
    return " ".join(sentences), f"{variables}sh {shell.quote(str(file))}"


def _lost_host_steps(plan: Plan) -> Iterator[tuple[str, ...]]:
    """The lost host used the safe's role, or this host's if it was itself a replacement."""
    client = "vault" if plan.answers.cluster.leader.product == VAULT else "bao"
    own, former = plan.logins[plan.answers.layout.secrets / layout.LOGIN], plan.former_role
    roles = [shell.quote(own.path)]
    find = "Find it by its host and time. The newest is this host's:"
    revoke = "Revoke it by its accessor."
    has_other_role = former.name != own.name
    if has_other_role:
        roles.insert(0, shell.quote(former.path))
        find = (
            f"Find it by its host and time, in the safe's role, {former.name}, or in this host's, {own.name}."
            f" The newest in {own.name} is this host's:"
        )
        revoke = "Revoke it by its accessor, with the command for its role."
    yield (
        f"The lost host's secret ID still works. {find}",
        *(_list_secret_ids_command(client, role) for role in roles),
    )
    yield (
        f"{revoke} If the host may be in other hands, replace the store's keys, too:",
        *(
            f"{client} write -namespace=/ {role}/secret-id-accessor/destroy secret_id_accessor=ACCESSOR"
            for role in roles
        ),
    )
    if has_other_role:
        yield (
            "Put this host's role into the safe, so that the next replacement host looks there:",
            _update_safe_command(plan, "--role-prefix", plan.answers.role_prefix),
        )


def _update_safe_command(plan: Plan, *options: str) -> str:
    paths = plan.answers.layout
    files = ("--file", str(paths.document), "--safe", str(paths.safe))
    return shell.join(("bao-backup", "init", "--production", "--update-safe", *files, *options))


def _list_secret_ids_command(client: str, role: str) -> str:
    accessors = f"{client} list -namespace=/ -format=yaml {role}/secret-id | cut -c3-"
    look_up = f"{client} write -namespace=/ {role}/secret-id-accessor/lookup secret_id_accessor=$id"
    return f"for id in $({accessors}); do {look_up}; done"
