"""Simulates a year of one cluster on a fake clock and an in-memory store.

The manager, runs, scrubs and drills are the real ones. The simulation keeps its own record of what happened,
independently of the product.
"""

import hashlib
import io
import json
import random
import tarfile
from datetime import timedelta

from msgspec.structs import replace
from tests.core.reconcile.backup.world import DAY, MIDNIGHT, World
from tests.fakes.server import MemoryBao, MemoryCluster
from tests.fakes.store import MemoryStore
from tests.flows.backup.test_signatures import make_key
from tests.flows.site import Listener

from bao_backup.core.catalog.names import Task, task_of_run
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.documents.signing import SIGNING_KEY
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.health.cluster import assess
from bao_backup.core.reconcile.backup.observed import Run, RunState
from bao_backup.core.report.audit import build_audit
from bao_backup.core.resolve.local import settings_from_document
from bao_backup.core.run.result import build_failure_result, decode_result, encode_result
from bao_backup.core.verify.scrub import ScrubPolicy
from bao_backup.executor.backup import Ports, execute_backup
from bao_backup.executor.targets.selected import OpenTarget, SelectedBackups
from bao_backup.executor.tasks.drill import DrillRequest
from bao_backup.executor.tasks.scrub import ScrubRequest
from bao_backup.executor.tasks.table import DRILL, SCRUB
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.catalog.observe import observe_target
from bao_backup.flows.report.report import ReportFlow
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.read import read_receipt
from bao_backup.flows.verify.source import SnapshotSource
from bao_backup.wiring import parse_trusted_keys

#: The objectives are the ones that the manual uses.
DOCUMENT = {
    "schedule": "0 4 * * *",
    "timeZone": "Europe/Berlin",
    "startingDeadlineSeconds": 300,
    "scrub": {"schedule": "0 7 * * *"},
    "restoreTest": {"schedule": "0 9 1 * *", "server": {}, "validDays": 35},
    "objectives": {"maxAge": "26h", "maxVerifyAge": "8d", "maxDrillAge": "35d"},
    "signing": {"secretRef": {"name": "signing"}},
    "spec__connection": {"addresses": ["https://bao-0.test:8200"]},
}


def at_index(snapshot, index):
    """Return the snapshot with another Raft index.

    The simulation reuses a few snapshots, but the index must never decrease.
    """
    with tarfile.open(fileobj=io.BytesIO(snapshot)) as archive:
        members = {member.name: archive.extractfile(member).read() for member in archive}
    members["meta.json"] = json.dumps(json.loads(members["meta.json"]) | {"Index": index}).encode()
    sums = (f"{hashlib.sha256(members[name]).hexdigest()}  {name}\n" for name in ("meta.json", "state.bin"))
    members["SHA256SUMS"] = "".join(sums).encode()
    written = io.BytesIO()
    with tarfile.open(fileobj=written, mode="w:gz", compresslevel=0) as archive:
        for name, body in members.items():
            member = tarfile.TarInfo(name)
            member.size = len(body)
            archive.addfile(member, io.BytesIO(body))
    return written.getvalue()


class Year:
    """A year of one cluster. Each backup uses one of `snapshots`, chosen by the seed."""

    def __init__(self, folder, seed, snapshots, retention):
        (folder / "signing").mkdir()
        _, public = make_key(folder / "signing", SIGNING_KEY)
        self.world = World(
            **DOCUMENT, retention=retention, trustedKeys=[{"publicKey": public.splitlines()[1]}]
        )
        self.rng = random.Random(seed)
        self.snapshots = snapshots
        self.settings = settings_from_document(self.world.document, str(folder))
        self.store = MemoryStore(now=self.now)
        self.server = MemoryCluster(
            lambda: [at_index(self.rng.choice(self.snapshots), 10_000 + len(self.taken))]
        )
        self.server.now = self.now
        self.selected = SelectedBackups(
            OpenTarget(self.store, self.settings.target, self.settings.credentials),
            self.settings.namespace,
            self.settings.name,
            trusted=parse_trusted_keys(self.settings.trusted_keys),
            signing_file=self.settings.signing_key,
            settings=self.settings,
        )
        #: The time of each backup, by key.
        self.taken = {}
        #: The keys of the backups that a fault has made bad.
        self.bad = set()
        #: The keys of the backups that scrubs have read and found intact.
        self.verified = set()
        #: For each drill: the backup's key, the end time, and whether it passed.
        self.drills = []
        #: For each finding that has ended: its code, and when it began and ended.
        self.episodes = []
        self.findings = {}
        self.warnings = []

    def now(self):
        return self.world.now

    def monotonic(self):
        return (self.now() - MIDNIGHT).total_seconds()

    def pass_(self, seconds):
        self.world.now += timedelta(seconds=seconds)

    @property
    def context(self):
        return RunContext(self, Cancellation(self), Listener())

    def until(self, day):
        """Simulate up to the start of `day`, and assess the health whenever the findings may change."""
        world, end = self.world, MIDNIGHT + day * DAY
        while True:
            world.settle()
            changes_at = self._look()
            runs = (*world.runs.values(), *world.checks.values())
            if waiting := next((run.name for run in runs if run.state is RunState.UNFINISHED), None):
                self._run(waiting)
            elif world.now >= end:
                return
            else:
                world.now = min(filter(None, (world.wake, changes_at, end)))
                for kind in (world.runs, world.checks):  # otherwise each round scans the whole year
                    for name in kind.keys() & world.forgotten:
                        del kind[name]

    def report(self, days):
        """Build the audit report for the last `days` days."""
        flow = ReportFlow(self.store, self.selected.trusted, self.now() - days * DAY, self.now())
        return flow.build(self.selected.prefix, self.selected.backups())

    def verdict(self, report):
        """Return the verdict on a report that ends now."""
        listing = observe_target(self.store, self.selected.backups(), self.selected.trusted, self.now())
        spec = self.world.document.spec.backup
        return build_audit({PRIMARY: report}, {PRIMARY: listing}, (), spec, self.now()).verdict

    def drill(self, key):
        """Drill a backup as a manager or a user would, and return the result."""

        def source(context):
            stored, receipt = self.store.head(key), read_receipt(self.store, key)
            return SnapshotSource(self.store, stored, context, receipt, self.selected.recorder)

        result = self._task(DRILL, DrillRequest(source, self.selected))[1]
        self.drills.append((key, self.now(), result.succeeded))
        return result

    def _look(self):
        world = self.world
        assessed = assess(world.document, world.status, world.now)
        codes = {each.code.value for each in assessed.findings}
        for code in self.findings.keys() - codes:
            self.episodes.append((code, self.findings.pop(code), world.now))
        self.findings = dict.fromkeys(codes, world.now) | self.findings
        return assessed.changes_at

    def _run(self, name):
        self.pass_(self.rng.uniform(1, 60))
        task = task_of_run(name)
        if task is Task.DRILL:
            result = self.drill(self.selected.find("latest").key)
        elif task is Task.SCRUB:
            outcome, result = self._task(SCRUB, ScrubRequest(self.selected, ScrubPolicy()))
            self.verified |= {each.key for each in outcome.backups if not each.reason}
        else:
            result = self._back_up(self.world.started[-1])
        self.warnings += result.warnings if task is not Task.DRILL else ()
        ended = Run(name=name, state=RunState.FINISHED, result=decode_result(encode_result(result)))
        (self.world.checks if task else self.world.runs)[name] = ended

    def _back_up(self, run):
        settings = replace(self.settings, key=run.key, slot=run.slot, trigger=run.trigger)
        ports = Ports(lambda *_: self.store, lambda _: MemoryBao(self.server))
        if self.server.accepts_login:
            self.taken[run.key] = self.now()
        return execute_backup(settings, self.context, {}, ports).result

    def _task(self, kind, order):
        started = self.now()
        try:
            done = kind.run(order, self.context)
        except BaoBackupError as error:
            return None, build_failure_result(error, started=started, finished=self.now())
        return done, kind.build_result(done, started, self.now())
