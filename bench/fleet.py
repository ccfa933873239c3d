"""Measures the cost of `health` for a fleet whose clusters each have a secondary target."""

import json
import os
import statistics
import sys
from datetime import timedelta
from pathlib import Path

from msgspec.structs import replace

from bao_backup.core.catalog.names import backup_key, receipt_key
from bao_backup.core.catalog.receipt import encode_receipt
from bench.catalogue import BODY, NOW, RECEIPT
from bench.contenders import Contender
from bench.plan import Plan
from bench.report import Row, Section, seconds
from bench.stage import Stage

#: The CPU seconds allowed for the smaller fleet, and the factor allowed for one four times its size.
TARGET, MAX_GROWTH = 5, 5
BACKUPS = 7
MEANING = """\
`health --config` lists a primary and a secondary folder with {backups} backups each for every cluster, and
reads the newest receipt in both. The figure is the CPU time of the whole command. Rounds: {runs}."""


def fleet(stage: Stage, plan: Plan) -> Section:
    """Measure `health` on two fleet sizes. The command must succeed, which shows it checked each target."""
    few, many = plan.clusters // 10, plan.clusters // 10 * 4
    stage.say(f"writing the backups of {many:,} clusters")
    for number in range(many):
        _store_backups(stage.folder, f"vault-{number}")
    rows = []
    for count in (few, many):
        words = (sys.executable, "-m", "bao_backup", "health", "--config", _configure(stage.folder, count))
        command = Contender(((*words, "--max-age", "26h", "--timeout", "10m"),), {})
        took = [stage.run(command).processor for _ in range(plan.runs)]
        target = TARGET if count == few else MAX_GROWTH * TARGET
        rows.append(Row(f"{count:,} clusters", seconds(*took), "", statistics.median(took), target, " s"))
    return Section("The health of a fleet", MEANING.format(backups=BACKUPS, runs=plan.runs), rows)


def _store_backups(folder: Path, name: str) -> None:
    for days in range(BACKUPS):
        taken = NOW - timedelta(days=days)
        key = backup_key(f"bench/{name}", taken, f"{days:08x}")
        receipt = encode_receipt(replace(RECEIPT, key=key, cluster=replace(RECEIPT.cluster, name=name)))
        for path, body in ((key, bytes(BODY)), (receipt_key(key), receipt)):
            original, copy = folder / "first" / path, folder / "second" / path
            for file in (original, copy):
                file.parent.mkdir(parents=True, exist_ok=True)
            original.write_bytes(body)
            os.link(original, copy)


def _configure(folder: Path, count: int) -> Path:
    first, second = ({"provider": "file", "path": str(folder / name)} for name in ("first", "second"))
    backup = {
        "schedule": "@daily",
        "tokenSecretRef": {"name": "token"},
        "target": first,
        "secondaryTargets": [{"name": "second", "target": second}],
    }
    document = {
        "apiVersion": "openbao.org/v1alpha1",
        "kind": "OpenBaoCluster",
        "spec": {"connection": {"addresses": ["http://127.0.0.1:1"]}, "backup": backup},
    }
    names = ({"metadata": {"namespace": "bench", "name": f"vault-{number}"}} for number in range(count))
    file = folder / f"{count}.yaml"
    file.write_text("\n---\n".join(json.dumps(document | name) for name in names))
    return file
