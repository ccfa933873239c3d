"""Cues that cause the incidents which the recovery pages undo, and check that they are undone."""

from tests.harness.postgres import ADMIN, ADMIN_PASSWORD, Postgres
from tests.servers.manual import grants
from tests.servers.manual.cues.cue import cue
from tests.servers.manual.route import PLAIN_INIT, how_to
from tests.servers.manual.site import PASSWORD
from tests.servers.restore.disaster_site import a_second_later

MISTAKE = "a-mistake"
A_TIME = r"2026-11-2\dT\d\d:00:00Z"


def lose_secrets(site):
    """Overwrite one secret, delete another, and create a third."""
    site.set_password("db", MISTAKE)
    site.cluster.call_api("DELETE", "secret/metadata/app/smtp")
    site.set_password("webhook", "newer")


@cue(PLAIN_INIT, "bao-backup secrets restore")
def a_secret_is_overwritten(reader):
    """Overwrite a secret, and check that the step restores it from the newest backup."""
    reader.choose(reader.site.backups()[-1])
    reader.site.set_password("db", MISTAKE)
    yield
    assert reader.site.password("db") == PASSWORD


@cue(how_to("restore-secrets"))
def secrets_and_an_engine_are_lost(reader):
    """Lose secrets and a PKI engine between two backups. From here on, the shell has an auditor's keys."""
    cluster = reader.site.cluster
    grants.use_keys(reader, "auditor", "--for verify")
    cluster.call_api("PUT", "sys/mounts/pki", {"type": "pki"})
    cluster.call_api("PUT", "pki/root/generate/internal", {"common_name": "example", "key_type": "ec"})
    reader.choose(reader.back_up())
    lose_secrets(reader.site)
    cluster.call_api("DELETE", "sys/mounts/pki")
    reader.back_up()
    yield


def without_an_identity(reader):
    """Unset the identity. In an emergency the reader has a new shell, so the page must name the identity."""
    reader.run("unset BAO_BACKUP_IDENTITY")
    yield


to_restore_secrets = cue(how_to("restore-secrets"))(without_an_identity)
to_open_a_backup = cue(how_to("opening-a-backup"))(without_an_identity)
to_browse = cue(how_to("browse"))(without_an_identity)
to_roll_back = cue(how_to("roll-back"))(without_an_identity)


@cue("Bring one secret back")
def secrets_are_lost_again(reader):
    """Lose the secrets again, because the page's overview has already restored them."""
    lose_secrets(reader.site)
    yield
    assert reader.site.password("db") == PASSWORD


@cue("Bring a folder back")
def the_folder_is_whole_again(reader):
    """Check that the step restores the deleted secret and leaves the newer one alone."""
    yield
    assert [reader.site.password(name) for name in ("smtp", "webhook")] == [PASSWORD, "newer"]


@cue("database/config/app")
def a_database_password_is_overwritten(reader):
    """Overwrite the password of a real database, since the server tests the restored password against it."""
    cluster = reader.site.cluster
    with Postgres() as database:
        connection = {"plugin_name": "postgresql-database-plugin", "connection_url": database.url()}
        cluster.call_api("PUT", "sys/mounts/database", {"type": "database"})
        cluster.call_api(
            "PUT", "database/config/app", connection | {"username": ADMIN, "password": ADMIN_PASSWORD}
        )
        download_new_backup(reader)
        cluster.call_api("PUT", "database/config/app", {"password": MISTAKE, "verify_connection": False})
        yield


@cue("bao-backup browse", "auth/approle/role/web")
def a_role_to_look_at(reader):
    """Create a role to browse, write the unseal keys to a file, and download a new backup."""
    reader.site.cluster.call_api("PUT", "auth/approle/role/web", {"token_policies": "web"})
    reader.site.write("keys.txt", "\n".join(reader.site.unseal_keys))
    download_new_backup(reader)
    yield


def download_new_backup(reader):
    """Take a backup of the current data, and download it as `vault.snap`."""
    reader.back_up()
    reader.run("rm vault.snap && bao-backup download --config clusters.yaml latest vault.snap")


@cue(how_to("roll-back"))
def a_bad_change(reader):
    """Overwrite a secret after a backup, and give the reader a token for the roll-back.

    As is usual, that token is newer than the backup, so the restore erases it.
    """
    site = reader.site
    reader.back_up()
    site.examples[A_TIME] = a_second_later()
    site.set_password("db", MISTAKE)
    reader.answers["Token (will be hidden): "] = grants.restore_token(reader)
    reader.run("unset BAO_TOKEN")
    yield
