"""A rehearsal of the disaster page with the keys of `policy store --for read`, on a real MinIO."""

import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from tests.harness.openbao.server_program import OPENBAO, program
from tests.harness.storage.s3 import S3
from tests.servers.places import BucketPlace
from tests.servers.program import Site
from tests.servers.restore.disaster_person import CONFIRMATION, User
from tests.servers.restore.disaster_site import NAME, OldCluster, empty_servers, wait_for_old_data

pytestmark = pytest.mark.servers

READER = "who-rehearses"
BACKUPS = '--target "$TARGET" --cluster "$CLUSTER"'


@pytest.fixture
def old(tmp_path: Path, site: Site, in_bucket: BucketPlace) -> OldCluster:
    """Production, whose secondary target has an encrypted backup."""
    return OldCluster(tmp_path, program(OPENBAO).binary, site, in_bucket, off_site=True)


@pytest.fixture
def reader(tmp_path: Path, old: OldCluster) -> Iterator[S3]:
    """A store user for whom the administrator has run the printed script twice."""
    minio, folder = old.place.minio, tmp_path / "administrator"
    folder.mkdir()
    minio.install_client(folder)
    user = minio.add_user(READER, "the-secret-key-of-who-rehearses", ["s3:GetObject"], ["no-such-bucket"])
    printed = old.site.run("policy", NAME, "store", "--for", "read", "--target-name", "offsite")
    for _ in range(2):
        done = subprocess.run(
            ["bash", "-euo", "pipefail"],
            input=printed.out.replace("<ALIAS>", "store").replace("<USER>", READER),
            cwd=folder,
            env={"PATH": f"{folder}:{os.defpath}"},
            capture_output=True,
            text=True,
            check=False,
        )
        assert (done.returncode, done.stderr) == (0, ""), done.stdout
    yield user
    minio.remove_user(READER)


@pytest.fixture
def user(tmp_path: Path, old: OldCluster, reader: S3) -> Iterator[User]:
    """A user who has three empty servers, and has pasted step 1 with the reader's keys."""
    with empty_servers(tmp_path / "new", old) as cluster:
        user = User(tmp_path / "person", old, cluster)
        try:
            user.fill_in(AWS_ACCESS_KEY_ID=READER, AWS_SECRET_ACCESS_KEY=reader.keys.secret_key)
            yield user
        finally:
            user.console.stop()


def test_read_only_keys_recover_a_cluster_but_cannot_write_or_delete(user: User, reader: S3) -> None:
    old, bucket = user.old, user.old.place.bucket
    before = old.place.minio.root.keys_in(bucket)

    assert old.key in user.paste("2. Choose the backup")
    assert "warning" not in user.run(f"bao-backup download {BACKUPS} latest vault.snap")
    user.run(f"bao-backup verify {BACKUPS} latest --read-only")
    user.run(f"bao-backup report {BACKUPS}")
    assert "StorageDenied" not in user.paste("3. Restore", 1, [*user.keys, CONFIRMATION])
    wait_for_old_data(user.cluster)

    for key in (*before, f"{old.key}.pinned-2027-01-02T00-00-00Z.json"):
        assert reader.request("PUT", f"/{bucket}/{key}", body=b"x").status == 403
        assert reader.request("DELETE", f"/{bucket}/{key}").status == 403
    assert old.place.minio.root.keys_in(bucket) == before


def test_read_only_keys_roll_back_only_without_a_safety_backup_and_print_the_pins(user: User) -> None:
    """Such keys refresh a staging cluster. A damaged backup is refused, although they cannot mark it."""
    old, root = user.old, user.old.place.minio.root
    user.paste("3. Restore", 1, [*user.keys, CONFIRMATION])
    wait_for_old_data(user.cluster)
    old.correct_document(user.cluster)
    newer = old.site.backup(NAME).result["key"]
    (user.folder / "token").write_text(old.token)
    restore = f"bao-backup restore {BACKUPS} --token-file token --yes"

    assert "SafetyBackupFailed" in user.run(f"{restore} --key {old.key}", failed="4:bao-backup")
    root.put(old.place.bucket, newer, old.place.read(newer)[:-1] + b"?")
    assert "StoredDiffers" in user.run(f"{restore} --no-safety-backup --key {newer}", failed="6:bao-backup")
    assert "bao-backup pin " in user.run(f"{restore} --no-safety-backup --key {old.key}")
