"""Notification services that go through apprise, tested on loopback mocks against their vendors' rules."""

import json
from datetime import UTC, datetime
from urllib.parse import urlsplit

import pytest
from msgspec.structs import replace
from tests.harness.certificates import Authority
from tests.harness.http_server import HttpServer, json_response
from tests.harness.receivers import SECRET, Mailbox

from bao_backup.adapters.notify.receivers import open_notifier, send_test
from bao_backup.core.errors.configuration import ConfigurationError, NotificationError
from bao_backup.core.health.finding import Code, failure_finding
from bao_backup.core.notify.ledger import build_notice
from bao_backup.core.notify.message import Message, MessageKind, NoticeState
from bao_backup.core.notify.receivers import Receiver
from bao_backup.net.client import Client

NOW = datetime(2026, 11, 22, tzinfo=UTC)
FAILING = failure_finding(Code.BACKUP_FAILING, NOW, "backup", "StorageDenied", "*a* <b> é " * 100)
TEAMS = (
    "https://prod-1.westeurope.logic.azure.com:443/workflows/abc123/triggers/manual/paths/invoke"
    "?api-version=2016-06-01&sp=%2Ftriggers%2Fmanual%2Frun&sv=1.0&sig=abc"
)
DISCORD = f"https://discord.com/api/webhooks/{'1' * 20}/{'t' * 40}"


def message(firing="", resolved=""):
    """Return a message with one firing or resolved finding per letter. The letter names the cluster."""
    notices = [build_notice(f"ns/{each}", FAILING) for each in firing]
    notices += [build_notice(f"ns/{each}", FAILING, NoticeState.RESOLVED) for each in resolved]
    return Message(
        id="1",
        kind=MessageKind.FINDINGS,
        time=NOW,
        source="a test",
        notices=tuple(notices),
        open_count=len(firing),
    )


@pytest.fixture
def service(monkeypatch):
    """Yield a mock that receives all requests, whatever their host.

    It responds with 429 if its `refuses` function returns true for the request body.
    """
    request = Client.request

    def answer(incoming):
        return json_response(429 if server.refuses(incoming.text) else 200, {"requestId": "r"})

    def to_loopback(client, method, url, *others, **options):
        local = urlsplit(url)._replace(scheme="http", netloc=urlsplit(server.url).netloc)
        return request(client, method, local.geturl(), *others, **options)

    with HttpServer(answer) as server:
        server.refuses = lambda _: False
        monkeypatch.setattr(Client, "request", to_loopback)
        yield server


def of_field(key, closing):
    """Return a function that extracts an event's incident key, and whether the event closes the incident."""
    return lambda request: (json.loads(request.body)[key], f'"{closing}"' in request.text)


def of_alias(request):
    """Return the alert key of an Opsgenie or Jira request, and whether the request closes the alert.

    A closing request has the key in its path.
    """
    if request.path.endswith("/close"):
        assert request.query == {"identifierType": "alias"}
        return request.path.split("/")[-2], True
    return json.loads(request.body)["alias"], False


PAGERS = {
    "pagerduty://key@api": of_field("dedup_key", "resolve"),
    "pagerduty://key@api?action=map": of_field("dedup_key", "resolve"),
    "opsgenie://key": of_alias,
    "jira://key": of_alias,
    "splunk://route@key": of_field("entity_id", "RECOVERY"),
    "signl4://key": of_field("X-S4-ExternalID", "resolved"),
    "pagertree://int_abcdefghijk": of_field("id", "resolve"),
    "ilert://key": of_field("alertKey", "RESOLVE"),
}


@pytest.mark.parametrize("url", PAGERS)
def test_each_finding_opens_a_pager_incident_that_closes_when_it_is_resolved(service, url):
    """Each message is sent by a new notifier, as under cron. A test message leaves no incident open."""

    def incidents():
        closed = dict(map(PAGERS[url], service.requests))
        return {key for key, is_closed in closed.items() if not is_closed}

    send_test(open_notifier(Receiver("pager", url)))
    assert (len(service.requests), incidents()) == (2, set())
    open_notifier(Receiver("pager", url)).send(message("a"))
    of_a = incidents()
    open_notifier(Receiver("pager", url)).send(message("ab"))
    assert len(incidents()) == 2
    open_notifier(Receiver("pager", url)).send(message("a", resolved="b"))
    assert incidents() == of_a
    open_notifier(Receiver("pager", url)).send(message(resolved="a"))
    assert incidents() == set()


def test_a_dedup_key_in_the_url_gives_one_incident_that_closes_with_the_last_finding(service):
    pager = open_notifier(Receiver("pager", "pagerduty://key@api?action=map&dedup=mine"))
    pager.send(message("a", resolved="b"))
    pager.send(message(resolved="a"))
    assert list(map(of_field("dedup_key", "resolve"), service.requests)) == [("mine", False), ("mine", True)]


def test_after_a_429_for_one_pager_event_only_that_event_is_sent_again(service):
    pager = open_notifier(Receiver("pager", "pagerduty://key@api"))
    service.refuses = lambda body: "ns/a" in body
    with pytest.raises(NotificationError, match="returned 429"):
        pager.send(message("abc"))
    service.refuses = lambda _: False
    pager.send(message("abc"))
    assert ["ns/a" in each.text for each in service.requests] == [True, False, False, True]


@pytest.mark.parametrize(
    ("url", "limit", "text_of"),
    [
        (DISCORD, 2000, lambda body: body["content"]),
        (TEAMS, 1000, lambda body: body["attachments"][0]["content"]["body"][-1]["text"]),
        ("https://ntfy.sh/topic", 4096, lambda body: body["message"]),
        ("mmosts://chat.example/token", 4000, lambda body: body["text"]),
        ("tgram://123456789:abcdefg_hijklmnop/12", 4096, lambda body: body["text"]),
        ("pagerduty://key@api?dedup=mine", 1024, lambda body: body["payload"]["summary"]),
    ],
)
def test_a_long_message_is_cut_to_the_service_limit_and_keeps_its_remedy_and_link(
    service, url, limit, text_of
):
    """Markup is escaped for the services that would render it."""
    open_notifier(Receiver("chat", url), page="https://page/").send(message("abcdefghijkl"))
    (request,) = service.requests
    text = text_of(json.loads(request.body))
    assert len(text.encode()) <= limit
    assert FAILING.remedy in text.replace("\\-", "-")
    assert "https://page/" in text
    assert ("<b> é" in text) == ("ntfy" in url or "pagerduty" in url)


@pytest.mark.parametrize(
    ("url", "kind"),
    [
        (TEAMS, "Workflows"),
        (f"{TEAMS}#json", "webhook"),
        (f"{TEAMS}#whsec_{'A' * 32}", "webhook"),
        (f"{DISCORD}/slack#json", "webhook"),
        ("https://ntfy.sh/topic", "Ntfy"),
        ("https://ntfy.sh/topic?tpl=yes&m={{.text}}", "webhook"),
        ("https://mattermost.example/hooks/abc", "webhook"),
        ("https://a.webhook.office.com/webhookb2/a@b/IncomingWebhook/c/d", "webhook"),
        ("https://hooks.slack.com/services/T1/B1/X1#summary=weekly", "Slack with a weekly summary"),
        (f"https://hooks.example/#whsec_{'A' * 32}#summary=daily", "webhook with a daily summary"),
    ],
)
def test_teams_workflows_ntfy_and_slack_urls_select_their_own_notification_service(url, kind):
    """Mattermost, Office connector and unknown URLs get a plain webhook.

    `#json`, a signing key or ntfy's template option also forces a webhook. `#summary=` adds a summary.
    """
    assert str(open_notifier(Receiver("ops", url)).role) == kind


@pytest.mark.parametrize(
    "url",
    [
        "http://127.0.0.1/#summary=hourly",
        "pagerduty://key@api#summary=daily",
        "https://hc-ping.com/a#summary=daily",
    ],
)
def test_a_summary_is_refused_for_an_unknown_period_a_pager_or_a_ping(url):
    """A summary sent to a pager would page somebody, and one sent to a ping would count as a success."""
    with pytest.raises(ConfigurationError, match=r"#summary=|do not support summaries"):
        open_notifier(Receiver("ops", url))


def test_mail_errors_distinguish_a_bad_certificate_a_wrong_password_and_a_closed_port(tmp_path, monkeypatch):
    authority = Authority(tmp_path)

    def send(password):
        url = f"mailtos://bao:{password}@127.0.0.1:{mailbox.port}?from=a@example.com&to=b@example.com"
        open_notifier(Receiver("mail", url), 30).send(replace(message("a"), kind=MessageKind.TEST))

    with Mailbox(context=authority.server_context("mail")) as mailbox:
        with pytest.raises(NotificationError, match="certificate failed verification"):
            send(SECRET)
        monkeypatch.setenv("SSL_CERT_FILE", str(authority.ca_file))
        with pytest.raises(NotificationError, match="rejected the username or password"):
            send("wrong")
        send(SECRET)
    assert len(mailbox.accepted) == 1
    with pytest.raises(NotificationError, match="connection was refused"):
        send(SECRET)
