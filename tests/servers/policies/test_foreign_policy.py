"""The script of `policy server` stops at another tool's policy, AppRole or user, and runs over our own."""

import itertools

import pytest
from tests.fakes.cloud_tools import SHELLS
from tests.harness.fixtures import repeated
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.server_program import OPENBAO, VAULT, program
from tests.servers.policies.site import ADMINISTRATOR, Printed, administrator, by_secret
from tests.servers.policies.test_server import JSON_FORMAT

pytestmark = pytest.mark.servers

_number = itertools.count(1)


def rule(path, *capabilities):
    return f'path "{path}" {{ capabilities = {list(capabilities)} }}\n'.replace("'", '"')


READ = rule("sys/storage/raft/snapshot", "read")
RESTORE = rule("sys/storage/raft/snapshot", "read", "update")
FORCE = rule("sys/storage/raft/snapshot-force", "update")
CAPABILITIES = rule("sys/capabilities-self", "update")
LOOKUP = rule("auth/token/lookup-self", "read")
RENEW = rule("auth/token/renew-self", "update")
REVOKE = rule("auth/token/revoke-self", "update")
SECRETS = rule("secret/data/backup/*", "read")

#: Name -> the purpose, the policy on the server, and whether a release or a page has written it.
POLICIES = {
    "the manual's": ("backup", READ, True),
    "an old one with comments": ("backup", f"# A snapshot.\n{READ}\n# Its rights.\n{CAPABILITIES}", True),
    "for a token": ("backup", READ + LOOKUP + RENEW + CAPABILITIES, True),
    "for a role": ("backup", READ + REVOKE + CAPABILITIES, True),
    "the manual's for restores": ("restore", RESTORE, True),
    "with force": ("restore", RESTORE + FORCE + CAPABILITIES + LOOKUP + REVOKE, True),
    "reads secrets": ("backup", READ + SECRETS, False),
    "ours and more": ("backup", READ + REVOKE + CAPABILITIES + SECRETS, False),
    "restores, too": ("backup", RESTORE + CAPABILITIES, False),
    "renews its token": ("backup", READ + RENEW, False),
    "in JSON": ("backup", '{"path": {"secret/*": {"capabilities": ["read"]}}}', False),
    "restores secrets": ("restore", RESTORE + SECRETS, False),
}
#: Per method: where it keeps a login, and what another tool's needs.
LOGINS = {"approle": ("role", {}), "userpass": ("users", {"password": "theirs"}), "ldap": ("users", {})}


@pytest.fixture(scope="module", params=[OPENBAO, repeated(VAULT)])
def server(request, tmp_path_factory, authority):
    with RaftCluster(tmp_path_factory.mktemp("foreign"), program(request.param), authority=authority) as one:
        yield one


@pytest.fixture
def printed(server, site, in_folder):
    """A site with its own auth mount, on a server without our policies."""
    for name in ("bao-backup", "bao-restore"):
        server.call_api("DELETE", f"sys/policies/acl/{name}")
    return Printed(site, in_folder, server, f"foreign-{next(_number)}")


def state(printed, *paths):
    paths = ("sys/auth", "sys/policies/acl?list=true", "auth/token/accessors?list=true", *paths)
    return [printed.openbao.call_api("GET", path)["data"] for path in paths]


@pytest.mark.parametrize(("purpose", "rules", "is_ours"), POLICIES.values(), ids=POLICIES)
def test_the_script_overwrites_only_a_policy_of_ours(printed, tmp_path, purpose, rules, is_ours):
    printed.describe(by_secret("approle", printed.mount))
    printed.openbao.policy(f"bao-{purpose}", rules)
    printed.paste(JSON_FORMAT + printed.script("--for", purpose), tmp_path, fails=not is_ours)
    written = printed.openbao.call_api("GET", f"sys/policies/acl/bao-{purpose}")["data"]["policy"]
    assert (written != rules, (tmp_path / "secret_id").exists()) == (is_ours, is_ours)


@pytest.mark.parametrize("method", ["token", "kubernetes", "userpass"])
def test_pasted_into_an_interactive_shell_the_script_stops_and_the_shell_goes_on(printed, tmp_path, method):
    mount = "" if method == "token" else printed.mount
    login = {"method": method, "role": "ours"} if method == "kubernetes" else by_secret(method, mount)
    printed.describe(login)
    printed.openbao.policy("bao-backup", READ + SECRETS)
    (tmp_path / "typed").write_text(f"{printed.script()}\necho $? > status\n")
    with administrator(printed.openbao) as token:
        before = state(printed, "sys/policies/acl/bao-backup")
        printed.paste("bash --norc -i < typed", tmp_path, token=token)
        assert state(printed, "sys/policies/acl/bao-backup") == before
    assert (tmp_path / "status").read_text() == "1\n"


@pytest.mark.parametrize("shell", SHELLS)
@pytest.mark.parametrize(
    ("method", "settings"),
    [
        ("approle", {"token_policies": ["theirs"], "token_no_default_policy": True}),
        ("approle", {"token_policies": ["bao-backup"]}),
        ("userpass", {"token_policies": ["theirs"]}),
        ("userpass", {"token_policies": ["bao-backup", "theirs"], "token_no_default_policy": True}),
    ],
    ids=str,
)
def test_the_script_changes_nothing_if_another_tool_has_its_login(printed, tmp_path, method, settings, shell):
    folder, required = LOGINS[method]
    path = f"auth/{printed.mount}/{folder}/bao-backup"
    printed.describe(by_secret(method, printed.mount))
    printed.openbao.call_api("POST", f"sys/auth/{printed.mount}", {"type": method})
    printed.openbao.call_api("POST", path, required | settings)
    with administrator(printed.openbao) as token:
        before = state(printed, path)
        errors = printed.paste(JSON_FORMAT + printed.script(), tmp_path, token=token, fails=True, shell=shell)
        assert (state(printed, path), path in errors) == (before, True)
    printed.describe(by_secret(method, f"{printed.mount}-new"))
    printed.paste(printed.script(), tmp_path, shell=shell)
    assert state(printed, path)[-1] == before[-1]


@pytest.mark.parametrize("server", [VAULT], indirect=True)
def test_the_script_keeps_the_policies_of_an_ldap_user_unless_they_are_ours(printed, tmp_path):
    path = f"auth/{printed.mount}/users/bao-backup"
    printed.describe(by_secret("ldap", printed.mount))
    script = printed.script().replace("<LDAP_URL>", "ldap://127.0.0.1:1").replace("<USER_DN>", "dc=example")
    for _ in range(2):
        printed.paste(script, tmp_path)
    printed.openbao.call_api("POST", path, {"policies": "theirs"})
    printed.paste(script, tmp_path, fails=True)
    assert printed.openbao.call_api("GET", path)["data"]["policies"] == ["theirs"]


def test_an_administrator_who_may_not_read_policies_and_roles_is_only_warned(printed, tmp_path):
    printed.describe(by_secret("approle", printed.mount))
    paths = ("sys/policies/acl/bao-backup", f"auth/{printed.mount}/role/bao-backup")
    rules = ADMINISTRATOR + "".join(rule(path, "create", "update") for path in paths)
    with administrator(printed.openbao, rules) as token:
        for _ in range(2):
            errors = printed.paste(printed.script(), tmp_path, token=token)
            assert all(f"warning: {path}" in errors for path in paths)
    assert (tmp_path / "secret_id").read_text()
