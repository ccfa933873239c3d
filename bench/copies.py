"""Counts the requests of a routine backup into two targets that keep many backups."""

import dataclasses
import sys
import time
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace
from tests.harness.age import key_pair
from tests.harness.proxies.http_proxy import FaultyProxy

from bao_backup.adapters.keys.ed25519 import generate_key, read_signing_key
from bao_backup.cli.selection.cluster import load_document
from bao_backup.core.attestations.predicates import SignedReceipt
from bao_backup.core.attestations.statement import AttestationKind, SigningKey, encode_attestation
from bao_backup.core.catalog.names import attestation_key, receipt_key
from bao_backup.core.catalog.receipt import Encryption, Receipt, encode_receipt
from bao_backup.core.resolve.local import settings_for_copy
from bao_backup.core.retention.plan import READS_PER_DELETION, RECEIPT_READ_ALLOWANCE
from bao_backup.core.run.environment import to_environment
from bao_backup.core.run.settings import RunSettings
from bench.archives import Shape
from bench.catalogue import BODY, Catalogue, hourly_receipt
from bench.comparison import counted
from bench.contenders import Contender, Source
from bench.plan import MIB, Plan
from bench.report import Section
from bench.stage import Stage
from bench.targets import bucket_at, write_document
from bench.usage.figures import ContenderError

MEANING = """\
Two S3 buckets hold hourly backups. The row's number is the `maxCount` of the primary target, and by default
also of the secondary one. A proxy counts all requests of a backup and its copy, once when retention defers
its deletions, and once when it deletes the batch. The figure is the average per backup over a whole batch.
It includes listings, which need one request for each 1,000 objects."""


class Setup(NamedTuple):
    """How the backups are made."""

    #: The secondary target's `maxCount`, as a multiple of the primary's.
    share: float = 1
    managed: bool = False
    #: Whether backups are signed and encrypted.
    protected: bool = False


SETUPS = {
    "cron": Setup(),
    "a manager's two runs": Setup(managed=True),
    "a quarter fewer in the secondary": Setup(share=0.75),
    "a quarter more in the secondary": Setup(share=1.25),
    "signed and encrypted": Setup(protected=True),
}


def copies(stage: Stage, plan: Plan) -> Section:
    """Count the requests for each setup and number of backups, using two new buckets for each row."""
    rows = []
    with stage.replay(stage.archive(Shape(MIB))) as server:
        for what, setup in SETUPS.items():
            for count in plan.kept:
                stage.say(f"{what}, {count:,} backups")
                requests = _average_requests(stage, stage.source(server), f"row{len(rows)}", setup, count)
                rows.append(counted(f"{what}, {count:,} backups", round(requests)))
    return Section("Requests of a backup into two targets", MEANING, rows)


def _average_requests(stage: Stage, source: Source, name: str, setup: Setup, count: int) -> float:
    """Return the average number of requests per backup over one batch of deletions.

    Both buckets are filled so that the second backup from now completes a batch. These two backups are then
    made and counted.
    """
    first, second = f"{name}-first", f"{name}-second"
    kept = {first: count, second: int(count * setup.share)}
    batches = {bucket: _batch_size(number) for bucket, number in kept.items()}
    fullest = {bucket: kept[bucket] + batches[bucket] - 1 for bucket in kept}
    folder = stage.folder / name
    folder.mkdir()
    signing, signing_key = create_signing_key(folder) if setup.protected else ({}, None)
    recipients = (key_pair(folder / "identity").recipient,) if setup.protected else ()
    with FaultyProxy(stage.target.url, stage.authority) as proxy:
        encryption = {"encryption": {"recipients": recipients}} if recipients else {}
        document = write_document(
            folder / "cluster.yaml",
            source,
            bucket_at(proxy.url, first) | encryption,
            {
                "name": "second",
                "target": bucket_at(proxy.url, second),
                "retention": {"maxCount": kept[second]},
            },
            retention={"maxCount": count},
            **signing,
        )
        settings, _ = load_document(document, None, None)
        for bucket in kept:
            _fill(stage, bucket, fullest[bucket] - 1, settings, signing_key)
        average = 0.0
        for deletes in (False, True):
            time.sleep(1)  # two backups of the same second would cost further reads, to find their order
            proxy.seen.clear()
            _back_up(stage, document, managed=setup.managed)
            for bucket, batch in batches.items():
                _check_count(stage, bucket, kept[bucket] if deletes else fullest[bucket])
                requests = sum(seen.target.startswith(f"/{bucket}") for seen in proxy.seen)
                average += requests * (1 if deletes else batch - 1) / batch
    return average


def _batch_size(count: int) -> int:
    """Return how many backups a target deletes in one batch. `_check_count` confirms the number."""
    return count // READS_PER_DELETION if count > RECEIPT_READ_ALLOWANCE else 1


def create_signing_key(folder: Path) -> tuple[dict[str, object], SigningKey]:
    """Create a signing key in `folder`, and return the document fields that use it, and the key."""
    pair, file = generate_key(), folder / "secrets/signing/signing.key"
    file.parent.mkdir(parents=True)
    file.touch(0o600)
    file.write_bytes(pair.private)
    trusted = [{"publicKey": pair.public.decode().splitlines()[1]}]  # the body of the PEM file
    return {"signing": {"secretRef": {"name": "signing"}}, "trustedKeys": trusted}, read_signing_key(file)


def signature_of(receipt: Receipt, signing_key: SigningKey) -> tuple[str, bytes]:
    """Return the key and content of the object that signs a receipt."""
    kind, signed = AttestationKind.TAKEN, SignedReceipt(receipt=receipt, previous=None)
    body = encode_attestation(kind, receipt.key, receipt.sha256, signed, signing_key)
    return attestation_key(receipt.key, kind, signed.time), body


def _fill(
    stage: Stage, bucket: str, count: int, settings: RunSettings, signing_key: SigningKey | None
) -> None:
    """Create the bucket, with a backup of each of the last `count` hours, as if made with these settings."""
    recipients = settings.target.recipients

    def objects(hours_ago: int) -> Iterator[tuple[str, bytes]]:
        receipt = replace(hourly_receipt("", hours_ago), trust=settings.trusted_keys_digest)
        if recipients:
            encryption = Encryption(recipients=recipients, snapshot_size=BODY, snapshot_sha256=receipt.sha256)
            receipt = replace(receipt, key=f"{receipt.key}.age", encryption=encryption)
        yield receipt.key, bytes(BODY)
        yield receipt_key(receipt.key), encode_receipt(receipt)
        if signing_key:
            yield signature_of(receipt, signing_key)

    stage.target.minio.root.make_bucket(bucket)
    there = dataclasses.replace(stage)
    there.target = dataclasses.replace(stage.target, bucket=bucket)
    Catalogue(there, count).store([each for hours in range(1, count + 1) for each in objects(hours)])


def _back_up(stage: Stage, document: Path, *, managed: bool) -> None:
    """Make a backup and its copy. A manager starts a run for each, with the settings in its environment."""

    def run(variables: Mapping[str, str], *words: str | Path) -> None:
        command = (sys.executable, "-m", "bao_backup", *words)
        stage.run(Contender((command,), {**stage.target.credentials, **variables}))

    if managed:
        settings, spec = load_document(document, None, None)
        run(to_environment(settings), "backup")
        run(to_environment(settings_for_copy(settings, spec, "second", str(document.parent))), "copy")
    else:
        run({}, "backup", "--config", document)


def _check_count(stage: Stage, bucket: str, expected: int) -> None:
    keys = [key for key in stage.target.minio.root.keys_in(bucket) if "/history/" not in key]
    if (found := sum(key.endswith((".snap.json", ".snap.age.json")) for key in keys)) != expected:
        raise ContenderError(f"{bucket} has {found} backups, not {expected}")
