"""The `Notifier` contract for each kind of receiver, the built-in notifiers, and parsing of receivers."""

import hashlib
import hmac
import json
import logging
import threading
import traceback
from base64 import b64encode
from datetime import UTC, datetime

import pytest
from msgspec.structs import replace
from tests.harness.http_server import HttpResponse, HttpServer
from tests.harness.receivers import SECRET, Hook, Mailbox

from bao_backup.adapters.notify.receivers import RECEIVERS_FILE_NAME, Receivers, open_notifier, send_test
from bao_backup.core.errors.configuration import ConfigurationError, NotificationError
from bao_backup.core.health.finding import Severity
from bao_backup.core.notify.message import Message, MessageKind, Notice, NoticeState
from bao_backup.core.notify.receivers import Receiver, parse_receivers, with_unique_names

NOW = datetime(2026, 11, 22, tzinfo=UTC)
MENTIONS = ("@everyone", "<!channel>", "<@U1>", "\nBcc:")
MARKUP = ("<b>", "[click]", "*bold*", "`code`", "_slanted_")
HOSTILE = " ".join(MARKUP + MENTIONS) + " thief@example.com"
ADVICE = 'write "0 2 * * *" or @daily, as backup_user@example.com'
NOTICE = Notice(
    state=NoticeState.FIRING,
    cluster=HOSTILE,
    code="BackupFailing",
    severity=Severity.CRITICAL,
    since=NOW,
    message=HOSTILE,
    remedy=ADVICE,
)
MESSAGE = Message(
    id="msg_1", kind=MessageKind.FINDINGS, time=NOW, source="a test", notices=(NOTICE,), open_count=1
)


def of_json(*fields):
    """Return a function that joins these fields of a request's JSON body."""
    return lambda request: " ".join(json.loads(request.body)[field] for field in fields)


#: Per kind: the mock server, the receiver's name, the URL scheme, and a function that extracts the text.
KINDS = {
    "webhook": (Hook, "ops", "http", of_json("title", "text")),
    "ping": (Hook, "ping", "http", lambda request: request.text),
    "apprise": (Hook, "ops", "json", of_json("title", "message")),
    "mail": (Mailbox, "ops", "", lambda mail: mail["Subject"] + mail.get_body(("plain",)).get_content()),
}


@pytest.fixture(params=KINDS)
def kind(request):
    """Yield a mock server, a function that opens its notifier, and one that extracts a message's text."""
    make, name, scheme, text_of = KINDS[request.param]
    with make() as server:
        url = server.address.replace("http", scheme, 1) if scheme else server.address
        yield server, lambda seconds=30.0: open_notifier(Receiver(name, url), seconds), text_of


def test_a_message_with_hostile_text_arrives_once_with_its_mentions_defused(kind):
    """A cluster name or a server's error must not become a mention or a mail header.

    Markup is escaped in a webhook's Markdown, and left alone in the plain text of the other receivers.
    """
    server, notifier, text_of = kind
    opened = notifier()
    opened.send(MESSAGE)
    (received,) = server.accepted
    text = text_of(received)
    assert "CRITICAL BackupFailing" in text
    assert "everyone" in text
    assert ADVICE in text
    assert [each for each in MENTIONS if each in text] == []
    # Only the webhook's text is Markdown.
    assert tuple(each for each in MARKUP if each in text) == (() if opened.role.kind == "webhook" else MARKUP)
    assert "bcc" not in {name.lower() for name in getattr(received, "headers", received)}


@pytest.mark.parametrize("fault", [500, 307, "hangs", "gone"])
def test_a_failed_notification_raises_an_error_without_leaking_the_urls_secret(kind, fault, caplog, capfd):
    """The receiver refuses the message, hangs, or is down, and NotificationError is raised.

    The secret stays out of the traceback, the output and the most verbose log, even if the error response
    echoes the request's path.
    """
    server, notifier, _ = kind
    caplog.set_level(1)
    caplog.set_level(logging.ERROR, "mail.log")  # the logger of the mock mail server
    caplog.handler.setLevel(1)
    server.status = None if fault == "hangs" else fault
    opened = notifier(0.2 if fault == "hangs" else 30.0)
    if fault == "gone":
        server.stop()
    earlier_threads = set(threading.enumerate())
    with pytest.raises(NotificationError) as raised:
        opened.send(MESSAGE)
    # An attempt that timed out still runs. What it logs belongs to this test, and not to the next.
    server.stop()
    for thread in set(threading.enumerate()) - earlier_threads:
        thread.join(30)
    assert SECRET not in "".join(
        (*traceback.format_exception(raised.value), caplog.text, *capfd.readouterr())
    )
    assert len(getattr(server, "requests", ())) <= 1


def test_a_webhook_with_a_whsec_key_gets_a_standard_webhooks_signature():
    """The key is not sent as part of the URL, and the JSON data has the cluster name unescaped."""
    key = bytes(range(32))
    with Hook() as hook:
        open_notifier(Receiver("ops", f"{hook.address}?a=1#whsec_{b64encode(key).decode()}")).send(MESSAGE)
    (request,) = hook.accepted
    signed = f"msg_1.{request.headers['webhook-timestamp']}.{request.text}".encode()
    assert request.headers["webhook-id"] == "msg_1"
    assert (
        request.headers["webhook-signature"]
        == "v1," + b64encode(hmac.digest(key, signed, hashlib.sha256)).decode()
    )
    assert request.target == f"/{SECRET}?a=1"
    assert hook.notifications() == [("firing", "BackupFailing", HOSTILE)]


@pytest.mark.parametrize(
    ("body", "why"), [("OK (not found)", "the check was not found"), ("OK (rate limited)", "rate limited")]
)
def test_a_ping_that_healthchecks_ignores_with_status_200_raises_an_error(body, why):
    """The reason is in the response body. A `/fail` suffix that was pasted with the URL is dropped."""
    with HttpServer(lambda _: HttpResponse(200, body)) as server, pytest.raises(NotificationError, match=why):
        open_notifier(Receiver("hc", f"{server.url}/ping/{UUID}/fail")).send(
            replace(MESSAGE, kind=MessageKind.SUCCESS)
        )
    assert [each.path for each in server.requests] == [f"/ping/{UUID}"]


def test_uptime_kuma_gets_down_for_failure_up_for_success_and_no_start_or_test():
    """Uptime Kuma would count a start or a test message as a success."""
    with Hook() as hook:
        kuma = open_notifier(Receiver("kuma", f"{hook.url}/api/push/a1?status=up&msg=OK&ping="))
        assert "no test message" in send_test(kuma)
        for each in (MessageKind.START, MessageKind.FAILURE, MessageKind.SUCCESS):
            kuma.send(replace(MESSAGE, kind=each))
    sent = [(each.method, each.path, each.query["status"]) for each in hook.accepted]
    assert sent == [("GET", "/api/push/a1", "down"), ("GET", "/api/push/a1", "up")]


def test_receivers_are_kept_when_their_optional_folder_disappears(tmp_path):
    """They are still needed, since the disappearance of the folder's disk may have to be reported."""
    receivers = Receivers((), tmp_path / "secret", optional=True)
    assert receivers.read() == {}
    (tmp_path / "secret").mkdir()
    (tmp_path / "secret" / "ops").write_text("http://127.0.0.1:1/")
    assert list(receivers.read()) == ["ops"]
    (tmp_path / "secret").rename(tmp_path / "gone")
    assert list(receivers.read()) == ["ops", RECEIVERS_FILE_NAME]


def test_receiver_lines_accept_shell_syntax_but_keep_a_semicolon_inside_a_url():
    """The shell syntax is `export`, quotes, a comment, and a semicolon between two assignments."""
    lines = ["export a='http://h/#x'; b=http://h/ # the team", "c=http://h/;p=$1", "d = http://h/"]
    found = {each.name: each.url for each in parse_receivers(lines)}
    assert found == {"a": "http://h/#x", "b": "http://h/", "c": "http://h/;p=$1", "d": "http://h/"}


@pytest.mark.parametrize("line", ["{} # the team", '"{}"  # the "team"', "default={} # the team"])
@pytest.mark.parametrize("url", ["http://h/#secret", "http://h/x;a=b", "mailto://h?from=Bot <a@b>&to=c@d"])
def test_a_trailing_comment_is_stripped_from_a_receiver_url(line, url):
    """The comment would otherwise become the secret that signs a webhook."""
    assert parse_receivers([line.format(url)]) == (Receiver("default", url),)


def test_duplicate_receiver_names_are_numbered_skipping_names_already_taken():
    """A line that is repeated exactly counts as one receiver."""
    receivers = with_unique_names(parse_receivers(["a=1", "a=2", "a=1", "a-2=3", "a=4"]))
    assert {each.name: each.url for each in receivers} == {"a": "1", "a-3": "2", "a-2": "3", "a-4": "4"}


def test_start_success_failure_and_test_messages_each_ping_their_healthchecks_path():
    """A test message goes to `/log`, because it must not count as a success."""
    with Hook() as hook:
        for each in (MessageKind.START, MessageKind.SUCCESS, MessageKind.FAILURE, MessageKind.TEST):
            open_notifier(Receiver("ping", f"{hook.address}?create=1")).send(replace(MESSAGE, kind=each))
    endings = ("/start", "", "/fail", "/log")
    assert [each.target for each in hook.accepted] == [f"/{SECRET}{end}?create=1" for end in endings]


UUID = "5f1b2c3d-1111-4222-8333-444455556666"


@pytest.mark.parametrize(
    ("name", "url", "watches"),
    [
        ("default", f"https://hc-ping.com/{UUID}", "backup"),
        ("hc", "HTTPS://HC-PING.COM/abcdefghijklmnopqrst_-/vault?create=1", "backup"),
        ("ops", f"https://checks.example/hc/ping/{UUID.upper()}/", "backup"),
        ("ops", f"https://checks.example/ping/{UUID}/fail", "backup"),
        ("hc_scrub", "https://checks.example/ping/abcdefghijklmnopqrstuv/vault", "scrub"),
        ("kuma", "https://kuma.example/api/push/a1B2c3?status=up&msg=OK&ping=", "backup"),
        ("PING", "https://checks.example/a", "backup"),
        ("ping-2", "https://checks.example/a", "backup"),
        ("Ping_Drill", "https://checks.example/a", "drill"),
        ("Healthchecks", "https://checks.example/a", "backup"),
        ("ops", f"https://hooks.example/{UUID}", ""),
        ("ops", f"https://hc-ping.com/{UUID}/log", ""),
        ("ops", f"https://hc-ping.com.example/{UUID}", ""),
        ("pingdom", "https://hooks.example/ping/me", ""),
        ("Ping", "https://hooks.slack.com/services/T1/B1/X1", ""),
        ("Ping", f"https://hooks.example/#whsec_{'A' * 32}", ""),
    ],
)
def test_a_receivers_url_and_name_decide_whether_it_is_a_ping_and_what_it_watches(name, url, watches):
    """A ping goes to a dead man's switch. It watches backups, unless its name has `scrub` or `drill`.

    Lookalike URLs and names are not pings, nor is a Slack or signed webhook that is named "Ping". Treated as
    a webhook, a Healthchecks URL would get failures too, and count them as successes.
    """
    assert open_notifier(Receiver(name, url)).role.watches == watches


def test_in_a_scrub_a_ping_url_from_the_receivers_file_is_still_meant_for_backups(tmp_path):
    """A ping URL that is passed to the command directly monitors the scrub.

    The shared file's URL does not, since a successful scrub would then hide missing backups.
    """
    (tmp_path / "file").write_text(f"shared=http://127.0.0.1:1/ping/{UUID}")
    found = Receivers([f"own=http://127.0.0.1:2/ping/{UUID}"], tmp_path / "file", command="scrub").read()
    assert {name: each.role.watches for name, each in found.items()} == {"own": "scrub", "shared": "backup"}


@pytest.mark.parametrize(
    "url",
    [
        "{}",
        "https://",
        "https://[{}",
        "https://h:{}/",
        "https://h/#{}",
        "nosuch://{}",
        "http://u:{}@h.example/",
        "a://b {}",
    ],
)
def test_an_invalid_receiver_url_is_refused_without_leaking_its_secret(url):
    with pytest.raises(ConfigurationError) as raised:
        open_notifier(Receiver("ops", url.format(SECRET)))
    assert SECRET not in "".join(traceback.format_exception(raised.value))


@pytest.mark.parametrize(
    ("path", "is_mattermost"),
    [
        ("hooks/" + "k3" * 13, True),
        ("chat/hooks/" + "k3" * 13 + "#json", True),
        ("hooks/" + "k3" * 12, False),
        ("hooks/" + "k3" * 13 + "/more", False),
        ("webhooks/" + "k3" * 13, False),
    ],
)
def test_a_refusal_by_mattermost_names_the_url_that_works_without_its_key(path, is_mattermost):
    with Hook(400) as hook, pytest.raises(NotificationError) as raised:
        open_notifier(Receiver("ops", f"{hook.url}/{path}")).send(MESSAGE)
    assert ("mmosts://HOST/KEY" in raised.value.hint) is is_mattermost
    assert "k3k3" not in raised.value.hint + str(raised.value)


def test_the_manuals_url_for_mattermost_posts_to_its_webhook_without_a_type():
    key = "k3" * 13
    with Hook() as hook:
        open_notifier(Receiver("chat", f"{hook.url.replace('http', 'mmost', 1)}/{key}")).send(MESSAGE)
    (request,) = hook.accepted
    assert (request.target, "type" in json.loads(request.body)) == (f"/hooks/{key}", False)


def test_receivers_load_from_a_file_or_secret_and_survive_a_bad_line_or_lost_file(tmp_path):
    """The invalid line and the deleted file are each returned as an error beside the valid receivers."""
    file, folder = tmp_path / "file", tmp_path / "secret"
    file.write_text(
        "# who\r\nhttp://127.0.0.1:1/?a=b\r\nops = 'http://127.0.0.1:1/'\r\nbad=x\r\n", "utf-8-sig"
    )
    (folder / "..data").mkdir(parents=True)
    (folder / "ping").write_text("http://127.0.0.1:1/\n")
    assert list(Receivers((), folder).read()) == ["ping"]
    receivers = Receivers(["http://127.0.0.1:1/"], file)
    before = receivers.read()
    assert list(before) == ["default", "default-2", "ops", "bad"]
    assert [name for name, each in before.items() if isinstance(each, Exception)] == ["bad"]
    file.unlink()
    after = receivers.read()
    assert isinstance(after.pop(RECEIVERS_FILE_NAME), ConfigurationError)
    assert after == before
