"""The HTTP API of a development node: logins, status, tokens, KV secrets, snapshots and restores.

`handle_request` authorizes each request and routes it. Status codes and bodies are those of OpenBao 2.4.4; a
test compares them.
"""

import secrets
import threading
import time
import uuid
from collections.abc import Callable

from bao_backup.adapters.devserver import archive
from bao_backup.adapters.devserver.http import Body, Request, Response, envelope, error_response
from bao_backup.adapters.devserver.state import (
    FORCE_PATH,
    SNAPSHOT_PATH,
    TOKEN_SECONDS,
    VERSION,
    DevelopmentCluster,
    DevelopmentNode,
    now,
)
from bao_backup.core.errors.verification import ArchiveError

PERMISSION_DENIED = "1 error occurred:\n\t* permission denied\n\n"
_REQUIRED_CAPABILITIES = {"GET": {"read"}, "PUT": {"update", "create"}, "POST": {"update", "create"}}
_ZERO_TIME = "0001-01-01T00:00:00Z"

#: The HTTP status, the response's `auth` on success, and the error message on failure.
LoginResult = tuple[int, Body | None, str]
#: The account with this name may restore. All others may read snapshots.
_RESTORE_ACCOUNT = "restore"


def log_in(cluster: DevelopmentCluster, mount: str, subpath: list[str], body: Body) -> LoginResult:
    """Handle a login at an auth mount. `subpath` has the path segments after "login"."""
    match mount:
        case "userpass":
            return _log_in_userpass(cluster, "/".join(subpath), str(body.get("password", "")))
        case "approle":
            return _log_in_approle(cluster, str(body.get("role_id", "")), str(body.get("secret_id", "")))
        case "jwt-operator" | "kubernetes":
            return _log_in_jwt(cluster, mount, str(body.get("role", "")), str(body.get("jwt", "")))
        case _:
            return 403, None, "permission denied"


def _log_in_userpass(cluster: DevelopmentCluster, name: str, password: str) -> LoginResult:
    expected = cluster.logins.users.get(name)
    if expected is None or not secrets.compare_digest(expected.encode(), password.encode()):
        return 400, None, "invalid username or password"
    return 200, _issue_auth(cluster, name, {"username": name}), ""


def _log_in_approle(cluster: DevelopmentCluster, role_id: str, secret_id: str) -> LoginResult:
    expected = cluster.logins.app_roles.get(role_id)
    if expected is None or not secrets.compare_digest(expected.encode(), secret_id.encode()):
        return 400, None, "invalid role or secret ID"
    return 200, _issue_auth(cluster, "backup", {"role_name": "backup"}), ""


def _log_in_jwt(cluster: DevelopmentCluster, mount: str, role: str, jwt: str) -> LoginResult:
    roles = cluster.logins.jwts.get(mount)
    if not roles:
        return 400, None, "could not load configuration"
    if role not in roles:
        return 400, None, f'role "{role}" could not be found'
    if jwt not in roles[role]:
        if mount == "kubernetes":
            return 403, None, "permission denied"
        return 400, None, "error validating token: error verifying token signature: no known key"
    return 200, _issue_auth(cluster, role, {"role": role}), ""


def _issue_auth(cluster: DevelopmentCluster, name: str, metadata: dict[str, str]) -> Body:
    """Issue a token for an account, and return the `auth` object of the login response."""
    policies = ("default", "restore" if name == _RESTORE_ACCOUNT else "snapshot")
    return {
        "client_token": cluster.grant(policies),
        "accessor": secrets.token_urlsafe(18),
        "policies": list(policies),
        "token_policies": list(policies),
        "metadata": metadata,
        "lease_duration": TOKEN_SECONDS,
        "renewable": True,
        "entity_id": str(uuid.uuid4()),
        "token_type": "service",
        "orphan": True,
        "mfa_requirement": None,
        "num_uses": 0,
    }


def _handle_restore(cluster: DevelopmentCluster, _node: DevelopmentNode, request: Request) -> Response:
    """Verify an uploaded snapshot, and apply it: in the background if `cluster.apply_seconds` is set."""
    with cluster.lock:
        cluster.submissions += 1
    magic = request.content.read(2)
    request.content.seek(0)
    error_template = "1 error occurred:\n\t* failed to {}\n\n"
    if magic != b"\x1f\x8b":
        return error_response(500, error_template.format("decompress snapshot: gzip: invalid header"))
    try:
        snapshot = archive.parse_snapshot(cluster, request.content, force=request.path == FORCE_PATH)
    except ArchiveError:
        message = "read snapshot file: failed to read or write snapshot data: unexpected EOF"
        return error_response(500, error_template.format(message))
    except archive.ForeignSnapshotError:
        message = "could not verify hash file, possibly the snapshot is using a different set of unseal keys"
        return error_response(400, f"{message}; use the snapshot-force API to bypass this check")
    if not cluster.apply_seconds:
        archive.apply_snapshot(cluster, snapshot)
        return Response(204)
    cluster.settled.clear()
    threading.Thread(target=_apply_with_delay, args=(cluster, snapshot), daemon=True).start()
    return Response(204)


def _apply_with_delay(cluster: DevelopmentCluster, restored: archive.ParsedSnapshot) -> None:
    """Apply a snapshot, as slowly as a real server."""
    time.sleep(cluster.apply_seconds)
    archive.apply_snapshot(cluster, restored)
    cluster.settled.set()


def handle_request(cluster: DevelopmentCluster, node: DevelopmentNode, request: Request) -> Response:
    """Handle a request to this node. A standby redirects all but the public routes to the leader."""
    if cluster.active is node:
        cluster.settled.wait()  # the leader does not respond while it applies a snapshot
    public_route = _PUBLIC_ROUTES.get((_route_method(request), request.path))
    if public_route is not None:
        return public_route(cluster, node, request)
    if not cluster.initialised or node.sealed:
        return error_response(503, "Vault is sealed")
    if cluster.active is None:
        return error_response(500, "local node not active but active cluster node not found")
    if cluster.active is not node:
        return Response(307, location=f"{cluster.active.address}/v1/{request.path}")
    return _handle_as_leader(cluster, node, request)


def _route_method(request: Request) -> str:
    return "PUT" if request.method == "POST" else request.method


def _handle_as_leader(cluster: DevelopmentCluster, node: DevelopmentNode, request: Request) -> Response:
    parts = request.path.split("/")
    if parts[0] == "auth" and "login" in parts[2:4]:
        status, auth, message = log_in(cluster, parts[1], parts[3:], request.json())
        return Response(status, envelope(auth=auth)) if auth else error_response(status, message)
    if request.path == "sys/wrapping/lookup":
        return _handle_wrapping_lookup(cluster, request)
    capabilities = cluster.capabilities(request.token, request.path)
    if capabilities is None:
        return error_response(403, "permission denied")
    if "root" not in capabilities and not capabilities & _REQUIRED_CAPABILITIES.get(request.method, set()):
        return error_response(403, PERMISSION_DENIED)
    if request.path.startswith("secret/data/"):
        return _handle_secret(cluster, request)
    route = _LEADER_ROUTES.get((_route_method(request), request.path))
    return (
        route(cluster, node, request)
        if route
        else error_response(404, f"no handler for route {request.path!r}")
    )


# --- public routes: every node, no token -------------------------------------------------------


def _handle_health(cluster: DevelopmentCluster, node: DevelopmentNode, _: Request) -> Response:
    is_active = cluster.active is node
    is_serving = cluster.initialised and not node.sealed
    if not cluster.initialised:
        status = 501
    elif node.sealed:
        status = 503
    elif is_active:
        status = 200
    else:
        status = 429
    mode = "disabled" if is_serving else "unknown"
    body: Body = {
        "initialized": cluster.initialised,
        "sealed": not is_serving,
        "standby": not is_active,
        "performance_standby": False,
        "replication_performance_mode": mode,
        "replication_dr_mode": mode,
        "server_time_utc": int(time.time()),
        "version": VERSION,
    }
    return Response(status, body | _cluster_identity(cluster, node))


def _handle_seal_status(cluster: DevelopmentCluster, node: DevelopmentNode, _: Request) -> Response:
    body: Body = {
        "type": "shamir",
        "initialized": cluster.initialised,
        "sealed": node.sealed,
        "t": 1,
        "n": 1,
        "progress": 0,
        "nonce": "",
        "version": VERSION,
        "build_date": "",
        "migration": False,
        "recovery_seal": False,
        "storage_type": "raft",
    }
    return Response(200, body | _cluster_identity(cluster, node))


def _cluster_identity(cluster: DevelopmentCluster, node: DevelopmentNode) -> Body:
    """Return the cluster's name and id, which a sealed node does not report."""
    if node.sealed or not cluster.initialised:
        return {}
    return {"cluster_name": cluster.name, "cluster_id": cluster.id}


def _handle_unseal(cluster: DevelopmentCluster, node: DevelopmentNode, request: Request) -> Response:
    if not cluster.initialised:
        return error_response(400, "Vault is not initialized")
    if not cluster.unseal(node, str(request.json().get("key", ""))):
        return error_response(
            400, "failed to decrypt keys from storage: cipher: message authentication failed"
        )
    return _handle_seal_status(cluster, node, request)


def _handle_leader(cluster: DevelopmentCluster, node: DevelopmentNode, _: Request) -> Response:
    if node.sealed or not cluster.initialised:
        return error_response(503, "Vault is sealed")
    active = cluster.active
    body: Body = {
        "ha_enabled": True,
        "is_self": active is node,
        "active_time": cluster.active_since if active is node else _ZERO_TIME,
        "leader_address": active.address if active else "",
        "leader_cluster_address": f"https://{archive.raft_address(active.address)}" if active else "",
        "raft_committed_index": cluster.index,
        "raft_applied_index": cluster.index,
    }
    return Response(200, body)


# --- leader routes -----------------------------------------------------------------------------


def _handle_seal(cluster: DevelopmentCluster, node: DevelopmentNode, _: Request) -> Response:
    cluster.seal(node)
    return Response(204)


def _handle_step_down(cluster: DevelopmentCluster, _node: DevelopmentNode, _: Request) -> Response:
    cluster.step_down()
    return Response(204)


def _handle_revoke_self(cluster: DevelopmentCluster, _node: DevelopmentNode, request: Request) -> Response:
    cluster.revoke(request.token)
    return Response(204)


def _handle_capabilities_self(
    cluster: DevelopmentCluster, _node: DevelopmentNode, request: Request
) -> Response:
    paths = request.json().get("paths")
    requested = [str(path) for path in paths] if isinstance(paths, list) else []
    capabilities: Body = {
        path: sorted(cluster.capabilities(request.token, path) or {"deny"}) for path in requested
    }
    return Response(200, capabilities | envelope(capabilities))


def _handle_wrap(cluster: DevelopmentCluster, _node: DevelopmentNode, request: Request) -> Response:
    seconds = request.wrap_ttl.removesuffix("s")
    if not seconds.isdecimal():
        return error_response(400, "endpoint requires response wrapping to be used")
    marker = f"s.{secrets.token_hex(12)}"
    with cluster.lock:
        cluster.markers.add(marker)
    wrap_info: Body = {
        "token": marker,
        "accessor": secrets.token_urlsafe(18),
        "ttl": int(seconds),
        "creation_time": now(),
        "creation_path": request.path,
    }
    return Response(200, envelope() | {"request_id": "", "wrap_info": wrap_info})


def _handle_wrapping_lookup(cluster: DevelopmentCluster, request: Request) -> Response:
    if request.json().get("token") not in cluster.markers:
        return error_response(400, "wrapping token is not valid or does not exist")
    return Response(200, envelope({"creation_path": "sys/wrapping/wrap", "creation_time": now()}))


def _handle_raft_configuration(cluster: DevelopmentCluster, node: DevelopmentNode, _: Request) -> Response:
    servers = [
        {
            "node_id": member.name,
            "address": archive.raft_address(member.address),
            "leader": member is node,
            "protocol_version": "3",
            "voter": True,
        }
        for member in cluster.nodes
    ]
    return Response(200, envelope({"config": {"servers": servers, "index": 0}}))


def _handle_autopilot_state(cluster: DevelopmentCluster, node: DevelopmentNode, _: Request) -> Response:
    healthy = [member for member in cluster.nodes if member.running and not member.sealed]
    servers = {
        member.name: {
            "id": member.name,
            "name": member.name,
            "address": archive.raft_address(member.address),
            "node_status": "alive" if member.running else "left",
            "last_contact": "0s",
            "last_term": cluster.term,
            "last_index": cluster.index,
            "healthy": member in healthy,
            "stable_since": cluster.active_since,
            "status": "leader" if member is node else "voter",
            "version": VERSION,
            "node_type": "voter",
        }
        for member in cluster.nodes
    }
    state = {
        "failure_tolerance": max(0, len(healthy) - (len(servers) // 2 + 1)),
        "healthy": len(healthy) == len(servers),
        "leader": node.name,
        "servers": servers,
        "voters": list(servers),
    }
    return Response(200, envelope(state))


def _handle_snapshot(cluster: DevelopmentCluster, _node: DevelopmentNode, _: Request) -> Response:
    return Response(200, stream=archive.take_snapshot(cluster))


def _handle_lookup_self(cluster: DevelopmentCluster, _node: DevelopmentNode, request: Request) -> Response:
    data: Body = {
        "accessor": secrets.token_urlsafe(18),
        "creation_time": int(time.time()),
        "creation_ttl": TOKEN_SECONDS,
        "display_name": "token",
        "entity_id": "",
        "expire_time": None,
        "explicit_max_ttl": 0,
        "id": request.token,
        "issue_time": now(),
        "meta": None,
        "num_uses": 0,
        "orphan": True,
        "path": "auth/token/create",
        "policies": list(cluster.tokens.get(request.token, ())),
        "renewable": True,
        "ttl": TOKEN_SECONDS,
        "type": "service",
    }
    return Response(200, envelope(data))


def _handle_secret(cluster: DevelopmentCluster, request: Request) -> Response:
    """Read or write a KV 2 secret."""
    path = request.path.removeprefix("secret/data/")
    if request.method == "GET":
        secret = cluster.secrets.get(path)
        if secret is None:
            return error_response(404)
    else:
        data = request.json().get("data")
        if not isinstance(data, dict):
            return error_response(400, "no data provided")
        secret = cluster.write(path, data)
    metadata = {
        "created_time": secret.created or now(),
        "custom_metadata": None,
        "deletion_time": "",
        "destroyed": False,
        "version": secret.version,
    }
    payload = {"data": secret.data, "metadata": metadata} if request.method == "GET" else metadata
    return Response(200, envelope(payload))


_Route = Callable[[DevelopmentCluster, DevelopmentNode, Request], Response]
_PUBLIC_ROUTES: dict[tuple[str, str], _Route] = {
    ("GET", "sys/health"): _handle_health,
    ("GET", "sys/leader"): _handle_leader,
    ("GET", "sys/seal-status"): _handle_seal_status,
    ("PUT", "sys/unseal"): _handle_unseal,
}
_LEADER_ROUTES: dict[tuple[str, str], _Route] = {
    ("PUT", "sys/seal"): _handle_seal,
    ("PUT", "sys/step-down"): _handle_step_down,
    ("PUT", "auth/token/revoke-self"): _handle_revoke_self,
    ("GET", "auth/token/lookup-self"): _handle_lookup_self,
    ("PUT", "sys/capabilities-self"): _handle_capabilities_self,
    ("PUT", "sys/wrapping/wrap"): _handle_wrap,
    ("GET", "sys/storage/raft/configuration"): _handle_raft_configuration,
    ("GET", "sys/storage/raft/autopilot/state"): _handle_autopilot_state,
    ("GET", SNAPSHOT_PATH): _handle_snapshot,
    ("PUT", SNAPSHOT_PATH): _handle_restore,
    ("PUT", FORCE_PATH): _handle_restore,
}
