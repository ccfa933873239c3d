"""Restoring database engines with a real PostgreSQL: the restored roles create users that can log in."""

import json
import uuid

import pytest
from tests.harness.openbao.server_program import OPENBAO
from tests.harness.postgres import Postgres
from tests.servers.secrets.accident import printed_command

pytestmark = pytest.mark.servers

JSON = ("-o", "json")
PASSWORD = "first-password"
ROLE = {
    "db_name": "pg",
    "creation_statements": ["CREATE ROLE \"{{name}}\" LOGIN PASSWORD '{{password}}'"],
    "revocation_statements": ['DROP ROLE "{{name}}"'],
    "default_ttl": "1h",
    "max_ttl": "2h",
}
#: The capabilities that the command's help lists.
RIGHTS = {
    f"db/{each}/*": ["read", "list", "create", "update"] for each in ("config", "roles", "static-roles")
}


@pytest.fixture(scope="module")
def postgres():
    """Start one PostgreSQL server for all tests of this module."""
    with Postgres() as server:
        yield server


def new_user(postgres):
    """Create a superuser with `PASSWORD`, and return its name."""
    name = f"user_{uuid.uuid4().hex}"
    postgres.execute(f"CREATE ROLE {name} SUPERUSER LOGIN PASSWORD '{PASSWORD}'")
    return name


def connect(site, name, **fields):
    """Create or update a database connection."""
    plugin = {"plugin_name": "postgresql-database-plugin", "allowed_roles": "app,fixed"}
    site.call_api("PUT", f"db/config/{name}", plugin | fields)


def logs_in(site, postgres, path):
    """Return whether the credentials at a path can log in, and revoke their lease."""
    answer = site.call_api("GET", f"db/{path}")
    works = postgres.admits(answer["data"]["username"], answer["data"]["password"])
    if answer["lease_id"]:
        site.call_api("PUT", "sys/leases/revoke", {"lease_id": answer["lease_id"], "sync": True})
    return works


@pytest.fixture
def db(site, postgres):
    """Set up an engine with two roles and the connection `pg`, whose password only the server knows."""
    site.call_api("PUT", "sys/mounts/db", {"type": "database"})
    login = {"username": new_user(postgres), "password": PASSWORD}
    connect(site, "pg", connection_url=postgres.url(), max_open_connections=3, **login)
    site.call_api("PUT", "db/rotate-root/pg")
    site.call_api("PUT", "db/roles/app", ROLE)
    fixed = {"db_name": "pg", "username": new_user(postgres), "rotation_period": "24h"}
    site.call_api("PUT", "db/static-roles/fixed", fixed)
    return site


def test_a_disabled_database_engine_is_restored_and_issues_working_credentials(db, postgres):
    """The plan announces the rotation of the static role's password, and a dry run does not rotate it.

    The password of a connection is not rotated. Neither of the backup's passwords is printed.
    """
    inline = new_user(postgres)
    connect(db, "inline", connection_url=postgres.url(f"{inline}:{PASSWORD}"))
    db.call_api("PUT", "db/roles/forbidden", ROLE)
    paths = ("db/config/pg", "db/config/inline", "db/roles/app", "db/static-roles/fixed")
    before, fixed = [db.read(path) for path in paths], db.read("db/static-creds/fixed")
    db.back_up()
    db.call_api("DELETE", "sys/mounts/db")

    planned = db.restore("db/", "--recursive", "--enable", "--dry-run", *JSON)
    assert f"rotates the password of {fixed['username']}" in planned.notes["db/static-roles/fixed"]
    assert postgres.admits(fixed["username"], fixed["password"])
    done = db.restore("db/", "--recursive", "--enable", *JSON)

    assert done.code == 0, done.err
    shown = planned.out + planned.err + done.out + done.err
    assert PASSWORD not in shown
    assert fixed["password"] not in shown
    rotated = {"last_vault_rotation": None}
    assert [db.read(path) | rotated for path in paths] == [fields | rotated for fields in before]
    assert logs_in(db, postgres, "creds/app")
    assert logs_in(db, postgres, "static-creds/fixed")
    assert postgres.admits(inline, PASSWORD)
    assert db.status("GET", "db/creds/forbidden") >= 400
    again = db.restore("db/", "--recursive", *JSON)
    assert again.code == 0, again.err
    assert again.plan == {path: "not compared" if "/config/" in path else "unchanged" for path in again.plan}


def test_restoring_a_connection_also_restores_its_missing_roles(db, postgres):
    """The connection and the roles belong to a database engine.

    Existing users keep their passwords. Edited roles and those of other connections are not restored. If the
    token may not create the roles, the connection is not written either.
    """
    db.call_api("PUT", "db/roles/other", ROLE | {"db_name": "other"})
    db.call_api("PUT", "db/roles/edited", ROLE)
    leased, fixed = db.read("db/creds/app"), db.read("db/static-creds/fixed")
    db.back_up()
    db.call_api("PUT", "db/roles/edited", {"default_ttl": "5m"})
    for path in ("config/pg", "roles/app", "roles/other"):
        db.call_api("DELETE", f"db/{path}")
    db.use_token(RIGHTS | {"db/roles/*": ["read", "list"]})
    refused = db.restore("db/config/pg", *JSON)
    assert "create on db/roles/app" in refused.err
    assert db.read("db/config/pg") is None
    db.use_token(RIGHTS)

    done = db.restore("db/config/pg", *JSON)

    assert done.code == 0, done.err
    assert done.plan == {
        "db/config/pg": "create",
        "db/roles/app": "create",
        "db/roles/edited": "changed",
        "db/static-roles/fixed": "unchanged",
    }
    assert logs_in(db, postgres, "creds/app")
    assert all(postgres.admits(each["username"], each["password"]) for each in (leased, fixed))


def test_restoring_a_connection_fails_if_its_password_was_rotated_after_the_backup(db, postgres):
    """The database connection keeps working, which matters as only the server has the valid password."""
    db.back_up()
    db.call_api("PUT", "db/rotate-root/pg")
    connect(db, "pg", allowed_roles="app")
    db.call_api("DELETE", "db/static-roles/fixed")

    refused = db.restore("db/config/pg", *JSON)

    assert refused.code != 0
    assert "rotated after the backup" in refused.err
    assert db.read("db/static-roles/fixed") is None
    db.call_api("PUT", "db/reset/pg")
    assert logs_in(db, postgres, "creds/app")


def test_a_connection_that_cannot_be_compared_is_restored_by_the_printed_command(db, postgres):
    """Only the database password differs, and the API hides it. Writing it by default might undo a rotation.

    So neither a plain `secrets restore` nor a recursive one with --overwrite writes it. If a visible field
    differs, a restore by path writes the connection.
    """
    words = (
        f"host=127.0.0.1 port={postgres.port} dbname=postgres user={{{{username}}}} password={{{{password}}}}"
    )
    connect(db, "pg", connection_url=words)
    db.back_up()
    connect(db, "pg", password="wrong", verify_connection=False)

    for arguments in (("db/config/pg",), ("db/", "-r", "--overwrite")):
        kept = db.restore(*arguments)
        assert (kept.code, kept.out.splitlines()[-1]) == (0, "nothing was written; 1 not compared"), kept.err
    assert db.status("GET", "db/creds/app") == 500

    assert db.run(printed_command(kept)).code == 0
    assert logs_in(db, postgres, "creds/app")

    connect(db, "pg", max_connection_lifetime="1h")
    assert "different max_connection_lifetime" in db.restore("db/", "-r", *JSON).notes["db/config/pg"]
    assert db.restore("db/config/pg").code == 0
    assert not db.read("db/config/pg")["connection_details"].get("max_connection_lifetime")
    assert logs_in(db, postgres, "creds/app")


def test_refused_database_items_are_explained_and_hold_back_only_their_dependants(db, postgres):
    """The server refuses a connection and three static roles during `secrets restore`.

    Each cause is named, without the driver's error. The role that needs the refused connection is not
    written, and the other roles work. The static roles matter because servers refuse them with a 500, which
    looks like a failure of the server itself.
    """
    users = {name: new_user(postgres) for name in ("dropped", "unlisted", "stale", "root", "weak", "strong")}
    for name, user in (("old", users["root"]), ("weak", users["weak"])):
        connect(db, name, connection_url=postgres.url(), username=user, password=PASSWORD, allowed_roles="*")
    connect(db, "pg", allowed_roles="*")
    for name, connection in {"dropped": "pg", "unlisted": "pg", "stale": "old", "strong": "weak"}.items():
        role = {"db_name": connection, "username": users[name], "rotation_period": "24h"}
        db.call_api("PUT", f"db/static-roles/{name}", role)
    connect(db, "pg", allowed_roles="app,fixed,dropped")
    db.back_up()
    db.call_api("DELETE", "sys/mounts/db")
    postgres.execute(
        f"DROP ROLE {users['dropped']}; ALTER ROLE {users['root']} PASSWORD 'newer'; "
        f"ALTER ROLE {users['weak']} NOSUPERUSER"
    )

    done = db.restore("db/", "-r", "--enable", *JSON)

    result = json.loads(done.out)
    refused = {step["path"]: step["note"] for step in result["refused"]}
    causes = {
        "db/config/old": "cannot log in",
        "db/static-roles/dropped": "its user does not exist",
        "db/static-roles/strong": "is not allowed to change that password",
        "db/static-roles/unlisted": "allowed_roles",
    }
    assert (done.code, refused.keys()) == (1, causes.keys()), done.err
    assert all(cause in refused[path] for path, cause in causes.items()), refused
    assert [step["path"] for step in result["heldBack"]] == ["db/static-roles/stale"]
    assert "SQLSTATE" not in done.out + done.err
    assert db.call_api("LIST", "db/static-roles")["data"]["keys"] == ["fixed"]
    assert logs_in(db, postgres, "creds/app")
    assert logs_in(db, postgres, "static-creds/fixed")


def test_missing_password_policies_are_restored_with_their_connection_or_role(db):
    """The connection and the role belong to a database engine.

    A password policy that exists on the server is overwritten when it is restored by its own path, but not by
    a restore of the engine with --overwrite.
    """
    lengths, folder = {"of-connection": 31, "of-role": 33}, "sys/policies/password/"

    def put_policy(name, length):
        rules = f'length = {length}\nrule "charset" {{ charset = "abcdefgh" }}'
        db.call_api("PUT", folder + name, {"policy": rules})

    def generated():
        return [len(db.read(f"db/{path}")["password"]) for path in ("static-creds/fixed", "creds/app")]

    for name, length in lengths.items():
        put_policy(name, length)
    connect(db, "pg", password_policy="of-connection")
    db.call_api("PUT", "db/roles/app", {"credential_config": {"password_policy": "of-role"}})
    db.back_up()
    for path in ("sys/mounts/db", *(folder + name for name in lengths)):
        db.call_api("DELETE", path)

    done = db.restore("db/", "-r", "--enable", *JSON)
    assert (done.code, [done.plan[folder + name] for name in lengths]) == (0, ["create"] * 2), done.err
    assert generated() == [31, 33]

    for path in ("db/static-roles/fixed", f"{folder}of-connection"):
        db.call_api("DELETE", path)
    put_policy("of-role", 40)
    assert db.restore("db/static-roles/fixed").code == 0
    assert db.restore("db/", "-r", "--overwrite", *JSON).plan[f"{folder}of-role"] == "changed"
    assert generated() == [31, 40]
    assert db.restore(f"{folder}of-role").code == 0
    assert generated() == [31, 33]

    db.use_token(RIGHTS)
    limited = db.restore("db/", "-r", *JSON)
    assert (limited.code, limited.plan[f"{folder}of-role"]) == (0, "not compared"), limited.err
    for name in lengths:
        db.call_api("DELETE", folder + name)


@pytest.mark.parametrize("site", [OPENBAO], indirect=True)
def test_restoring_a_database_engine_into_a_namespace_creates_its_password_policy_there(site, postgres):
    """The command that a second run prints overwrites the connection at its path in the namespace."""
    rules = 'length = 35\nrule "charset" { charset = "abcdefgh" }'
    site.call_api("PUT", "sys/policies/password/long", {"policy": rules})
    site.call_api("PUT", "sys/mounts/db", {"type": "database"})
    login = {"username": new_user(postgres), "password": PASSWORD}
    connect(site, "pg", connection_url=postgres.url(), password_policy="long", **login)
    site.call_api("PUT", "db/roles/app", ROLE)
    site.back_up()
    site.call_api("DELETE", "sys/policies/password/long")
    site.call_api("PUT", "sys/namespaces/data", {})
    site.call_api("PUT", "data/sys/mounts/eu/db", {"type": "database"})

    done = site.restore("db/", "-r", "--into", "data/eu/db/", *JSON)

    assert (done.code, done.plan["data/sys/policies/password/long"]) == (0, "create"), done.err
    assert len(site.read("data/eu/db/creds/app")["password"]) == 35
    alone = site.run(printed_command(site.restore("db/", "-r", "--into", "data/eu/db", *JSON)))
    assert (alone.code, alone.plan["data/eu/db/config/pg"]) == (0, "overwrite"), alone.err
    site.call_api("DELETE", "sys/namespaces/data")
