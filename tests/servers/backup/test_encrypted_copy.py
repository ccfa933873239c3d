"""An encrypted copy in a bucket is enough to restore a secret when the primary target is lost."""

import shutil

import pytest
from tests.harness.age import key_pair

pytestmark = [pytest.mark.servers, pytest.mark.smoke]


def test_a_secret_is_restored_from_the_encrypted_copy_if_the_primary_is_lost(
    openbao, site, in_folder, in_bucket, tmp_path
):
    """Without the age identity, `secrets restore` exits 1 and does not restore the secret."""
    owner = key_pair(tmp_path / "identity.txt")
    offsite = in_bucket.target(site, encryption={"recipients": [owner.recipient]})
    secondaries = [{"name": "offsite", "target": offsite}]
    site.describe("prod", openbao, in_folder.target(site), secondaryTargets=secondaries)
    openbao.write_secret("copied", {"password": "old"})
    taken = site.run("backup", "prod", "--output", "json")
    assert taken.code == 0, taken.err
    copy = f"{taken.json['key']}.age"
    assert in_bucket.visible() == [copy, f"{copy}.json"]
    assert in_bucket.read(copy).startswith(b"age-encryption.org/v1\n")

    shutil.rmtree(in_folder.path / "default")
    openbao.call_api("DELETE", "secret/copied")
    keys, token = tmp_path / "keys", tmp_path / "token"
    keys.write_text(openbao.unseal_key)
    token.write_text(openbao.root_token)
    restore = (
        *("secrets", "restore", "latest", "secret/copied", "--yes", "--target-name", "offsite"),
        *("--config", str(site.documents), "--secrets", str(site.secrets)),
        *("--unseal-keys", str(keys), "--token-file", str(token)),
    )
    refused = site.begin(*restore).wait()
    assert (refused.code, "--identity" in refused.err) == (1, True), refused.err
    assert openbao.read_secret("copied") is None
    restored = site.begin(*restore, *owner.option).wait()
    assert restored.code == 0, restored.err
    assert openbao.read_secret("copied") == {"password": "old"}
