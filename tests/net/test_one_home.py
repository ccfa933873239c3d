"""No module of the source can send a request, or log in to a cloud, beside the rules."""

import ast
import re
from functools import cache
from pathlib import Path

import pytest

import bao_backup

SOURCE = Path(bao_backup.__file__).parent
GUARD, PROXY = "bao_backup.net.library_guard", "bao_backup.net.proxy"
TRANSPORT = "bao_backup.adapters.storage.credentials.transport"
VARIABLE = "a proxy variable"

#: What connects or chooses a proxy by itself, and the only places that may name it.
HOMES = {
    r"urllib\.request|httpx|httplib2|urllib\.urlopen|asyncio\.open_connection": (),
    r"urllib3|socks": ("net/",),
    # The server's connection carries snapshots.
    r"http\.client\.HTTPS?Connection|socket\.create_connection": (
        "adapters/openbao/connection.py",
        "adapters/openbao/proxy.py",
    ),
    r"ssl\.(create_default_context|_create_unverified_context)": (
        "net/tls.py",
        "adapters/openbao/connection.py",
    ),
    r"aiohttp|kubernetes_asyncio\.client\.rest": ("adapters/kubernetes/api/",),
    # They try one identity after the other. Only a person at a terminal asks a seal's key service.
    r"google\.auth\.default|(DefaultAzure|ChainedToken)Credential\(\)": ("adapters/keys/key_services.py",),
    r"google\.auth\.transport": (),
    VARIABLE: ("net/proxy.py",),
}
#: Libraries that connect, and what a user of theirs must build on.
COMPANIONS = {
    r"apprise|requests|smtplib|google\.cloud|azure\.keyvault": GUARD,
    r"boto3|ApiClient\(\)": PROXY,
    r"(S3|GCS|Azure|HTTP)Store\(\)": r"client_options\(\)",
    r"azure\.identity": f"{TRANSPORT}|{GUARD}",
    r"botocore\.utils\.\w+Fetcher": TRANSPORT,
    r"google\.oauth2|google\.auth\.(aws|identity_pool|impersonated_credentials)": TRANSPORT,
}


@cache
def names():
    """For each module, the dotted names that it imports, uses or loads by their text, and what it calls."""
    found = {}
    for file in SOURCE.rglob("*.py"):
        found[str(file.relative_to(SOURCE))] = set(names_in(ast.parse(file.read_text())))
    return found


def names_in(tree):
    """Also those in functions."""
    for node in ast.walk(tree):
        match node:
            case ast.Import():
                yield from (each.name for each in node.names)
            case ast.ImportFrom():
                yield from (f"{node.module}.{each.name}" for each in node.names)
            case ast.Attribute(
                value=ast.Name(id="ssl" | "socket" | "asyncio")
                | ast.Attribute(value=ast.Name(id="http" | "google"))
            ):
                yield ast.unparse(node)
            case ast.Call(args=[ast.Constant(value=str(name)), *_]) if ast.unparse(node.func).endswith(
                ("import_module", "_import_extra")
            ):
                yield name
            case ast.Call(func=ast.Name(id=name) | ast.Attribute(attr=name)):
                yield f"{name}()"
            case ast.Constant(value=str(text)) if re.fullmatch(r"(?i)(https?|all|no)_proxy", text):
                yield VARIABLE


def users(pattern):
    """The modules that name this, or something below it."""
    wanted = re.compile(rf"({pattern})(\..*)?")
    return {module for module, used in names().items() if any(map(wanted.fullmatch, used))}


@pytest.mark.parametrize("pattern", HOMES)
def test_only_its_home_connects(pattern):
    """Use `net.client.Client`, `net.proxy.proxy_for` or `net.tls.trusting`."""
    homes = HOMES[pattern]
    assert {module for module in users(pattern) if not module.startswith(homes)} == set()
    assert bool(users(pattern)) is bool(homes)


@pytest.mark.parametrize("pattern", COMPANIONS)
def test_a_library_that_connects_is_held_to_the_rules(pattern):
    """Its user gives it our transport or proxy, or calls it inside `guarded`."""
    subjects = {module for module in users(pattern) if not module.startswith("net/")}
    assert subjects
    assert subjects - users(COMPANIONS[pattern]) == set()
