"""A status page that stays open in Chromium: it refreshes in place, and never shows old data as green.

The tests move the page's clocks instead of waiting.
"""

import signal
from contextlib import contextmanager
from urllib.parse import urlsplit

import pytest
from demo.fleet import cluster, clusters, showing
from tests.harness import client
from tests.harness.http_server import HANG_UP, HttpResponse, HttpServer
from tests.harness.process import wait_until
from tests.managers.conftest import server, site  # noqa: F401 - fixtures
from tests.managers.serving import run_command, serving

pytestmark = pytest.mark.servers

CLUSTER = "cluster?namespace=a&name=b"
HOUR = 3600
#: A script that counts the visible elements with green text, background, border or fill.
GREEN = """
[...document.querySelectorAll('body *')].filter(e => {
  if (!e.checkVisibility({visibilityProperty: true})) return false;
  const style = getComputedStyle(e);
  return [style.color, style.backgroundColor, style.borderTopColor, style.fill].some(colour => {
    const [r, g, b] = colour.match(/[\\d.]+/g)?.map(Number) ?? [];
    return g > r + 8 && g > b + 8;
  });
}).length
"""
STAMP = "document.querySelector('meta[name=bao-backup-as-of]').content"


class Proxy:
    """Serves a manager's pages below a path prefix, and lets the browser cache them.

    Attributes:
        instead: a response to send in the manager's place.
        policy: a Content Security Policy in addition to the page's own.
        edit: a text to replace in each page, and its replacement.
    """

    def __init__(self, manager):
        self._manager = manager
        self.instead = self.last = None
        self.policy = ""
        self.edit = ("", "")
        self.server = HttpServer(self._answer)
        self.url = f"{self.server.url}/prefix/"

    def _answer(self, request):
        if not request.target.startswith("/prefix/"):
            return HttpResponse(404)
        if self.instead:
            return self.instead
        answer = client.request("GET", self._manager + request.target.removeprefix("/prefix/"))
        headers = {"Content-Type": "text/html", "Content-Security-Policy": self.policy}
        self.last = HttpResponse(answer.status, answer.body.decode().replace(*self.edit), headers)
        return self.last


@contextmanager
def proxied(tab):
    """Yield a proxy in front of a manager with one healthy cluster."""
    with showing([cluster("a/b")]) as (url, _):
        proxy = Proxy(url)
        with proxy.server:
            yield proxy
            tab.open("about:blank")


def until(what, probe):
    wait_until(what, probe, seconds=20)


def skip(tab, seconds, clocks=("Date", "performance")):
    """Move the page's clocks. It notices at once, as when the reader returns to its tab."""
    moves = "".join(
        f"{{ const real = {clock}.now.bind({clock}); {clock}.now = () => real() + {seconds * 1000}; }}"
        for clock in clocks
    )
    tab.value(f"{moves} document.dispatchEvent(new Event('visibilitychange'))")


def refresh(tab):
    """Let one refresh pass."""
    before = tab.value(STAMP)
    skip(tab, 30)
    until("a refresh", lambda: tab.value(STAMP) != before)


def is_green(tab):
    return tab.value("document.title").startswith("Healthy") and tab.value(GREEN) > 0


def assert_outdated(tab):
    assert tab.value("document.title").startswith("Out of date")
    assert tab.texts("h1")[0].startswith("Out of date")
    assert "healthy" not in " ".join(tab.texts(".verdict, .badge")).casefold()
    assert tab.value(GREEN) == 0


def assert_recovers(tab):
    skip(tab, 30)
    until("a green page", lambda: is_green(tab))
    assert "Out of date" not in tab.value("document.body.innerText")


def test_the_page_is_outdated_while_serve_is_frozen_or_stopped_and_then_recovers(tab, site):  # noqa: F811
    site.configure(site.document())
    with serving(site) as manager:
        assert run_command(site, "trigger", "bao", "--wait").returncode == 0
        site.until("a healthy page", lambda: "<title>Healthy" in manager.get("/")[1])
        tab.open(manager.url)
        tab.tab_to("input")
        tab.call("Input.insertText", text="half a na")
        manager.process.send_signal(signal.SIGSTOP)
        skip(tab, 30)
        assert is_green(tab)
        skip(tab, 31)
        assert_outdated(tab)
        manager.process.send_signal(signal.SIGCONT)
        assert_recovers(tab)
    skip(tab, 61)
    assert_outdated(tab)
    with serving(site, "--listen", urlsplit(manager.url).netloc):
        site.until("a healthy page", lambda: "<title>Healthy" in manager.get("/")[1])
        assert_recovers(tab)
    assert tab.value("document.activeElement.value") == "half a na"


def test_a_page_from_the_back_forward_cache_refreshes_and_becomes_outdated(tab):
    with proxied(tab) as proxy:
        tab.open(proxy.url)
        tab.value("addEventListener('pageshow', event => window.cached = event.persisted)")
        tab.tab_to("tbody a")
        with tab.loading():
            tab.press("Enter")
        tab.go_back()
        assert tab.value("window.cached") is True
        refresh(tab)
        proxy.instead = HANG_UP
        skip(tab, 61)
        assert_outdated(tab)
        proxy.instead = None
        assert_recovers(tab)


@pytest.mark.parametrize(
    ("answer", "path"), [("error", CLUSTER), ("login", ""), ("redirect", ""), ("cached", CLUSTER)]
)
def test_a_proxys_own_answer_does_not_count_as_a_refresh(tab, path, answer):
    with proxied(tab) as proxy:
        tab.open(proxy.url + path)
        tab.value("console.warn = () => window.refused = true")
        proxy.instead = {
            "error": HttpResponse(502, "<h1>Bad Gateway</h1>"),
            "login": HttpResponse(200, "<title>Log in</title><h1>Log in</h1>"),
            "redirect": HttpResponse(302, headers={"Location": "http://127.0.0.1:1/login"}),
            "cached": proxy.last,
        }[answer]
        skip(tab, 30)
        until("a failed refresh", lambda: tab.value("window.refused"))
        assert is_green(tab)
        skip(tab, 31)
        assert_outdated(tab)
        proxy.instead = None
        assert_recovers(tab)


@pytest.mark.parametrize(
    "moves",
    [{"Date": 8 * HOUR}, {"Date": -HOUR}, {"performance": 61}],
    ids=["the laptop slept", "the clock was set back", "the clock stands still"],
)
def test_either_clock_makes_the_page_outdated_and_a_wrong_clock_lets_it_recover(tab, moves):
    with proxied(tab) as proxy:
        tab.open(proxy.url)
        proxy.instead = HANG_UP
        for clock, seconds in moves.items():
            skip(tab, seconds, [clock])
        assert_outdated(tab)
        proxy.instead = None
        assert_recovers(tab)


def test_the_pages_own_timer_refreshes_it_and_the_script_cancels_the_reload(tab):
    with proxied(tab) as proxy:
        proxy.edit = ('content="30"', 'content="0"')
        tab.open(proxy.url)
        before = tab.value(STAMP)
        tab.value("performance.now = () => 31e3; window.kept = true")
        until("a refresh", lambda: tab.value(STAMP) != before)
        assert tab.value("window.kept") is True
        assert tab.reported("Log.entryAdded") == []


@pytest.mark.parametrize("forbidden_by", ["browser", "proxy"])
def test_without_the_script_the_page_reloads_and_is_outdated_if_the_reload_hangs(tab, forbidden_by):
    with proxied(tab) as proxy:
        proxy.policy = "script-src 'self'" if forbidden_by == "proxy" else ""
        tab.call("Emulation.setScriptExecutionDisabled", value=forbidden_by == "browser")
        try:
            tab.open(proxy.url)
            later = "document.getAnimations().forEach(animation => animation.currentTime += 30e3)"
            tab.value(later)
            assert is_green(tab)
            tab.value(later)
            assert tab.value(GREEN) == 0
            assert tab.value("document.querySelector('.verdict').innerText") == ""
            notice = "getComputedStyle(document.querySelector('.verdict'), '::before').visibility"
            assert tab.value(notice) == "visible"
            proxy.edit = ('content="30"', 'content="1"')
            tab.open(proxy.url + CLUSTER)
            requests = proxy.server.requests
            until("a reload", lambda: sum(request.target.endswith(CLUSTER) for request in requests) > 1)
        finally:
            tab.call("Emulation.setScriptExecutionDisabled", value=False)


@pytest.mark.parametrize("change", ["requests are forbidden", "another release"])
def test_the_page_reloads_if_it_cannot_refresh_in_place(tab, change):
    with proxied(tab) as proxy:
        proxy.policy = "connect-src 'none'" if change == "requests are forbidden" else ""
        tab.open(proxy.url)
        proxy.edit = ("base-uri", "object-src")
        with tab.loading():
            skip(tab, 30)
        assert is_green(tab)


def test_a_refresh_keeps_the_typed_filter_and_the_focus_on_a_cluster_that_moves(tab):
    known = clusters()
    with showing(known) as (url, health), showing([*known, cluster("a/b", failures=3)]) as (_, worse):
        tab.open(url)
        tab.tab_to("input")
        tab.call("Input.insertText", text="vlt")
        tab.value("document.activeElement.setSelectionRange(1, 1)")
        refresh(tab)
        tab.call("Input.insertText", text="au")
        tab.tab_to("tbody a")
        health.source = worse.source
        refresh(tab)
        assert tab.texts("tbody a")[:2] == ["a/b", "staging/vault"]
        assert tab.texts(":focus") == ["staging/vault"]
        assert tab.value("document.querySelector('input').value") == "vault"
        patched = tab.texts("tbody th, .badge, h1, nav a")
        tab.open(url)
        assert tab.texts("tbody th, .badge, h1, nav a") == patched


def test_an_open_section_and_the_selected_command_survive_a_managers_start(tab):
    """A starting manager sends a notice in place of the cluster's page. Ctrl+C then copies the command."""
    with showing([cluster("a/b")]) as (url, health):
        tab.open(url + CLUSTER)
        tab.tab_to("summary")
        tab.press("Enter")
        tab.tab_to("pre")
        (command,) = tab.texts("pre")
        refresh(tab)
        assert tab.value("getSelection().toString()").strip() == command
        source, health.source = health.source, None
        refresh(tab)
        assert tab.texts("h1") == ["This manager is not the leader"]
        health.source = source
        refresh(tab)
        assert tab.value("document.querySelector('details').open") is True
        tab.press("Ctrl+C")
        tab.open(url)
        tab.tab_to("input")
        tab.press("Ctrl+V")
        assert tab.value("document.activeElement.value") == command
