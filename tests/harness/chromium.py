"""A real Chromium, driven through its DevTools pipes. It resolves no host other than 127.0.0.1."""

import base64
import json
import os
import select
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from tests.harness.debian import require
from tests.harness.errors import HarnessError

DESKTOP, PHONE = 1200, 320
#: Seconds to wait for a response, long enough for a busy machine.
TIMEOUT = 120
_FLAGS = (
    *("--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--hide-scrollbars"),
    *("--disable-background-networking", "--disable-component-update", "--disable-sync"),
    *("--no-proxy-server", "--disable-dev-shm-usage", "--remote-debugging-pipe"),
    "--disable-features=BackForwardCacheMemoryControls",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
)
_KEYS = {
    "Tab": {"key": "Tab", "windowsVirtualKeyCode": 9},
    "Enter": {"key": "Enter", "windowsVirtualKeyCode": 13, "text": "\r"},
    "Ctrl+C": {"key": "c", "windowsVirtualKeyCode": 67, "modifiers": 2},
    "Ctrl+V": {"key": "v", "windowsVirtualKeyCode": 86, "modifiers": 2},
}


class Tab:
    """The browser's only tab.

    Attributes:
        events: the DevTools events received since the last `open` or `loading` began.
    """

    def __init__(self, process: subprocess.Popen[bytes]) -> None:
        self._process = process
        self._received = b""
        self._count = 0
        self._session: dict[str, str] = {}
        self.events: list[dict[str, Any]] = []
        target = self.call("Target.createTarget", url="about:blank")
        self._session = self.call("Target.attachToTarget", flatten=True, **target)
        for domain in ("Page", "Network", "Log"):
            self.call(f"{domain}.enable")

    def call(self, method: str, **parameters: Any) -> dict[str, Any]:
        """Send a DevTools command, and return its result."""
        self._count += 1
        message = {"id": self._count, "method": method, "params": parameters, **self._session}
        self._process.stdin.write(json.dumps(message).encode() + b"\0")
        self._process.stdin.flush()
        while (answer := self._read()).get("id") != self._count:
            pass
        if "error" in answer:
            raise HarnessError(f"Chromium refused {method}: {answer['error']}")
        return answer["result"]

    def open(self, url: str, *, width: int = DESKTOP, dark: bool = False) -> None:
        """Load a page."""
        screen = {"width": width, "height": 200, "deviceScaleFactor": 1, "mobile": False}
        self.call("Emulation.setDeviceMetricsOverride", **screen)
        scheme = {"name": "prefers-color-scheme", "value": "dark" if dark else "light"}
        self.call("Emulation.setEmulatedMedia", features=[scheme])
        with self.loading():
            if error := self.call("Page.navigate", url=url).get("errorText"):
                raise HarnessError(f"Chromium could not open {url}: {error}")

    def go_back(self) -> None:
        """Press the Back button, and wait for the previous page."""
        history = self.call("Page.getNavigationHistory")
        self.events.clear()
        self.call(
            "Page.navigateToHistoryEntry", entryId=history["entries"][history["currentIndex"] - 1]["id"]
        )
        while not self.reported("Page.frameNavigated"):
            self._read()

    @contextmanager
    def loading(self) -> Iterator[None]:
        """On leaving the block, wait until the page that was requested in it has loaded."""
        self.events.clear()
        yield
        while not self.reported("Page.loadEventFired"):
            self._read()

    def reported(self, method: str) -> list[dict[str, Any]]:
        """Return the parameters of each received event named `method`."""
        return [each["params"] for each in self.events if each["method"] == method]

    def value(self, expression: str) -> Any:
        """Evaluate a JavaScript expression. The page's Content Security Policy does not apply to it."""
        answer = self.call("Runtime.evaluate", expression=expression, returnByValue=True)
        if "exceptionDetails" in answer:
            raise HarnessError(f"{expression}: {answer['result']}")
        return answer["result"].get("value")

    def texts(self, selector: str) -> list[str]:
        """Return the text of each element that matches the selector, with whitespace collapsed."""
        found = self.value(f"[...document.querySelectorAll({json.dumps(selector)})].map(e => e.textContent)")
        return [" ".join(text.split()) for text in found]

    def press(self, key: str) -> None:
        """Press Tab, Enter, Ctrl+C or Ctrl+V."""
        for kind in ("keyDown", "keyUp"):
            self.call("Input.dispatchKeyEvent", type=kind, **_KEYS[key])

    def click(self, selector: str) -> None:
        """Click the start of the first element that matches the selector, with the mouse."""
        self.value(f"document.querySelector({json.dumps(selector)}).scrollIntoView()")
        box = self.value(f"document.querySelector({json.dumps(selector)}).getBoundingClientRect().toJSON()")
        place = {"x": box["x"] + 40, "y": box["y"] + 20}
        for kind in ("mousePressed", "mouseReleased"):
            self.call("Input.dispatchMouseEvent", type=kind, button="left", clickCount=1, **place)

    def tab_to(self, selector: str) -> None:
        """Press Tab until an element that matches the selector has a visible focus."""
        for _ in range(15):
            self.press("Tab")
            if self.value(f"document.activeElement.matches({json.dumps(selector)})"):
                assert self.value("getComputedStyle(document.activeElement).outlineStyle") == "solid"
                return
        raise HarnessError(f"the keyboard does not reach {selector}")

    def photograph(self, picture: Path, most: int = 10_000) -> None:
        """Save a screenshot of the page, cropped to a height of `most` pixels."""
        size = self.call("Page.getLayoutMetrics")["cssContentSize"]
        clip = size | {"height": min(size["height"], most), "scale": 1}
        taken = self.call("Page.captureScreenshot", clip=clip, captureBeyondViewport=True)
        picture.write_bytes(base64.b64decode(taken["data"]))

    def _read(self) -> dict[str, Any]:
        pipe = self._process.stdout.fileno()
        while b"\0" not in self._received:
            chunk = os.read(pipe, 1 << 20) if select.select([pipe], [], [], TIMEOUT)[0] else b""
            if not chunk:
                raise HarnessError(f"Chromium does not answer; its exit code is {self._process.poll()}")
            self._received += chunk
        text, _, self._received = self._received.partition(b"\0")
        message = json.loads(text)
        if "method" in message:
            self.events.append(message)
        return message


@contextmanager
def chromium() -> Iterator[Tab]:
    """Start a browser with an empty profile, and yield its tab."""
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as profile:
        command = [require("chromium", "chromium"), *_FLAGS, f"--user-data-dir={profile}"]
        command += ["--no-sandbox"] if os.geteuid() == 0 else []  # required when running as root
        # Chromium expects the pipes on file descriptors 3 and 4.
        shell = ["sh", "-c", 'exec "$@" 3<&0 4>&1 </dev/null >/dev/null 2>&1', "sh", *command]
        with subprocess.Popen(shell, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
            try:
                yield Tab(process)
            finally:
                process.terminate()
