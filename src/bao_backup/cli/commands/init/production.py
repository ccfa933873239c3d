"""`init --production`: asks the questions, shows the plan, and has it carried out."""

import os
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from msgspec.structs import replace

from bao_backup.adapters.notify.receivers import Receivers
from bao_backup.adapters.openbao.login import read_token
from bao_backup.cli.commands.init.production_messages import print_plan, service_warnings
from bao_backup.cli.commands.init.production_offsite import ask_offsite, ask_saved_offsite
from bao_backup.cli.commands.init.production_options import DEFAULT_NAME, ProductionOptions
from bao_backup.cli.commands.init.production_steps import print_next_steps
from bao_backup.cli.commands.init.production_store import (
    StorePrompt,
    is_same_target,
    parse_typed_target,
    with_account_of_shell,
)
from bao_backup.cli.commands.init.prompts import (
    Prompter,
    check_receivers,
    storage_account_of_shell,
    target_fields,
)
from bao_backup.cli.selection.explicit_options import explicit_option_names
from bao_backup.cli.selection.server_options import ServerOptions, select_connection, select_login
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.documents.schema.checks import check_object_name
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.documents.target import Target
from bao_backup.core.documents.target_url import format_target_url
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.server import ServerUntrustedError
from bao_backup.core.notify.receivers import PING_RECEIVER, RECEIVERS_SECRET, parse_receivers
from bao_backup.core.policies.request import Purpose
from bao_backup.core.setup import layout
from bao_backup.core.setup.document import Fields, new_document, sparing_earlier_backups, with_backup
from bao_backup.core.setup.layout import SETUP_ACTION
from bao_backup.executor.setup.cluster import Cluster, find_cluster, find_serving_node
from bao_backup.executor.setup.host import installation_warnings
from bao_backup.executor.setup.run import Answers, Layout, Offsite, Plan, apply, plan_setup
from bao_backup.executor.setup.safe import SavedSetup, check_apart, check_cluster_of_safe, read_safe
from bao_backup.executor.setup.store import may_have_backups
from bao_backup.host.paths import exists
from bao_backup.terminal.output import print_error, print_message, print_warnings, write_data

_TARGET_QUESTION = "Target, as s3://BUCKET/PREFIX?endpoint=URL&pathStyle=true, another URL, or a folder"
_RECEIVER_QUESTIONS = {
    PING_RECEIVER: "Ping URL of a dead man's switch, such as Healthchecks (hidden; Enter to skip)",
    "ops": "Webhook, chat or mail URL to notify when something is wrong (hidden; Enter to skip)",
}
_SET_BY_SAFE = frozenset(("schedule", "time_zone", "keep_daily", "keep_weekly", "keep_monthly", "min_keep"))


def set_up_production(
    prompter: Prompter,
    file: Path,
    server: ServerOptions,
    options: ProductionOptions,
    *,
    target_option: str | None,
    backup: Mapping[str, Any],
) -> None:
    """Run the command. `backup` has the fields of `spec.backup` that only options choose."""
    document = Path(os.path.abspath(file))
    print_warnings((*installation_warnings(), *service_warnings(document.parent)))
    check_name(options.role_prefix, "--role-prefix")
    paths = Layout(document, _ask_safe(prompter, options.safe, document.parent))
    saved = read_safe(paths.safe)
    cluster = _ask_cluster(prompter, server, paths.safe, saved)
    check_cluster_of_safe(paths.safe, cluster.leader.cluster_id)  # before anybody types keys
    key_files = {Purpose.BACKUP: options.credentials, Purpose.PRUNE: options.prune_credentials}
    store = StorePrompt(prompter, key_files, options.store_ca, paths.safe, PRIMARY)
    if saved:
        _check_options_against(saved, options.cluster, target_option)
        name, base, target = saved.cluster, saved.content, saved.backup.target
        store.ask(target, name, may_create=False)
        offsite = ask_saved_offsite(prompter, options, paths.safe, saved.backup)
    else:
        name = _ask_name(prompter, options.cluster)
        target = _ask_target(prompter, store, target_option, name)
        offsite = ask_offsite(prompter, options, paths.safe, name, target, cluster.leader.cluster_id)
        base = _base_document(name, target, offsite, backup)
    # A secondary target may refill an empty primary one.
    if may_have_backups(store.existing) or (saved and saved.backup.secondaries):
        base = with_backup(base, sparing_earlier_backups(base["spec"]["backup"], datetime.now(UTC)))
    if account := storage_account_of_shell(target, store.users[Purpose.BACKUP]):
        azure = {"azure": {"storageAccount": account}}
        base = with_backup(base, {"target": base["spec"]["backup"]["target"] | azure})
        target = with_account_of_shell(target, store.users[Purpose.BACKUP])
    answers = Answers(
        layout=paths,
        saved=saved,
        cluster=cluster,
        name=name,
        base=base,
        target=target,
        existing=store.existing,
        role_prefix=options.role_prefix,
        users=store.users,
        offsite=offsite,
        receivers=_ask_receivers(prompter, options.notify_file, paths.safe),
    )
    plan = plan_setup(answers, datetime.now(UTC))
    print_plan(plan)
    _confirm(prompter, plan, options)
    apply(plan)
    write_data(str(file))
    print_next_steps(plan)


def _in_safe(safe: Path, name: str) -> str:
    """Return the path of a file in the safe, or "" if it lacks that."""
    return str(safe / name) if exists(safe / name) else ""


def _ask_safe(prompter: Prompter, option: str | None, folder: Path) -> Path:
    def path_of(answer: str) -> Path:
        return Path(os.path.abspath(os.path.expanduser(answer)))

    def validate(answer: str) -> str:
        check_apart(path_of(answer), folder / layout.SECRETS, "the folder of the Secrets")
        saved = read_safe(path_of(answer))
        return f"using the safe of {saved.cluster}" if saved else f"the new safe will be {path_of(answer)}"

    question = "Folder of the safe, which holds what a recovery needs"
    return path_of(prompter.read_until_valid(question, option, "--safe", validate))


def _ask_cluster(prompter: Prompter, options: ServerOptions, safe: Path, saved: SavedSetup | None) -> Cluster:
    connection = select_connection(options, os.environ)
    if saved:
        connection = replace(
            connection,
            ca_file=connection.ca_file or _in_safe(safe, layout.SERVER_CA_FILE),
            server_name=connection.server_name or saved.connection.server_name,
        )
    token = read_token(select_login(connection, options, os.environ, Path.home())).value

    def validate(answer: str) -> str:
        nonlocal connection
        connection = _ask_server_ca(prompter, replace(connection, addresses=tuple(answer.split())))
        return f"{find_serving_node(connection).address} answers"

    prompter.read_until_valid("Address of any server", " ".join(connection.addresses), "--address", validate)
    return find_cluster(connection, token)


def _ask_server_ca(prompter: Prompter, connection: ConnectionSpec) -> ConnectionSpec:
    """Return the connection, with a typed CA if its own does not verify the server."""
    try:
        find_serving_node(connection)
    except ServerUntrustedError as error:
        print_message(error.why)
        typed = prompter.read_ca_file("File with the servers' CA")
        return replace(connection, ca_file=typed or connection.ca_file)
    return connection


def check_name(name: str, option: str) -> None:
    """Raise ConfigurationError unless the name is valid for a Kubernetes object."""
    try:
        check_object_name(name or "-")  # the rule leaves an empty text to its field
    except ConfigurationError as error:
        raise ConfigurationError(f"read {option}", error.why, hint="choose another name") from error


def qualified_name(name: str) -> str:
    """Return a typed name as NAMESPACE/NAME."""
    return name if "/" in name else f"default/{name}"


def _ask_name(prompter: Prompter, option: str | None) -> str:
    def validate(answer: str) -> str:
        for part in qualified_name(answer).split("/", 1):
            check_name(part, "the cluster's name")
        return f"the cluster is {qualified_name(answer)}"

    question = "Name of the cluster, which no other cluster in this target may have"
    name = option or DEFAULT_NAME
    return qualified_name(
        prompter.read_until_valid(question, name, "--cluster", validate, as_default=not option)
    )


def _ask_target(prompter: Prompter, store: StorePrompt, option: str | None, name: str) -> Target:
    def validate(answer: str) -> str:
        target = parse_typed_target(answer)
        store.ask(target, name, may_create=True)
        return f"the target is {format_target_url(target)}"

    return parse_typed_target(prompter.read_until_valid(_TARGET_QUESTION, option, "--target", validate))


def _base_document(name: str, target: Target, offsite: Offsite | None, backup: Mapping[str, Any]) -> Fields:
    namespace, short_name = name.split("/")
    fields = {**backup, "target": target_fields(format_target_url(target), "")}
    if offsite:
        # Without a prefix of its own, it follows the primary target's.
        location = target_fields(format_target_url(replace(offsite.target, path_prefix="")), "")
        if secret := offsite.target.credentials_secret:
            location["credentialsSecretRef"] = {"name": secret}
        fields["secondaryTargets"] = [{"name": offsite.name, "target": location}]
    return new_document({"name": short_name, "namespace": namespace}, {"backup": fields})


def _check_options_against(saved: SavedSetup, name: str | None, target: str | None) -> None:
    """Refuse a name or a target that is not the safe's, and say which other options the safe overrides."""
    hint = "omit the option; a second set-up needs a safe of its own"
    if name and qualified_name(name) != saved.cluster:
        raise ConfigurationError(SETUP_ACTION, f"the safe is that of {saved.cluster}", hint=hint)
    own = saved.backup.target
    if target and not is_same_target(target, own):
        raise ConfigurationError(SETUP_ACTION, f"the safe's target is {format_target_url(own)}", hint=hint)
    if _SET_BY_SAFE & explicit_option_names().keys():
        print_message("the schedule and the retention are those of the safe's document, not of the options")


def _ask_receivers(prompter: Prompter, file: Path | None, safe: Path) -> dict[str, str]:
    if file:
        return check_receivers(Receivers(path=file).read_lines())
    if saved := _in_safe(safe, f"{layout.SECRETS}/{RECEIVERS_SECRET}"):
        # Untested: a receiver that went down with the site must not hold up the backups.
        lines = Receivers(path=Path(saved), optional=True).read_lines()
        return {receiver.name: receiver.url for receiver in parse_receivers(lines)}
    receivers: dict[str, str] = {}
    for name, question in _RECEIVER_QUESTIONS.items():
        while url := prompter.read_optional(question, hidden=True):
            try:
                receivers |= check_receivers([f"{name}={url}"])
                break
            except BaoBackupError as error:
                print_error(error)
    return receivers


def _confirm(prompter: Prompter, plan: Plan, options: ProductionOptions) -> None:
    is_unasked = not (prompter.interactive or options.accept_existing_backups)
    if plan.answers.takes_over_backups and is_unasked:
        why = "the safe is new, but a target already has backups under this name, so nothing was changed"
        hint = (
            "after the loss of a host, give its --safe; a copy needs its own --target;"
            " to keep them, and store new backups beside them, add --accept-existing-backups"
        )
        raise ConfigurationError(SETUP_ACTION, why, hint=hint)
    confirm_plan(prompter, plan.other_addresses, options, SETUP_ACTION)


def confirm_plan(
    prompter: Prompter, other_addresses: Sequence[str], options: ProductionOptions, doing: str
) -> None:
    """Ask once. A copy has production's cluster ID, so only its addresses give it away."""
    if other_addresses and not options.accept_other_addresses:
        question = 'If these servers are production, and no copy of it, type "production" to continue'
        if prompter.read_optional(question) != "production":
            why = f"the safe does not name {', '.join(other_addresses)}, so nothing was changed"
            hint = (
                "a rehearsal's copy needs its own --safe and --target;"
                " if production has moved, add --accept-other-addresses"
            )
            raise ConfigurationError(doing, why, hint=hint)
    elif not prompter.confirm("Continue?"):
        raise ConfigurationError(doing, "the plan was not confirmed", hint="nothing was changed")
