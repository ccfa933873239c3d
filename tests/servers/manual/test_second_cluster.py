"""Two clusters back up from one host into one bucket, next to somebody else's cron job, data and token."""

import re

import pytest
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.page import blocks_of
from tests.harness.receivers import Hook
from tests.servers.manual.actions import paste_command, run_crontab
from tests.servers.manual.cues.start import CONFIRMATION
from tests.servers.manual.pages import steps_of
from tests.servers.manual.route import PRODUCTION, SECOND_CLUSTER, production_steps
from tests.servers.manual.site import BUCKET, PASSWORD
from tests.servers.manual.walk import walk

pytestmark = pytest.mark.servers

#: The name prefix of each cluster's store users, by cluster name.
USERS = {"vault": "store", "staging": "staging"}
THEIR_OBJECT = "database/monday.sql"


@pytest.fixture
def staging(tmp_path, server_binary, authority):
    """The second cluster."""
    with RaftCluster(tmp_path / "staging", server_binary, authority=authority) as cluster:
        cluster.write_secret("app/db", {"password": PASSWORD})
        yield cluster


def test_two_clusters_on_one_host_back_up_and_roll_back_without_harming_others(reader, staging):
    """The first cluster uses the systemd service and the second uses cron, with the same bucket.

    Each cluster's store keys are denied access to the other's backups. Somebody else's crontab lines, object
    and token survive.
    """
    site = reader.site
    their_crontab = f"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:{site.home}/bin\n"
    their_crontab += "0 1 * * * bao version\n"
    (site.home / "crontab").write_text(their_crontab)
    site.minio.root.put(BUCKET, THEIR_OBJECT, b"dump")
    their_keys = site.minio.add_user("database", "a-password", ["s3:GetObject"], [BUCKET])
    their_token = site.cluster.call_api("POST", "auth/token/create", {})["auth"]["client_token"]

    walk(reader, production_steps())
    with Hook() as pings:
        set_up_staging(reader, staging, pings)
        crontab = (site.home / "crontab").read_text()
        assert crontab.startswith(their_crontab)
        assert len(re.findall(r"^\w+=", crontab, re.MULTILINE)) == 1
        tests = len(pings.accepted)
        assert run_crontab(reader, crontab).startswith("OpenBao")
        assert len(pings.accepted) > tests
    for command in ("trigger vault --wait", "health"):
        paste_command(reader, f"bao-backup {command}")
    check_keys_stay_apart(site)

    site.set_password("db", "a mistake")
    staging.write_secret("app/db", {"password": "a mistake"})
    for name, safe in (("vault", site.safe), ("staging", site.home / "safe-staging")):
        roll_back(reader, name, safe)
    assert (site.password("db"), staging.read_secret("app/db")["password"]) == (PASSWORD, PASSWORD)
    site.cluster.call_api("GET", "auth/token/lookup-self", token=their_token)
    assert their_keys.get(BUCKET, THEIR_OBJECT) == b"dump"
    reader.read_notifications()
    assert not reader.faults, "\n".join(reader.faults)


def set_up_staging(reader, staging, pings):
    """Follow the page's section on a second cluster. Its cron command runs twice, which must be harmless."""
    site = reader.site
    reader.export(BAO_ADDR=staging.addresses[0], BAO_TOKEN=staging.root_token)
    maker, pruner = map(site.administrator.keys_of, ("staging", "staging-prune"))
    reader.answers |= {
        "makes backups: ": maker["accessKeyId"],
        "Its secret key: ": maker["secretAccessKey"],
        "deletes old backups: ": pruner["accessKeyId"],
        "secret key: ": pruner["secretAccessKey"],
        "Target, as": f"s3://{BUCKET}?endpoint={site.minio.url}&pathStyle=true",
        "File with the store's CA": site.minio.ca_file,
        "Offsite target": "",
        "Ping URL": pings.address,
        "URL to notify": site.hook.address,
    }
    steps = [step for step in steps_of(PRODUCTION) if step.heading == SECOND_CLUSTER]
    walk(reader, [*steps, *(step for step in steps if "crontab" in step.text)])
    reader.run("unset BAO_TOKEN")
    paste_command(reader, site.fill_in("bao-backup check --config /etc/bao-backup-staging/clusters.yaml"))


def check_keys_stay_apart(site):
    """Assert that each store user can read its own cluster's newest backup, but not touch others' objects."""
    newest = {name: max(key for key in site.backups() if f"/{name}/" in key) for name in USERS}
    for name, user in USERS.items():
        (other,) = (key for key in newest.values() if key != newest[name])
        for s3 in (site.administrator.users[user], site.administrator.users[f"{user}-prune"]):
            assert s3.request("GET", f"/{BUCKET}/{newest[name]}").status == 200
            for key in (other, THEIR_OBJECT):
                assert {s3.request(verb, f"/{BUCKET}/{key}").status for verb in ("GET", "PUT", "DELETE")} == {
                    403
                }


def roll_back(reader, name, safe):
    """Roll back by the safe's page, including "Afterwards", as an administrator who is already logged in."""
    site = reader.site
    keys = site.administrator.keys_of(USERS[name])
    reader.answers |= {
        "AWS_ACCESS_KEY_ID: ": keys["accessKeyId"],
        "AWS_SECRET_ACCESS_KEY: ": keys["secretAccessKey"],
        CONFIRMATION: f"default/{name}",
    }
    (site.home / ".vault-token").write_text(site.cluster.root_token)
    reader.run(f"cd {safe}")
    for block in blocks_of((safe / "README.md").read_text()):
        if block.heading in ("Start here", "A roll-back", "Afterwards"):
            reader.run(block.text)
