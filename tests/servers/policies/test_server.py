"""The printed policy and role commands are sufficient and minimal, on a real OpenBao."""

import itertools
import shlex
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
from tests.fakes.cloud_tools import SHELLS
from tests.harness.certificates import Authority, Certificate
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.logins import enable_approle
from tests.harness.page import blocks_of, with_values
from tests.harness.process import wait_until
from tests.harness.storage.identities import OpenIdIssuer
from tests.project.tree import ROOT
from tests.servers.places import FolderPlace
from tests.servers.policies.site import ADMINISTRATOR, CLUSTER, Printed, administrator, by_secret, tokens
from tests.servers.program import Site

from bao_backup.adapters.openbao import HttpBao
from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.errors.restore import RestoreDeniedError, RestoreRefusedError
from bao_backup.core.errors.server import LoginError, SnapshotDeniedError
from bao_backup.core.policies.openbao import (
    CAPABILITIES_PATH,
    LOOKUP_PATH,
    MARKER_PATH,
    RAFT_CONFIGURATION_PATH,
    REVOKE_PATH,
    SNAPSHOT_FORCE_PATH,
    SNAPSHOT_PATH,
    to_hcl,
)
from bao_backup.core.server.auth_methods import AuthMethod

pytestmark = pytest.mark.servers

_number = itertools.count(1)

JSON_FORMAT = "export BAO_FORMAT=json VAULT_FORMAT=json\n"

Rules = dict[str, tuple[str, ...]]


@pytest.fixture
def printed(openbao: RaftCluster, site: Site, in_folder: FolderPlace) -> Printed:
    """A site with its own auth mount, and no document yet."""
    return Printed(site, in_folder, openbao, f"least-{next(_number)}")


@pytest.mark.parametrize(
    ("method", "files"),
    [
        ("approle", ("role_id", "secret_id")),
        ("userpass", ("username", "password")),
        ("token", ("token",)),
    ],
)
@pytest.mark.parametrize("shell", SHELLS)
def test_the_printed_script_creates_a_login_that_backs_up_without_warnings(
    printed: Printed, tmp_path: Path, method: str, files: tuple[str, ...], shell: str
) -> None:
    """The script is pasted unchanged into each shell, and the backup leaves no token behind.

    The shell's output format must not put quotes into the files.
    """
    printed.describe(by_secret(method, printed.mount if method != "token" else ""))
    script = printed.script()
    printed.paste(JSON_FORMAT + script, tmp_path / "pasted", shell=shell)
    # Neither a second run nor a run in which every command fails may harm the first login.
    printed.paste(script, tmp_path / "again", shell=shell)
    printed.paste(f"set +e\n{script}", tmp_path / "pasted", token="expired", fails=True)
    printed.give(tmp_path / "pasted", *files)
    before = tokens(printed.openbao)
    ended = printed.back_up()
    assert (ended.code, ended.result.get("warnings", [])) == (0, []), ended.err
    assert tokens(printed.openbao) == before


def test_the_script_for_restores_saves_a_valid_token_if_the_shells_format_is_json(printed, tmp_path):
    printed.describe(by_secret("approle", printed.mount))
    printed.paste(JSON_FORMAT + printed.script("--for", "restore"), tmp_path)
    token = (tmp_path / "token").read_text()
    assert printed.openbao.call_api("GET", LOOKUP_PATH, token=token)["data"]["policies"] == ["bao-restore"]


def test_the_script_runs_twice_with_a_token_that_may_read_its_auth_method_but_no_list(printed, tmp_path):
    printed.describe(by_secret("approle", printed.mount))
    only_this_mount = f"""
        path "sys/auth" {{ capabilities = ["deny"] }}
        path "sys/auth/{printed.mount}" {{ capabilities = ["read", "update", "sudo"] }}
    """
    with administrator(printed.openbao, ADMINISTRATOR + only_this_mount) as token:
        for folder in ("first", "second"):
            printed.paste(printed.script(), tmp_path / folder, token=token)
            assert (tmp_path / folder / "secret_id").read_text()


def test_the_script_enables_a_nested_mount_once_although_another_has_a_similar_path(printed, tmp_path):
    mount = f"{printed.mount}/app.role"
    printed.openbao.call_api("POST", f"sys/auth/{mount}-old", {"type": "approle"})
    printed.describe(by_secret("approle", f"{mount}/"))
    for _ in range(2):
        printed.paste(printed.script(), tmp_path)
    assert printed.openbao.call_api("LIST", f"auth/{mount}/role")["data"]["keys"] == ["bao-backup"]


def test_the_script_shows_permission_denied_if_it_may_not_read_the_auth_method(printed, tmp_path):
    """The script is from `policy server`.

    A later error about enabling the method would mislead on its own.
    """
    printed.describe(by_secret("approle", printed.mount))
    printed.paste(printed.script(), tmp_path)
    printed.openbao.policy("writer", 'path "*" { capabilities = ["create", "update", "sudo"] }')
    token = printed.openbao.call_api("POST", "auth/token/create", {"policies": ["writer"]})["auth"][
        "client_token"
    ]
    assert "permission denied" in printed.paste(printed.script(), tmp_path, token=token, fails=True)


def test_the_printed_token_is_periodic_without_max_ttl_and_a_backup_renews_it(
    printed: Printed, tmp_path: Path
) -> None:
    printed.describe(by_secret("token", ""))
    printed.paste(printed.script(), tmp_path / "pasted")
    printed.give(tmp_path / "pasted", "token")
    assert printed.back_up().code == 0
    token = (tmp_path / "pasted" / "token").read_text().strip()
    found = printed.openbao.call_api("POST", "auth/token/lookup", {"token": token})["data"]
    assert (found["period"], found["explicit_max_ttl"]) == (32 * 24 * 3600, 0)
    assert found["last_renewal_time"] >= found["creation_time"]


def test_after_running_the_policy_script_twice_its_second_login_can_back_up(
    printed: Printed, tmp_path: Path
) -> None:
    """The script contains a `mkdir`, and must work without a `bao-backup` system user.

    It is run twice because the second run has to cope with an auth method that is already enabled.
    """
    printed.describe(by_secret("approle", printed.mount))
    script = printed.site.run("policy", CLUSTER).out
    assert "mkdir" in script
    # The test must keep its folder, even if this machine has a user named bao-backup.
    script = script.replace("id bao-backup", "id no-such-user")
    for folder in (tmp_path / "first", tmp_path / "second"):
        printed.paste(script, folder)
    printed.give(tmp_path / "second", "role_id", "secret_id")
    assert printed.back_up().code == 0


def test_the_printed_jwt_role_allows_a_backup_but_not_a_wrong_account_or_audience(
    printed: Printed, tmp_path: Path, issuer: OpenIdIssuer, authority: Authority
) -> None:
    """The server validates the pod's token with the keys that the issuer publishes."""
    file = printed.site.secrets / "pod" / "token"
    printed.describe({"method": "jwt", "mountPath": printed.mount, "role": "least", "file": str(file)})
    options = ("--issuer", issuer.url, "--issuer-ca", str(authority.ca_file))
    printed.paste(printed.script(*options), tmp_path / "pasted")
    subject = "system:serviceaccount:default:least-backup-serviceaccount"
    before = tokens(printed.openbao)
    printed.site.secret("pod", token=issuer.tokens.issue(subject, "openbao-internal"))
    ended = printed.back_up()
    assert (ended.code, ended.result["warnings"]) == (0, []), ended.err
    assert tokens(printed.openbao) == before
    for wrong in (
        issuer.tokens.issue("system:serviceaccount:default:other", "openbao-internal"),
        issuer.tokens.issue(subject, "sts.amazonaws.com"),
    ):
        printed.site.secret("pod", token=wrong)
        ended = printed.back_up()
        assert (ended.code, ended.result["reason"]) == (2, "LoginFailed")


def test_the_script_configures_jwt_auth_on_a_retry_but_never_overwrites_the_config(
    printed, tmp_path, issuer, authority
):
    """The script from `policy server` only warns if the existing configuration differs or cannot be read.

    The step on the disaster page for Kubernetes does replace the configuration.
    """
    printed.describe({"method": "jwt", "mountPath": printed.mount, "role": "least", "file": "/token"})
    openbao, path, folder = printed.openbao, f"auth/{printed.mount}/config", tmp_path / "pasted"
    without_ca = printed.script("--issuer", issuer.url)
    for _ in range(2):
        assert "discovery URL" in printed.paste(without_ca, folder, fails=True)
    script = printed.script("--issuer", issuer.url, "--issuer-ca", str(authority.ca_file))
    printed.paste(script, folder)
    configured = openbao.call_api("GET", path)["data"]
    assert configured["bound_issuer"] == issuer.url

    kept = {name: configured[name] for name in ("oidc_discovery_url", "oidc_discovery_ca_pem")}
    openbao.call_api("POST", path, kept | {"bound_issuer": "lost"})
    assert "does not have provider_config" in printed.paste(printed.script("--in-cluster"), folder)
    assert "does not have bound_issuer" in printed.paste(script, folder)
    rules = 'path "*" { capabilities = ["create", "read", "update", "sudo"] }\n'
    openbao.policy("blind", rules + f'path "{path}" {{ capabilities = ["create", "update"] }}')
    token = openbao.call_api("POST", "auth/token/create", {"policies": ["blind"]})["auth"]["client_token"]
    assert "may not read" in printed.paste(script, folder, token=token)
    assert openbao.call_api("GET", path)["data"]["bound_issuer"] == "lost"

    page = (ROOT / "docs/how-to/disaster-on-kubernetes.md").read_text(encoding="utf-8")
    (step,) = (block.text for block in blocks_of(page) if "bound_issuer" in block.text)
    values = {"ISSUER": issuer.url, "ISSUER_CA": str(authority.ca_file), "MOUNT": printed.mount}
    printed.paste(with_values(step, values), folder)
    assert "warning:" not in printed.paste(f"export VAULT_FORMAT=json\n{script}", folder)


def test_the_printed_cert_role_accepts_a_renewed_certificate_but_not_another_name(
    printed: Printed, tmp_path: Path, authority: Authority
) -> None:
    """The refused certificate is from the same CA. With the key file missing, the backup exits with 1."""
    printed.describe(by_secret("cert", printed.mount))
    script = printed.script()
    for placeholder, value in (("<CA_FILE>", str(authority.ca_file)), ("<COMMON_NAME>", "least")):
        assert placeholder in script
        script = script.replace(placeholder, value)
    printed.paste(script, tmp_path / "pasted")
    before = tokens(printed.openbao)

    def use_certificate(issued: Certificate) -> None:
        texts = (issued.certificate.read_text("ascii"), issued.key.read_text("ascii"))
        printed.site.secret("login", **dict(zip(("tls.crt", "tls.key"), texts, strict=True)))

    for file in ("first", "renewed"):
        use_certificate(authority.issue(file, (), user="least"))
        ended = printed.back_up()
        assert (ended.code, ended.result.get("warnings", [])) == (0, []), ended.err
    checked = printed.site.run("check", CLUSTER)
    assert checked.code == 0, checked.out
    assert tokens(printed.openbao) == before
    use_certificate(authority.issue("another", ()))
    ended = printed.back_up()
    assert (ended.code, ended.result["reason"]) == (2, "LoginFailed")
    assert "check that a role of the auth method trusts the certificate" in ended.err
    (printed.site.secrets / "login" / "tls.key").unlink()
    ended = printed.back_up()
    assert ended.code == 1
    assert "tls.key: no such file" in ended.err


def test_the_printed_approle_login_has_only_the_backup_policy(printed: Printed, tmp_path: Path) -> None:
    """The token lacks even the server's default policy, so it may not look itself up."""
    printed.describe(by_secret("approle", printed.mount))
    printed.paste(printed.script(), tmp_path / "pasted")
    credentials = {name: (tmp_path / "pasted" / name).read_text() for name in ("role_id", "secret_id")}
    login = printed.openbao.call_api("PUT", f"auth/{printed.mount}/login", credentials)["auth"]
    assert login["policies"] == ["bao-backup"]
    node = printed.openbao.leader()
    for path in ("auth/token/lookup-self", "sys/mounts", "sys/storage/raft/configuration", "secret/x"):
        assert node.request("GET", path, token=login["client_token"]).status == 403


# --- each rule removed in turn ---


@dataclass
class Rights:
    """Logs in through a role whose policy the test chooses."""

    openbao: RaftCluster
    folder: Path
    mount: str

    def bao(self, rules: Rules, *, default: bool = False) -> HttpBao:
        """Return a client that is logged in with only these rules, and optionally the default policy."""
        policy = f"{self.mount}-policy"
        self.openbao.policy(policy, to_hcl(rules) or "# nothing")
        role = enable_approle(self.openbao, [policy], mount=self.mount)
        self.openbao.call_api(
            "POST", f"auth/{self.mount}/role/backup", {"token_no_default_policy": not default}
        )
        self.folder.mkdir(exist_ok=True)
        (self.folder / "role_id").write_text(role.role_id)
        (self.folder / "secret_id").write_text(role.secret_id)
        auth = Auth(method=AuthMethod.APPROLE, mount_path=self.mount, file=str(self.folder))
        settings = ServerAccess(
            connection=ConnectionSpec(
                addresses=tuple(self.openbao.addresses), ca_file=str(self.openbao.ca_file)
            ),
            auth=auth,
        )
        bao = HttpBao(settings)
        bao.login(bao.find_leader())
        return bao


@pytest.fixture
def rights(openbao: RaftCluster, tmp_path: Path) -> Iterator[Rights]:
    """A `Rights` with its own auth mount. The cluster is healed afterwards."""
    yield Rights(openbao, tmp_path / "rights", f"rights-{next(_number)}")
    openbao.heal()


def rules_of(printed: Printed, *options: str) -> Rules:
    """Return the rules of the printed policy, parsed from its text, since that is what the server reads."""
    printed.describe(by_secret("approle", printed.mount))
    text = printed.script(*options).partition("<<'END'\n")[2].partition("\nEND\n")[0]
    found: Rules = {}
    for block in text.split('path "')[1:]:
        path, _, rest = block.partition('"')
        words = rest.partition("[")[2].partition("]")[0]
        found[path] = tuple(shlex.split(words.replace(",", " ")))
    return found


def without(rules: Rules, path: str, capability: str) -> Rules:
    """Return the rules without this capability, and without its path if no capability is left."""
    left = tuple(each for each in rules[path] if each != capability)
    assert left != rules[path]
    return {
        **{each: words for each, words in rules.items() if each != path},
        **({path: left} if left else {}),
    }


def snapshot(bao: HttpBao) -> bytes:
    """Download and return a whole snapshot."""
    stream = bao.snapshot(bao.find_leader())
    try:
        return b"".join(stream)
    finally:
        stream.close()


def can_read(bao: HttpBao) -> bool:
    """Whether the client may download a snapshot."""
    try:
        return bool(snapshot(bao))
    except SnapshotDeniedError:
        return False


def can_revoke_itself(bao: HttpBao) -> bool:
    """Whether the client may revoke its own token."""
    try:
        bao.revoke(bao.find_leader())
    except LoginError:
        return False
    return True


def can_read_capabilities(bao: HttpBao) -> bool:
    """Whether the client may read its own capabilities."""
    return bao.capabilities(bao.find_leader(), [SNAPSHOT_PATH]) is not None


def can_look_itself_up(bao: HttpBao) -> bool:
    """Whether the client may look up its own token."""
    return bao.look_up_token(bao.find_leader()).valid is True


def can_write_a_marker(bao: HttpBao) -> bool:
    """Whether the client may write a restore marker."""
    return bao.write_marker(bao.find_leader(), 60) > 0


def may_send(bao: HttpBao, *, force: bool) -> bool:
    """Whether the client may restore. It sends invalid data, so an allowed restore changes nothing."""
    body = b"no snapshot" * 10_000
    try:
        bao.restore(bao.find_leader(), iter([body]), len(body), force=force)
    except RestoreDeniedError:
        return False
    except RestoreRefusedError:
        return True
    raise AssertionError("the server took what is no snapshot")


def knows_members(bao: HttpBao) -> bool:
    """Whether the client may read the Raft members, which tell how many nodes a restore overwrites."""
    return bao.members(bao.find_leader()) is not None


#: Maps each path and capability to a check that passes with it and fails without it.
BACKUP: dict[tuple[str, str], Callable[[HttpBao], bool]] = {
    (SNAPSHOT_PATH, "read"): can_read,
    (CAPABILITIES_PATH, "update"): can_read_capabilities,
    (REVOKE_PATH, "update"): can_revoke_itself,
}
RESTORE: dict[tuple[str, str], Callable[[HttpBao], bool]] = {
    (SNAPSHOT_PATH, "read"): can_read,
    (SNAPSHOT_PATH, "update"): lambda bao: may_send(bao, force=False),
    (SNAPSHOT_FORCE_PATH, "update"): lambda bao: may_send(bao, force=True),
    (LOOKUP_PATH, "read"): can_look_itself_up,
    (MARKER_PATH, "update"): can_write_a_marker,
    (RAFT_CONFIGURATION_PATH, "read"): knows_members,
    (CAPABILITIES_PATH, "update"): can_read_capabilities,
    (REVOKE_PATH, "update"): can_revoke_itself,
}
EACH = [("backup", *row) for row in BACKUP] + [("restore", *row) for row in RESTORE]


@pytest.mark.parametrize(("purpose", "table"), [("backup", BACKUP), ("restore", RESTORE)])
def test_the_printed_policy_allows_each_needed_operation_and_has_no_other_rule(
    printed: Printed,
    rights: Rights,
    purpose: str,
    table: dict[tuple[str, str], Callable[[HttpBao], bool]],
) -> None:
    rules = rules_of(printed, "--for", purpose, "--force")
    assert {(path, word) for path, words in rules.items() for word in words} == table.keys()
    bao = rights.bao(rules)
    assert [row for row, works in table.items() if not works(bao)] == []


@pytest.mark.parametrize(("purpose", "path", "capability"), EACH)
def test_removing_one_capability_from_the_policy_breaks_exactly_its_operation(
    printed: Printed, rights: Rights, purpose: str, path: str, capability: str
) -> None:
    """This holds for the server policies that are printed for backups and for forced restores."""
    table = BACKUP if purpose == "backup" else RESTORE
    rules = rules_of(printed, "--for", purpose, "--force")
    bao = rights.bao(without(rules, path, capability))
    failing = [row for row, works in table.items() if not works(bao)]
    assert failing == [(path, capability)]


def test_snapshot_rules_plus_the_default_policy_allow_all_but_reading_raft_members(
    printed: Printed, rights: Rights
) -> None:
    """A restore's operations are tried with only the snapshot rules of the printed restore policy.

    The denied read is harmless, since a restore just reports less without the list of members.
    """
    rules = rules_of(printed, "--for", "restore", "--force")
    bao = rights.bao({path: rules[path] for path in (SNAPSHOT_PATH, SNAPSHOT_FORCE_PATH)}, default=True)
    assert [row for row, works in RESTORE.items() if not works(bao)] == [(RAFT_CONFIGURATION_PATH, "read")]


def test_the_backup_policy_denies_both_a_normal_and_a_forced_restore(
    printed: Printed, rights: Rights
) -> None:
    bao = rights.bao(rules_of(printed))
    assert not may_send(bao, force=False)
    assert not may_send(bao, force=True)


def test_a_backup_that_may_not_revoke_its_token_succeeds_with_a_warning(
    printed: Printed, tmp_path: Path
) -> None:
    printed.describe(by_secret("approle", printed.mount))
    printed.paste(printed.script(), tmp_path / "pasted")
    printed.give(tmp_path / "pasted", "role_id", "secret_id")
    printed.openbao.policy("bao-backup", to_hcl(without(rules_of(printed), REVOKE_PATH, "update")))
    ended = printed.back_up()
    assert ended.code == 0
    assert ["not revoked" in warning for warning in ended.result["warnings"]] == [True]


@pytest.mark.parametrize("force", [False, True])
def test_the_printed_restore_policy_allows_a_real_restore_that_undoes_a_write(
    printed: Printed, rights: Rights, force: bool
) -> None:
    openbao = printed.openbao
    bao = rights.bao(rules_of(printed, "--for", "restore", "--force"))
    body = snapshot(bao)
    openbao.write_secret("after", {"is": "gone"})
    bao.restore(bao.find_leader(), iter([body]), len(body), force=force)
    wait_until("the restored data", lambda: _gone(openbao), seconds=60, every=0.2)


def _gone(openbao: RaftCluster) -> bool:
    leader = openbao.find_leader()
    return (
        leader is not None and leader.request("GET", "secret/after", token=openbao.root_token).status == 404
    )
