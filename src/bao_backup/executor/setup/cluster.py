"""Finds a cluster's nodes, and creates its AppRoles."""

import json
import socket
from collections.abc import Mapping, Sequence
from enum import Enum, auto
from pathlib import Path
from typing import Any, NamedTuple

from msgspec.structs import replace

from bao_backup.adapters.new_file import NewFiles
from bao_backup.adapters.openbao.administration import Administration
from bao_backup.adapters.openbao.seal_status import read_seal_type
from bao_backup.core import shell
from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.server import DEV_SERVER_HINT, LoginError
from bao_backup.core.policies.openbao import SNAPSHOT_PATH
from bao_backup.core.restore.preconditions import has_capability
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.core.server.nodes import Leader, NodeState, StandbyHint
from bao_backup.core.setup.addresses import advertised_addresses, choose_addresses, missing_from
from bao_backup.core.setup.layout import SETUP_ACTION
from bao_backup.core.setup.logins import AppRole
from bao_backup.host.paths import exists
from bao_backup.ports import Bao
from bao_backup.wiring import connect

_STANDBY_HINT = StandbyHint(before="give --address once for each node, including the leader, ", after="")
_DIFFERS_HINT = "nothing was changed; others may use it, so choose other names with --role-prefix"


class Cluster(NamedTuple):
    """A live cluster, and the administrator's access to its leader."""

    connection: ConnectionSpec
    leader: Leader
    seal_type: str
    administration: Administration
    #: Which nodes the connection may lack, and why.
    left_out: Sequence[str]
    #: The addresses that the user gave. The connection may have the nodes' own instead.
    given_addresses: Sequence[str]


class ServerChange(NamedTuple):
    """One write to the server."""

    description: str
    path: str
    body: Mapping[str, Any]


class LoginState(Enum):
    """What a saved login for restores is good for."""

    REFUSED = auto()
    #: It logs in, but its policy is gone or changed.
    MAY_NOT_RESTORE = auto()
    MAY_RESTORE = auto()


def find_serving_node(connection: ConnectionSpec) -> Leader:
    """Return the leader, or else a standby, which forwards requests. Raises as `find_leader` does."""
    bao = connect(_access(connection))
    for node in bao.nodes():
        if node.state in (NodeState.ACTIVE, NodeState.STANDBY):
            return node.leader or Leader(address=node.address, ip=node.ip, standby=True)
    return bao.find_leader()


def find_cluster(given: ConnectionSpec, token: str, *, only_nodes: bool = False) -> Cluster:
    """Find all nodes from any one of them. An advertised address gets the token only once it is confirmed.

    With `only_nodes`, a load balancer is left out even if it was given beside all the nodes.
    """
    entry = Administration(_access(given), find_serving_node(given), token)
    status = entry.read("sys/seal-status")
    if status.get("storage_type") != "raft":
        why = "the server does not use Raft storage, so it has no snapshots"
        hint = f"back up its storage with that storage's own tools; {DEV_SERVER_HINT}"
        raise ConfigurationError(SETUP_ACTION, why, hint=hint)
    entry.read("sys/auth")  # refuses any but an administrator's login, before anybody types keys
    left_out = []
    try:
        advertised = advertised_addresses(entry.read("sys/ha-status"))
    except LoginError:  # the usual policies for administrators lack this path
        advertised = ()
        left_out.append("any other node is left out: your login may not read sys/ha-status")
    doubts = {address: _doubt_address(given, address, status["cluster_id"]) for address in advertised}
    confirmed = [address for address, doubt in doubts.items() if doubt is None]
    kept = given.addresses
    if only_nodes and len(confirmed) == len(advertised) > 1:
        # One that does not answer may be a node in maintenance.
        others = missing_from(confirmed, kept)
        aliases = [other for other in others if _doubt_address(given, other, status["cluster_id"]) is None]
        kept = missing_from(aliases, kept)
    connection = replace(given, addresses=choose_addresses(kept, confirmed, len(advertised)))
    leader = connect(_access(connection)).find_leader()
    if len(given.addresses) < len(advertised):
        left_out += [f"the node {address} is left out: {doubt}" for address, doubt in doubts.items() if doubt]
    administration = Administration(_access(connection), leader, token)
    return Cluster(connection, leader, read_seal_type(status), administration, left_out, given.addresses)


def find_leader_address(connection: ConnectionSpec) -> str:
    """Return the address that the leader advertises. It needs no token. Raises as `find_leader` does."""
    node = Administration(_access(connection), find_serving_node(connection))
    return str(node.read("sys/leader").get("leader_address"))


def _doubt_address(given: ConnectionSpec, address: str, cluster_id: str) -> str | None:
    """Return why the address is not known to lead to this cluster, or None if it does."""
    connection = replace(given, addresses=(address,))
    try:
        status = Administration(_access(connection), find_serving_node(connection)).read("sys/seal-status")
    except BaoBackupError as error:
        return error.why
    return None if status.get("cluster_id") == cluster_id else "another cluster answers there"


def _access(connection: ConnectionSpec) -> ServerAccess:
    return ServerAccess(connection=connection, auth=Auth(method=AuthMethod.TOKEN), standby_hint=_STANDBY_HINT)


def plan_roles(server: Administration, roles: Sequence[AppRole]) -> list[ServerChange]:
    """Return the writes that the roles still need. Raises ConfigurationError if one exists and differs."""
    changes = []
    if "approle/" not in server.read("sys/auth"):
        changes.append(
            ServerChange("enable the auth method approle", "sys/auth/approle", {"type": "approle"})
        )
    for role in roles:
        policy = server.read(role.policy_path)
        if not policy:
            body = {"policy": role.policy}
            changes.append(ServerChange(f"create the policy {role.name}", role.policy_path, body))
        elif not role.has_policy(policy["policy"]):
            why = f"the policy {role.name} exists with other rules"
            raise ConfigurationError(SETUP_ACTION, why, hint=_DIFFERS_HINT)
        settings = server.read(role.path)
        if not settings:
            changes.append(ServerChange(f"create the AppRole {role.name}", role.path, role.settings))
        elif differing := role.differing_settings(settings):
            why = f"the AppRole {role.name} exists with another {', '.join(differing)}"
            raise ConfigurationError(SETUP_ACTION, why, hint=_DIFFERS_HINT)
    return changes


def issue_login(cluster: Cluster, role: AppRole, folder: Path) -> None:
    """Save the role's credentials in a Secret's folder, unless it has them, and log in with them once."""
    server = cluster.administration
    files = NewFiles()
    files.add_secret(folder, {"role_id": server.read(f"{role.path}/role-id")["role_id"]})
    if not exists(folder / "secret_id"):
        # By this, an administrator finds the secret ID of a lost host.
        metadata = json.dumps({"host": socket.gethostname()})
        issued = server.write(f"{role.path}/secret-id", {"metadata": metadata})
        files.add_secret(folder, {"secret_id": issued["secret_id"]})
    files.write()
    bao = _connect_as(cluster, folder)
    leader = bao.find_leader()
    try:
        bao.login(leader)
    except LoginError as error:
        renew = f"to have a new secret ID saved, move {shell.quote(str(folder))} away, and repeat the command"
        raise LoginError(f"log in as {role.name}", error.why, hint=f"{error.hint}; {renew}") from error
    bao.revoke(leader)


def try_restore_login(cluster: Cluster, folder: Path) -> LoginState:
    """Log in with the credentials in a Secret's folder, and ask whether they may restore."""
    bao = _connect_as(cluster, folder)
    leader = bao.find_leader()
    try:
        bao.login(leader)
    except LoginError:
        return LoginState.REFUSED
    try:
        may_restore = has_capability(bao.capabilities(leader, (SNAPSHOT_PATH,)), SNAPSHOT_PATH, "update")
        bao.revoke(leader)
    except LoginError:  # without its policy, the token may not even end itself
        may_restore = False
    return LoginState.MAY_RESTORE if may_restore else LoginState.MAY_NOT_RESTORE


def _connect_as(cluster: Cluster, folder: Path) -> Bao:
    auth = Auth(method=AuthMethod.APPROLE, file=str(folder))
    return connect(ServerAccess(connection=cluster.connection, auth=auth))
