"""The options that specify receivers. The notifiers are imported only when one is used."""

import functools
import re
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

import click
from click.core import ParameterSource

from bao_backup.core import shell
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.host.file_names import redact_path

if TYPE_CHECKING:
    from bao_backup.adapters.notify.receivers import Receivers


class NotifyOptions(NamedTuple):
    """The values of the notification options. The URLs are secrets."""

    urls: tuple[str, ...] = ()
    file: Path | None = None
    ping: str | None = None
    #: Whether `urls` are from the command line.
    urls_are_explicit: bool = False
    page_url: str = ""

    def receivers(self, secrets: str | None = None, command: str = "backup") -> Receivers:
        """Return the receivers that the options specify for `command`.

        `secrets` is the folder of Secrets. Unless --notify-file is given, the receivers in its
        `RECEIVERS_SECRET` subfolder are included.
        """
        from bao_backup.adapters.notify.receivers import Receivers
        from bao_backup.core.notify.receivers import PING_RECEIVER, RECEIVERS_SECRET

        ping_name = PING_RECEIVER if command == "backup" else f"{PING_RECEIVER}-{command}"
        lines = tuple(self.urls)
        if self.ping:
            lines += (f"{ping_name}={self.ping}",)
        # The variable and the file are shared by all commands, so a ping URL in them belongs to `backup`.
        command = command if self.urls_are_explicit else "backup"
        if self.file is None and secrets is not None:
            return Receivers(
                lines, Path(secrets, RECEIVERS_SECRET), optional=True, command=command, page=self.page_url
            )
        return Receivers(lines, self.file, command=command, page=self.page_url)

    def for_manager(self, secrets: str | None = None) -> Receivers:
        """Like `receivers`, but raise ConfigurationError for an invalid URL in an option.

        An invalid file is only a finding: it may change, and must not prevent a manager from restarting.
        """
        for receiver in self._replace(file=None).receivers().read().values():
            if isinstance(receiver, BaoBackupError):
                raise receiver
        return self.receivers(secrets)


def cron_advice(folder: Path) -> str:
    """Say how cron jobs get the receivers in the default folder, which they do not read by themselves."""
    option = f"--notify-file {shell.quote(redact_path(folder))}"
    return f"serve finds these receivers by itself, but cron jobs need {option}"


def _validate_page_url(_context: click.Context, _option: click.Parameter, url: str) -> str:
    if url and not (re.fullmatch(r"https?://[^\s/@]+(/\S*)?", url) and url.isprintable()):
        raise click.BadParameter("expected https://HOST/PATH, without a user or password")
    return url


def notify_options(command: Callable[..., Any]) -> Callable[..., Any]:
    """Add --notify, --notify-file, --ping and --page-url, as the one argument `notify`."""

    @click.option(
        "--notify",
        multiple=True,
        envvar="BAO_BACKUP_NOTIFY",
        metavar="[NAME=]URL",
        help="Where to send notifications: a webhook, or an Apprise URL for mail or chat. Repeatable.",
    )
    @click.option(
        "--notify-file",
        type=click.Path(path_type=Path, readable=False),
        envvar="BAO_BACKUP_NOTIFY_FILE",
        help="File with [NAME=]URL lines, or folder with one file per URL. Keeps URLs out of `ps`.",
    )
    @click.option(
        "--ping", metavar="URL", help="URL of a dead man's switch, such as Healthchecks or Uptime Kuma."
    )
    @click.option(
        "--page-url",
        default="",
        envvar="BAO_BACKUP_PAGE_URL",
        metavar="URL",
        callback=_validate_page_url,
        help="External URL of the status page, for links in notifications.",
    )
    @functools.wraps(command)
    def with_receivers(
        *arguments: Any,
        notify: tuple[str, ...],
        notify_file: Path | None,
        ping: str | None,
        page_url: str,
        **others: Any,
    ) -> Any:
        is_explicit = (
            click.get_current_context().get_parameter_source("notify") is ParameterSource.COMMANDLINE
        )
        return command(
            *arguments, notify=NotifyOptions(notify, notify_file, ping, is_explicit, page_url), **others
        )

    return with_receivers
