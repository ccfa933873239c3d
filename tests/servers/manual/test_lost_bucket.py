"""A site with an offsite target loses its host, its cluster and its primary bucket, and has only the safe."""

import re

import pytest
from tests.harness import build, trust
from tests.harness.certificates import Authority
from tests.harness.storage.minio import Minio
from tests.servers.manual import disaster
from tests.servers.manual.actions import paste_command
from tests.servers.manual.administrator import Administrator
from tests.servers.manual.safe_page import SafePage
from tests.servers.manual.site import BUCKET, PASSWORD

pytestmark = pytest.mark.servers


@pytest.fixture
def far(reader, tmp_path):
    """Yield the administrator of a second store, which has a private CA of its own."""
    with Minio(tmp_path / "far", build.binary("minio"), Authority(tmp_path / "far-ca")) as minio:
        minio.root.make_bucket(BUCKET)
        yield Administrator(tmp_path, reader.site.cluster, minio), minio


def test_the_safes_page_recovers_the_cluster_a_host_and_the_bucket_with_no_file_edited(reader, far):
    site = reader.site
    administrator, minio = far
    maker, pruner = map(site.administrator.keys_of, ("store", "store-prune"))
    copier = administrator.keys_of("copier")
    keys = {
        "makes backups: ": maker["accessKeyId"],
        "Its secret key: ": maker["secretAccessKey"],
        "deletes old backups: ": pruner["accessKeyId"],
        "secret key: ": pruner["secretAccessKey"],  # the prompt repeats, and each answer is typed only once
        "the offsite copies": copier["accessKeyId"],
        "ret key: ": copier["secretAccessKey"],
        "Continue? [y/N]: ": "y",
    }
    reader.answers |= keys | {
        "Name of the cluster": "",
        "Target, as": f"s3://{BUCKET}/team?endpoint={site.minio.url}&pathStyle=true",
        "File with the store's CA": site.minio.ca_file,
        "Offsite target": f"s3://{BUCKET}?endpoint={minio.url}&pathStyle=true",
        "with the store's CA": minio.ca_file,
        "Ping URL": site.pings.address,
        "URL to notify": site.hook.address,
    }

    def grant():
        site.administrator.paste(f"MC_ALIAS=store sh {site.folder}/store-permissions.sh")
        administrator.paste(f"MC_ALIAS=store sh {site.folder}/offsite-permissions.sh")

    def copies():
        return [key for key in minio.root.keys_in(BUCKET) if key.endswith(".snap.age")]

    reader.export(BAO_TOKEN=site.cluster.root_token, **trust.OF_TESTS)
    paste_command(reader, f"bao-backup init --production --file {site.document} --safe {site.safe}")
    grant()
    first = reader.back_up()
    assert copies() == [first]
    assert administrator.users["copier"].request("DELETE", f"/{BUCKET}/{first}").status == 403

    page = SafePage(reader)
    reader.answers |= {
        "AWS_ACCESS_KEY_ID: ": copier["accessKeyId"],
        "AWS_SECRET_ACCESS_KEY: ": copier["secretAccessKey"],
    }
    (site.home / "state").mkdir(exist_ok=True)  # no service has run
    disaster.lose_the_servers(site)
    disaster.lose_the_host(reader)
    site.minio.root.remove_bucket(BUCKET)
    disaster.start_empty_servers(site)
    page.paste("Start here", only=1)
    for heading in ("From the target offsite", "A lost cluster", "Test the safe"):
        page.paste(heading)
    assert site.password("db") == PASSWORD

    site.minio.root.make_bucket(BUCKET)
    reader.run(re.search(r"run `(unset .*?)`", (site.safe / "README.md").read_text())[1])
    assert "--update-safe" not in page.paste("A lost host")
    grant()
    page.paste("Refill the primary target")
    second = reader.back_up()
    for command in ("check", "prune", "scrub"):
        reader.run(
            f"bao-backup {command} --config {site.document}", "delete  NotPermitted  backups need no ..."
        )
    assert site.backups() == copies() == [first, second]
    assert not reader.faults, "\n".join(reader.faults)
