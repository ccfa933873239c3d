"""Two clusters with the same name on one MinIO, set up with the real `mc`."""

import os
import subprocess

import pytest
from msgspec.structs import replace
from tests.core.policies.cases import CASES
from tests.harness import build
from tests.harness.storage.minio import ADMIN, Minio

from bao_backup.core.policies.bundle import to_script
from bao_backup.core.policies.lifecycle import lifecycle_bundle
from bao_backup.core.policies.registry import store_bundle

pytestmark = pytest.mark.servers

#: Each site's user, and its folder in the bucket. One has an ampersand, because MinIO escapes it.
SITES = {"production": "bao/openbao/prod", "staging": "r&d/openbao/prod"}
APART = {user: {user} for user in SITES}


class Store:
    """A MinIO with one user for each site. The users have no permissions at first."""

    def __init__(self, minio, folder):
        self.minio, self._folder = minio, folder
        minio.root.make_bucket("backups")
        minio.install_client(folder)
        self.users = {user: minio.add_user(user, "a-password", ["s3:GetObject"], ["none"]) for user in SITES}

    def run(self, script, user=""):
        """Run a script as the administrator, and return its warnings."""
        done = subprocess.run(
            ["bash", "-euo", "pipefail"],
            input=script.replace("<ALIAS>", "store").replace("<USER>", user),
            cwd=self._folder,
            env={"PATH": f"{self._folder}:{os.defpath}"},
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stderr

    def grant(self, user, case="minio-keys", **changes):
        """Run the script for a site, and return its warnings."""
        return self.run(to_script((store_bundle(replace(CASES[case], prefix=SITES[user], **changes)),)), user)

    def may(self, method):
        """Return, for each user, the sites in whose folders a request with this method succeeds."""
        return {
            user: {site for site in SITES if s3.request(method, f"/backups/{SITES[site]}/a").status < 300}
            for user, s3 in self.users.items()
        }

    def policy(self, name):
        """Return the text of a policy."""
        return self.minio.root.request("GET", f"{ADMIN}/info-canned-policy", {"name": name}).body.decode()


@pytest.fixture
def store(tmp_path):
    """A separate MinIO for each test, since policies are global to the server."""
    with Minio(tmp_path / "minio", build.binary("minio")) as minio:
        yield Store(minio, tmp_path)


def test_setting_up_a_second_site_of_the_same_name_keeps_the_first_sites_policy(store):
    """With a prune Secret, the first site's script then removes only its own right to delete."""
    assert store.grant("production") == ""
    assert (store.grant("staging"), store.may("DELETE")) == ("", APART)
    for _ in range(2):
        assert store.grant("production", has_prune_secret=True) == ""
    assert store.may("PUT") == APART
    assert store.may("DELETE") == APART | {"production": set()}


def test_an_openid_role_keeps_its_policy_name_and_a_second_site_gets_another(store):
    """MinIO's configuration refers to a role's policy by name, so the name must stay.

    The script for a second cluster with the same name prints the name of its separate policy.
    """
    name = CASES["minio-role"].label
    assert store.grant("production", "minio-role") == ""
    assert store.grant("production", "minio-role", has_prune_secret=True) == ""
    first = store.policy(name)
    assert (SITES["production"] in first, "DeleteObject" in first) == (True, False)
    (own,) = (word for word in store.grant("staging", "minio-role").split() if word.startswith(f"{name}-"))
    assert "d/openbao/prod" in store.policy(own)
    assert SITES["production"] in store.policy(name)


def test_the_lifecycle_script_leaves_existing_rules_and_api_settings_unchanged(store):
    """This includes a rule on the cluster's own folder, such as the one that the manual recommends."""
    script = to_script((lifecycle_bundle(CASES["minio-role"]),))
    show = "mc ilm rule export store/backups >&2; mc admin config get store api >&2"
    store.run("mc admin config set store api stale_uploads_expiry=168h")
    assert [store.run(script) for _ in range(2)] == ["", ""]
    store.run(f"mc ilm rule add --prefix {SITES['production']}/ --noncurrent-expire-days 7 store/backups")
    before = store.run(show)
    assert all(text in before for text in ("bao-backup-openbao-prod", "Noncurrent", "168h"))
    assert "lifecycle.json" in store.run(script)
    assert store.run(show) == before
