"""Measures how long a failing primary target delays the backup to the fallback."""

import json
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from tests.harness.ports import free_ports
from tests.harness.proxies.calls import Call, CallFault, CallFaultKind
from tests.harness.proxies.http_proxy import FaultyProxy

from bao_backup.core.errors.base import PartialSuccessError
from bench.archives import Shape
from bench.contenders import CLUSTER, Contender, Source
from bench.plan import MIB, Plan
from bench.report import Row, Section, seconds
from bench.stage import Stage
from bench.usage.figures import ContenderError

MEANING = """\
`backup --config` stores 1 MiB in a fallback folder while the primary bucket fails, with {timeouts}
timeouts. The time is that of the whole command."""
#: The fault None means that nothing listens on the port.
FAULTS = {
    "refuses connections": None,
    "never answers": CallFault(CallFaultKind.HOLD, times=None),
    "answers 503": CallFault(CallFaultKind.ANSWER, times=None, status=503, code="ServiceUnavailable"),
    "stalls in the upload": CallFault(CallFaultKind.HOLD, Call.PART, times=None),
}
LONGEST_DELAY = 180
HASTY = {"requestTimeoutSeconds": 5, "maxRetries": 0}


def targets(stage: Stage, plan: Plan) -> Section:
    """Measure the delay for each fault. The runs are concurrent, because they mostly wait."""
    with stage.replay(stage.archive(Shape(MIB))) as server, ExitStack() as stack:
        source, runs = stage.source(server), []
        pool = stack.enter_context(ThreadPoolExecutor(len(FAULTS)))
        for name, fault in FAULTS.items():
            url = f"https://127.0.0.1:{free_ports(1)[0]}"
            if fault is not None:
                proxy = stack.enter_context(FaultyProxy(stage.target.url, stage.authority))
                proxy.set(fault)
                url = proxy.url
            primary = bucket_at(url, stage.target.bucket) | (HASTY if plan.hasty else {})
            runs.append(pool.submit(_fall_back, stage, source, name, primary))
        delays = [each.result() for each in runs]
    rows = [
        Row(f"the primary {fault}", seconds(delay), "", delay, LONGEST_DELAY, " s")
        for fault, delay in zip(FAULTS, delays, strict=True)
    ]
    return Section("Several targets", MEANING.format(timeouts="short" if plan.hasty else "its default"), rows)


def _fall_back(stage: Stage, source: Source, fault: str, primary: dict[str, Any]) -> float:
    """Run a backup that must reach the fallback target, and return its duration in seconds."""
    folder = stage.folder / fault.replace(" ", "-")
    folder.mkdir()
    spare = {"name": "spare", "fallback": True, "target": {"provider": "file", "path": str(folder)}}
    document = write_document(folder.with_suffix(".yaml"), source, primary, spare)
    words = (sys.executable, "-m", "bao_backup", "backup", "--config", document)
    took = stage.run(Contender((words,), stage.target.credentials, PartialSuccessError.exit_code)).wall
    if not any(folder.rglob("*.snap.json")):
        raise ContenderError(f"the fallback has no backup while the primary {fault}")
    return took


def bucket_at(url: str, name: str) -> dict[str, Any]:
    """Return the document fields of an S3 target at `url`."""
    return {"endpoint": url, "bucket": name, "usePathStyle": True}


def write_document(
    file: Path, source: Source, primary: dict[str, Any], secondary: dict[str, Any], **more: Any
) -> Path:
    """Write a document with two targets, and return its path. `more` has further fields of `spec.backup`."""
    namespace, name = CLUSTER.split("/")
    auth = {"method": source.auth.method, "file": source.auth.file}
    backup = {"schedule": "@hourly", "auth": auth, "target": primary, "secondaryTargets": [secondary]}
    spec = {"connection": {"addresses": [source.url], "caFile": str(source.ca_file)}, "backup": backup | more}
    head = {"apiVersion": "openbao.org/v1alpha1", "kind": "OpenBaoCluster"}
    file.write_text(json.dumps({**head, "metadata": {"namespace": namespace, "name": name}, "spec": spec}))
    return file
