"""Slack, Teams, mail, PagerDuty, ntfy and all other services, through apprise."""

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
from bao_backup.core.errors.keys import ExtraMissingError, missing_extra_hint
from bao_backup.core.health.finding import Severity
from bao_backup.core.notify.message import Message, MessageKind, escape_markdown, escape_text
from bao_backup.core.notify.receivers import Receiver
from bao_backup.net.client import HttpResponse, NoResponseError

#: The log records of these libraries contain URLs, passwords and server responses.
_SILENCED_LOGGERS = ("apprise", "urllib3", "requests", "requests_oauthlib", "oauthlib")
_NOTIFY_TYPES = {Severity.CRITICAL: "failure", Severity.WARNING: "warning", None: "info"}
#: These services render Markdown, but apprise does not escape text for them.
_MARKDOWN_SERVICES = {"Discord", "Fluxer", "Guilded", "Mattermost", "Revolt", "Ryver", "Stoat", "Zulip"}
#: ntfy turns a longer message into an attachment, and an alert should be short anyway.
_MAX_BODY_BYTES = 4000
#: The attributes in which apprise plugins keep an incident's key.
_KEY_FIELDS = ("dedup", "alias", "external_id", "thirdparty", "entity_id")
_ERROR_MESSAGES = (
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

_captured_errors: ContextVar[list[str] | None] = ContextVar("troubles", default=None)


class AppriseService:
    """An apprise service. Raises ConfigurationError, and ExtraMissingError without the extra `notify`.

    Attributes:
        kind: the service's name.
        uses_incident_keys: whether it identifies incidents by key, and the URL sets no fixed key.
    """

    def __init__(self, receiver: Receiver, timeout: float) -> None:
        self._name = receiver.name
        self._timeout = timeout
        service = _instantiate_plugin(receiver)
        self._service = service
        self._options = parse_qs(receiver.url.partition("?")[2].lower())
        self.kind = type(service).__name__.removeprefix("Notify")
        fields = (field for field in _KEY_FIELDS if hasattr(service, field) and hasattr(service, "action"))
        self._key_field = next(fields, "")
        # Splunk On-Call's plugin generates one default key for all messages.
        unset = (None, "", f"bao-backup/{getattr(service, 'routing_key', '')}")
        self.uses_incident_keys = bool(self._key_field) and getattr(service, self._key_field) in unset
        if self._key_field and "action" not in self._options:
            service.action = "map"  # otherwise a resolved finding also opens an incident
        if self.uses_incident_keys:
            service.request_rate_per_sec = 0  # the default would add a second between findings

    def send(self, message: Message, key: str = "") -> None:
        """Send the message. With `key`, open or update that incident, or close it if no finding is open."""
        from bao_backup.net.library_guard import enforce_network_rules  # noqa: PLC0415 - it needs the extra

        service = self._service
        if key:
            service = copy(service)  # an attempt that hangs keeps its own key
            setattr(service, self._key_field, key)
        # "success" closes a paging service's incident, so it is only sent once no finding is open.
        all_clear = message.kind is MessageKind.FINDINGS and not message.open_count
        severity = message.severity
        if severity is None and key:
            severity = Severity.WARNING
        notify_type = "success" if all_clear else _NOTIFY_TYPES[severity]
        title, text = self._render(message)
        errors: list[str] = []
        context_token = _captured_errors.set(errors)
        with enforce_network_rules(self._timeout) as outcomes:
            try:
                if all_clear and self._key_field == "alias" and service.alias and service.action == "map":
                    sent = _close_by_alias(service, text)
                else:
                    sent = service.notify(
                        body=text,
                        title=title,
                        notify_type=notify_type,
                        body_format=service.resolve_format("text"),
                        body_passthrough=False,
                    )
            except Exception as error:  # noqa: BLE001 - its text may repeat the URL
                sent = False
                errors.append(_describe_error(error) or f"apprise failed with {type(error).__name__}")
            finally:
                _captured_errors.reset(context_token)
        if not sent:
            request_errors = []
            for outcome in outcomes:
                if not isinstance(outcome, HttpResponse):
                    request_errors.append(str(outcome))
                elif outcome.status >= 300:
                    request_errors.append(f"the receiver returned {outcome.status}")
            reasons = request_errors + errors
            hint = "check the receiver's URL; `apprise -vv -b test URL` shows details, but may print the URL"
            why = reasons[0] if reasons else "the receiver rejected the message"
            raise NotificationError(f"notify {self._name}", why, hint=hint)

    def _render(self, message: Message) -> tuple[str, str]:
        """Return the title and text in the service's format, and within its length limits."""
        from apprise.conversion import convert_between  # noqa: PLC0415 - an extra

        service = self._service
        body_format = service.resolve_format("text")
        escape = escape_markdown if self.kind in _MARKDOWN_SERVICES and body_format == "text" else escape_text
        title_shares_limit = service.title_maxlen <= 0 or service.overflow_amalgamate_title

        def convert(text: str) -> str:
            return str(convert_between("text", body_format, text))  # type: ignore[no-untyped-call]

        def fits(title: str, text: str) -> bool:
            body = convert(f"<b>{title}</b>\r\n{text}" if title_shares_limit else text)
            return bool(
                len(service.dialect_convert(body, body_format).encode())
                <= min(service.body_maxlen, _MAX_BODY_BYTES)
            )

        title, text = message.render(escape) if "overflow" in self._options else message.render(escape, fits)
        if service.title_maxlen <= 0:  # the title becomes part of the text
            return convert(title), convert(text)
        if body_format == "markdown":
            title = escape_markdown(title)
        return title[: service.title_maxlen], convert(text)


def _instantiate_plugin(receiver: Receiver) -> Any:
    """Create the apprise plugin for a receiver, after silencing the loggers that could leak its URL."""
    doing = f"read the receiver {receiver.name}"
    try:
        import apprise  # noqa: PLC0415 - an extra
    except ModuleNotFoundError as error:
        hint = missing_extra_hint("notify")
        raise ExtraMissingError(doing, f"{error.name} is not installed", hint=hint) from error
    for name in _SILENCED_LOGGERS:
        logger = logging.getLogger(name)
        logger.handlers = [_ErrorCaptureHandler()]
        logger.propagate = False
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
    """Close an Opsgenie or Jira alert by its alias, and return whether the request succeeded.

    This calls the service's API directly, because apprise only closes alerts that the same process opened.
    """
    plugin = sys.modules[type(service).__module__]
    addresses = getattr(plugin, "JIRA_API_LOOKUP", None) or plugin.OPSGENIE_API_LOOKUP
    url = f"{addresses[service.region_name]}/{service.quote(service.alias, safe='')}/close"
    body = {"source": service.app_desc, "note": note}
    return bool(service._fetch(plugin.requests.post, url, body, {"identifierType": "alias"})[0])  # noqa: SLF001


class _ErrorCaptureHandler(logging.Handler):
    """Captures why sending failed, and discards the text of every log record.

    A plugin logs while it handles the exception, so the exception is available here.
    """

    def emit(self, record: logging.LogRecord) -> None:
        errors = _captured_errors.get()
        if (
            errors is not None
            and record.name.startswith("apprise")
            and (why := _describe_error(sys.exception()))
        ):
            errors.append(why)


def _describe_error(error: BaseException | None) -> str:
    """Describe the deepest SMTP, TLS or OS error in an exception chain. Returns "" if there is none."""
    for cause in reversed(list(_exception_chain(error))):
        for error_type, template in _ERROR_MESSAGES:
            if isinstance(cause, error_type):
                return template.format(getattr(cause, "smtp_code", ""))
        if isinstance(cause, TimeoutError) or (isinstance(cause, OSError) and cause.strerror):
            return str(NoResponseError(cause, None, sent=False))
    return ""


def _exception_chain(error: BaseException | None) -> Iterator[BaseException]:
    for _ in range(10):  # the chain may contain a cycle
        if error is None:
            return
        yield error
        error = error.__cause__ or error.__context__
