"""Database engines of real servers with a real PostgreSQL: what is restored creates users that log in."""

import uuid

import pytest
from tests.harness.postgres import Postgres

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
#: As the help names them.
RIGHTS = {
    f"db/{each}/*": ["read", "list", "create", "update"] for each in ("config", "roles", "static-roles")
}


@pytest.fixture(scope="module")
def postgres():
    """One for all tests."""
    with Postgres() as server:
        yield server


def new_user(postgres):
    """The name of a superuser with `PASSWORD`."""
    name = f"user_{uuid.uuid4().hex}"
    postgres.execute(f"CREATE ROLE {name} SUPERUSER LOGIN PASSWORD '{PASSWORD}'")
    return name


def connect(site, name, **fields):
    """Write a connection."""
    plugin = {"plugin_name": "postgresql-database-plugin", "allowed_roles": "app,fixed"}
    site.ask("PUT", f"db/config/{name}", plugin | fields)


def logs_in(site, postgres, path):
    """Whether the credentials at a path work. Their lease is revoked."""
    answer = site.ask("GET", f"db/{path}")
    works = postgres.admits(answer["data"]["username"], answer["data"]["password"])
    if answer["lease_id"]:
        site.ask("PUT", "sys/leases/revoke", {"lease_id": answer["lease_id"], "sync": True})
    return works


@pytest.fixture
def db(site, postgres):
    """An engine with the connection `pg`, whose password only the server knows, and two of its roles."""
    site.ask("PUT", "sys/mounts/db", {"type": "database"})
    login = {"username": new_user(postgres), "password": PASSWORD}
    connect(site, "pg", connection_url=postgres.url(), max_open_connections=3, **login)
    site.ask("PUT", "db/rotate-root/pg")
    site.ask("PUT", "db/roles/app", ROLE)
    fixed = {"db_name": "pg", "username": new_user(postgres), "rotation_period": "24h"}
    site.ask("PUT", "db/static-roles/fixed", fixed)
    return site


def test_a_disabled_engine_comes_back(db, postgres):
    """Only the rotation that the plan names happens, and only after the plan."""
    inline = new_user(postgres)
    connect(db, "inline", connection_url=postgres.url(f"{inline}:{PASSWORD}"))
    db.ask("PUT", "db/roles/forbidden", ROLE)
    paths = ("db/config/pg", "db/config/inline", "db/roles/app", "db/static-roles/fixed")
    before, fixed = [db.read(path) for path in paths], db.read("db/static-creds/fixed")
    db.back_up()
    db.ask("DELETE", "sys/mounts/db")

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


def test_a_connection_brings_its_missing_roles(db, postgres):
    """Users and leases stay as they are, and the roles of other connections stay lost."""
    db.ask("PUT", "db/roles/other", ROLE | {"db_name": "other"})
    db.ask("PUT", "db/roles/edited", ROLE)
    leased, fixed = db.read("db/creds/app"), db.read("db/static-creds/fixed")
    db.back_up()
    db.ask("PUT", "db/roles/edited", {"default_ttl": "5m"})
    for path in ("config/pg", "roles/app", "roles/other"):
        db.ask("DELETE", f"db/{path}")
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


def test_a_stale_password_replaces_no_valid_one(db, postgres):
    """The password was rotated after the backup, so the server has the only copy."""
    db.back_up()
    db.ask("PUT", "db/rotate-root/pg")
    connect(db, "pg", allowed_roles="app")
    db.ask("DELETE", "db/static-roles/fixed")

    refused = db.restore("db/config/pg", *JSON)

    assert refused.code != 0
    assert "rotated after the backup" in refused.err
    assert db.read("db/static-roles/fixed") is None
    db.ask("PUT", "db/reset/pg")
    assert logs_in(db, postgres, "creds/app")
