"""Measures the first `copy` of many small backups between two distant buckets, against rclone."""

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
from bench.history import LATENCY, DistantProxy, signed_backup
from bench.opening import Barrier
from bench.places import Bucket
from bench.plan import KIB, Plan, in_turn
from bench.report import Section
from bench.stage import Stage
from bench.usage.figures import ContenderError, Pair, Usage

#: The size of a backup in KiB, as of a new cluster.
SIZE = 30
MEANING = """\
`copy` verifies {count:,} backups of {size} KiB, and stores them in an empty S3 bucket. Each request takes
{latency:.0f} ms. The peer, `rclone copy --transfers 8`, does not open them. Rounds: {runs}."""


def first_copy(stage: Stage, plan: Plan) -> Section:
    """Measure the copy of plain backups, and of signed and encrypted ones."""
    snapshot = stage.folder / "small.snap"
    entries = [(MOUNT + b"%02d" % number, os.urandom(KIB)) for number in range(SIZE)]
    Barrier(stage.folder / "unseal.keys").write(snapshot, lambda: iter(entries), {})
    recipient = key_pair(stage.folder / "identity").recipient
    fields, signing_key = create_signing_key(stage.folder)
    trusted = stage.folder / "trusted.pub"
    trusted.write_text(fields["trustedKeys"][0]["publicKey"])
    ages = range(1, plan.searched + 1)
    plain = [entry for age in ages for entry in _plain_backup(snapshot, age)]
    signed = [entry for age in ages for entry in signed_backup(snapshot, age, recipient, signing_key)]
    pairs = {
        "plain": _compare(stage, plan, "plain", plain),
        "signed and encrypted": _compare(stage, plan, "signed", signed, "--trusted-key", trusted),
    }
    rows = [timed(what, rounds, 1.0) for what, rounds in pairs.items()]
    rows.append(most_memory("peak memory", (pair.ours for rounds in pairs.values() for pair in rounds)))
    meaning = MEANING.format(count=plan.searched, size=SIZE, latency=LATENCY * 1000, runs=plan.long_runs)
    return Section("The first copy", meaning, rows)


def _compare(
    stage: Stage, plan: Plan, name: str, objects: Sequence[tuple[str, bytes]], *options: str | Path
) -> list[Pair]:
    """Store the objects in a new bucket. Each contender copies them into a bucket of its own."""
    stage.say(f"copying {plan.searched:,} {name} backups")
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
        return usage

    with DistantProxy(stage.target.url, stage.authority) as proxy:
        source = replace(filled.target, url=proxy.url)
        contenders = partial(measure, is_ours=True), partial(measure, is_ours=False)
        return [Pair(*in_turn(number, *contenders)) for number in range(plan.long_runs)]


def _ours(source: Bucket, into: Bucket, options: Sequence[str | Path]) -> Contender:
    return ours_on(source, "copy", "--into", format_target_url(into.target()), *options)


def _peer(stage: Stage, source: Bucket, into: Bucket) -> Contender:
    # Between two providers, the store cannot copy by itself.
    flags = ("--transfers", "8", "--disable", "Copy", "--s3-no-check-bucket")
    command = (stage.rclone, "copy", *flags, source.path(CLUSTER), into.path(CLUSTER))
    return Contender((command,), source.variables)


def _plain_backup(file: Path, hours_ago: int) -> Iterator[tuple[str, bytes]]:
    """Yield the key and content of a backup of `file`, and of its receipt."""
    body = file.read_bytes()
    receipt = hourly_receipt("", hours_ago)
    receipt = msgspec.structs.replace(receipt, size=len(body), sha256=sha256(body).hexdigest())
    yield receipt.key, body
    yield receipt_key(receipt.key), encode_receipt(receipt)
