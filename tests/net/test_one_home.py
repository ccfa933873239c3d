"""No source module can bypass the network rules to send a request or log in to a cloud."""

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

#: APIs that connect or choose a proxy on their own, and the only modules that may use them.
HOMES = {
    r"urllib\.request|httpx|httplib2|urllib\.urlopen|asyncio\.open_connection": (),
    r"urllib3|socks": ("net/",),
    # The server has a connection class of its own, because it carries snapshots.
    r"http\.client\.HTTPS?Connection|socket\.create_connection": (
        "adapters/openbao/connection.py",
        "adapters/openbao/proxy.py",
    ),
    r"ssl\.(create_default_context|_create_unverified_context)": (
        "net/tls.py",
        "adapters/openbao/connection.py",
    ),
    r"aiohttp|kubernetes_asyncio\.client\.rest": ("adapters/kubernetes/api/",),
    # These try one identity after another. A seal's key service has no credentials in a document.
    r"google\.auth\.default|(DefaultAzure|ChainedToken)Credential\(\)": ("adapters/keys/key_services.py",),
    r"google\.auth\.transport": (),
    VARIABLE: ("net/proxy.py",),
}
#: Libraries that open connections, and what a module that uses them must also use.
COMPANIONS = {
    r"apprise|requests|smtplib|google\.cloud|azure\.keyvault": GUARD,
    r"ApiClient\(\)": PROXY,
    # A profile's session gets our transport as a registered handler.
    r"botocore\.session": rf"{PROXY}|{TRANSPORT}|register\(\)",
    r"(S3|GCS|Azure|HTTP)Store\(\)": r"client_options\(\)",
    r"azure\.identity": f"{TRANSPORT}|{GUARD}",
    r"botocore\.utils\.\w+Fetcher": TRANSPORT,
    r"google\.oauth2|google\.auth\.(aws|identity_pool|impersonated_credentials)": TRANSPORT,
}


@cache
def names():
    """Return, for each module, the dotted names that it imports, uses, calls, or loads dynamically."""
    found = {}
    for file in SOURCE.rglob("*.py"):
        found[str(file.relative_to(SOURCE))] = set(names_in(ast.parse(file.read_text())))
    return found


def names_in(tree):
    """Yield the names that a syntax tree imports, uses or calls, including those inside functions."""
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
    """Return the modules that use a name matching `pattern`, or a name below it."""
    wanted = re.compile(rf"({pattern})(\..*)?")
    return {module for module, used in names().items() if any(map(wanted.fullmatch, used))}


@pytest.mark.parametrize("pattern", HOMES)
def test_low_level_network_apis_are_used_only_by_their_designated_modules(pattern):
    """Other modules must use `net.client.Client`, `net.proxy.proxy_for` or `net.tls.create_tls_context`."""
    homes = HOMES[pattern]
    assert {module for module in users(pattern) if not module.startswith(homes)} == set()
    assert bool(users(pattern)) is bool(homes)


@pytest.mark.parametrize("pattern", COMPANIONS)
def test_a_module_that_uses_a_network_library_also_uses_our_guard_or_transport(pattern):
    """The module should give the library our transport or proxy, or call it inside `enforce_network_rules`.

    The test checks only which names the module imports and calls. Modules in `net/` are exempt.
    """
    subjects = {module for module in users(pattern) if not module.startswith("net/")}
    assert subjects
    assert subjects - users(COMPANIONS[pattern]) == set()
