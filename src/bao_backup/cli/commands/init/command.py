"""`bao-backup init`: asks the questions, and writes the files."""

import os
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import click
import yaml
from msgspec.structs import replace

from bao_backup.adapters.new_file import NewFiles
from bao_backup.cli.commands.init.login import SECRET_KEYS_BY_METHOD, LoginPrompt, login_secret_name
from bao_backup.cli.commands.init.production import set_up_production
from bao_backup.cli.commands.init.production_finished import report_finished
from bao_backup.cli.commands.init.production_options import ProductionOptions, production_options
from bao_backup.cli.commands.init.prompts import (
    CLUSTER_NAME,
    INIT_ACTION,
    KEEP_COUNT_TYPE,
    Prompter,
    describe_next_slots,
    missing_credential_names,
    probe_server,
    probe_target,
    prompt_receivers,
    storage_account_of_shell,
    target_fields,
)
from bao_backup.cli.commands.init.safe_update import update_safe
from bao_backup.cli.selection.cluster import verbose_option
from bao_backup.cli.selection.server_options import ServerOptions, select_connection, server_options
from bao_backup.cli.selection.target_url import target_url_from_input
from bao_backup.core import shell
from bao_backup.core.documents.auth import Auth
from bao_backup.core.documents.cluster import OpenBaoCluster, parse_cluster
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.documents.target import SecretName
from bao_backup.core.documents.target_url import parse_target_url
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.notify.receivers import RECEIVERS_SECRET
from bao_backup.core.policies.from_document import policy_request_for_document
from bao_backup.core.policies.openbao import acl_rules, to_hcl
from bao_backup.core.policies.request import Accounts, Purpose
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.core.setup.document import new_document, sparing_earlier_backups
from bao_backup.core.storage.settings import find_credentials
from bao_backup.executor.setup.document_text import format_document
from bao_backup.executor.setup.finished import is_finished
from bao_backup.executor.setup.record import record_file
from bao_backup.host.paths import exists
from bao_backup.terminal.confirm import is_terminal
from bao_backup.terminal.output import print_message, write_data

EPILOG = """\b
Examples:
  bao-backup init --production --file /etc/bao-backup/clusters.yaml \\
    --safe ~/safe
  bao-backup init --production --non-interactive --safe ~/safe \\
    --target s3://backups --credentials backup.env \\
    --prune-credentials prune.env --notify-file receivers

\b
On a test cluster, with your own login and no encryption:
  bao-backup init
  BAO_ADDR=https://vault-0:8200 BAO_TOKEN=... bao-backup init \\
    --target s3://backups/team-a --non-interactive
Tokens and keys are written to files in the folder `secrets`, which only you
can read. If root writes them into a service's folder, that service can read
them too.

With --non-interactive, `--login approle` reads the files role_id and secret_id
in secrets/openbao-approle. userpass and ldap read username and password in the
same way.
"""
_REPLACE_HINT = (
    "for a second set-up, choose a --file in another folder;"
    " to replace that set-up, move the file and its Secrets away, and give --cluster the name in it"
)


@click.command("init", epilog=EPILOG)
@verbose_option
@production_options
@click.option(
    "--file",
    type=click.Path(path_type=Path, dir_okay=False),
    default=Path("clusters.yaml"),
    show_default=True,
    help="Configuration file to create. It must not exist yet, except with --update-safe.",
)
@server_options()
@click.option(
    "--login",
    type=click.Choice(list(SECRET_KEYS_BY_METHOD)),
    default="token",
    show_default=True,
    help="Login method for backups.",
)
@click.option("--target", metavar="URL", help="Where to store backups: s3://BUCKET/PREFIX, or a folder.")
@click.option(
    "--schedule",
    metavar="CRON",
    default="0 2 * * *",
    show_default=True,
    help="Backup schedule, in cron format.",
)
@click.option(
    "--time-zone", metavar="NAME", default="UTC", show_default=True, help="Time zone of the schedule."
)
@click.option(
    "--keep-daily",
    type=KEEP_COUNT_TYPE,
    metavar="N",
    default=7,
    show_default=True,
    help="Number of daily backups to keep.",
)
@click.option(
    "--keep-weekly",
    type=KEEP_COUNT_TYPE,
    metavar="N",
    default=4,
    show_default=True,
    help="Number of weekly backups to keep.",
)
@click.option(
    "--keep-monthly",
    type=KEEP_COUNT_TYPE,
    metavar="N",
    default=12,
    show_default=True,
    help="Number of monthly backups to keep.",
)
@click.option(
    "--min-keep",
    type=KEEP_COUNT_TYPE,
    metavar="N",
    default=5,
    show_default=True,
    help="Always keep the newest N backups.",
)
@click.option(
    "--notify",
    multiple=True,
    metavar="[NAME=]URL",
    help="Webhook, chat or mail URL to notify when backups fail. Repeatable.",
)
@click.option("--non-interactive", is_flag=True, help="Do not prompt, and fail if an answer is missing.")
def init_command(  # noqa: PLR0913 - one for each option
    *,
    production: ProductionOptions | None,
    file: Path,
    server: ServerOptions,
    login: str,
    target: str | None,
    schedule: str,
    time_zone: str,
    notify: tuple[str, ...],
    non_interactive: bool,
    **keep: int,
) -> None:
    """Set up backups by answering a few questions. For a real cluster, add --production.

    --production needs an administrator's login, and never saves it. It finds all nodes, shows a plan, and
    creates the AppRoles, the identities, the document, a script for each store's permissions, a systemd unit,
    a crontab, and a safe. After a failure, the same command continues. Beside a finished set-up, it changes
    nothing, and prints nothing on standard output.

    Without --production, the command saves the login that you give, and backups are not encrypted. It asks
    for the server, login, target, schedule, retention and notifications, and tests each answer right away.
    Secrets are not echoed.

    --update-safe derives the safe's pages, documents, CAs and receivers from the host's current files, and
    renews its login if that no longer works. It keeps the files that it replaces, and never changes an
    identity. On the host, it only records what the safe has, so that the host notices an outdated safe.
    """
    prompter = Prompter(interactive=not non_interactive and is_terminal())
    if production and production.update_safe:
        _check_can_confirm(prompter, non_interactive=non_interactive)
        update_safe(prompter, file, server, production)
        return
    if exists(file):
        if production and is_finished(file):
            report_finished(file, server, production, target)
            return
        hint = _REPLACE_HINT if production else "edit that file, or choose another --file"
        raise ConfigurationError(INIT_ACTION, f"{file} already exists", hint=hint)
    describe_next_slots("@daily", time_zone)  # validate the zone first: no prompt can correct it
    if production:
        _check_can_confirm(prompter, non_interactive=non_interactive)
        describe_next_slots(schedule, time_zone)
        retention, _ = _prompt_retention(Prompter(interactive=False), keep)  # a safe may have another
        chosen = _without_empty({"schedule": schedule, "timeZone": time_zone, "retention": retention})
        set_up_production(prompter, file, server, production, target_option=target, backup=chosen)
        return
    secrets = file.parent / "secrets"
    files = NewFiles()
    connection = _prompt_server(prompter, server)
    login_prompt = LoginPrompt(prompter, connection, server, secrets)
    question = f"Login method ({', '.join(SECRET_KEYS_BY_METHOD)})"
    method = AuthMethod(
        prompter.read_until_valid(
            question, login, "--login", login_prompt.try_login, as_default=True, keep_default=True
        )
    )
    auth = Auth(method=method, secret_ref=SecretName(name=login_secret_name(method)))
    files.add_secret(secrets / auth.secret, login_prompt.credentials)
    store, has_backups = _prompt_target(prompter, target, files, secrets)
    schedule = prompter.read_until_valid(
        "Schedule (cron)",
        schedule,
        "--schedule",
        lambda text: describe_next_slots(text, time_zone),
        as_default=True,
    )
    backup = {"schedule": schedule, "timeZone": time_zone, "auth": auth, "target": store}
    backup = _with_retention(prompter, backup, keep, has_backups=has_backups)
    spec = {"connection": connection, "backup": _without_empty(backup)}
    text = format_document(new_document({"name": CLUSTER_NAME}, spec))
    document = parse_cluster(yaml.safe_load(text), strict=True)
    if receivers := prompt_receivers(notify, interactive=prompter.interactive):
        files.add_secret(secrets / RECEIVERS_SECRET, receivers)
        option = f"--notify-file {shell.quote(str(secrets / RECEIVERS_SECRET))}"
        print_message(f"serve will send notifications; for cron jobs, add {option}")
    if not exists(secrets):
        files.add(secrets / ".gitignore", "*\n")
    files.add(file, text, 0o644)
    files.write()
    record_file(file).unlink(missing_ok=True)  # it belonged to an earlier document, and this one has no safe
    write_data(str(file))
    if method is AuthMethod.TOKEN:
        token_file = secrets / auth.secret / "token"
        print_message(f"saved the token in {token_file}; replace it with a least-privilege login")
    if lacking := login_prompt.lacking_nodes:
        print_message(
            f"warning: the document lacks the nodes {', '.join(lacking)}; unless its address follows the"
            " leader, add them to spec.connection.addresses"
        )
    print_message("for production, use init --production: it adds logins, encryption, drills and a safe")
    _print_next_steps(document, file)


def _check_can_confirm(prompter: Prompter, *, non_interactive: bool) -> None:
    if not (prompter.interactive or non_interactive):
        why = "there is no terminal to confirm the plan at"
        raise ConfigurationError(INIT_ACTION, why, hint="pass --non-interactive to go ahead unasked")


def _without_empty(fields: dict[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in fields.items() if value}


def _prompt_server(prompter: Prompter, options: ServerOptions) -> ConnectionSpec:
    connection = select_connection(options, os.environ)

    def with_addresses(addresses: str) -> ConnectionSpec:
        return replace(connection, addresses=tuple(addresses.split()))

    addresses = prompter.read_until_valid(
        "Address of the server",
        " ".join(connection.addresses),
        "--address",
        lambda text: probe_server(with_addresses(text)),
    )
    return with_addresses(addresses)


def _prompt_target(
    prompter: Prompter, option_value: str | None, files: NewFiles, secrets: Path
) -> tuple[dict[str, Any], bool]:
    """Prompt for the target. Return the fields of `spec.backup.target`, and whether it has backups.

    `option_value` is the value of --target. Storage credentials that the user enters are added to `files`, as
    a Secret in the folder `secrets`.
    """
    credentials: dict[str, str] = {}
    has_backups = False

    def validate(answer: str) -> str:
        nonlocal has_backups
        url = target_url_from_input(answer, os.environ)
        credentials.clear()
        if prompter.interactive:
            credentials.update(
                {
                    name: prompter.read_secret(f"Store: {name}")
                    for name in missing_credential_names(url, os.environ)
                }
            )
        status, has_backups = probe_target(url, {**os.environ, **credentials})
        return status

    answer = prompter.read_until_valid(
        "Target, as s3://bucket/prefix or a folder", option_value, "--target", validate
    )
    url = target_url_from_input(answer, os.environ)
    environment_credentials = find_credentials(os.environ)
    target = target_fields(url, environment_credentials.pop("region", ""))
    if account := storage_account_of_shell(parse_target_url(url), environment_credentials):
        target["azure"] = {"storageAccount": account}
    if credentials:
        secret = f"{CLUSTER_NAME}-store"
        target["credentialsSecretRef"] = {"name": secret}
        files.add_secret(secrets / secret, credentials)
    elif environment_credentials and not url.startswith("file:"):
        print_message(
            "the store's credentials were not saved: every command, including serve, needs them in its"
            " environment"
        )
    return target, has_backups


def _with_retention(
    prompter: Prompter, backup: dict[str, Any], defaults: dict[str, int], *, has_backups: bool
) -> dict[str, Any]:
    """Prompt for the retention policy, and add it to `backup`. It spares the backups that the target has."""
    retention, kept = _prompt_retention(prompter, defaults)
    print_message(kept)
    backup = backup | {"retention": retention}
    if not has_backups:
        return backup
    print_message("the backups that the target has now will all stay")
    return sparing_earlier_backups(backup, datetime.now(UTC))


def _prompt_retention(prompter: Prompter, defaults: dict[str, int]) -> tuple[dict[str, int], str]:
    """Prompt for the retention policy, and return the fields of `spec.backup.retention` and a summary.

    If every answer is 0, there are no fields, which keeps all backups.
    """
    retention = {}
    kept = []
    for rule in ("daily", "weekly", "monthly"):
        if count := prompter.read_count(f"Number of {rule} backups to keep", defaults[f"keep_{rule}"]):
            retention[f"keep{rule.title()}"] = count
            kept.append(f"{count} {rule}")
    # Without minKeep, a backup taken after an accident would displace the same day's earlier backup.
    if retention and (newest := defaults["min_keep"]):
        retention["minKeep"] = newest
        kept.insert(0, f"the newest {newest}")
    return retention, (
        f"keeping {', '.join(kept)} backups; the others will be deleted" if kept else "keeping all backups"
    )


def _print_next_steps(document: OpenBaoCluster, file: Path) -> None:
    policy = to_hcl(acl_rules(policy_request_for_document(document, Purpose.BACKUP, Accounts("", ""))))
    print_message("the login needs only this policy:")
    for line in ("", *policy.splitlines(), ""):
        print_message(f"  {line}".rstrip())
    config = f"--config {shell.quote(str(file))}"
    print_message(f"next: bao-backup policy {config}   # print the setup for the server and the store")
    print_message(f"      bao-backup check {config}    # test everything, without storing a backup")
    print_message(f"      bao-backup backup {config}   # take the first backup")
    print_message(f"      bao-backup serve {config}    # run the schedule")
    print_message("to omit --config in this shell:")
    print_message(f"      export BAO_BACKUP_CONFIG={shell.quote(str(file.absolute()))}")
