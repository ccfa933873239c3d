"""Slack, Teams, mail, PagerDuty, ntfy and all other services, through apprise."""

from __future__ import annotations

import logging
import smtplib
import ssl
import sys
import warnings
from collections.abc import Iterator
from contextvars import ContextVar
from copy import copy
from typing import Any
from urllib.parse import parse_qs

from bao_backup.core.errors.configuration import ConfigurationError, NotificationError
from bao_backup.core.errors.keys import ExtraMissingError
from bao_backup.core.health.finding import Severity
from bao_backup.core.notify.message import Kind, Message, as_markdown, as_text
from bao_backup.core.notify.receivers import Receiver
from bao_backup.net.client import HttpAnswer, NoAnswerError

#: Their records repeat URLs, passwords and the answers of servers.
_LIBRARIES = ("apprise", "urllib3", "requests", "requests_oauthlib", "oauthlib")
_TYPES = {Severity.CRITICAL: "failure", Severity.WARNING: "warning", None: "info"}
#: They render Markdown, but apprise passes text on to them as it is.
_MARKDOWN = {"Discord", "Fluxer", "Guilded", "Mattermost", "Revolt", "Ryver", "Stoat", "Zulip"}
#: In bytes. ntfy turns a longer message into an attachment, and nobody reads more at night.
_LONGEST = 4000
#: The names that apprise has for the key of an incident.
_KEY_FIELDS = ("dedup", "alias", "external_id", "thirdparty", "entity_id")
_FAILURES = (
    (smtplib.SMTPAuthenticationError, "the mail server rejected the username or password ({})"),
    (smtplib.SMTPRecipientsRefused, "the mail server rejected the recipient"),
    (smtplib.SMTPNotSupportedError, "the mail server does not support STARTTLS or authentication"),
    (smtplib.SMTPResponseException, "the mail server returned {}"),
    (smtplib.SMTPServerDisconnected, "the mail server closed the connection"),
    (
        ssl.SSLCertVerificationError,
        "the receiver's certificate failed verification (set SSL_CERT_FILE to trust another CA)",
    ),
)

_troubles: ContextVar[list[str] | None] = ContextVar("troubles", default=None)


class AppriseService:
    """One URL of apprise. Raises ConfigurationError, and ExtraMissingError without the extra `notify`.

    Attributes:
        kind: the service's name.
        has_keys: whether it keeps incidents by keys, which the URL leaves to us.
    """

    def __init__(self, receiver: Receiver, seconds: float) -> None:
        self._name, self._seconds = receiver.name, seconds
        self._service = service = _instantiate(receiver)
        self._options = parse_qs(receiver.url.partition("?")[2].lower())
        self.kind = type(service).__name__.removeprefix("Notify")
        fields = (each for each in _KEY_FIELDS if hasattr(service, each) and hasattr(service, "action"))
        self._key_field = next(fields, "")
        # Splunk On-Call's plugin makes up one key for all messages.
        unset = (None, "", f"bao-backup/{getattr(service, 'routing_key', '')}")
        self.has_keys = bool(self._key_field) and getattr(service, self._key_field) in unset
        if self._key_field and "action" not in self._options:
            service.action = "map"  # else the end of a finding opens an incident, too
        if self.has_keys:
            service.request_rate_per_sec = 0  # its pause of a second would come between any two findings

    def send(self, message: Message, key: str = "") -> None:
        """Send the message. With `key`, it opens or updates that incident, or closes it if none is open."""
        from bao_backup.net.libraries import guarded  # noqa: PLC0415 - it needs the extra

        service = self._service
        if key:
            service = copy(service)  # an attempt that hangs keeps its own key
            setattr(service, self._key_field, key)
        # A paging service closes its incident at a success, so only the last finding's end is one.
        all_clear = message.kind is Kind.FINDINGS and not message.open
        kind = "success" if all_clear else _TYPES[message.severity or (Severity.WARNING if key else None)]
        title, text = self._render(message)
        troubles: list[str] = []
        reset = _troubles.set(troubles)
        with guarded(self._seconds) as outcomes:
            try:
                if all_clear and self._key_field == "alias" and service.alias and service.action == "map":
                    sent = _close_by_alias(service, text)
                else:
                    sent = service.notify(
                        body=text,
                        title=title,
                        notify_type=kind,
                        body_format=service.resolve_format("text"),
                        body_passthrough=False,
                    )
            except Exception as error:  # noqa: BLE001 - its text may repeat the URL
                sent = False
                troubles.append(_why(error) or f"apprise failed with {type(error).__name__}")
            finally:
                _troubles.reset(reset)
        if not sent:
            refusals = (each for each in outcomes if not isinstance(each, HttpAnswer) or each.status >= 300)
            troubles[:0] = (
                f"the receiver returned {each.status}" if isinstance(each, HttpAnswer) else str(each)
                for each in refusals
            )
            hint = "check the receiver's URL; `apprise -vv -b test URL` shows details, but may print the URL"
            why = troubles[0] if troubles else "the receiver rejected the message"
            raise NotificationError(f"notify {self._name}", why, hint=hint)

    def _render(self, message: Message) -> tuple[str, str]:
        """Title and text in the service's format, and within its limits."""
        from apprise.conversion import convert_between  # noqa: PLC0415 - an extra

        service = self._service
        form = service.resolve_format("text")
        escape = as_markdown if self.kind in _MARKDOWN and form == "text" else as_text
        shares_room = service.title_maxlen <= 0 or service.overflow_amalgamate_title

        def converted(text: str) -> str:
            return str(convert_between("text", form, text))  # type: ignore[no-untyped-call]

        def fits(title: str, text: str) -> bool:
            whole = converted(f"<b>{title}</b>\r\n{text}" if shares_room else text)
            return bool(
                len(service.dialect_convert(whole, form).encode()) <= min(service.body_maxlen, _LONGEST)
            )

        title, text = message.render(escape) if "overflow" in self._options else message.render(escape, fits)
        if service.title_maxlen <= 0:  # it becomes a part of the text
            return converted(title), converted(text)
        return (as_markdown(title) if form == "markdown" else title)[: service.title_maxlen], converted(text)


def _instantiate(receiver: Receiver) -> Any:
    doing = f"read the receiver {receiver.name}"
    try:
        import apprise  # noqa: PLC0415 - an extra
    except ModuleNotFoundError as error:
        hint = "install the extra: pip install '/path/to/bao-backup[notify]'"
        raise ExtraMissingError(doing, f"{error.name} is not installed", hint=hint) from error
    for name in _LIBRARIES:
        logger = logging.getLogger(name)
        logger.handlers, logger.propagate = [_Troubles()], False
    logging.getLogger("apprise").setLevel(logging.DEBUG)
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
    try:
        service = apprise.Apprise.instantiate(receiver.url, asset=asset)
    except Exception:  # noqa: BLE001 - its text may repeat the URL; the error below stands for it
        service = None
    if service is None:
        hint = (
            "use an https:// webhook URL, or an Apprise URL such as "
            "mailtos://USER:PASSWORD@HOST?to=ADDRESS; apprise --details lists the supported services"
        )
        raise ConfigurationError(
            doing, "apprise does not support this service, or the URL is incomplete", hint=hint
        )
    return service


def _close_by_alias(service: Any, note: str) -> bool:
    """Close an alert of Opsgenie or Jira. apprise closes only those that the same process opened."""
    plugin = sys.modules[type(service).__module__]
    addresses = getattr(plugin, "JIRA_API_LOOKUP", None) or plugin.OPSGENIE_API_LOOKUP
    url = f"{addresses[service.region_name]}/{service.quote(service.alias, safe='')}/close"
    body = {"source": service.app_desc, "note": note}
    return bool(service._fetch(plugin.requests.post, url, body, {"identifierType": "alias"})[0])  # noqa: SLF001


class _Troubles(logging.Handler):
    """Keeps why a mail failed, and no text of a record. A plugin logs while it handles the exception."""

    def emit(self, record: logging.LogRecord) -> None:
        troubles = _troubles.get()
        if troubles is not None and record.name.startswith("apprise") and (why := _why(sys.exception())):
            troubles.append(why)


def _why(error: BaseException | None) -> str:
    """The first cause of the system or the mail server, in our words. Empty for any other."""
    for cause in reversed(list(_chain(error))):
        if why := next((why for kind, why in _FAILURES if isinstance(cause, kind)), ""):
            return why.format(getattr(cause, "smtp_code", ""))
        if isinstance(cause, TimeoutError) or (isinstance(cause, OSError) and cause.strerror):
            return str(NoAnswerError(cause, None, sent=False))
    return ""


def _chain(error: BaseException | None) -> Iterator[BaseException]:
    for _ in range(10):  # a chain may be a circle
        if error is None:
            return
        yield error
        error = error.__cause__ or error.__context__
