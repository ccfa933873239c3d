"""Cues for the page that sets up production. It has a cluster name of its own, on the site's servers."""

from tests.servers.manual.actions import paste_command
from tests.servers.manual.cues.cue import cue
from tests.servers.manual.route import PRODUCTION, README
from tests.servers.manual.site import BUCKET


@cue(PRODUCTION)
def an_administrator(reader):
    """The page's reader may create logins, and has two users of the store, which may do nothing yet."""
    site = reader.site
    reader.export(BAO_TOKEN=site.cluster.root_token)
    for secret in ("store", "store-prune"):
        keys = site.administrator.keys_of(secret)
        reader.answers |= {f"{secret}/{name}: ": value for name, value in keys.items()}
    reader.answers |= {"notify/ping: ": site.pings.address, "notify/ops: ": site.hook.address}
    yield


@cue(PRODUCTION, "bao-backup check")
def the_administrator_logs_out(reader):
    """From here on, only the logins that the page has made are in use."""
    reader.run("unset BAO_TOKEN")
    reader.site.hook.accepted.clear()  # the test message
    yield


@cue(README, "bao-backup init")
def the_service_works_too(reader):
    """The page's other choice, without systemd. Then the README gets the new folder that it asks for."""
    site = reader.site
    pings = len(site.pings.accepted)
    for command in ("serve", "trigger prod --wait", "health"):
        paste_command(reader, f"bao-backup {command}")
    reader.interrupt("serve")
    assert len(site.pings.accepted) > pings > 1
    assert [ping.target for ping in site.pings.accepted if ping.target.endswith("/fail")] == []

    newest = site.backups()[-1]
    assert newest.startswith("default/prod/")
    assert newest.endswith(".snap.age")
    assert site.administrator.users["store"].request("DELETE", f"/{BUCKET}/{newest}").status == 403

    for key in site.minio.root.keys_in(BUCKET):
        site.minio.root.ask("DELETE", f"/{BUCKET}/{key}")
    reader.run('rm -r clusters.yaml secrets "$STATE_DIRECTORY"; unset BAO_BACKUP_CONFIG; umask 022')
    yield
