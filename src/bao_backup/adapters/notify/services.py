"""Slack, Teams, mail, PagerDuty, ntfy and all other services, through apprise."""

from __future__ import annotations

import logging
import warnings
from contextlib import suppress

from bao_backup.core.errors.configuration import ConfigurationError, NotificationError
from bao_backup.core.errors.keys import ExtraMissingError
from bao_backup.core.health.finding import Severity
from bao_backup.core.notify.message import Kind, Message
from bao_backup.core.notify.receivers import Receiver

#: Their records repeat URLs, passwords and the answers of servers.
_LIBRARIES = ("apprise", "urllib3", "requests", "requests_oauthlib", "oauthlib")
_TYPES = {Severity.CRITICAL: "failure", Severity.WARNING: "warning", None: "info"}


class AppriseService:
    """One URL of apprise. Raises ConfigurationError, and ExtraMissingError without the extra `notify`."""

    def __init__(self, receiver: Receiver) -> None:
        self._name = receiver.name
        doing = f"read the receiver {receiver.name}"
        try:
            import apprise  # noqa: PLC0415 - an extra
        except ModuleNotFoundError as error:
            hint = "install it: pip install '/path/to/bao-backup[notify]'"
            raise ExtraMissingError(doing, f"{error.name} is not installed", hint=hint) from error
        for name in _LIBRARIES:
            logger = logging.getLogger(name)
            logger.handlers, logger.propagate = [logging.NullHandler()], False
        warnings.filterwarnings("ignore", module="apprise|urllib3")
        asset = apprise.AppriseAsset(
            app_id="bao-backup",
            app_desc="bao-backup",
            async_mode=False,
            http_redirects=False,
            interpret_emojis=False,
            image_url_mask="",
            image_url_logo="",
        )
        self._apprise = apprise.Apprise(asset=asset)
        with suppress(Exception):  # its text may repeat the URL; the error below stands for it
            if service := apprise.Apprise.instantiate(receiver.url, asset=asset):
                self._apprise.add(service)
        if not self._apprise:
            hint = "docs/how-to/notifications.md shows the forms of URLs"
            raise ConfigurationError(doing, "apprise knows no such service, or a part is missing", hint=hint)

    def send(self, message: Message) -> None:
        # A paging service closes its incident at a success, so only the last finding's end is one.
        all_clear = message.kind is Kind.FINDINGS and not message.open
        kind = "success" if all_clear else _TYPES[message.severity]
        with suppress(Exception), self._apprise.notify(message.text, message.title, kind, "text") as result:
            if result:
                return
        hint = "`apprise -vv -b test URL` shows the service's answer, and may show the URL"
        raise NotificationError(
            f"notify {self._name}", "it refused the message, or did not answer", hint=hint
        )
