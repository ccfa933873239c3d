"""The choice of a proxy, with the rules of all programs that read the variables."""

from __future__ import annotations

import pytest
from tests.adapters.storage.errors.answering import open_vendor
from tests.contracts.storage.operations import KEY
from tests.harness.ports import free_ports

from bao_backup.adapters.storage.http.proxy import proxy_for, shown_proxy
from bao_backup.core.errors.storage import StorageUnreachableError

PROXY = "http://proxy.example:3128"
NAMES = ("http_proxy", "https_proxy", "all_proxy", "no_proxy")


@pytest.fixture(autouse=True)
def no_proxies(monkeypatch: pytest.MonkeyPatch) -> None:
    """None of this machine's own."""
    for name in NAMES:
        monkeypatch.delenv(name, raising=False)
        monkeypatch.delenv(name.upper(), raising=False)


@pytest.mark.parametrize(
    ("excluded", "url", "direct"),
    [
        ("", "https://s3.example", False),
        ("*", "https://s3.example", True),
        ("s3.example", "https://s3.example", True),
        ("example", "https://s3.example", True),
        (".example", "https://s3.example", True),
        ("*.example", "https://s3.example", True),
        ("*.example", "https://s3.example.", True),
        ("ample", "https://s3.example", False),
        ("S3.Example", "https://s3.example:9000", True),
        ("s3.example:9000", "https://s3.example:9000", True),
        ("s3.example:9000", "https://s3.example", False),
        ("s3.example:443", "https://s3.example", True),
        ("10.0.0.5", "http://10.0.0.5:9000", True),
        ("10.0.0.5:9000", "http://10.0.0.5:9000", True),
        ("10.0.0.0/8", "http://10.0.0.5:9000", True),
        ("10.0.0.0/8", "http://11.0.0.5:9000", False),
        ("10.0.0.0/8", "https://s3.example", False),
        ("[fd00::1]:9000", "http://[fd00::1]:9000", True),
        ("fd00::1", "http://[fd00::1]:9000", True),
        ("fd00::/8", "http://[fd00::1]:9000", True),
        ("other, s3.example", "https://s3.example", True),
        ("other s3.example", "https://s3.example", True),
    ],
)
@pytest.mark.parametrize("of_the_target", [False, True])
def test_excluded(
    monkeypatch: pytest.MonkeyPatch, excluded: str, url: str, direct: bool, of_the_target: bool
) -> None:
    """NO_PROXY in all of its forms, for the environment's proxy and for the target's own."""
    monkeypatch.setenv("NO_PROXY", excluded)
    if not of_the_target:
        monkeypatch.setenv("HTTPS_PROXY", PROXY)
        monkeypatch.setenv("HTTP_PROXY", PROXY)
    assert proxy_for(url, PROXY if of_the_target else "") == ("" if direct else PROXY)


def test_the_environments(monkeypatch: pytest.MonkeyPatch) -> None:
    """Each scheme has its variable. ALL_PROXY is the default, and a proxy's scheme is optional."""
    monkeypatch.setenv("HTTPS_PROXY", "secure.example:1")
    monkeypatch.setenv("ALL_PROXY", PROXY)
    assert proxy_for("https://s3.example") == "http://secure.example:1"
    assert proxy_for("http://s3.example") == PROXY


def test_a_password_is_not_shown() -> None:
    """Errors name a proxy by its host and port."""
    assert shown_proxy("http://user:password@proxy.example:3128") == "proxy.example:3128"


@pytest.mark.parametrize("act", ["head", "sweep"])
def test_the_error_names_the_proxy(monkeypatch: pytest.MonkeyPatch, act: str) -> None:
    """Connection errors name the proxy, for the library's requests and for ours."""
    proxy = f"127.0.0.1:{free_ports(1)[0]}"
    monkeypatch.setenv("HTTP_PROXY", f"http://user:password@{proxy}")
    store = open_vendor("s3", "http://store.invalid:9000", allow_insecure=True)
    with pytest.raises(StorageUnreachableError) as raised:
        store.head(KEY) if act == "head" else store.sweep("backups")
    assert f"through the proxy {proxy}" in raised.value.why
    assert "NO_PROXY" in raised.value.hint
    assert "password" not in f"{raised.value!r} {raised.value.details}"
