"""The outcome of a restore on real servers in use: with old backups, clients, and similar backups.

- Tokens, leases and wrapped responses in the backup expire: restored.
- Clients update, create and delete secrets: restored.
- Clients write, and the leader dies: the outcome matches the next leader's data.
- The server has the data of a neighbouring backup: unknown, because that backup fits better.
- Many records have changed since the restore: unknown, because another backup would look the same.
"""

import pytest
from tests.harness import client
from tests.harness.openbao.server_program import OPENBAO, VAULT
from tests.harness.process import wait_until
from tests.servers.restore.clients import clients

from bao_backup.core.errors.restore import RestoreNotAppliedError, RestoreUnknownError, SnapshotNewerError

pytestmark = pytest.mark.servers
each_product = pytest.mark.parametrize("name", [OPENBAO, VAULT])


def namespaces_of(cluster, name):
    """Return the path prefixes of the root namespace and, on OpenBao, of a new namespace."""
    if not cluster.program.is_openbao:
        return [""]
    cluster.call_api("POST", f"sys/namespaces/{name}", {})
    return ["", f"{name}/"]


def issue_what_expires(cluster, namespace):
    """Create ten tokens, a cubbyhole, a lease and a wrapped response, which all expire in three seconds."""
    call_api, leader = cluster.call_api, cluster.leader()
    call_api("POST", f"{namespace}sys/mounts/ssh", {"type": "ssh", "config": {"default_lease_ttl": "3s"}})
    role = {"key_type": "otp", "default_user": "u", "cidr_list": "127.0.0.0/8"}
    call_api("POST", f"{namespace}ssh/roles/otp", role)
    call_api("POST", f"{namespace}ssh/creds/otp", {"ip": "127.0.0.1"})
    for ttl in ("3s",) * 9 + ("1h",):
        token = call_api("POST", f"{namespace}auth/token/create", {"ttl": ttl, "policies": ["default"]})
    for path, body in (("cubbyhole/x", {"a": "b"}), ("auth/token/renew-self", {"increment": "3s"})):
        call_api("POST", namespace + path, body, token=token["auth"]["client_token"])
    headers = {"X-Vault-Token": cluster.root_token, "X-Vault-Wrap-TTL": "3s"}
    url = f"{leader.url}/v1/{namespace}sys/wrapping/wrap"
    wrapped = client.request("POST", url, body=b'{"a": "b"}', headers=headers, context=leader.context)
    assert wrapped.status == 200


@each_product
def test_a_backup_with_expired_tokens_and_leases_is_restored_without_warnings(restore_site_of, name):
    """The restore must be confirmed although the server deletes the expired records right after it.

    This is hard because those records are most of what sets the backup apart from the former data.
    """
    restore_site = restore_site_of(name, 1)
    cluster, auth = restore_site.cluster, restore_site.root()
    cluster.write_secret("value", {"value": "old"})
    namespaces = namespaces_of(cluster, "old")
    for namespace in namespaces:
        issue_what_expires(cluster, namespace)
    restore_site.back_up(auth)
    cluster.write_secret("value", {"value": "new"})

    def expired():
        paths = [f"{namespace}sys/leases/lookup/auth/token/create?list=true" for namespace in namespaces]
        return all(
            cluster.leader().request("GET", path, token=cluster.root_token).status == 404 for path in paths
        )

    wait_until("the tokens to expire", expired, seconds=60, every=0.2)
    assert restore_site.restore(auth).warnings == ()
    assert restore_site.data() == "old"
    wait_until("the restored tokens to expire", expired, seconds=60, every=0.2)
    assert restore_site.find_out(auth) == "old"
    restore_site.safety_key = ""
    assert restore_site.find_out(auth) == "old", "all other records are equal, so no safety backup is needed"


@each_product
def test_a_restore_is_confirmed_while_clients_keep_writing(restore_site_of, name):
    """A backup taken after the restore must not count as a better match for the server's data."""
    restore_site = restore_site_of(name, 1)
    with clients(restore_site.cluster, namespaces_of(restore_site.cluster, "team")) as write:
        auth = restore_site.prepare(lambda restore_site: restore_site.root())
        key = restore_site.key
        restore_site.back_up_next()
        restore_site.key = key
        restore_site.restore(auth)
        assert restore_site.data() == "old"
        write()
        restore_site.back_up_next()
        restore_site.key = key
        assert restore_site.find_out(auth) == "old"


def test_the_outcome_matches_the_data_if_clients_write_and_the_leader_dies(restore_site_of):
    """The writes must not make a failed restore look applied, or an applied one look failed.

    The leader is killed as soon as it has accepted the snapshot.
    """
    restore_site = restore_site_of(OPENBAO, 3)
    leader = restore_site.cluster.leader()
    with clients(restore_site.cluster, [""]):
        auth = restore_site.prepare(lambda restore_site: restore_site.root())
        restore_site.accepted = lambda: restore_site.cluster.kill(leader)
        try:
            restore_site.restore(auth)
        except RestoreNotAppliedError:
            reported = "new"
        else:
            reported = "old"
        assert reported == restore_site.data()
        assert restore_site.find_out(auth) == restore_site.data()


@each_product
def test_find_out_confirms_the_restored_backup_but_not_its_near_identical_neighbours(restore_site_of, name):
    """Each backup differs from the next by one secret that was deleted, created or updated.

    The whole engine is deleted before the restore. For each neighbour, `find_out` reports an unknown outcome.
    Once many records have changed, it does so for the restored backup too.
    """
    restore_site = restore_site_of(name, 1)
    cluster, auth = restore_site.cluster, restore_site.root()
    cluster.call_api("POST", "sys/mounts/near", {"type": "kv"})
    for number in range(30):
        cluster.call_api("POST", f"near/{number}", {"a": "b"})
    keys = [restore_site.back_up_next()]
    for method, path in (("POST", "0"), ("DELETE", "1"), ("POST", "new"), ("POST", "2"), ("DELETE", "3")):
        cluster.call_api(method, f"near/{path}", {"a": "c"})
        keys.append(restore_site.back_up_next())
    cluster.call_api("DELETE", "sys/mounts/near")
    restore_site.key = restored = keys.pop(2)
    assert restore_site.restore(auth).warnings == ()
    assert restore_site.find_out(auth) == "old"
    for restore_site.key in keys:
        with pytest.raises(RestoreUnknownError) as caught:
            restore_site.find_out(auth)
        assert "run this again with --key" in caught.value.hint

    restore_site.key = restored
    for number in range(30):
        cluster.call_api("POST", f"near/{number}", {"a": "d"})
    with pytest.raises(
        RestoreUnknownError, match="so much differs that the data may come from another backup"
    ):
        restore_site.find_out(auth)


def test_a_vault_backup_warns_on_openbao_and_an_openbao_backup_is_refused_on_vault(restore_site_of):
    """The warning and the refusal come while the restore is prepared.

    Both products have 2.x versions, so the version number alone does not identify the product.
    """
    openbao, vault = restore_site_of(OPENBAO, 1), restore_site_of(VAULT, 1)
    for restore_site in (openbao, vault):
        restore_site.back_up(restore_site.root())
    assert not [warning for warning in vault.propose(vault.root()).warnings if "is from" in warning]
    openbao.store, vault.store = vault.store, openbao.store
    warnings = openbao.propose(openbao.root()).warnings
    assert [warning for warning in warnings if "is from Vault, and the server is OpenBao" in warning]
    with pytest.raises(SnapshotNewerError, match=r"from OpenBao .*, and the server is Vault"):
        vault.propose(vault.root())
