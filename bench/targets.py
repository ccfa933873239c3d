"""Several targets: how long a dead primary target delays the fallback, and the requests of a copy."""

from __future__ import annotations

import dataclasses
import json
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from tests.harness.ports import free_ports
from tests.harness.proxies.calls import Call, CallFault, CallFaultKind
from tests.harness.proxies.http_proxy import FaultyProxy

from bench.archives import Shape
from bench.catalogue import Catalogue
from bench.comparison import counted
from bench.contenders import CLUSTER, Contender, Source
from bench.plan import MIB, Plan
from bench.report import Row, Section, seconds
from bench.stage import Stage
from bench.usage.figures import ContenderError

MEANING = """\
`backup --config` stores 1 MiB in a fallback folder while the primary bucket fails, with {timeouts}
timeouts. The time is that of the whole command. Then a proxy counts the requests to both buckets of one
`copy` with retention."""
#: None: nothing listens.
FAULTS = {
    "refuses connections": None,
    "never answers": CallFault(CallFaultKind.HOLD, times=None),
    "answers 503": CallFault(CallFaultKind.ANSWER, times=None, status=503, code="ServiceUnavailable"),
    "stalls in the upload": CallFault(CallFaultKind.HOLD, Call.PART, times=None),
}
LONGEST_DELAY = 180
FEW = 10
HASTY = {"requestTimeoutSeconds": 5, "maxRetries": 0}


def targets(stage: Stage, plan: Plan) -> Section:
    """The faults happen at the same time, since their runs only wait."""
    with stage.replay(stage.archive(Shape(MIB))) as server, ExitStack() as stack:
        source, runs = stage.source(server), []
        pool = stack.enter_context(ThreadPoolExecutor(len(FAULTS)))
        for name, fault in FAULTS.items():
            url = f"https://127.0.0.1:{free_ports(1)[0]}"
            if fault is not None:
                proxy = stack.enter_context(FaultyProxy(stage.target.url, stage.authority))
                proxy.set(fault)
                url = proxy.url
            primary = _bucket(url, stage.target.bucket) | (HASTY if plan.hasty else {})
            runs.append(pool.submit(_fall_back, stage, source, name, primary))
        delays = [each.result() for each in runs]
        few, many = (_copy_requests(stage, source, count) for count in (FEW, FEW + plan.kept))
    rows = [
        Row(f"the primary {fault}", seconds(delay), "", delay, LONGEST_DELAY, " s")
        for fault, delay in zip(FAULTS, delays, strict=True)
    ]
    rows += [
        counted(f"requests of a copy beside {FEW} backups, without listings", few),
        counted(f"more requests beside {FEW + plan.kept:,}", many - few, 0),
    ]
    return Section("Several targets", MEANING.format(timeouts="short" if plan.hasty else "its default"), rows)


def _fall_back(stage: Stage, source: Source, fault: str, primary: dict[str, Any]) -> float:
    """The seconds until the fallback target has the backup."""
    folder = stage.folder / fault.replace(" ", "-")
    folder.mkdir()
    spare = {"name": "spare", "fallback": True, "target": {"provider": "file", "path": str(folder)}}
    took = _run(stage, _document(folder.with_suffix(".yaml"), source, primary, spare), "backup")
    if not any(folder.rglob("*.snap.json")):
        raise ContenderError(f"the fallback has no backup while the primary {fault}")
    return took


def _copy_requests(stage: Stage, source: Source, count: int) -> int:
    """The requests, but for listings, that copy one new backup while both targets have so many."""
    owner, names = stage.target.minio.root, (f"first-{count}", f"second-{count}")
    for name in names:
        owner.make_bucket(name)
        there = dataclasses.replace(stage)
        there.target = dataclasses.replace(stage.target, bucket=name)
        Catalogue(there, count).fill("", range(count))
    with FaultyProxy(stage.target.url, stage.authority) as proxy:
        first, second = (_bucket(proxy.url, name) for name in names)
        secondary = {"name": "second", "target": second, "retention": {"maxCount": count + 1}}
        document = _document(stage.folder / f"{count}.yaml", source, first, secondary)
        _run(stage, document, "backup", "--target-name", "primary")
        mark = len(proxy.seen)
        _run(stage, document, "copy")
        requests = sum(each.call is not Call.LIST for each in proxy.seen[mark:])
    if (copies := sum(key.endswith(".snap.json") for key in owner.keys_in(names[1]))) != count + 1:
        raise ContenderError(f"the second target has {copies} backups, not {count + 1}")
    return requests


def _bucket(url: str, name: str) -> dict[str, Any]:
    return {"endpoint": url, "bucket": name, "usePathStyle": True}


def _document(file: Path, source: Source, primary: dict[str, Any], secondary: dict[str, Any]) -> Path:
    namespace, name = CLUSTER.split("/")
    auth = {"method": source.auth.method, "file": source.auth.file}
    spec = {
        "connection": {"addresses": [source.url], "caFile": str(source.ca_file)},
        "backup": {"schedule": "@daily", "auth": auth, "target": primary, "secondaryTargets": [secondary]},
    }
    head = {"apiVersion": "openbao.org/v1alpha1", "kind": "OpenBaoCluster"}
    file.write_text(json.dumps({**head, "metadata": {"namespace": namespace, "name": name}, "spec": spec}))
    return file


def _run(stage: Stage, document: Path, command: str, *options: str) -> float:
    words = (sys.executable, "-m", "bao_backup", command, "--config", document, *options)
    return stage.run(Contender((words,), stage.target.credentials)).wall
