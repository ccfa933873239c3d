"""Commands on a real bucket given only its URL and keys, and deletions that a real store refuses."""

import json
import shlex
from datetime import datetime, timedelta
from pathlib import Path
from urllib.parse import quote

import pytest
from tests.cli.world import FIRST, RECORDS, Answer, finish, plain_environment, receipt_of, start
from tests.harness.storage.azurite import ACCOUNT, Azurite
from tests.harness.storage.azurite import KEY as AZURE_KEY
from tests.harness.storage.gcs import FakeGcs
from tests.harness.storage.gcs_identities import AccountKey
from tests.harness.storage.minio import ROOT, Minio
from tests.harness.storage.s3 import Keys
from tests.servers.program import LeakChecker

from bao_backup.adapters.storage import open_store
from bao_backup.core.catalog.names import backup_key, receipt_key
from bao_backup.core.documents.provider_options import AzureOptions
from bao_backup.core.documents.target import Target
from bao_backup.core.snapshot.writer import build_archive
from bao_backup.core.storage.providers import Provider

pytestmark = pytest.mark.servers

CLUSTERS = ("a/x", "b/y")


def backup_of(key: str, taken: datetime) -> dict[str, bytes]:
    """Return a valid snapshot and its receipt by key, since retention counts only complete backups."""
    body = b"".join(build_archive(RECORDS, index=100 + int((taken - FIRST).total_seconds()), term=2))
    return {key: body, receipt_key(key): receipt_of(key, body, taken)}


class Bucket:
    """A bucket with three backups of each of two clusters, below a path prefix, and no document."""

    def __init__(self, minio: Minio, name: str, folder: Path, leak_checker: LeakChecker) -> None:
        self.minio = minio
        self.name = name
        self.folder = folder
        self.leak_checker = leak_checker
        self.keys = {
            cluster: [
                backup_key(f"team a/{cluster}", FIRST + timedelta(hours=number), f"{number:08x}")
                for number in range(3)
            ]
            for cluster in CLUSTERS
        }
        for keys in self.keys.values():
            for number, key in enumerate(keys):
                for stored, body in backup_of(key, FIRST + timedelta(hours=number)).items():
                    minio.root.put(name, stored, body)

    def run(self, *words: str, keys: Keys = ROOT) -> Answer:
        """Run a command on the bucket, with the access keys in files."""
        credentials = self.folder / "credentials"
        credentials.mkdir(exist_ok=True)
        (credentials / "accessKeyId").write_text(keys.access_key)
        (credentials / "secretAccessKey").write_text(keys.secret_key)
        url = f"s3://{self.name}/team%20a?endpoint={quote(self.minio.url, safe='')}&pathStyle=true"
        options = ("--target", url, "--credentials", str(credentials))
        answer = finish(start(*words, *options, environment=plain_environment()))
        self.leak_checker.saw(" ".join(words), answer.out + answer.err)
        return answer

    def visible(self) -> set[str]:
        """Return the keys of the bucket's objects, except those of the history."""
        return {key for key in self.minio.root.keys_in(self.name) if "/history/" not in key}


@pytest.fixture
def filled(minio: Minio, bucket: str, tmp_path: Path, leak_checker: LeakChecker) -> Bucket:
    """A bucket with three backups of each of two clusters."""
    return Bucket(minio, bucket, tmp_path, leak_checker)


def test_list_all_clusters_shows_both_clusters_backups_from_a_bucket_url(filled: Bucket) -> None:
    """Only the URL and two credential files are given. Without `--all-clusters`, the command exits 1."""
    answer = filled.run("list", "--all-clusters", "--output", "json")
    assert answer.code == 0, answer.err
    assert [(each["cluster"], each["key"]) for each in answer.json["backups"]] == [
        (cluster[2:], key) for cluster in CLUSTERS for key in reversed(filled.keys[cluster])
    ]
    assert filled.run("list").code == 1


def test_pruning_one_cluster_leaves_the_other_clusters_backups_alone(filled: Bucket) -> None:
    answer = filled.run("prune", "--cluster", "a/x", "--max-count", "1")
    assert (answer.code, answer.err) == (0, "1 kept, 2 dropped\n")
    kept = [filled.keys["a/x"][-1], *filled.keys["b/y"]]
    assert filled.visible() == {*kept, *map(receipt_key, kept)}


@pytest.mark.parametrize("allowed", ["nothing", "receipts"])
def test_prune_without_permission_to_delete_snapshots_exits_5_and_changes_no_backup(
    filled: Bucket, allowed: str
) -> None:
    """The receipts are unchanged afterwards, even if the user has permission to delete them.

    That case matters because a prune deletes the receipt first, and must write it back if the snapshot
    remains.
    """
    user = f"pruner-{allowed}"
    actions = ["s3:ListBucket", "s3:GetObject", "s3:PutObject"]
    filled.minio.add_user(user, "secret-of-the-pruner", actions, [filled.name])
    if allowed == "receipts":
        resource = f"arn:aws:s3:::{filled.name}/*.json"
        statements = [
            {"Effect": "Allow", "Action": actions, "Resource": [f"arn:aws:s3:::{filled.name}{end}"]}
            for end in ("", "/*")
        ]
        statements.append({"Effect": "Allow", "Action": ["s3:DeleteObject"], "Resource": [resource]})
        policy = json.dumps({"Version": "2012-10-17", "Statement": statements}).encode()
        filled.minio.root.call_api("PUT", "/minio/admin/v3/add-canned-policy", {"name": user}, policy)
    before = {key: filled.minio.root.get(filled.name, key) for key in filled.visible()}
    words = ("prune", "--cluster", "a/x", "--max-count", "1")
    answer = filled.run(*words, keys=Keys(user, "secret-of-the-pruner"))
    assert answer.code == 5
    assert answer.error_line.startswith("bao-backup: StorageDenied: cannot prune ")
    assert f"2 not deleted, starting with {filled.keys['a/x'][0]}: " in answer.error_line
    # The probe object that reads the store's clock remains too. A later `check` removes it.
    left = {key for key in filled.visible() if ".bao-backup-check-" not in key}
    assert {key: filled.minio.root.get(filled.name, key) for key in left} == before


def test_list_show_and_prune_work_on_an_azure_container_given_by_url(
    azurite: Azurite, container: str, tmp_path: Path
) -> None:
    """The account is in the URL, and its key is in a file."""
    credentials = {"accountKey": AZURE_KEY}
    settings = Target(
        provider=Provider.AZURE,
        bucket=container,
        endpoint=azurite.url,
        azure=AzureOptions(storage_account=ACCOUNT),
    )
    url = f"azure://{container}/team%20a?account={ACCOUNT}&endpoint={azurite.url}"
    assert_pruned(settings, credentials, url, tmp_path)


def test_list_show_and_prune_work_on_a_gcs_bucket_given_by_url(
    fake_gcs: FakeGcs, gcs_bucket: str, tmp_path: Path
) -> None:
    """The service account's key is in a separate file."""
    credentials = {"credentials.json": AccountKey().file}
    settings = Target(provider=Provider.GCS, bucket=gcs_bucket, endpoint=fake_gcs.url)
    assert_pruned(settings, credentials, f"gs://{gcs_bucket}/team%20a?endpoint={fake_gcs.url}", tmp_path)


def assert_pruned(settings: Target, credentials: dict[str, str], url: str, folder: Path) -> None:
    """Store three backups, and assert that `list`, `show` and `prune` work on them given the URL."""
    store = open_store(settings, credentials)
    for day in range(3):
        taken = FIRST + timedelta(days=day)
        key = backup_key("team a/default/prod", taken, f"{day:08x}")
        for stored, body in backup_of(key, taken).items():
            store.create(stored, body)
    for name, value in credentials.items():
        (folder / name).write_text(value)
    options = ("--target", url, "--credentials", str(folder))
    listed = finish(start("list", "--all-clusters", *options, environment=plain_environment()))
    assert (listed.code, len(listed.out.splitlines())) == (0, 4), listed.err
    # Both the location that `list` prints and the one in messages, which includes Azure's account, must work
    # as `--target`.
    printed = finish(start("list", *options, environment=plain_environment())).err.partition(" in ")[2]
    in_messages = f"{store.location}/team a/default/prod?{url.partition('?')[2]}"
    for location in (shlex.split(printed)[0].removesuffix(","), in_messages):
        again = ("show", "00000002", "--target", location, *options[2:])
        shown = finish(start(*again, environment=plain_environment()))
        assert key in shown.out, shown.err
    pruned = finish(start("prune", "--max-count", "1", *options, environment=plain_environment()))
    assert (pruned.code, pruned.err) == (0, "1 kept, 2 dropped\n")
    *kept, record = (stored.key for stored in store.list(""))
    assert (kept, record.rpartition("/")[0]) == ([key, receipt_key(key)], "team a/default/prod/history")
