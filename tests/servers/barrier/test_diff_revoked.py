"""`secrets diff --revoked`, against the servers' own lists of accessors."""

import json
import shutil
import time

import pytest
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.server_program import OPENBAO, VAULT, program
from tests.harness.process import wait_until
from tests.servers.secrets.accident import Answer, SecretsSite

from bao_backup.cli.main import main
from bao_backup.core.catalog.names import display_id

pytestmark = pytest.mark.servers


class Server(SecretsSite):
    """A server that issues tokens and secret IDs, and records their values and the paths that list them."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.values = [self.cluster.root_token]
        self.lists = {"auth/token/accessors"}

    def new_token(self, path="auth/token/create", parent=None, **fields):
        auth = self.cluster.call_api("PUT", path, fields, token=parent and parent["client_token"])["auth"]
        self.values.append(auth["client_token"])
        return auth

    def new_secret_id(self, role, **fields):
        data = self.call_api("PUT", f"{role}/secret-id", fields)["data"]
        self.values.append(data["secret_id"])
        self.lists.add(f"{role}/secret-id")
        return data

    def new_role(self, mount, name, **fields):
        self.call_api("PUT", f"{mount}/role/{name}", {"token_policies": "parent", "role_id": name, **fields})
        return f"{mount}/role/{name}"

    def accessors(self):
        answers = [self._node.request("LIST", path, token=self.cluster.root_token) for path in self.lists]
        lists = [self._node.content(answer, "LIST") for answer in answers if answer.status != 404]
        return {accessor for each in lists for accessor in each["data"]["keys"]}

    def save(self, name):
        self.snapshot = self.snapshot.with_name(name)
        self.back_up()
        return self.snapshot

    def revoked(self, *arguments):
        self._capfd.readouterr()
        code = main(["secrets", "diff", *map(str, arguments), "--revoked", "--unseal-keys", str(self.keys)])
        answer = Answer(code, *self._capfd.readouterr())
        assert not any(value in answer.out + answer.err for value in self.values)
        return answer

    def rows(self, *arguments, code=0):
        answer = self.revoked(*arguments, "-o", "json")
        assert answer.code == code, answer.err
        return {row["accessor"]: row for row in json.loads(answer.out)}


@pytest.fixture(params=[OPENBAO, VAULT])
def server(request, tmp_path, capfd):
    """Start a new server of each product."""
    with RaftCluster(tmp_path / "server", program(request.param)) as cluster:
        cluster.policy("parent", 'path "auth/token/create" { capabilities = ["update"] }')
        yield Server(cluster, tmp_path, capfd)


def test_diff_revoked_lists_exactly_the_credentials_to_revoke_again_after_a_restore(server):
    """Each revoked token or secret ID has an untouched counterpart, which must stay valid.

    Credentials that vanished as a side effect are marked "review", and expired ones are not listed. The test
    then restores the old snapshot, applies the "revoke" rows, and compares the server's accessors.
    """
    changes = plan_revocations(server, "")
    if server.cluster.program.is_openbao:
        server.call_api("PUT", "sys/namespaces/team", {})
        changes += plan_revocations(server, "team/")
    side_effects, causes = plan_side_effects(server)
    used_up = server.new_token(num_uses=1)
    before = server.accessors()
    expiring = server.new_token(ttl="4s")["accessor"]
    old = server.save("old.snap")

    for change in (*changes, *side_effects):
        server.call_api(*change)
    server.cluster.call_api("GET", "auth/token/lookup-self", token=used_up["client_token"])
    ending = {expiring, used_up["accessor"], *causes}
    wait_until("the logins to end", lambda: ending.isdisjoint(server.accessors()), seconds=60, every=0.2)
    wait_until("the move", lambda: "elsewhere/" in server.read("sys/auth"), seconds=60)
    time.sleep(1)  # snapshot times have a resolution of one second
    kept = server.accessors()
    new = server.save("new.snap")

    rows = server.rows(old, new)
    assert rows.keys() == before - kept
    assert {accessor for accessor, row in rows.items() if row["action"] == "review"} == causes.keys()
    assert all(word in rows[accessor]["cause"] for accessor, word in causes.items())
    assert {"web", "jobs", "token-leaked (default)", "disabled app (default, parent)"} <= {
        row["owner"] for row in rows.values()
    }
    table = [line.split()[:3] for line in server.revoked(old, new).out.splitlines()[1:]]
    assert table == [[row["action"], row["path"], row["accessor"]] for row in rows.values()]
    safety = shutil.copy(old, old.with_name("pre-restore-2026-11-24T02-00-00Z-5b271c7a.snap"))
    assert {row["action"] for row in server.rows(safety, new).values()} == {"review"}
    swapped = server.revoked(new, old)
    assert (swapped.code, swapped.out, "InvalidConfiguration" in swapped.err) == (1, "", True)

    roll_back(server, old, used_up["accessor"])
    for row in rows.values():
        if row["action"] == "revoke":
            server.call_api("PUT", row["path"], {row["field"]: row["accessor"]})
    assert server.accessors() - {expiring} == kept | causes.keys()


def test_diff_revoked_after_two_restores_points_to_the_first_safety_backup(server, tmp_path, capfd):
    """The first restore revived a revoked token, so the last safety backup does not show its revocation.

    A diff against the last safety backup names the first one, and a diff against that lists the token.
    """
    (tmp_path / "store").mkdir()
    (tmp_path / "root-token").write_text(server.cluster.root_token)
    target = ("--target", f"file://{tmp_path}/store")
    login = ("--token-file", str(tmp_path / "root-token"), "--ca-file", str(server.cluster.ca_file))
    (address,) = server.cluster.addresses

    def run(*arguments):
        capfd.readouterr()
        assert main([*arguments, *target, *login, "--json"]) == 0
        time.sleep(1)  # snapshot times have a resolution of one second
        return json.loads(capfd.readouterr().out)

    leaked = server.new_token()["accessor"]
    monday, tuesday = (run("backup", "--address", address)["key"] for _ in range(2))
    server.call_api("PUT", "auth/token/revoke-accessor", {"accessor": leaked})
    first, last = (run("restore", key, "--to", address, "--yes")["safetyKey"] for key in (tuesday, monday))

    wrong = server.revoked(monday, last, *target)
    assert (wrong.code, leaked in wrong.out, display_id(first) in wrong.err) == (0, False, True)
    right = server.revoked(monday, first, *target)
    assert (right.code, leaked in right.out, "warning:" in right.err) == (0, True, False)


def plan_revocations(server, namespace):
    """Create pairs of tokens and secret IDs, and return the requests that revoke one of each pair."""
    server.lists.add(f"{namespace}auth/token/accessors")
    leaked, _ = (
        server.new_token(f"{namespace}auth/token/create", display_name=name, policies=["default"])
        for name in ("leaked", "bystander")
    )
    requests = [("PUT", f"{namespace}auth/token/revoke-accessor", {"accessor": leaked["accessor"]})]
    for mount in ("approle", "ci/approle"):
        server.call_api("PUT", f"{namespace}sys/auth/{mount}", {"type": "approle"})
        for name, fields in {"web": {"secret_id_ttl": "1h"}, "jobs": {"local_secret_ids": True}}.items():
            role = server.new_role(f"{namespace}auth/{mount}", name, **fields)
            leaked, _ = server.new_secret_id(role), server.new_secret_id(role)
            requests.append(("PUT", f"{role}/secret-id/destroy", {"secret_id": leaked["secret_id"]}))
    return requests


def plan_side_effects(server):
    """Return requests that make credentials need a review, and accessor -> text expected in its cause."""
    parent = server.new_token()
    server.new_token(parent=parent)
    role = server.new_role("auth/approle", "recreated")
    causes = {parent["accessor"]: "descendant", server.new_secret_id(role)["secret_id_accessor"]: "role"}
    for mount in ("disabled", "moved"):
        server.call_api("PUT", f"sys/auth/{mount}", {"type": "approle"})
        server.new_role(f"auth/{mount}", "app", bind_secret_id=False, token_bound_cidrs="127.0.0.0/8")
        token = server.new_token(f"auth/{mount}/login", role_id="app")
        for each in (token, server.new_token(parent=token)):
            causes[each["accessor"]] = f"was {mount}"
    requests = [
        ("PUT", "auth/token/revoke-orphan", {"token": parent["client_token"]}),
        ("DELETE", role),
        ("PUT", role, {"token_policies": "default"}),
        ("DELETE", "sys/auth/disabled"),
        ("PUT", "sys/auth/disabled", {"type": "approle"}),
        ("PUT", "sys/remount", {"from": "auth/moved", "to": "auth/elsewhere"}),
    ]
    return requests, causes


def roll_back(server, snapshot, revived):
    """Restore a snapshot, and wait until the server knows the accessor of a token that it revives."""
    server.cluster.restore(snapshot)
    node, root = server.cluster.nodes[0], server.cluster.root_token
    wait_until(
        "the restored data",
        lambda: node.request("PUT", "auth/token/lookup-accessor", {"accessor": revived}, token=root).status,
        equals=200,
        seconds=60,
    )


@pytest.mark.parametrize("server", [OPENBAO], indirect=True)
def test_diff_revoked_exits_1_with_a_partial_list_if_a_namespace_is_sealed(server, tmp_path):
    """With the namespace's keys, the list is complete and the exit code is 0."""
    seal = 'seal "shamir" {\n  shares = 1\n  threshold = 1\n}'
    (share,) = server.call_api("PUT", "sys/namespaces/tenant", {"seal": seal})["data"]["key_shares"]
    server.call_api("PUT", "sys/namespaces/tenant/unseal", {"key": share})
    (tmp_path / "share").write_text(share)
    server.call_api(
        "PUT", "tenant/sys/policies/acl/parent", {"policy": 'path "*" { capabilities = ["update"] }'}
    )
    outside = server.new_token()
    inside = server.new_token("tenant/auth/token/create", policies=["parent"])
    server.new_token("tenant/auth/token/create", parent=inside)
    old = server.save("old.snap")
    server.call_api("PUT", "auth/token/revoke", {"token": outside["client_token"]})
    server.call_api("PUT", "tenant/auth/token/revoke-orphan", {"token": inside["client_token"]})
    new = server.save("new.snap")

    assert list(server.rows(old, new, code=1)) == [outside["accessor"]]
    rows = server.rows(old, new, "--namespace-keys", f"tenant={tmp_path / 'share'}")
    actions = {accessor: row["action"] for accessor, row in rows.items()}
    assert actions == {outside["accessor"]: "revoke", inside["accessor"]: "review"}
