"""The prompts of `init`, the tests that validate each answer, and the resulting document.

On a terminal, a prompt is repeated until its answer passes the test.
"""

import os
from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, datetime
from typing import Any

import click
import msgspec

from bao_backup.adapters.notify.receivers import open_notifier, send_test
from bao_backup.adapters.storage import open_store
from bao_backup.cli.help.options import reword_range_error
from bao_backup.cli.printed_commands import standby_hint
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.names import cluster_prefix
from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.documents.target import Target
from bao_backup.core.documents.target_url import parse_target_url
from bao_backup.core.errors.base import BaoBackupError, printable
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.formatting import format_count, format_time
from bao_backup.core.notify.receivers import parse_receivers, with_unique_names
from bao_backup.core.schedule.cron import Schedule
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.core.storage.providers import Provider
from bao_backup.core.storage.settings import find_credentials
from bao_backup.executor.setup.certificates import read_ca
from bao_backup.host.file_names import absolute_unless_secret
from bao_backup.terminal.output import print_error, print_message
from bao_backup.wiring import connect

INIT_ACTION = "create a configuration"
KEEP_COUNT_TYPE: click.ParamType[Any] = click.IntRange(0, 10_000)

_RECEIVER_PROMPT = "Webhook, Slack or mail URL to notify when backups fail (hidden; Enter to skip)"

#: The name of the cluster: the same as for backups without a document.
CLUSTER_NAME = "openbao"
#: How many of the next scheduled backups are shown.
PREVIEW_SLOT_COUNT = 3


def _parse_count(text: str) -> int:
    try:
        return int(KEEP_COUNT_TYPE.convert(text, None, None))
    except click.BadParameter as error:
        raise click.BadParameter(reword_range_error(error.message, KEEP_COUNT_TYPE)) from error


class Prompter:
    """Takes each answer from its option, or else prompts for it."""

    def __init__(self, *, interactive: bool) -> None:
        self.interactive = interactive

    def read_text(
        self, question: str, option_value: str | None, option: str, *, default: str | None = None
    ) -> str:
        """Return the option's value if it is set, or else prompt for one."""
        if option_value:
            return option_value
        if not self.interactive:
            raise ConfigurationError(
                INIT_ACTION,
                f"{option} is missing",
                hint=f"pass {option}, or run init interactively at a terminal",
            )
        return self._prompt(question, default=default or "")

    def read_secret(self, question: str) -> str:
        """Prompt for a secret without echo, and return it stripped of whitespace."""
        return self._prompt(question, hidden=True)

    def read_optional(self, question: str, *, hidden: bool = False) -> str:
        """Prompt for an answer that may be empty. Return "" if not interactive."""
        if not self.interactive:
            return ""
        return str(
            click.prompt(question, default="", show_default=False, hide_input=hidden, err=True)
        ).strip()

    def confirm(self, question: str) -> bool:
        """Ask for a yes or no. Choosing not to be prompted counts as a yes."""
        return not self.interactive or click.confirm(question, err=True)

    def read_ca_file(self, question: str) -> str | None:
        """Prompt until the answer names a file of certificates, and return its path. None if skipped."""
        while answer := self.read_optional(f"{question} (Enter to go back)"):
            file = absolute_unless_secret(os.path.expanduser(answer))
            try:
                read_ca(file)
            except ConfigurationError as error:
                print_error(error)
            else:
                return file
        return None

    def read_count(self, question: str, default: int) -> int:
        """Prompt for a number of backups to keep. Return `default` if not interactive."""
        if not self.interactive:
            return default
        count: int = click.prompt(question, default=default, value_proc=_parse_count, err=True)
        return count

    def _prompt(self, question: str, *, default: str = "", hidden: bool = False) -> str:
        prompt = printable(f"{question} [{default}]" if default else question)
        while True:
            text: str = click.prompt(prompt, default=default, show_default=False, hide_input=hidden, err=True)
            if text.strip():
                return text.strip()
            print_message("enter an answer, or press Ctrl-C to quit")

    def read_until_valid(
        self,
        question: str,
        option_value: str | None,
        option: str,
        validate: Callable[[str], str],
        *,
        as_default: bool = False,
        keep_default: bool = False,
        optional: bool = False,
    ) -> str:
        """Prompt until `validate` accepts the answer, and return the answer.

        Args:
            question: the text of the prompt.
            option_value: the answer from the command line, if any. It is tried before any prompt.
            option: the name of that option, for the error if prompting is not possible.
            validate: returns a status message to print, or raises BaoBackupError to reject the answer.
            as_default: in interactive use, only offer `option_value` as the prompt's default.
            keep_default: offer the default again after it was rejected, because the mistake may be in a
                follow-up answer such as a password.
            optional: return "" if there is no answer.
        """
        default = option_value if as_default and self.interactive else None
        while True:
            if not optional:
                text = self.read_text(question, None if default else option_value, option, default=default)
            elif not (text := option_value or self.read_optional(question)):
                return ""
            try:
                print_message(validate(text))
            except BaoBackupError as error:
                if not self.interactive:
                    raise
                print_error(error)
                option_value = None
                if text == default and not keep_default:
                    default = None
            else:
                return text


def prompt_receivers(option_values: Sequence[str], *, interactive: bool) -> dict[str, str]:
    """Return the tested receivers as name -> URL, from --notify or else from a prompt."""
    if option_values:
        return check_receivers(option_values)
    while interactive:
        try:
            url = click.prompt(_RECEIVER_PROMPT, default="", show_default=False, hide_input=True, err=True)
            return check_receivers([url])
        except BaoBackupError as error:
            print_error(error)
    return check_receivers(())


def check_receivers(lines: Sequence[str]) -> dict[str, str]:
    """Parse the receivers, send each a test message, and return their URLs by name."""
    receivers = with_unique_names(parse_receivers(lines))
    for receiver in receivers:
        notifier = open_notifier(receiver)
        outcome = send_test(notifier) or "accepted a test message"
        print_message(f"the receiver {receiver.name} ({notifier.role}): {outcome}")
    if not receivers:
        print_message("nobody is notified when backups fail; to add a receiver, pass --notify to serve")
    return {receiver.name: receiver.url for receiver in receivers}


def target_fields(url: str, region: str) -> dict[str, Any]:
    """Return the document fields for a target URL.

    `region` comes from the user's environment. It is written if the URL has none, because a service's
    environment may not have it.
    """
    parsed = parse_target_url(url)
    # The provider is written even if it is the default: people read the document.
    target = {"provider": str(parsed.provider), **msgspec.to_builtins(parsed)}
    del target["region"]
    if "region" in parsed.provider.facts.url_options and (region := parsed.region or region):
        target["region"] = region
    return target


def storage_account_of_shell(target: Target, credentials: Mapping[str, str]) -> str | None:
    """Return the Azure storage account that only the shell names. A service lacks that variable."""
    if target.provider is not Provider.AZURE or target.account or "connectionString" in credentials:
        return None
    return os.environ.get("AZURE_STORAGE_ACCOUNT", "").strip() or None


def probe_server(connection: ConnectionSpec) -> str:
    """Find the leader, and return a status message. Raises ConfigurationError or LeaderError."""
    auth = Auth(method=AuthMethod.TOKEN)
    access = ServerAccess(connection=connection, auth=auth, standby_hint=standby_hint("--address"))
    leader = connect(access).find_leader()
    return f"the leader is {leader.address}, version {leader.version or 'unknown'}"


def probe_target(url: str, credentials: Mapping[str, str]) -> tuple[str, bool]:
    """List the cluster's folder. Return a status message, and whether the folder has backups.

    Raises ConfigurationError or StorageError.
    """
    target = parse_target_url(url)
    store = open_store(target, credentials)
    # The permissions that `policy` prints allow no listing above that folder.
    prefix = cluster_prefix(target.path_prefix, "default", CLUSTER_NAME)
    objects = list(store.list(prefix))
    status = f"{store.location}/{prefix} is reachable, and has {format_count(len(objects), 'object')}"
    return status, bool(build_catalog(objects, prefix))


def missing_credential_names(url: str, environment: Mapping[str, str]) -> tuple[str, ...]:
    """Return the names of the credentials to prompt for, if the environment has none for the target."""
    target = parse_target_url(url)
    facts = target.provider.facts
    available = find_credentials(environment).keys() & facts.credentials.keys()
    return () if available - {"region"} or target.role_arn else facts.prompted_credentials


def describe_next_slots(schedule: str, time_zone: str) -> str:
    """Describe when the schedule next runs. Raises ConfigurationError if it is invalid."""
    parsed = Schedule.parse(schedule, time_zone)
    moment = datetime.now(UTC)
    slots = []
    for _ in range(PREVIEW_SLOT_COUNT):
        moment = parsed.next_after(moment)
        slots.append(format_time(moment))
    return "next backups: " + ", ".join(slots)
