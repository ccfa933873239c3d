"""Commands under `objectLock` on Azure and Google Cloud, whose locks keep an object from being deleted.

The locked target is the secondary one, so `copy` fills it without a server.
"""

from datetime import UTC, datetime, timedelta

import pytest
import time_machine
from tests.harness.storage.azure_locks import Immutable
from tests.harness.storage.azurite import ACCOUNT, KEY
from tests.harness.storage.gcs_identities import AccountKey
from tests.harness.storage.gcs_locks import RetainingBucket

from bao_backup.adapters.storage import open_store
from bao_backup.core.catalog.backups import FOREVER
from bao_backup.core.catalog.names import attestation_key
from bao_backup.core.documents.target_url import parse_target_url

pytestmark = pytest.mark.servers

FAR = ("--target-name", "far")


class LockedTarget:
    """A locked secondary target. The primary one is a folder with three backups, oldest first in `keys`."""

    def __init__(self, world, command, store, fields, credentials, list_keys):
        self.world, self.store, self.list_keys, self._command = world, store, list_keys, command
        self.credentials = credentials
        for name in ("locked", "pruner"):
            (world.folder / "secrets" / name).mkdir()
            for file, content in credentials.items():
                (world.folder / "secrets" / name / file).write_text(content)
        lock = {"mode": "COMPLIANCE", "days": 30}
        self.target = {**fields, "endpoint": store.url, "objectLock": lock}
        self.target["credentialsSecretRef"] = {"name": "locked"}
        self.configure()
        self.keys = [world.add(day) for day in range(3)]

    def configure(self, **far):
        far |= {"name": "far", "target": self.target}
        self.world.configure(self.world.document(secondaryTargets=[far]))

    def run(self, *arguments, code=0):
        answer = self._command(*arguments)
        assert answer.code == code, answer.out + answer.err
        return answer

    def mark(self, key, kind):
        """Mark a backup in the primary target. The backup's first copy includes the mark."""
        (self.world.target / attestation_key(key, kind, datetime.now(UTC))).write_text("{}")

    def objects(self, kind):
        return [key for key in self.list_keys() if f".{kind}-" in key]

    def locked(self, kind):
        """Return for each pin or attestation of this kind whether it is locked."""
        return list(map(self.store.is_locked, self.objects(kind)))

    def snapshots(self):
        return sorted(key for key in self.list_keys() if key.endswith(".snap"))


@pytest.fixture
def azure(world, command, azurite, container):
    """Like the printed role of a target without tags, the credentials may not read tags."""
    with Immutable(azurite, allows_tags=False) as store:
        fields = {"provider": "azure", "bucket": container, "azure": {"storageAccount": ACCOUNT}}
        credentials = {"accountKey": KEY}
        yield LockedTarget(
            world, command, store, fields, credentials, lambda: azurite.root.keys_in(container)
        )


@pytest.fixture
def google(world, command, fake_gcs, gcs_bucket, request):
    with RetainingBucket(fake_gcs, gcs_bucket, versioning="versioning" in request.node.name) as store:
        fields = {"provider": "gcs", "bucket": gcs_bucket}
        credentials = {"credentials.json": AccountKey().file}
        yield LockedTarget(world, command, store, fields, credentials, lambda: fake_gcs.keys_in(gcs_bucket))


@pytest.fixture(params=["azure", "google"])
def far(request):
    return request.getfixturevalue(request.param)


@pytest.mark.parametrize("kind", ["shrunk", "forked"])
def test_pin_unpin_and_accept_work_and_backups_and_releases_stay_locked(far, kind):
    key = far.keys[1]
    far.mark(key, kind)
    far.run("copy")
    for _ in range(2):  # the second time replaces the pin
        assert far.run("pin", key, *FAR).err == ""
    assert (far.locked("pinned"), far.locked(kind)) == ([False], [False])
    far.run("unpin", key, *FAR)
    far.run("accept", key, "--no-pin")  # the mark names no earlier backup
    assert (far.objects("pinned"), far.objects(kind)) == ([], [])
    assert (far.locked("unpinned"), far.locked("accepted")) == ([True], [True])
    assert all(far.store.is_locked(key + suffix) for key in far.keys for suffix in ("", ".json"))


def test_unpin_works_on_google_with_versioning_and_lifts_the_hold(google):
    key = google.keys[0]
    google.run("copy")
    google.run("pin", key, *FAR)
    assert google.locked("pinned") == [False]
    google.run("unpin", key, *FAR)
    assert (google.objects("pinned"), google.store.is_held(key)) == ([], False)


def test_a_copy_passes_on_an_unpin(far):
    far.run("pin", far.keys[0])
    far.run("copy")
    assert far.locked("pinned") == [False]
    far.run("unpin", far.keys[0])
    assert "warning" not in far.run("copy").err
    assert (far.objects("pinned"), far.locked("unpinned")) == ([], [True])


def test_prune_deletes_nothing_under_the_lock(far):
    far.run("copy")
    far.configure(retention={"maxCount": 1})
    far.run("prune", *FAR)
    assert far.snapshots() == far.keys


def test_after_the_lock_prune_deletes_the_unpinned_backup_and_spares_the_pinned_one(far):
    with time_machine.travel(datetime.now(UTC) - timedelta(days=31)):
        far.run("copy")
        for key in far.keys[:2]:
            far.run("pin", key, *FAR, "--until", "365d")
        far.run("unpin", far.keys[0], *FAR)
        assert far.store.is_locked(far.keys[0])
    del far.target["objectLock"]  # retention would count it from the upload, by the emulator's clock
    far.configure(retention={"maxCount": 1})
    far.run("prune", *FAR)
    assert far.snapshots() == far.keys[1:]


@pytest.mark.parametrize("has_prune_secret", [False, True])
@pytest.mark.parametrize(("release", "kind"), [("unpin", "pinned"), ("accept", "shrunk")])
def test_a_pin_or_mark_that_is_locked_anyway_is_reported_as_locked(far, release, kind, has_prune_secret):
    """An earlier release or the bucket's default locked it. No permission or Secret would help."""
    key = far.keys[1]
    far.mark(key, "shrunk")
    far.run("pin", key)
    far.run("copy")
    if has_prune_secret:
        prune = {"schedule": "@daily", "credentialsSecretRef": {"name": "elsewhere"}}
        far.configure(retention={"maxCount": 9}, prune=prune)
    (hold,) = far.objects(kind)
    far.store.locks[hold] = datetime.now(UTC) + timedelta(days=1)
    assert far.run(release, key, *FAR, code=5).error_line.startswith("bao-backup: ObjectLocked: ")
    assert far.objects(kind) == [hold]
    del far.store.locks[hold]
    far.run(release, key, *FAR)
    assert far.objects(kind) == []


@pytest.fixture
def expiring(google):
    """A bucket without locks, whose lifecycle rule deletes objects after 30 days."""
    del google.target["objectLock"]
    google.configure()
    google.store.expiry_days = 30
    return google


def held_keys(far):
    return {key for key in far.list_keys() if far.store.is_held(key)}


def test_on_google_a_copy_holds_a_pinned_backup_until_it_passes_on_the_unpin(expiring):
    key = expiring.keys[0]
    expiring.run("pin", key)
    assert "warning" not in expiring.run("copy").err
    assert held_keys(expiring) == {key, f"{key}.json", *expiring.objects("pinned")}
    expiring.run("unpin", key)
    assert "warning" not in expiring.run("copy").err
    assert (held_keys(expiring), expiring.objects("pinned")) == (set(), [])
    expiring.configure(retention={"maxCount": 1})
    expiring.run("prune", *FAR)
    assert expiring.snapshots() == expiring.keys[2:]


def test_on_google_a_copy_repairs_a_held_backup_and_holds_it_again(expiring):
    key = expiring.keys[0]
    expiring.run("pin", key)
    good = (expiring.world.target / key).read_bytes()
    expiring.run("copy")
    store = open_store(
        parse_target_url(f"gs://{expiring.target['bucket']}?endpoint={expiring.store.url}"),
        expiring.credentials,
    )
    store.exempt(key, None)
    store.put(key, iter([bytes(len(good))]))
    store.exempt(key, FOREVER)
    expiring.run("verify", key, *FAR, code=6)
    expiring.run("copy")
    expiring.run("verify", key, *FAR)
    assert held_keys(expiring) == {key, f"{key}.json", *expiring.objects("pinned")}


def test_on_google_a_denied_hold_makes_copy_exit_10_and_check_fail(expiring, command):
    def pins_line():
        lines = command("check", *FAR, "--json").json["lines"]
        return next(line["state"] for line in lines if line["name"] == "pins")

    assert (pins_line(), expiring.list_keys()) == ("Passed", [])
    expiring.store.allows_holds = False
    assert pins_line() == "Warning"
    expiring.run("pin", expiring.keys[0])
    assert "storage.objects.update" in expiring.run("copy", code=10).err
    assert (expiring.snapshots(), pins_line()) == (expiring.keys, "Failed")
    expiring.store.expiry_days = 0
    expiring.run("copy")
    assert pins_line() == "Skipped"
