"""`init --production` with an offsite target. `servers/manual/test_lost_bucket` has S3, and the recovery."""

import re

import pytest
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.storage.azurite import ACCOUNT, KEY
from tests.harness.storage.gcs_identities import EMAIL, AccountKey
from tests.servers.setup.host import Host, contents
from tests.servers.setup.test_update_safe import edit, update

pytestmark = pytest.mark.servers


@pytest.fixture
def far(tmp_path):
    """Return the path of an offsite folder, which does not exist yet."""
    return tmp_path / "far away"


def test_an_offsite_folder_gets_encrypted_copies_under_the_primary_targets_prefix(host, far):
    """The same command then recognises the set-up, and the safe needs no update."""
    options = ("--target", f"file://{host.target}?pathPrefix=team", "--offsite", far)
    assert "keeps everything" in host.init(*options).stderr
    assert host.spec["backup"]["secondaryTargets"] == [
        {"name": "offsite", "target": {"provider": "file", "path": str(far)}}
    ]
    assert f'"-{far}"' in (host.folder / "bao-backup.service").read_text()
    host.run("backup")
    assert len(list(far.glob("team/default/vault/*.snap.age"))) == 1
    identity = ("--identity", host.safe / "identity.txt")
    plan = host.run("restore", "latest", "--dry-run", *identity, config=host.safe / "restore-offsite.yaml")
    assert str(far).replace(" ", "%20") in plan.stderr.replace(" ", "%20")
    assert "warning" not in host.init(*options).stderr
    done = update(host)
    assert (done.stdout, "warning" in done.stderr) == ("", False)


def test_an_offsite_container_keeps_the_shells_account_and_its_key_stays_out_of_the_safe(
    host, azurite, container, tmp_path
):
    (tmp_path / "keys").write_text(f"AZURE_STORAGE_KEY={KEY}")
    host.variables["AZURE_STORAGE_ACCOUNT"] = ACCOUNT
    keys = ("--offsite-credentials", tmp_path / "keys")
    host.init("--offsite", f"azure://{container}?endpoint={azurite.url}", *keys)
    host.run("backup")
    assert len([key for key in azurite.root.keys_in(container) if key.endswith(".snap.age")]) == 1
    assert KEY.encode() not in b"".join(contents(host.safe).values())
    assert "for name in AZURE_STORAGE_KEY;" in (host.safe / "README.md").read_text()
    assert "warning" not in update(host).stderr
    new = Host(tmp_path, host.cluster, "new")
    assert "Secrets that this host lacks" not in new.init(*keys).stderr
    new.run("backup")


def test_an_offsite_bucket_at_google_gets_copies_and_a_script_for_its_account(
    host, fake_gcs, gcs_bucket, tmp_path
):
    (tmp_path / "key.json").write_text(AccountKey().file)
    url = f"gs://{gcs_bucket}?endpoint={fake_gcs.url}"
    host.init("--offsite", url, "--offsite-credentials", tmp_path / "key.json")
    host.run("backup")
    assert len([key for key in fake_gcs.keys_in(gcs_bucket) if key.endswith(".snap.age")]) == 1
    assert EMAIL in (host.folder / "offsite-permissions.sh").read_text()


@pytest.mark.parametrize(
    "offsite",
    [
        "target",
        "target/inside",
        ".",
        "my safe/copies",
        "far?pathPrefix=other",
        "s3://b?endpoint=http://127.0.0.1:9",
    ],
)
def test_an_unfit_offsite_target_is_refused_before_any_change(host, tmp_path, offsite):
    """It overlaps the primary target or the safe, has a prefix of its own, or lacks its keys."""
    url = offsite if "://" in offsite else f"file://{tmp_path}/{offsite.replace(' ', '%20')}"
    host.init("--offsite", url, code=1)
    assert (list(tmp_path.iterdir()), host.policies()) == ([], [])


def test_offsite_keys_without_an_offsite_target_are_refused(host, tmp_path):
    (tmp_path / "keys").write_text("AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=key")
    host.init("--offsite-credentials", tmp_path / "keys", code=1)
    assert not host.folder.exists()


def test_an_offsite_folder_with_any_backup_of_a_neighbour_is_refused(
    host, far, tmp_path, server_binary, authority
):
    """The newest backup there is this cluster's own, which needs consent for a new safe."""
    host.init("--target", far)
    host.run("backup")
    second = Host(tmp_path / "second", host.cluster)
    assert "--accept-existing-backups" in second.init("--offsite", far, code=1).stderr
    with RaftCluster(tmp_path / "servers", server_binary, authority=authority) as cluster:
        neighbour = Host(tmp_path / "neighbour", cluster)
        neighbour.init()
        edit(neighbour, lambda spec: spec["backup"]["target"].update(path=str(far)))
        neighbour.run("backup")
    host.run("backup")
    assert "of the cluster" in second.init("--offsite", far, "--accept-existing-backups", code=1).stderr
    assert not second.folder.exists()


def test_a_neighbour_that_the_set_up_could_not_see_gets_no_copy(
    host, far, tmp_path, server_binary, authority
):
    """A bucket's keys may list nothing until the set-up's script has run."""
    host.init("--offsite", far)
    with RaftCluster(tmp_path / "servers", server_binary, authority=authority) as cluster:
        neighbour = Host(tmp_path / "neighbour", cluster)
        neighbour.init()
        edit(neighbour, lambda spec: spec["backup"]["target"].update(path=str(far)))
        neighbour.run("backup")
    [theirs] = far.rglob("*.snap.age")
    assert re.search(r"(?m)^unmanaged .* another cluster", host.run("check").stdout)
    assert "nothing was copied" in host.run("backup", code=10).stderr
    assert (list(far.rglob("*.snap.age")), len(list(host.target.rglob("*.snap.age")))) == ([theirs], 1)

    # With a recipient in common, it may be the same site after a recovery.
    own = host.spec["backup"]["target"]["encryption"]["recipients"]
    shared = {"recipients": own + neighbour.spec["backup"]["target"]["encryption"]["recipients"]}
    edit(host, lambda spec: spec["backup"]["target"]["encryption"].update(shared))
    host.run("backup")
    assert len(list(far.rglob("*.snap.age"))) == 3


def test_an_offsite_target_is_never_added_to_an_existing_set_up_or_safe(host, far, tmp_path):
    host.init()
    before = contents(tmp_path)
    assert "warning" in host.init("--offsite", far).stderr
    Host(tmp_path, host.cluster, "new").init("--offsite", far, code=1)
    assert (contents(tmp_path), far.exists()) == (before, False)


def test_a_replacement_host_creates_no_offsite_folder_since_its_disk_may_not_be_mounted(host, far, tmp_path):
    host.init("--offsite", far)
    far.rmdir()
    new = Host(tmp_path, host.cluster, "new")
    new.init()
    assert (far.exists(), (new.folder / "offsite-permissions.sh").exists()) == (False, False)
