"""Which standbys need a restart, in which order and by which commands, and how to tell that one is fresh."""

import pytest
from msgspec.structs import replace
from tests.core.restore.samples import A, B, C, sample

from bao_backup.core.restore.standby_check import (
    RestoreChanges,
    find_restore_changes,
    paths_to_compare,
    responses_match,
)
from bao_backup.core.restore.standbys import (
    find_standbys,
    restart_headline,
    restart_steps,
    restart_warning,
    standbys_needing_restart,
    standbys_serve_reads,
)
from bao_backup.core.server.nodes import Leader, NodeResponse, StaleStandbys, Standby
from bao_backup.core.snapshot.contents import Server
from bao_backup.core.snapshot.records import Record

THREE = [Server(id=name, address=f"{name}:8201") for name in "abc"]
READER = Server(id="d", address="d:8201", suffrage="Nonvoter")
UUID = "0" * 36


@pytest.mark.parametrize(
    ("product", "version", "serves"),
    [
        ("OpenBao", "2.4.4", False),
        ("OpenBao", "2.5.0-beta20251125", True),
        ("OpenBao", "v2.10.0", True),
        ("OpenBao", "3.0.0", True),
        ("Vault", "2.7.0", False),
        ("", "", False),
    ],
)
def test_standbys_serve_reads_only_on_openbao_2_5_and_later(product, version, serves):
    assert standbys_serve_reads(Leader(address=A, product=product, version=version)) is serves


@pytest.mark.parametrize(
    ("states", "members", "forwarding", "names"),
    [
        ("ass", THREE, [], "bc"),
        ("a", THREE, [], "bc"),
        ("a", [*THREE, READER], [], "dbc"),
        ("as-", [*THREE, READER], [], "cdb"),
        ("ass", THREE, [B], "c"),
        ("ass", THREE, [B, C], ""),
        ("as", THREE, [B], "c"),
    ],
)
def test_standbys_to_restart_are_listed_with_absent_ones_first_and_voters_last(
    states, members, forwarding, names
):
    """After a restore, a standby that serves reads needs a restart, and one that forwards them does not.

    Raft members without a given address do need one.
    """
    standbys, spare = find_standbys(members, sample(states).nodes, "https://a:8201", {})
    found = standbys_needing_restart(standbys, spare, {(address, "") for address in forwarding})
    assert "".join(each.name for each in found) == names


@pytest.mark.parametrize(
    ("states", "forwarding", "count"), [("ass", [B, C], 0), ("ass", [B], 2), ("as", [B], 2)]
)
def test_members_on_one_host_skip_the_restart_only_if_all_are_seen_to_forward_reads(
    states, forwarding, count
):
    """On a shared host, it is unknown which of the given addresses belongs to which Raft member."""
    members = [Server(id=str(port), address=f"host:{port}") for port in (1, 2, 3)]
    standbys, spare = find_standbys(members, sample(states).nodes, "https://host:1", {})
    assert len(standbys_needing_restart(standbys, spare, {(address, "") for address in forwarding})) == count


@pytest.mark.parametrize(
    ("name", "host", "namespace", "restart"),
    [
        ("uuid", "openbao-1.openbao-internal", "", "kubectl delete pod openbao-1"),
        ("uuid", "openbao-1.openbao-internal", "sec", "kubectl -n sec delete pod openbao-1"),
        ("uuid", "prod-2.prod.own.svc.cluster.local", "sec", "kubectl -n own delete pod prod-2"),
        ("prod-2", "10.0.0.7", "sec", "kubectl -n sec delete pod prod-2"),
        ("vault-1", "vault-1.example", "", "systemctl restart openbao"),
    ],
)
@pytest.mark.parametrize("keys", ["the current unseal keys", ""])
def test_restart_steps_use_kubectl_for_a_pod_systemctl_for_a_machine_and_unseal_if_needed(
    name, host, namespace, restart, keys
):
    node = Standby(name=name, raft_address=f"{host}:8201", voter=False)
    stale = StaleStandbys(nodes=(node,), unseal_with=keys, namespace=namespace)
    order, commands = restart_steps(stale)
    assert "one standby at a time" in order
    assert commands.splitlines()[1] == f"    {restart}"
    assert (
        ("operator unseal" in commands) == ("must then be unsealed" in restart_warning(stale)) == bool(keys)
    )
    assert f"{name} ({host}:8201, non-voter)" in restart_headline(stale)


@pytest.mark.parametrize(
    ("more", "between"), [(0, []), (None, ["restart each further standby in the same way"])]
)
def test_restart_steps_put_the_leader_last_after_named_and_unnamed_standbys(more, between):
    """If the number of standbys is unknown, a step for any further ones precedes the leader's.

    The server is Vault, so the commands use `vault`, and the texts do not mention stale policies.
    """
    nodes = (Standby(name="b", address=B),)
    stale = StaleStandbys(nodes=nodes, more=more, leader=Standby(name="a", address=A), product="Vault")
    order, first, *others, last = restart_steps(stale)
    assert (first[:2], others, last[:2]) == ("b:", between, "a:")
    assert "leave the leader" not in order
    assert last.splitlines()[1::2] == ["    systemctl restart vault", f"    vault status -address={A}"]
    assert "then restart every node" in restart_headline(stale)
    assert "policies" not in restart_headline(stale) + restart_warning(stale)


@pytest.mark.parametrize(
    ("voters", "votes", "pauses"), [(2, True, True), (2, False, False), (3, True, False), (None, True, False)]
)
def test_restart_steps_warn_of_a_pause_only_when_restarting_one_of_two_voters(voters, votes, pauses):
    """Such a restart costs the quorum. The two include any voter that needs no restart."""
    order, _ = restart_steps(StaleStandbys(nodes=(Standby(name="b", voter=votes),), voters=voters))
    assert ("two voters" in order) is pauses


def test_a_member_that_the_leader_does_not_hear_from_is_listed_first_for_a_restart():
    """Restarting the other standby first would cost the quorum. The member's address need not be given."""
    standbys, spare = find_standbys(THREE, sample("a").nodes, "https://a:8201", {"a:8201": A, "b:8201": B})
    found = standbys_needing_restart(standbys, spare, ())
    assert [(each.name, each.available) for each in found] == [("c", False), ("b", True)]


def test_restart_steps_tell_the_user_to_let_an_unavailable_node_catch_up_first():
    """The order matters, since a node that is restarted too early loads its old data.

    The node's address is shell-quoted, since it comes from a server.
    """
    node = Standby(name="b", address="https://b;reboot", available=False)
    _, commands = restart_steps(StaleStandbys(nodes=(node,)))
    assert commands.index("catch up") < commands.index("restart")
    assert r"-address=$'https://b\073reboot'" in commands
    assert "and any other" in restart_headline(
        StaleStandbys(nodes=(replace(node, available=True),), more=None)
    )


def test_restore_changes_list_the_differing_policies_mounts_and_cluster_identity():
    """Changed, added and removed records all count, including those in namespaces."""

    def records(values):
        return [Record(key.encode(), value, encrypted=True) for key, value in sorted(values.items())]

    same = {"sys/policy/same": b"1", f"logical/{'1' * 36}/x": b"1"}
    before = same | {"sys/policy/changed": b"1", "namespaces/n/sys/policy/added": b"1"}
    backup = same | {"sys/policy/changed": b"2", f"namespaces/n/auth/{UUID}/config": b"1"}
    assert find_restore_changes(records(before), records(backup)) == ({"changed", "added"}, {UUID}, False)
    assert find_restore_changes(
        *(records({"core/cluster/local/info": info}) for info in (b"1", b"2"))
    ).identity_changed


@pytest.mark.parametrize(
    ("kind", "changed", "gap"), [("pki", UUID, True), ("pki", "", False), ("kv", UUID, False)]
)
def test_a_pki_mount_changed_by_the_restore_is_reported_as_not_compared_on_standbys(kind, changed, gap):
    """The PKI engine's cache cannot be read, so a standby cannot be shown to be up to date.

    A changed KV mount and an unchanged PKI mount are not reported.
    """

    def read_path(path):
        return NodeResponse(200, {"e/": {"type": kind, "uuid": UUID}} if path == "sys/mounts" else {})

    uncompared = []
    paths = list(
        paths_to_compare(read_path, RestoreChanges(frozenset({"a b"}), frozenset({changed})), uncompared)
    )
    assert uncompared == ["e/"] * gap
    assert "sys/policies/acl/a%20b" in paths


def test_responses_match_despite_list_order_but_not_with_another_status_or_value():
    """After a restore, a standby's response is compared with the leader's, to find stale data."""
    one = NodeResponse(200, {"members": ["a", "b"], "running_sha256": "1"})
    assert responses_match(one, NodeResponse(200, {"members": ["b", "a"]}))
    assert not responses_match(one, NodeResponse(200, {"members": ["a"]}))
    assert not responses_match(NodeResponse(403, {}), NodeResponse(404, {}))
