"""Measures `secrets history` among many small backups in a distant bucket, against copying the folder."""

import json
import os
import shutil
import subprocess
import time
from collections.abc import Iterator, Mapping
from dataclasses import replace
from hashlib import sha256
from pathlib import Path

import msgspec
from tests.harness.age import key_pair
from tests.harness.proxies.calls import Call
from tests.harness.proxies.http_proxy import FaultyProxy

from bao_backup.core.attestations.statement import SigningKey
from bao_backup.core.catalog.names import receipt_key
from bao_backup.core.catalog.receipt import Encryption, encode_receipt
from bao_backup.flows.transfer.age import encrypt
from bench.archives import MOUNT
from bench.catalogue import Catalogue, hourly_receipt
from bench.comparison import counted, most_memory, timed
from bench.contenders import CLUSTER, Contender, ours_on
from bench.copies import create_signing_key, signature_of
from bench.link import LATENCY
from bench.opening import Barrier
from bench.plan import KIB, Plan
from bench.report import Section
from bench.stage import Stage
from bench.usage.figures import ContenderError, Usage

#: The number of secrets of 1 KiB in a backup.
SECRETS = 30
MEANING = """\
`secrets history` searches {count:,} signed and encrypted backups of {size} KiB in S3, where each request
takes {latency:.0f} ms. The peer, `rclone copy --transfers 8`, only downloads the folder.
Rounds: {runs}."""


class DistantProxy(FaultyProxy):
    """Delays each request by `LATENCY`."""

    def refuse(self, _call: Call, _path: str, _headers: Mapping[str, str]) -> None:
        time.sleep(LATENCY)


def history(stage: Stage, plan: Plan) -> Section:
    """Measure the search for a lost secret, which is missing from the newer half of the backups."""
    stage.say(f"writing {plan.searched:,} backups into MinIO")
    options = _fill(stage, plan.searched)
    with DistantProxy(stage.target.url, stage.authority) as proxy:
        bucket = replace(stage.target, url=proxy.url)
        (words,) = ours_on(bucket, "history", "secret/", *options).commands
        mine = Contender(((words[0], "secrets", *words[1:]),), bucket.credentials)
        _check_result(mine, plan.searched)
        requests = len(proxy.seen)

        def copy_folder() -> Usage:
            folder = stage.folder / "copied"
            command = (stage.rclone, "copy", "--transfers", "8", bucket.path(CLUSTER), folder)
            usage = stage.run(Contender((command,), bucket.variables))
            shutil.rmtree(folder)
            return usage

        pairs = plan.pairs(lambda: stage.run(mine), copy_folder)
    rows = [
        timed(f"{plan.searched:,} backups", pairs, 1.0),
        counted("requests for each backup", requests / plan.searched, 3.1),
        most_memory("peak memory", (pair.ours for pair in pairs)),
    ]
    meaning = MEANING.format(count=plan.searched, size=SECRETS, latency=LATENCY * 1000, runs=len(pairs))
    return Section("The history of a secret", meaning, rows)


def _fill(stage: Stage, count: int) -> tuple[str | Path, ...]:
    """Store `count` hourly backups, and return the options that open them."""
    barrier = Barrier(stage.folder / "unseal.keys")
    identity, recipient = key_pair(stage.folder / "identity")
    fields, signing_key = create_signing_key(stage.folder)
    secrets = [
        (MOUNT + b"%02d" % number, msgspec.json.encode({"value": os.urandom(KIB // 2).hex()}))
        for number in range(SECRETS)
    ]
    before, after = stage.folder / "before.snap", stage.folder / "after.snap"
    barrier.write(before, lambda: iter(secrets), {})
    barrier.write(after, lambda: iter(secrets[1:]), {})
    objects = [
        each
        for hours_ago in range(1, count + 1)
        for each in signed_backup(
            before if hours_ago > count // 2 else after, hours_ago, recipient, signing_key
        )
    ]
    Catalogue(stage, count).store(objects)
    trusted = stage.folder / "trusted.pub"
    trusted.write_text(fields["trustedKeys"][0]["publicKey"])
    return "--unseal-keys", barrier.keys, "--identity", identity, "--trusted-key", trusted, "--output", "json"


def signed_backup(
    file: Path, hours_ago: int, recipient: str, signing_key: SigningKey
) -> Iterator[tuple[str, bytes]]:
    """Yield the key and content of an encrypted backup of `file`, of its receipt and of its signature."""
    plain = file.read_bytes()
    body = b"".join(encrypt([plain], [recipient]))
    receipt = hourly_receipt("", hours_ago)
    receipt = msgspec.structs.replace(
        receipt,
        key=f"{receipt.key}.age",
        size=len(body),
        sha256=sha256(body).hexdigest(),
        encryption=Encryption(
            recipients=(recipient,), snapshot_size=len(plain), snapshot_sha256=sha256(plain).hexdigest()
        ),
    )
    yield receipt.key, body
    yield receipt_key(receipt.key), encode_receipt(receipt)
    yield signature_of(receipt, signing_key)


def _check_result(contender: Contender, count: int) -> None:
    """Raise ContenderError unless the command opens every backup, and finds the one loss."""
    environment = {**os.environ, **contender.variables}
    done = subprocess.run(contender.commands[0], env=environment, capture_output=True, text=True, check=False)
    if done.returncode:
        raise ContenderError(f"the history ended with {done.returncode}: {done.stderr[-1000:]}")
    found = json.loads(done.stdout)
    opened = len(found["backups"])
    changes = [each["change"] for each in found["changes"] if each["change"] != "found"]
    if (opened, changes) != (count, ["vanished"]):
        raise ContenderError(f"the history opened {opened} of {count} backups, and found {changes}")
