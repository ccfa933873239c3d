"""Cues for the page that sets up production."""

from tests.harness import trust
from tests.servers.manual.cues.cue import cue
from tests.servers.manual.route import PLAIN_INIT, PRODUCTION, UNATTENDED
from tests.servers.manual.site import BUCKET


@cue(PRODUCTION, UNATTENDED)
def files_with_the_answers(reader):
    """Write the input files for an unattended `init`, as the page's table describes them."""
    site = reader.site
    site.write("admin.token", site.cluster.root_token)
    site.write("receivers.txt", f"ping={site.pings.address}\nops={site.hook.address}\n")
    lines = "AWS_ACCESS_KEY_ID={accessKeyId}\nAWS_SECRET_ACCESS_KEY={secretAccessKey}\n"
    for file, user in (("backup.env", "store"), ("prune.env", "store-prune")):
        site.write(file, lines.format_map(site.administrator.keys_of(user)))
    site.examples["--prune-credentials"] = f"--store-ca {site.minio.ca_file} --prune-credentials"
    yield
    reader.run("rm admin.token backup.env prune.env receivers.txt")


@cue(PRODUCTION, "1. Answer the questions")
def an_administrator(reader):
    """Log in as the administrator and answer the prompts of `init`, then log out.

    The store's users have no permissions yet, and the store's CA is private.
    """
    site = reader.site
    reader.export(BAO_TOKEN=site.cluster.root_token, **trust.OF_TESTS)
    maker, pruner = map(site.administrator.keys_of, ("store", "store-prune"))
    reader.answers |= {
        "makes backups: ": maker["accessKeyId"],
        "Its secret key: ": maker["secretAccessKey"],
        "deletes old backups: ": pruner["accessKeyId"],
        "secret key: ": pruner["secretAccessKey"],  # the prompt repeats, and each answer is typed only once
        "Continue? [y/N]: ": "y",
    }
    known_after_a_disaster = dict(reader.answers)
    reader.answers |= {
        "Name of the cluster": "",
        "Target, as": f"s3://{BUCKET}?endpoint={site.minio.url}&pathStyle=true",
        "File with the store's CA": site.minio.ca_file,
        "Offsite target": "",
        "Ping URL": site.pings.address,
        "URL to notify": site.hook.address,
    }
    yield
    reader.answers = known_after_a_disaster
    reader.run("unset BAO_TOKEN")


@cue(PLAIN_INIT, "bao-backup init")
def a_new_folder(reader):
    """Delete the site's backups, configuration and state. From here on, the system trusts the store's CA."""
    site = reader.site
    reader.interrupt("serve")
    for key in site.minio.root.keys_in(BUCKET):
        site.minio.root.call_api("DELETE", f"/{BUCKET}/{key}")
    reader.run('rm -r clusters.yaml secrets "$STATE_DIRECTORY"')
    reader.export(SSL_CERT_FILE=site.minio.ca_file)
    yield
