"""Runs one round of backups: measures each contender and the floor, and checks what was stored."""

import json
import os
import subprocess
import sys
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from urllib.parse import urlsplit

from bench.archives import Shape
from bench.contenders import Contender, Source, curl, curl_to_rclone, ours, own_command
from bench.places import Bucket, Folder
from bench.plan import MIB, in_turn
from bench.stage import KEY, Stage
from bench.usage.figures import ContenderError, Usage, idle, on_all_processors
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.storage.minio import ROOT
from tests.harness.storage.s3 import signature

FLOOR = Path(__file__).with_name("floor.py")


@dataclass(frozen=True)
class Round:
    """The resource usage of each contender in one round."""

    save: Usage
    folder: Usage
    rclone: Usage
    bucket: Usage
    #: bao-backup with a tiny snapshot. This is the fixed cost of start, login, connections and receipt.
    empty: Usage
    #: The floor's CPU seconds, by step.
    steps: dict[str, float]

    @property
    def floor(self) -> Usage:
        """The sum of all steps, as if one program had run them."""
        return Usage(0, 0.0, sum(self.steps.values()), 0)

    @property
    def least_wall(self) -> float:
        """The wall time of an ideal backup into S3, which costs only an empty backup plus the floor."""
        servers = self.bucket.others - self.empty.others
        unused = min(idle(self.rclone), idle(self.bucket) - idle(self.empty))
        return self.empty.wall + on_all_processors(self.floor.processor + servers + max(unused, 0.0))


def one_round(stage: Stage, server: RaftCluster, source: Source, data: int, number: int) -> Round:
    """Measure each contender once.

    Raises ContenderError unless each one got a complete snapshot, with at least `data` bytes of entries.
    """
    header, folder, bucket = token_header(stage, server), Folder(stage.folder / "backups"), stage.target
    steps: dict[str, float] = {}

    def saved() -> Usage:
        file = folder.folder / KEY
        file.parent.mkdir(parents=True)
        save = own_command(server, "save", file)
        synced = ("sh", "-c", '"$@" && sync "$0"', file, *save.commands[0])
        usage = stage.run(Contender((synced,), save.variables))
        check_whole("snapshot save", file.stat().st_size, folder.end_of(KEY), data)
        steps.update(_floor(stage, file))
        folder.empty()
        return usage

    received = receive(stage, server, source, data)
    used = in_turn(
        number,
        saved,
        partial(store_whole, stage, ours(source, folder, KEY), folder, data),
        partial(store_whole, stage, curl_to_rclone(source, header, bucket, KEY, stage.rclone), bucket, data),
        partial(store_whole, stage, ours(source, bucket, KEY), bucket, data),
    )
    return Round(*used, empty=_empty(stage), steps={"receiving": received.processor, **steps})


def store_whole(stage: Stage, contender: Contender, place: Bucket | Folder, data: int) -> Usage:
    """Measure a contender that stores a backup at `KEY`, check it with `check_whole`, and delete it."""
    usage = stage.run(contender)
    check_whole(contender.name, place.sizes().get(KEY, 0), place.end_of(KEY), data)
    place.empty()
    return usage


def receive(stage: Stage, server: RaftCluster, source: Source, data: int) -> Usage:
    """Measure `curl -o /dev/null`. Raises ContenderError unless the snapshot had at least `data` bytes."""
    discard = ("-o", "/dev/null", "-w", "%{stderr}\n%{size_download}\n")
    received = stage.run(Contender(((*curl(source, token_header(stage, server)), *discard),), {}))
    if int(stage.log.read_text(encoding="utf-8").split()[-1]) < data:
        raise ContenderError("curl did not receive the whole snapshot")
    return received


def token_header(stage: Stage, server: RaftCluster) -> Path:
    """Write a file with the token header for `curl`, and return its path."""
    header = stage.folder / "header"
    header.write_text(f"X-Vault-Token: {server.root_token}", encoding="ascii")
    return header


def _empty(stage: Stage) -> Usage:
    archive = stage.archive(Shape(MIB))
    with stage.replay(archive) as replay:
        return stage.back_up(stage.source(replay), archive.size, stage.target)


def check_whole(who: str, size: int, end: bytes, data: int) -> None:
    """Raise ContenderError unless size and last bytes fit a complete snapshot with `data` random bytes.

    No two snapshots are identical, so they cannot be compared. But a gzip file ends with its uncompressed
    size, modulo 4 GiB. Here that is the size of a tar archive: a multiple of 512, and slightly more than
    `data`.
    """
    content = int.from_bytes(end, "little")
    if size < data or content % 512 or (content - data) % (1 << 32) > data // 8 + (1 << 20):
        raise ContenderError(f"{who} stored {size:,} bytes, which are not the whole snapshot")


def _floor(stage: Stage, file: Path) -> dict[str, float]:
    bucket = stage.target
    path, unsigned = f"/{bucket.bucket}/floor", {"x-amz-content-sha256": "UNSIGNED-PAYLOAD"}
    headers = signature(ROOT, "PUT", urlsplit(bucket.url).netloc, path, "", b"", unsigned)
    order = {
        "file": str(file),
        "url": bucket.url + path,
        "headers": headers | {"content-length": str(file.stat().st_size)},
        "ca": str(stage.authority.ca_file),
    }
    done = subprocess.run(
        [sys.executable, "-I", FLOOR],
        input=json.dumps(order),
        env={**os.environ, **stage.variables},
        stdout=subprocess.PIPE,
        text=True,
        check=True,
    )
    bucket.empty()
    return json.loads(done.stdout)
