"""Measures the cost of listing and pruning many backups in a bucket."""

import dataclasses
import io
import os
import shutil
import tarfile
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from functools import partial
from hashlib import sha256
from pathlib import Path
from urllib.parse import urlsplit

from msgspec.structs import replace
from tests.harness import client
from tests.harness.proxies.calls import Call
from tests.harness.proxies.http_proxy import FaultyProxy
from tests.harness.storage.minio import ROOT
from tests.harness.storage.s3 import signature

from bao_backup.core.catalog.backups import Trigger, VerifyLevel
from bao_backup.core.catalog.names import SNAPSHOT_SUFFIX, backup_key, parse_key, receipt_key
from bao_backup.core.catalog.receipt import ClusterIdentity, Receipt, Verification, encode_receipt
from bao_backup.core.snapshot.contents import Inventory, SnapshotMeta
from bench.comparison import at_least, most_memory, timed
from bench.contenders import CLUSTER, Contender, ours_on
from bench.places import Bucket
from bench.plan import Plan, in_turn
from bench.replay.replay_server import HEALTH
from bench.report import Section
from bench.stage import Stage
from bench.usage.figures import ContenderError, Pair, on_all_processors

#: The backups are an hour apart, and end just before this time. It is the current time, because retention
#: batches its deletions only if there are recent backups.
NOW = datetime.now(UTC).replace(microsecond=0)
BODY = 1024
#: The template of all receipts. Each backup sets its own key and times.
RECEIPT = Receipt(
    key="",
    size=BODY,
    sha256=sha256(bytes(BODY)).hexdigest(),
    trigger=Trigger.SCHEDULED,
    cluster=ClusterIdentity(namespace="bench", name="vault", id=HEALTH["cluster_id"]),
    snapshot=SnapshotMeta(id="bolt-snapshot", index=1, term=1, version=1, size=BODY),
    members={},
    inventory=Inventory(entries=1, size=BODY),
    verification=Verification(level=VerifyLevel.HEAD, time=NOW),
    tool="bench",
)
#: The number of objects that one request uploads.
AT_ONCE = 2000

CATALOGUE = """\
S3 holds {count:,} small backups. The peers are `rclone lsf` and `rclone delete`. `prune` also reads the
receipts that justify each deletion. Rounds of the prune: {runs}."""


def catalogue(stage: Stage, plan: Plan) -> Section:
    """Measure `list` and `prune` on many backups, against rclone on the same number of objects."""
    bucket = Catalogue(stage, plan.listed)
    stage.say(f"writing {plan.listed:,} backups into MinIO")
    bucket.fill("ours", range(plan.listed // 2))
    bucket.save_older_half()
    bucket.fill("ours", range(plan.listed // 2, plan.listed))
    bucket.check_not_moved()
    listed = [bucket.list_all(number) for number in range(plan.runs)]
    stage.say("pruning")
    pruned = [bucket.prune_half(number) for number in range(plan.long_runs)]
    rows = [
        timed("list", listed),
        at_least(
            timed(f"prune {plan.listed // 2:,}", pruned, 1.5),
            (on_all_processors(each.ours.others) / each.peer.wall for each in pruned),
        ),
        most_memory("peak memory", (pair.ours for pair in (*listed, *pruned))),
    ]
    least = "The least time spreads the store's CPU time over all processors."
    return Section(
        "Listing and pruning", CATALOGUE.format(count=plan.listed, runs=len(pruned)), rows, [least]
    )


@dataclasses.dataclass
class Catalogue:
    """A bucket with one cluster's backups for each contender, under separate prefixes."""

    stage: Stage
    backups: int

    @property
    def _target(self) -> Bucket:
        return self.stage.target

    def check_not_moved(self) -> None:
        """Raise ContenderError if `list` reads receipts, as it does in a bucket that was moved."""
        with FaultyProxy(self._target.url, self.stage.authority) as proxy:
            self.stage.run(ours_on(dataclasses.replace(self._target, url=proxy.url), "list", prefix="ours"))
        if reads := proxy.count(Call.GET):
            raise ContenderError(f"the bucket looks moved: list read {reads} objects")

    def list_all(self, number: int) -> Pair:
        """Measure one round in which both contenders list the same objects."""
        return self._round(number, self._ours("list"), self._peer("lsf", "ours"))

    def _round(self, number: int, *contenders: Contender) -> Pair:
        return Pair(*in_turn(number, *(partial(self.stage.run, each) for each in contenders)))

    def save_older_half(self) -> None:
        """Save MinIO's files of the current backups. Linking them back is much faster than uploading."""
        shutil.copytree(self._on_disk / "ours", self.stage.folder / "older", copy_function=os.link)

    @property
    def _on_disk(self) -> Path:
        return self._target.minio.folder / "data" / self._target.bucket

    def prune_half(self, number: int) -> Pair:
        """Measure one round of deletions.

        bao-backup prunes half of the backups with their receipts, and the peer deletes as many objects.
        """
        for prefix in ("ours", "peer"):
            shutil.copytree(
                self.stage.folder / "older", self._on_disk / prefix, copy_function=_link, dirs_exist_ok=True
            )
        there = self.count("ours"), self.count("peer")
        if there != (2 * self.backups, 2 * (self.backups // 2)):
            raise ContenderError(f"{there} objects are there before a prune")
        kept = self.backups - self.backups // 2
        prune = self._ours("prune", "--max-count", str(kept))
        pair = self._round(number, prune, self._peer("delete", "peer"))
        left = self.count("ours"), self.count("peer")
        if left != (2 * kept, 0):
            raise ContenderError(f"{left} objects are left, not {2 * kept} and 0")
        return pair

    def fill(self, prefix: str, numbers: Iterable[int]) -> None:
        """Upload the backups with these numbers, and their receipts, under `prefix`."""
        self.store([each for number in numbers for each in _backup(prefix, self.backups - number)])

    def store(self, objects: Sequence[tuple[str, bytes]]) -> None:
        """Upload these pairs of key and content, in batches."""
        for start in range(0, len(objects), AT_ONCE):
            self._put(dict(objects[start : start + AT_ONCE]))

    def count(self, prefix: str) -> int:
        """Return the number of objects under `prefix`, excluding the history."""
        keys = self._target.minio.root.keys_in(self._target.bucket, f"{prefix}/")
        return sum("/history/" not in key for key in keys)

    def _put(self, contents: Mapping[str, bytes]) -> None:
        """Upload the objects with one request, as a tar archive that MinIO unpacks.

        MinIO takes each object's time from the archive, so the backups look as if stored at their slots.
        """
        packed = io.BytesIO()
        with tarfile.open(fileobj=packed, mode="w") as archive:
            for key, body in contents.items():
                entry = tarfile.TarInfo(key)
                entry.size, entry.mtime = len(body), _slot_of(key).timestamp()
                archive.addfile(entry, io.BytesIO(body))
        body, url = packed.getvalue(), self._target.minio.url
        path, context = f"/{self._target.bucket}/packed.tar", self._target.minio.root.context
        headers = signature(ROOT, "PUT", urlsplit(url).netloc, path, "", body)
        headers["x-amz-meta-snowball-auto-extract"] = "true"
        answer = client.request("PUT", url + path, body=body, headers=headers, context=context, timeout=300)
        if answer.status >= 300:
            raise ContenderError(f"the store did not unpack an archive: {answer.status}")

    def _ours(self, command: str, *options: str) -> Contender:
        return ours_on(self._target, command, "--output", "json", *options, prefix="ours")

    def _peer(self, command: str, prefix: str) -> Contender:
        # These flags make rclone list everything in one pass, without requesting each object's time.
        flags: dict[str, tuple[str | Path, ...]] = {
            "lsf": ("--recursive", "--fast-list", "--files-only", "--format", "ps"),
            "delete": ("--fast-list",),
        }
        words = (self.stage.rclone, command, *flags[command], self._target.path(prefix))
        return Contender((words,), self._target.variables)


def _slot_of(key: str) -> datetime:
    """Return the time in the key of a backup, or of its receipt or signature."""
    backup = key.partition(SNAPSHOT_SUFFIX)[0] + SNAPSHOT_SUFFIX
    name = parse_key(backup, backup.rpartition("/")[0])
    if name is None:
        raise ValueError(f"{key} belongs to no backup")
    return name.taken


def _link(source: str, to: str) -> None:
    with suppress(FileExistsError):  # the files still exist before the first prune
        os.link(source, to)


def _backup(prefix: str, hours_ago: int) -> Iterator[tuple[str, bytes]]:
    """Yield the key and content of a backup and of its receipt, which must match for the backup to count."""
    receipt = hourly_receipt(prefix, hours_ago)
    yield receipt.key, bytes(BODY)
    yield receipt_key(receipt.key), encode_receipt(receipt)


def hourly_receipt(prefix: str, hours_ago: int) -> Receipt:
    """Return the receipt of a backup that consists of `BODY` zero bytes."""
    slot = NOW - timedelta(hours=hours_ago)
    key = backup_key(f"{prefix}/{CLUSTER}".lstrip("/"), slot, f"{hours_ago:08x}")
    return replace(RECEIPT, key=key, started=slot, finished=slot, slot=slot)
