"""Measures the first `copy` of many backups between two distant buckets, against rclone."""

import os
from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial
from hashlib import sha256
from itertools import count
from pathlib import Path

import msgspec
from tests.harness.age import key_pair

from bao_backup.core.catalog.names import receipt_key
from bao_backup.core.catalog.receipt import encode_receipt
from bao_backup.core.documents.target_url import format_target_url
from bench.archives import MOUNT
from bench.catalogue import Catalogue, hourly_receipt
from bench.comparison import most_memory, timed
from bench.contenders import CLUSTER, Contender, ours_on
from bench.copies import create_signing_key
from bench.history import signed_backup
from bench.link import LATENCY, behind_link
from bench.opening import Barrier
from bench.places import Bucket
from bench.plan import KIB, MIB, Plan, in_turn
from bench.report import Row, Section, size_in_words
from bench.stage import Stage
from bench.usage.figures import ContenderError, Pair, Usage

#: The sizes of a backup of a new cluster, and of one in use.
SMALL, LARGER = 30 * KIB, 5 * MIB
#: The limit of the peak memory with the larger backups, in MiB.
LARGER_PEAK_LIMIT = 200
MEANING = """\
`copy` verifies {count:,} backups of {size}, or {larger}, and stores them in an empty S3 bucket.
Each request takes {latency:.0f} ms. The peer, `rclone copy --transfers 8`, does not open them.
Rounds: {runs}."""


def first_copy(stage: Stage, plan: Plan) -> Section:
    """Measure the copy of many small backups, and of fewer larger ones."""
    larger = f"{plan.copied} backups of {size_in_words(LARGER)}"
    rows = [*_small_rows(stage, plan), *_larger_rows(stage, plan, larger)]
    meaning = MEANING.format(
        count=plan.searched,
        size=size_in_words(SMALL),
        larger=larger,
        latency=LATENCY * 1000,
        runs=plan.long_runs,
    )
    return Section("The first copy", meaning, rows)


def _small_rows(stage: Stage, plan: Plan) -> list[Row]:
    """Measure the copy of plain backups, and of signed and encrypted ones."""
    snapshot = _write_snapshot(stage, SMALL)
    recipient = key_pair(stage.folder / "identity").recipient
    fields, signing_key = create_signing_key(stage.folder)
    trusted = stage.folder / "trusted.pub"
    trusted.write_text(fields["trustedKeys"][0]["publicKey"])
    ages = range(1, plan.searched + 1)
    plain = list(_plain_backups(snapshot, plan.searched))
    signed = [entry for age in ages for entry in signed_backup(snapshot, age, recipient, signing_key)]
    pairs = {
        "plain": _compare(stage, plan, "plain", plain),
        "signed and encrypted": _compare(stage, plan, "signed", signed, "--trusted-key", trusted),
    }
    rows = [timed(what, rounds, 1.0) for what, rounds in pairs.items()]
    return [*rows, most_memory("peak memory", (pair.ours for rounds in pairs.values() for pair in rounds))]


def _larger_rows(stage: Stage, plan: Plan, what: str) -> list[Row]:
    """Measure the copy of plain backups."""
    pairs = _compare(stage, plan, "larger", list(_plain_backups(_write_snapshot(stage, LARGER), plan.copied)))
    usages = (pair.ours for pair in pairs)
    return [timed(what, pairs, 2.0), most_memory(f"{what}: peak memory", usages, LARGER_PEAK_LIMIT)]


def _write_snapshot(stage: Stage, size: int) -> Path:
    """Write a snapshot with `size` bytes in entries of 1 KiB, and return its path."""
    file = stage.folder / f"{size}.snap"
    entries = [(MOUNT + b"%04d" % number, os.urandom(KIB)) for number in range(size // KIB)]
    Barrier(stage.folder / "unseal.keys").write(file, lambda: iter(entries), {})
    return file


def _compare(
    stage: Stage, plan: Plan, name: str, objects: Sequence[tuple[str, bytes]], *options: str | Path
) -> list[Pair]:
    """Store the objects in a new bucket. Each contender copies them into a bucket of its own."""
    stage.say(f"copying the {name} backups")
    root = stage.target.minio.root
    root.make_bucket(name)
    filled = replace(stage)
    filled.target = replace(stage.target, bucket=name)
    Catalogue(filled, plan.searched).store(objects)
    numbers = count()

    def measure(*, is_ours: bool) -> Usage:
        into = replace(source, bucket=f"{name}-{next(numbers)}")
        root.make_bucket(into.bucket)
        usage = stage.run(_ours(source, into, options) if is_ours else _peer(stage, source, into))
        if missing := {key for key, _ in objects} - set(root.keys_in(into.bucket)):
            raise ContenderError(f"{len(missing)} objects were not copied, such as {min(missing)}")
        into.minio.remove_on_disk(into.bucket, CLUSTER)
        return usage

    with behind_link(filled.target) as source:
        contenders = partial(measure, is_ours=True), partial(measure, is_ours=False)
        return [Pair(*in_turn(number, *contenders)) for number in range(plan.long_runs)]


def _ours(source: Bucket, into: Bucket, options: Sequence[str | Path]) -> Contender:
    return ours_on(source, "copy", "--into", format_target_url(into.target()), *options)


def _peer(stage: Stage, source: Bucket, into: Bucket) -> Contender:
    # Between two providers, the store cannot copy by itself.
    flags = ("--transfers", "8", "--disable", "Copy", "--s3-no-check-bucket")
    command = (stage.rclone, "copy", *flags, source.path(CLUSTER), into.path(CLUSTER))
    return Contender((command,), source.variables)


def _plain_backups(file: Path, hours: int) -> Iterator[tuple[str, bytes]]:
    """Yield the key and content of a backup of `file` for each of the last hours, and of its receipt."""
    body = file.read_bytes()
    digest = sha256(body).hexdigest()
    for hours_ago in range(1, hours + 1):
        receipt = msgspec.structs.replace(hourly_receipt("", hours_ago), size=len(body), sha256=digest)
        yield receipt.key, body
        yield receipt_key(receipt.key), encode_receipt(receipt)
