"""The database scenario: a PostgreSQL connection with a rotated password, and dynamic and static roles."""

import time
import uuid

from tests.contracts.secrets.scenario import Mount, Part, enable

ENGINE = "database/"


def fill(site, services):
    """Yield the database mount.

    Each server gets its own PostgreSQL users, because it rotates their passwords.
    """
    postgres = services.postgres
    owner, fixed = (f"user_{uuid.uuid4().hex}" for _ in range(2))
    postgres.execute(f"CREATE ROLE {owner} SUPERUSER LOGIN PASSWORD 'first'; CREATE ROLE {fixed} LOGIN")
    enable(site, ENGINE, "database")
    site.put_data(
        f"{ENGINE}config/pg",
        plugin_name="postgresql-database-plugin",
        connection_url=postgres.url(),
        username=owner,
        password="first",
        allowed_roles="app,fixed",
    )
    site.put_data(f"{ENGINE}rotate-root/pg")
    creation = "CREATE ROLE \"{{name}}\" LOGIN PASSWORD '{{password}}'"
    for name in ("app", "forbidden"):
        site.put_data(f"{ENGINE}roles/{name}", db_name="pg", creation_statements=creation, default_ttl="1h")
    site.put_data(f"{ENGINE}static-roles/fixed", db_name="pg", username=fixed, rotation_period="24h")

    def creates_users(site):
        requested_at = time.monotonic()
        lease = site.call_api("GET", f"{ENGINE}creds/app")
        # The server reports the lease's remaining time after storing it, rounded to seconds.
        assert round(3600 - (time.monotonic() - requested_at)) <= lease["lease_duration"] <= 3600
        assert postgres.admits(lease["data"]["username"], lease["data"]["password"])
        site.put_data("sys/leases/revoke", lease_id=lease["lease_id"], sync=True)
        assert site.status("GET", f"{ENGINE}creds/forbidden") >= 400

    def knows_password(site):
        assert postgres.admits(fixed, site.call_api("GET", f"{ENGINE}static-creds/fixed")["data"]["password"])

    parts = [
        Part("config/pg", creates_users),
        Part("roles/app", creates_users),
        Part("static-roles/fixed", knows_password),
    ]
    yield Mount(ENGINE, parts)
