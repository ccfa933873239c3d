"""Runs a manager's real decisions, health checks and delivery against simulated peers.

Servers, stores and receivers are simulated. The ground truth comes from the injected faults, never from a
status or a finding.
"""

from collections import Counter, defaultdict
from datetime import timedelta

from tests.core.reconcile.backup.test_maintenance import end
from tests.core.reconcile.backup.world import MIDNIGHT, MINUTE, READY, SECOND, World

from bao_backup.core.errors.configuration import ConfigurationError, NotificationError
from bao_backup.core.notify.ledger import UNDELIVERABLE_AFTER
from bao_backup.core.notify.receivers import Role
from bao_backup.core.reconcile.backup.observed import Health, RunState
from bao_backup.core.targets.emptied import Holdings
from bao_backup.flows.notify.dispatcher import Dispatcher
from bao_backup.flows.notify.saved_ledger import MemoryLedgerStore
from bao_backup.managers.health_board import HealthBoard, KnownCluster

SCHEDULE = "*/5 * * * *"
#: The promised delay: a slot comes (5 min), is missed (5 min), and the delivery is retried (5 min).
WITHIN = 16 * MINUTE
#: A backup is overdue after 15 minutes, and a resumed schedule excuses one more slot.
OVERDUE = 21 * MINUTE
SEALED = Health(ready=False, reason="NoLeader", message="it is sealed")
#: The failure reason that each cluster fault causes. An earlier fault hides the later ones.
REASONS = {"crowded": "TooManyRuns", "sealed": "NoLeader", "denied": "StorageDenied", "full": "StorageFull"}
EDITS = ("gone", "invalid", "no backup", "suspended", "no scrub", "no offsite")
#: "unmounted" means that an empty folder has replaced the target.
FAULTS = (*REASONS, "damaged", "offsite dead", "unmounted", *EDITS)
OFFSITE = {"name": "offsite", "target": {"provider": "file", "path": "/mnt/offsite"}}
#: A finding with a subject is identified by its code and its subject.
COPY_FAILED = "CopyFailed offsite"


class Crash(BaseException):
    """Simulates the death of the manager's process."""


class Cluster:
    """A simulated cluster with its faults, and the ticks at which each finding was last shown to be false."""

    def __init__(self, name, scene):
        self.name, self.place, self._scene = name, f"ns/{name}", scene
        self.faults = set()
        self.changed = self.backed_up = scene.now
        #: By code: the last tick with evidence against the finding, and the last tick at which nothing
        #: monitored it.
        self.disproven, self.unwatched = {}, {}
        #: When a manager last saw the cluster with backups configured.
        self.managed = None
        #: Overrides for the document's `spec.backup`.
        self.settings = {}
        #: (target, whether its disk is mounted) -> when each backup was stored there.
        self._folders = defaultdict(list)
        #: The traces that users' actions have left in the store, as fields of a backup's result.
        self.traces = {}
        #: If true, the manager decides only at the wake-up time that it requested. No watch reports a change
        #: of a server's seal.
        self.sleeps = False
        self.lose_status()

    def lose_status(self):
        """Reset the status, as when the document is deleted and created again."""
        self.world = World(start=self._scene.now, schedule=SCHEDULE, notify=["team"])
        self._backup = self.world.content["spec"]["backup"]
        self.backed_up = self._scene.now
        #: Whether the manager knows of a backup on the primary target's disk, and has found it missing.
        self._knows_disk = self._emptied = False
        self._edit()

    def switch(self, fault):
        """Toggle a fault: inject it if it is off, and repair it if it is on."""
        self.faults ^= {fault}
        self._folders = defaultdict(
            list,
            {key: times for key, times in self._folders.items() if key[1] or not fault.endswith("unmounted")},
        )
        self._edit()

    def _edit(self):
        faults, self.changed = self.faults, self._scene.now
        backup = self._backup | {"suspend": "suspended" in faults}
        backup |= {} if "no scrub" in faults else {"scrub": {"schedule": SCHEDULE}}
        backup |= {} if "no offsite" in faults else {"secondaryTargets": [OFFSITE]}
        backup |= self.settings
        self.world.edit(
            spec__backup=None if "no backup" in faults else backup,
            spec__paused="yes" if "invalid" in faults else False,
        )

    @property
    def left(self):
        """Whether no document requests backups of this cluster."""
        return "gone" in self.faults or self.faults & {"invalid", "no backup"} == {"no backup"}

    @property
    def reason(self):
        """The reason why backups must fail, or an empty string if they can succeed."""
        return next((reason for fault, reason in REASONS.items() if fault in self.faults), "")

    def work(self):
        """Finish the pending runs as the faults dictate, and let the manager decide."""
        world, faults, moment = self.world, self.faults, self._scene.moment
        if self.left:
            self.unwatched["*"] = moment
        for edit, code in (("no scrub", "ScrubFailed"), ("no offsite", COPY_FAILED)):
            if edit in faults:
                self.unwatched[code] = moment
        if "gone" in faults:
            return
        if "invalid" not in faults:
            self.disproven["InvalidDocument"] = moment
        if not faults & {"invalid", "no backup"}:
            self.disproven["DocumentRemoved"], self.managed = moment, self._scene.now
            if "suspended" not in faults:
                self.disproven["Suspended"] = moment
        world.now, world.room = self._scene.now, "crowded" not in faults
        world.health = SEALED if "sealed" in faults else READY
        if self._end_runs() or not self.sleeps or world.wake is None or world.wake <= world.now:
            world.settle()

    def _end_runs(self):
        """Finish the pending backup and task, and return whether there was one."""
        world = self.world
        backs_up = _under_way(world.runs)
        if backs_up:
            self._end_backup()
        task = next((run.name for run in world.checks.values() if run.state is RunState.UNFINISHED), "")
        if task:
            {"scrub": self._end_scrub, "copy": self._end_copy}.get(task.partition("-")[0], self._end_drill)()
        for name in world.forgotten:  # a long history would only slow the test
            world.checks.pop(name, None)
        return backs_up or bool(task)

    def _end_backup(self):
        world, faults, moment = self.world, self.faults, self._scene.moment
        if failure := next((REASONS[each] for each in ("sealed", "denied", "full") if each in faults), ""):
            world.finish(reason=failure, after=10 * SECOND)
            return
        mounted = "unmounted" not in faults
        world.finish(after=10 * SECOND, holdings=self._store("", mounted=mounted), **self.traces)
        self.disproven |= {"BackupFailing": moment, "BackupOverdue": moment}
        if not self.traces.get("shrunk"):
            self.disproven["InventoryDropped"] = moment
        self.backed_up = world.now
        self._knows_disk |= mounted
        self._emptied = self._knows_disk and not mounted
        if not self._emptied:  # a manager that lost its status knows of no earlier backup
            self.disproven["BackupsMissing"] = moment

    def _store(self, target, *, mounted):
        """Add a backup to the target, and return the holdings that the run reports."""
        times = self._folders[target, mounted]
        times.append(self.world.now)
        return Holdings(folder=target, was_empty=len(times) == 1, oldest=times[0], newest=times[-1])

    def _end_scrub(self):
        if self.world.started_checks[-1].target:
            self._end_offsite_scrub()
        elif "denied" in self.faults:
            end(self.world, "StorageDenied", 5)
        elif "damaged" in self.faults:
            end(self.world, "StoredDiffers")
        else:
            end(self.world)
            self.disproven["ScrubFailed"] = self._scene.moment

    def _end_offsite_scrub(self):
        if "offsite damaged" in self.faults:
            end(self.world, "StoredDiffers")
        else:
            end(self.world)
            self.disproven["ScrubFailed offsite"] = self._scene.moment

    def _end_copy(self):
        if "offsite dead" in self.faults:
            end(self.world, "BucketNotFound", 5)
            return
        mounted = "offsite unmounted" not in self.faults
        end(self.world, holdings=self._store("offsite", mounted=mounted))
        self.disproven[COPY_FAILED] = self._scene.moment
        if mounted:
            self.disproven["BackupsMissing offsite"] = self._scene.moment

    def _end_drill(self):
        if "no server binary" in self.faults:
            end(self.world, "InvalidConfiguration", 1)
        else:
            end(self.world)
            self.disproven["DrillFailed"] = self._scene.moment

    def truth(self, now):
        """Return, by code, whether receivers must regard the finding as open.

        Codes that are absent may be open or not, since nothing can show that they have ended.
        """
        faults = self.faults
        if self.left:
            codes = (
                "BackupFailing",
                "BackupOverdue",
                "ScrubFailed",
                "Suspended",
                "BackupsMissing",
                COPY_FAILED,
            )
            ended = dict.fromkeys(codes, False)
            return ended | {"InvalidDocument": False, "DocumentRemoved": self.managed is not None}
        if "invalid" in faults:
            return {"InvalidDocument": True}
        truth = {"InvalidDocument": False, "DocumentRemoved": False, "Suspended": "suspended" in faults}
        truth["ScrubFailed"] = "no scrub" not in faults and bool(faults & {"damaged", "denied"})
        if "suspended" not in faults:
            truth["BackupFailing"] = bool(self.reason)
            if not self.reason:
                truth["BackupOverdue"] = False
                truth[COPY_FAILED] = "offsite dead" in faults
                truth["BackupsMissing"] = self._emptied if self._knows_disk else None
        if "no offsite" in faults:
            truth[COPY_FAILED] = False
        if now - self.backed_up > OVERDUE + WITHIN:
            truth["BackupOverdue"] = True
        return truth


def _under_way(runs):
    return any(run.state is RunState.UNFINISHED for run in runs.values())


class Receiver:
    """A webhook that tracks which findings are open according to its messages."""

    role = Role("webhook")

    def __init__(self, scene):
        self._scene = scene
        #: "", "dead", or "mute". A mute receiver accepts messages, but its responses are lost.
        self.fault, self.changed = "", scene.now
        #: By (cluster, code): the notices since the finding began, and the tick of the last one.
        self.believes, self.notified_at = {}, {}
        self.arrived = []

    def send(self, message):
        if self.fault != "dead":
            self.arrived.append(message)
        if self.fault:
            raise NotificationError("notify", "no answer")


class Ping:
    """A dead man's switch that remembers the kind of its last ping."""

    role, last = Role("ping", "backup"), ""

    def send(self, message):
        self.last = message.kind


class Scene(MemoryLedgerStore):
    """The clock, the ledger store and the cluster source of one manager."""

    complete = True

    def __init__(self):
        super().__init__()
        self.now, self.moment = MIDNIGHT + SECOND, 0
        self.clusters = [Cluster(name, self) for name in "ab"]
        self.receivers = {"team": Receiver(self), "default": Receiver(self)}
        self.ping = Ping()
        #: By (cluster, code): since when a finding has been open without reaching its dead receiver.
        self._unheard = {}
        #: The manager's faults: "down", "state" (unreadable state) and "ledger" (unwritable ledger).
        self.faults, self.changed = set(), self.now
        #: "before" or "after": the manager crashes before or after its next write of the ledger.
        self.crash = ""
        #: For "state", "ledger" and each receiver: the last tick at which it worked.
        self.worked = {}
        #: How often each kind of check was made.
        self.checked = Counter()
        self.restart()

    def monotonic(self):
        return self.now.timestamp()

    def restart(self):
        """Simulate a new process, which knows only the stored state."""
        self.board = HealthBoard(_Clock(self))
        self.board.source = self
        self.dispatcher = Dispatcher(self, "a test", self, lambda *_: None)
        self.changed = self.now

    def save(self, content):
        if "ledger" in self.faults:
            raise ConfigurationError("write the ledger", "no space left")
        crash, self.crash = self.crash, ""
        if crash != "before":
            super().save(content)
        if crash:
            raise Crash

    def versions(self):
        if "state" in self.faults:
            raise ConfigurationError("read the state", "it is damaged")
        present = (each for each in self.clusters if "gone" not in each.faults)
        return {each.name: (each.world, each.world.generation, each.world.version) for each in present}

    def read(self, uids):
        for each in (each for each in self.clusters if each.name in uids):
            world = each.world
            known = (world.generation, world.status, world.problems, lambda kept=world.document: kept)
            yield each.name, KnownCluster("ns", each.name, *known)

    def findings(self):
        return ()

    def tick(self, length: timedelta):
        """Advance the clock, let the manager work, and check which findings the receivers regard as open."""
        self.now, self.moment = self.now + length, self.moment + 1
        if "down" in self.faults:
            return
        broken = self.faults | {name for name, each in self.receivers.items() if each.fault}
        self.worked |= dict.fromkeys({"state", "ledger", *self.receivers} - broken, self.moment)
        if "state" not in self.faults:
            for cluster in self.clusters:
                cluster.work()
        for _ in range(2):  # one round sends, and the next records the delivery
            self._round()
        for receiver in self.receivers.values():
            self._check_beliefs(receiver)
        self._check_ping()

    def _round(self):
        try:
            if (fleet := self.board.fleet()).is_leader:
                self.board.report("notify", self.dispatcher.step(fleet, self.receivers | {"ping": self.ping}))
                self.dispatcher.wait(60)
        except Crash:
            self.restart()
            self._round()
        for receiver in self.receivers.values():
            while receiver.arrived:
                for notice in receiver.arrived.pop(0).notices:
                    self._hear(receiver, notice)

    def _hear(self, receiver, notice):
        """Apply a notice to the receiver, and assert that no all-clear arrives before the repair."""
        code = f"{notice.code} {notice.subject}".strip() if notice.cluster else notice.code
        key = (notice.cluster or notice.subject, code)
        if not notice.has_ended:
            receiver.believes.setdefault(key, []).append(notice)
            receiver.notified_at[key] = self.moment
            return
        receiver.believes.pop(key, None)
        cluster = next((each for each in self.clusters if each.place == notice.cluster), None)
        if cluster is None:
            # A finding about the manager reaches the dispatcher a round late, and so may follow its repair.
            proof = self.worked.get(notice.subject.strip("()") or "state", -1) + 0.5
        elif notice.state == "resolved":
            proof = cluster.disproven.get(code, -1)
        else:
            proof = max(cluster.unwatched.get(each, -1) for each in ("*", code))
        assert proof > receiver.notified_at.get(key, -1), f"{notice.heading} came before its repair"
        self.checked[notice.state, notice.code] += 1

    def _check_beliefs(self, receiver):
        """Assert that the receiver's open findings match every state that has been stable for `WITHIN`."""
        if receiver.fault or self.now - max(self.changed, receiver.changed) < WITHIN:
            return
        if receiver is self.receivers["default"]:
            if self.board.fleet().is_leader:
                self._expect(receiver, "", "WritesRefused", "state" in self.faults)
                self._expect(
                    receiver, "(ledger)", "ReceiverFailing", None if "ledger" in self.faults else False
                )
            if self.now - self.receivers["team"].changed >= WITHIN and not self.receivers["team"].fault:
                self._expect(receiver, "team", "ReceiverFailing", true=False)
            return
        for cluster in self.clusters if "state" not in self.faults else ():
            if self.now - cluster.changed >= WITHIN:
                self._check_cluster(receiver, cluster)

    def _check_ping(self):
        """Assert that the ping fails if a finding has long been undeliverable, and not while all is well."""
        fleet, team = self.board.fleet(), self.receivers["team"]
        if not fleet.is_leader or self.faults or self.now - self.changed < MINUTE:
            self._unheard = {}
            return
        own = (cluster for cluster in fleet.clusters if cluster.notify and team.fault == "dead")
        keys = {
            (cluster.full_name, f"{found.code} {found.subject}".strip())
            for cluster in own
            for found in cluster.findings
        }
        self._unheard = {key: self._unheard.get(key, self.now) for key in keys - team.believes.keys()}
        if any(self.now - since > UNDELIVERABLE_AFTER + 6 * MINUTE for since in self._unheard.values()):
            assert self.ping.last == "failure", f"nobody hears of {self._unheard}"
            self.checked["ping", "failure"] += 1
        receivers = self.receivers.values()
        if fleet.worst != "critical" and all(
            not one.fault and self.now - one.changed >= WITHIN for one in receivers
        ):
            assert self.ping.last != "failure"

    def _check_cluster(self, receiver, cluster):
        truth = cluster.truth(self.now)
        if cluster.managed is None:
            return  # no manager has seen which receiver the document chose
        for code, true in truth.items():
            self._expect(receiver, cluster.place, code, true)
        if truth.get("BackupFailing"):
            notices = receiver.believes[cluster.place, "BackupFailing"]
            assert cluster.reason in {each.reason for each in notices}, "a new reason is news"
        if truth.get("ScrubFailed") and "denied" not in cluster.faults:
            notices = receiver.believes[cluster.place, "ScrubFailed"]
            assert notices[-1].severity == "critical", "damage is news"

    def _expect(self, receiver, about, code, true):
        if true is not None:
            assert ((about, code) in receiver.believes) == true, f"{code} of {about} is {true}"
            self.checked[true, code] += 1


class _Clock:
    def __init__(self, scene):
        self._scene = scene

    def now(self):
        return self._scene.now
