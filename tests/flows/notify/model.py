"""A manager's real decisions, health and delivery, among simulated servers, stores and receivers.

What is true comes from the faults that were switched on, never from a status or a finding.
"""

from __future__ import annotations

from collections import Counter
from datetime import timedelta

from tests.core.reconcile.backup.test_upkeep import end
from tests.core.reconcile.backup.world import MIDNIGHT, MINUTE, READY, SECOND, World

from bao_backup.core.errors.configuration import ConfigurationError, NotificationError
from bao_backup.core.notify.receivers import Role
from bao_backup.core.reconcile.backup.observed import Health, RunState
from bao_backup.flows.notify.dispatcher import Dispatcher
from bao_backup.flows.notify.saved_ledger import MemoryStore
from bao_backup.managers.health import HealthBoard, KnownCluster

SCHEDULE = "*/5 * * * *"
#: The stated time: a slot comes (5 min), is missed (5 min), and a receiver is tried again (5 min).
WITHIN = 16 * MINUTE
#: A backup is overdue after 15 minutes, and a resumed schedule excuses one more slot.
OVERDUE = 21 * MINUTE
SEALED = Health(ready=False, reason="NoLeader", message="it is sealed")
#: Fault of a cluster -> the reason that it gives. The first one hides the others.
REASONS = {"crowded": "TooManyRuns", "sealed": "NoLeader", "denied": "StorageDenied", "full": "StorageFull"}
EDITS = ("gone", "invalid", "no backup", "suspended", "no scrub")
FAULTS = (*REASONS, "damaged", *EDITS)


class Crash(BaseException):
    """The manager's process ends."""


class Cluster:
    """A cluster with its faults, and the moments at which something proved to be right."""

    def __init__(self, name, scene):
        self.name, self.place, self._scene = name, f"ns/{name}", scene
        self.faults = set()
        self.changed = self.backed_up = scene.now
        #: Code -> the last moment with evidence against it, and the last one at which nobody watched it.
        self.disproven, self.unwatched = {}, {}
        #: When a manager last saw it with backups.
        self.managed = None
        self.lose_status()

    def lose_status(self):
        """Its status is lost, as when its document is deleted and created again."""
        self.world = World(start=self._scene.now, schedule=SCHEDULE, notify=["team"])
        self._backup = self.world.content["spec"]["backup"]
        self.backed_up = self._scene.now
        self._edit()

    def switch(self, fault):
        """Begin the fault, or repair it."""
        self.faults ^= {fault}
        self._edit()

    def _edit(self):
        faults, self.changed = self.faults, self._scene.now
        backup = self._backup | {"suspend": "suspended" in faults}
        backup |= {} if "no scrub" in faults else {"scrub": {"schedule": SCHEDULE}}
        self.world.edit(
            spec__backup=None if "no backup" in faults else backup,
            spec__paused="yes" if "invalid" in faults else False,
        )

    @property
    def left(self):
        """Whether nothing asks for its backups."""
        return "gone" in self.faults or self.faults & {"invalid", "no backup"} == {"no backup"}

    @property
    def reason(self):
        """Why no backup can succeed. Empty: one can."""
        return next((reason for fault, reason in REASONS.items() if fault in self.faults), "")

    def work(self):
        """The runs end as the faults say, and the manager decides."""
        world, faults, moment = self.world, self.faults, self._scene.moment
        if self.left:
            self.unwatched["*"] = moment
        elif "no scrub" in faults:
            self.unwatched["ScrubFailed"] = moment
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
        self._end_runs()
        world.settle()

    def _end_runs(self):
        world, faults, moment = self.world, self.faults, self._scene.moment
        failure = next((REASONS[each] for each in ("sealed", "denied", "full") if each in faults), "")
        if _under_way(world.runs):
            world.finish(reason=failure, after=10 * SECOND)
            if not failure:
                self.disproven |= {"BackupFailing": moment, "BackupOverdue": moment}
                self.backed_up = world.now
        if _under_way(world.checks):
            if "denied" in faults:
                end(world, "StorageDenied", 5)
            elif "damaged" in faults:
                end(world, "StoredDiffers")
            else:
                end(world)
                self.disproven["ScrubFailed"] = moment
        for name in world.forgotten:  # a long history would only cost time
            world.checks.pop(name, None)

    def truth(self, now):
        """Code -> whether it must be believed. Others may be believed, since nothing can show their end."""
        faults = self.faults
        if self.left:
            ended = dict.fromkeys(("BackupFailing", "BackupOverdue", "ScrubFailed", "Suspended"), False)
            return ended | {"InvalidDocument": False, "DocumentRemoved": self.managed is not None}
        if "invalid" in faults:
            return {"InvalidDocument": True}
        truth = {"InvalidDocument": False, "DocumentRemoved": False, "Suspended": "suspended" in faults}
        truth["ScrubFailed"] = "no scrub" not in faults and bool(faults & {"damaged", "denied"})
        if "suspended" not in faults:
            truth["BackupFailing"] = bool(self.reason)
            if not self.reason:
                truth["BackupOverdue"] = False
        if now - self.backed_up > OVERDUE + WITHIN:
            truth["BackupOverdue"] = True
        return truth


def _under_way(runs):
    return any(run.state is RunState.UNFINISHED for run in runs.values())


class Receiver:
    """A webhook, with what its messages have made it believe."""

    role = Role("webhook")

    def __init__(self, scene):
        self._scene = scene
        #: "", "dead", or "mute": it takes messages, and its answers are lost.
        self.fault, self.changed = "", scene.now
        #: (cluster, code) -> the notices since the finding began, and the moment of the last one.
        self.believes, self.told_at = {}, {}
        self.arrived = []

    def send(self, message):
        if self.fault != "dead":
            self.arrived.append(message)
        if self.fault:
            raise NotificationError("notify", "no answer")


class Scene(MemoryStore):
    """The clock, the ledger's store and the source of clusters of one manager."""

    complete = True

    def __init__(self):
        super().__init__()
        self.now, self.moment = MIDNIGHT + SECOND, 0
        self.clusters = [Cluster(name, self) for name in "ab"]
        self.receivers = {"team": Receiver(self), "default": Receiver(self)}
        #: Of "down", "state" (it cannot be read) and "ledger" (it cannot be written).
        self.faults, self.changed = set(), self.now
        #: "before" or "after": the manager dies at its next write of the ledger.
        self.crash = ""
        #: "state", "ledger" or a receiver -> the last moment at which it worked.
        self.worked = {}
        #: How often each kind of check was made.
        self.checked = Counter()
        self.restart()

    def monotonic(self):
        return self.now.timestamp()

    def restart(self):
        """A new process, which knows only what was stored."""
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
        """Let time pass, let the manager work, and check what the receivers believe."""
        self.now, self.moment = self.now + length, self.moment + 1
        if "down" in self.faults:
            return
        broken = self.faults | {name for name, each in self.receivers.items() if each.fault}
        self.worked |= dict.fromkeys({"state", "ledger", *self.receivers} - broken, self.moment)
        if "state" not in self.faults:
            for cluster in self.clusters:
                cluster.work()
        for _ in range(2):  # one round sends, the next one records it
            self._round()
        for receiver in self.receivers.values():
            self._check_beliefs(receiver)

    def _round(self):
        try:
            if (fleet := self.board.fleet()).leads:
                self.board.report("notify", self.dispatcher.step(fleet, self.receivers))
                self.dispatcher.wait(60)
        except Crash:
            self.restart()
            self._round()
        for receiver in self.receivers.values():
            while receiver.arrived:
                for notice in receiver.arrived.pop(0).notices:
                    self._hear(receiver, notice)

    def _hear(self, receiver, notice):
        """No all-clear comes before its repair."""
        key = (notice.cluster or notice.subject, notice.code)
        if not notice.over:
            receiver.believes.setdefault(key, []).append(notice)
            receiver.told_at[key] = self.moment
            return
        receiver.believes.pop(key, None)
        cluster = next((each for each in self.clusters if each.place == notice.cluster), None)
        if cluster is None:
            # A finding about the manager reaches the dispatcher a round late, and so may follow its repair.
            proof = self.worked.get(notice.subject.strip("()") or "state", -1) + 0.5
        elif notice.state == "resolved":
            proof = cluster.disproven.get(notice.code, -1)
        else:
            proof = max(cluster.unwatched.get(each, -1) for each in ("*", notice.code))
        assert proof > receiver.told_at.get(key, -1), f"{notice.heading} came before its repair"
        self.checked[notice.state, notice.code] += 1

    def _check_beliefs(self, receiver):
        """What has been true for the stated time is believed, and what has been false is not."""
        if receiver.fault or self.now - max(self.changed, receiver.changed) < WITHIN:
            return
        if receiver is self.receivers["default"]:
            if self.board.fleet().leads:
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

    def _check_cluster(self, receiver, cluster):
        truth = cluster.truth(self.now)
        if cluster.managed is None:
            return  # no manager has seen which receiver it chose
        for code, true in truth.items():
            self._expect(receiver, cluster.place, code, true)
        if truth.get("BackupFailing"):
            told = receiver.believes[cluster.place, "BackupFailing"]
            assert cluster.reason in {each.reason for each in told}, "a new reason is news"
        if truth.get("ScrubFailed") and "denied" not in cluster.faults:
            told = receiver.believes[cluster.place, "ScrubFailed"]
            assert told[-1].severity == "critical", "damage is news"

    def _expect(self, receiver, about, code, true):
        if true is not None:
            assert ((about, code) in receiver.believes) == true, f"{code} of {about} is {true}"
            self.checked[true, code] += 1


class _Clock:
    def __init__(self, scene):
        self._scene = scene

    def now(self):
        return self._scene.now
