"""The truth table of restores: each event after the submission, combined with each kind of login.

Each cell compares the reported outcome with the server's real data at the end. "Restored" and "nothing was
restored" must be true, and "unknown" must be reported exactly for the cells that UNKNOWN lists with a reason.
"""

import random
from collections.abc import Callable, Iterator
from enum import StrEnum
from typing import Any, NamedTuple

import pytest
from tests.core.snapshot.archives import records_of
from tests.fakes.server import BaoFault, MemoryBao, NodeState
from tests.fakes.server.cluster import MARKER_PATH
from tests.flows.restore.site import RestoreSite, pieces, snapshot
from tests.flows.site import EARLIER, NODES

from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.errors.restore import RestoreNotAppliedError, RestoreSealedError, RestoreUnknownError
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.core.server.nodes import Leader, Node
from bao_backup.core.snapshot.writer import build_archive
from bao_backup.flows.restore.session import RestoreRetryPolicy

A, B, C = NODES
TOKEN = ServerAccess(
    connection=ConnectionSpec(addresses=NODES), auth=Auth(method=AuthMethod.TOKEN, file="/token")
)
#: Each poll takes one second on the fake clock, with no real pause in between.
RETRY = RestoreRetryPolicy(attempts=3, pause=0, leader_wait=5, settle_wait=30)
#: The number of polls until an accepted snapshot is applied.
APPLIED_AT = 3
NEVER = 10**9


class Reported(StrEnum):
    """The outcome that a restore reports."""

    RESTORED = "restored"
    NOTHING = "nothing was restored"
    SEALED = "sealed by what was restored"
    UNKNOWN = "unknown"


class Data(StrEnum):
    """Which data a server has."""

    BACKUP = "the backup's"
    BEFORE = "that of before"
    THIRD = "another backup's"


# --- kinds of login -----------------------------------------------------------------------------


class Login(NamedTuple):
    """A kind of login, and how it behaves during the restore."""

    #: Adjusts the tokens and permissions that the cluster grants.
    prepare: Callable[[RestoreSite], None] = lambda _site: None
    #: Whether the token is configured, rather than obtained by logging in.
    configured: bool = False
    #: Whether the token stays valid in the backup's data.
    in_backup: bool = False
    #: The poll at which the token expires, if the server still has its data from before the restore.
    ends_at: int = NEVER
    #: Whether the credentials work only once.
    once: bool = False
    #: Whether logging in works with the backup's data.
    survives: bool = True


def _few(site: RestoreSite) -> None:
    site.cluster.token_uses = 6


def _bare(site: RestoreSite) -> None:
    """Remove the default policy's permissions, so the token can neither look itself up nor write a marker."""
    site.cluster.allows_lookup = False
    assert site.cluster.capabilities is not None
    del site.cluster.capabilities[MARKER_PATH]


LOGINS: dict[str, Login] = {
    "root, configured": Login(configured=True, in_backup=True),
    "configured, younger than the backup": Login(configured=True),
    "configured, short": Login(configured=True, in_backup=True, ends_at=2),
    "configured, younger, and short": Login(configured=True, ends_at=2),
    "AppRole": Login(),
    "AppRole, a secret id of one use": Login(once=True),
    "short": Login(ends_at=2),
    "short, and ends late": Login(ends_at=7),
    "short, credentials of one use": Login(ends_at=2, once=True),
    "few uses": Login(_few, ends_at=1),
    "batch": Login(in_backup=True),
    "no default policy": Login(_bare),
    "none survives": Login(survives=False),
    "none survives, short": Login(ends_at=2, survives=False),
    "none survives, few uses": Login(_few, ends_at=1, survives=False),
    "none survives, no default policy": Login(_bare, survives=False),
    "none survives, no default policy, short": Login(_bare, ends_at=2, survives=False),
}


# --- events -------------------------------------------------------------------------------------


class World:
    """The site for one cell of the table. It tracks the origin of each archive that the server holds."""

    def __init__(self, login: Login) -> None:
        self.site = site = RestoreSite()
        self.login = login
        self.cluster = cluster = site.cluster
        cluster.looks_until_applied = APPLIED_AT
        cluster.forgets_tokens = not login.in_backup
        cluster.restored_accepts_login = login.survives and not login.once
        login.prepare(site)
        self.token = cluster.grant() if login.configured else ""
        self.faults: list[BaoFault] = []
        #: The tokens that existed at the submission.
        self._first: set[str] = set()
        self._kinds = {site.old: Data.BACKUP, site.new: Data.BEFORE}

    def back_up_anew(self, archive: bytes) -> None:
        """Replace the backup that will be restored with `archive`."""
        self.site.old, self._kinds[archive] = archive, Data.BACKUP
        for key in (f"{EARLIER}.json", EARLIER):
            self.site.store.delete(key)
        self.cluster.archive = lambda: pieces(archive)
        self.site.backup(EARLIER)
        self.cluster.archive = lambda: pieces(self.site.new)

    @property
    def data(self) -> Data:
        """Which data the server has."""
        return self._kinds[b"".join(self.cluster.archive())]

    @property
    def leader(self) -> str:
        """The leader's address, or "" if there is no leader."""
        leaders = [each for each, state in self.cluster.states.items() if state is NodeState.ACTIVE]
        return leaders[0] if leaders else ""

    def hold(self, records: dict[bytes, bytes], kind: Data) -> None:
        """Replace the server's data with `records`, whose origin is `kind`."""
        archive = b"".join(build_archive(sorted(records.items()), index=9, term=2, level=1))
        self._kinds[archive] = kind
        self.cluster.archive = lambda: pieces(archive)

    # --- actions of events

    def write(self, number: int = 1) -> None:
        """Simulate other clients: remove one record, change one, and add one."""
        records, kind = records_of(b"".join(self.cluster.archive())), self.data
        gone, other = sorted(key for key in records if key.startswith(b"logical/x/"))[:2]
        del records[gone]
        records[other] = records[b"logical/y/%d" % number] = _fresh(number)
        self.cluster.applied_index += 3
        self.hold(records, kind)

    def restore_another(self) -> None:
        """Simulate somebody else restoring an unrelated backup, which erases tokens unless `in_backup`."""
        self._restore(records_of(snapshot(3)))

    def restore_kin(self) -> None:
        """Simulate somebody else restoring an older backup of this cluster, with 90% equal records."""
        records = records_of(self.site.old)
        for number, key in enumerate(sorted(records)):
            if not number % 10 and key.startswith(b"logical/x/"):
                records[key] = _fresh(1000 + number)
        self._restore(records)

    def _restore(self, records: dict[bytes, bytes]) -> None:
        self.hold(records, Data.THIRD)
        self.cluster.applied_index += 2
        self.cluster.markers.clear()
        if not self.login.in_backup:
            self.cluster.tokens.clear()

    def die(self) -> None:
        """Stop the leader, which loses an unapplied snapshot, and elect another node."""
        dead = self.leader
        self.cluster.drop()
        self.cluster.elect(B)
        self.cluster.states[dead] = NodeState.UNREACHABLE

    def step_down(self) -> None:
        """Elect the next node. An unapplied snapshot is lost."""
        following = NODES[(NODES.index(self.leader) + 1) % 3]
        self.cluster.drop()
        self.cluster.elect(following)

    def begin_anew(self) -> None:
        """Restart the leader, which loses an unapplied snapshot and is elected again."""
        self.cluster.drop()
        self.cluster.elect(A)

    def be_sealed(self) -> None:
        """Seal all nodes. They keep their data, but lose an unapplied snapshot."""
        self.cluster.drop()
        self.cluster.set_all(NodeState.SEALED)

    def vanish(self) -> None:
        """Make the leader unreachable, without electing another."""
        self.cluster.states[A] = NodeState.UNREACHABLE

    # --- the run

    def run(self, event: Event) -> tuple[Reported, str]:
        """Run a restore with this event. Returns the reported outcome and its messages."""
        event.begin(self)
        bao = Watched(self, event)
        login = TOKEN if self.login.configured else None
        changes: dict[str, Any] = {} if event.safety else {"safety": None}
        if event.force:
            changes |= {"force": True, "accept_other_keys": True}
        try:
            restored = self.site.run(bao=bao, login=login, retry=RETRY, **changes)
        except RestoreNotAppliedError as error:
            return Reported.NOTHING, error.message
        except RestoreSealedError as error:
            return Reported.SEALED, error.message
        except RestoreUnknownError as error:
            return Reported.UNKNOWN, error.message
        return Reported.RESTORED, "; ".join((restored.evidence, *restored.warnings))

    def submitted(self) -> None:
        """Record the tokens at the submission, and use up single-use credentials."""
        self._first = set(self.cluster.tokens)
        if self.login.once:
            self.cluster.accepts_login = False

    def look(self, number: int) -> None:
        """Expire the login's tokens if they are due at this poll."""
        if number == self.login.ends_at and self.data is Data.BEFORE:
            for token in self._first:
                self.cluster.tokens.pop(token, None)


class Watched(MemoryBao):
    """A client that advances the clock and triggers the event's actions at each poll."""

    def __init__(self, world: World, event: Event) -> None:
        faults = [each(world) for each in event.faults]
        super().__init__(world.cluster, faults, token=world.token, stall_seconds=0.05)
        self._world, self._event, self._looks = world, event, -1

    def restore(self, leader: Leader, chunks: Iterator[bytes], size: int, *, force: bool) -> None:
        try:
            super().restore(leader, chunks, size, force=force)
        finally:
            self._looks = 0
            self._world.submitted()
            self._event.at(self._world, 0)

    def nodes(self) -> tuple[Node, ...]:
        self._world.site.clock.pass_(1)
        if self._looks >= 0:
            self._looks += 1
            self._world.look(self._looks)
            self._event.at(self._world, self._looks)
        return super().nodes()


def _fresh(number: int) -> bytes:
    """Return a record value that is unique to `number`."""
    return b"\0\0\0\1\2" + random.Random(f"fresh {number}").randbytes(40)


def _nothing(world: World, number: int) -> None:
    """Do nothing."""


class Event(NamedTuple):
    """What happens during a restore. `at` is called with each poll's number; the submission is number 0."""

    at: Callable[[World, int], None] = _nothing
    begin: Callable[[World], None] = lambda _world: None
    faults: tuple[Callable[[World], BaoFault], ...] = ()
    force: bool = False
    safety: bool = True


Act = Callable[[World], None]


def at(acts: dict[int, Act]) -> Callable[[World, int], None]:
    """Return a function for `Event.at` that runs each action at the poll with its number."""

    def event(world: World, number: int) -> None:
        if number in acts:
            acts[number](world)

    return event


def _lost(_world: World) -> BaoFault:
    """Return a fault in which the snapshot is accepted, but the response is lost."""
    return BaoFault(method="restore", lost_answer=True)


def _lost_all(world: World) -> BaoFault:
    """Return a fault in which the whole snapshot is sent, but is neither accepted nor answered."""
    return BaoFault(method="restore", after=len(world.site.old))


def _never(world: World) -> None:
    world.cluster.applies = False


def _slow(world: World) -> None:
    """Make the leader serve its previous data for a long time while it applies, as OpenBao does."""
    world.cluster.looks_until_applied = 12
    world.cluster.while_applying = NodeState.ACTIVE


def _late(world: World) -> None:
    world.cluster.looks_until_applied = 20


def _other_keys(world: World) -> None:
    world.back_up_anew(snapshot(5, keys=2))
    world.cluster.keys_differ = True


def _older_keys(world: World) -> None:
    """Use a backup with other unseal keys, after whose restore the server does not seal itself."""
    world.back_up_anew(snapshot(5, keys=2))


def _stay(address: str, state: NodeState) -> Act:
    def act(world: World) -> None:
        world.cluster.states[address] = state

    return act


def _alternate(world: World, number: int) -> None:
    """Change the leader at every poll after the snapshot is applied."""
    if number > APPLIED_AT:
        world.step_down()


def _write_on(world: World, number: int) -> None:
    """Simulate client writes at every poll at which a leader serves requests."""
    if world.cluster.leads(world.leader) and not world.cluster.applying:
        world.write(number)


EVENTS: dict[str, Event] = {
    "nothing": Event(),
    "it shows what was there before for long": Event(begin=_slow),
    **{f"the leader dies at look {look}": Event(at({look: World.die})) for look in range(8)},
    **{f"another one is elected at look {look}": Event(at({look: World.step_down})) for look in range(8)},
    "the leader dies before, and is back as a standby": Event(
        at({1: World.die, 6: _stay(A, NodeState.STANDBY)})
    ),
    "two are elected, one after the other": Event(at({4: World.step_down, 6: World.step_down})),
    "elected, before it is applied, and again": Event(at({2: World.step_down, 4: World.step_down})),
    "the leader is started again before it is applied": Event(at({1: World.begin_anew})),
    "the leader is started again after it was applied": Event(at({4: World.begin_anew})),
    "leaders alternate": Event(_alternate),
    "all are sealed before it is applied": Event(at({1: World.be_sealed})),
    "all are sealed after it was applied": Event(at({4: World.be_sealed})),
    "sealed by force, with other keys": Event(begin=_other_keys, force=True),
    "the same, and no answer": Event(begin=_other_keys, force=True, faults=(_lost,)),
    "by force, other keys, and sealed by a failure": Event(
        at({1: World.be_sealed}), begin=_other_keys, force=True
    ),
    "by force, the same keys, and sealed by a failure": Event(at({1: World.be_sealed}), force=True),
    "by force, the same keys": Event(force=True),
    "by force, other keys, and it goes on": Event(begin=_older_keys, force=True),
    "never applied, and the same leader goes on": Event(begin=_never),
    "never applied, the same leader, and somebody writes": Event(_write_on, begin=_never),
    "no answer, and it was taken": Event(faults=(_lost,)),
    "no answer, taken, and the leader dies": Event(at({1: World.die}), faults=(_lost,)),
    "no answer, and nothing was taken": Event(faults=(_lost_all,)),
    "no answer, nothing taken, and somebody writes": Event(_write_on, faults=(_lost_all,)),
    "no answer, nothing taken, and the leader dies": Event(at({2: World.die}), faults=(_lost_all,)),
    "a node is gone for ever": Event(at({1: _stay(C, NodeState.UNREACHABLE)})),
    "a node lags": Event(at({1: _stay(C, NodeState.OTHER), 9: _stay(C, NodeState.STANDBY)})),
    "a node lags, and the leader dies before": Event(at({1: World.die, 2: _stay(C, NodeState.OTHER)})),
    "another backup is restored after it": Event(at({4: World.restore_another})),
    "another backup is restored, and the leader dies": Event(at({4: World.restore_another, 5: World.die})),
    "another backup is restored in its place": Event(at({4: World.restore_another}), begin=_never),
    "an older backup of the cluster is restored after it": Event(at({4: World.restore_kin})),
    "an older backup of the cluster is restored in its place": Event(
        at({4: World.restore_kin}), begin=_never
    ),
    "it is applied late, and a node lags": Event(at({1: _stay(C, NodeState.OTHER)}), begin=_late),
    "somebody writes after it": Event(at({4: World.write})),
    "somebody writes all the time": Event(_write_on),
    "somebody writes, and the leader dies before": Event(at({0: World.write, 1: World.die, 3: World.write})),
    "the leader dies before, and somebody writes all the time": Event(
        lambda world, number: world.die() if number == 1 else _write_on(world, number)
    ),
    "unreachable for the rest, and not applied": Event(at({1: World.vanish}), begin=_never),
    "unreachable for the rest, and applied": Event(at({4: World.vanish})),
    "unreachable for a while": Event(at({2: World.vanish, 12: _stay(A, NodeState.ACTIVE)})),
    "no safety backup": Event(safety=False),
    "no safety backup, and the leader dies before": Event(at({1: World.die}), safety=False),
    "no safety backup, and somebody writes after it": Event(at({4: World.write}), safety=False),
    "no safety backup, and another backup is restored": Event(at({4: World.restore_another}), safety=False),
    "no safety backup, and never applied": Event(begin=_never, safety=False),
}


# --- cells whose outcome cannot be known --------------------------------------------------------

NO_LOOK = "no login works there, and the one from before could write no marker"
FEW_LOOKS = "nobody leads for long enough to be asked"
SEALED = "a sealed server tells nothing, and with the same keys no restore leads to a seal"
KEYS = "whether the seal comes from the restore or from a failure is not known where the answer was lost"
SAME = "the leader that may have taken it still leads, and may still apply it"
DEAD_URL = "nobody leads"
NEITHER = "it holds the records of neither side"
ALONE = "without a safety backup only the backup's own records count, and others differ from them, too"


def cells(*rows: tuple[set[str], str]) -> dict[str, str]:
    """Return a map from login to reason, given rows of logins that share a reason."""
    return {login: why for logins, why in rows for login in logins}


ALL = set(LOGINS)
#: The logins with which the restore can read the records, whichever data the server holds.
READING = {
    "root, configured",
    "AppRole",
    "short",
    "short, and ends late",
    "few uses",
    "batch",
    "no default policy",
}
BLIND = {"none survives, no default policy", "none survives, no default policy, short"}
#: The unknown cells if the server ends up with the backup's data. The default for events not in UNKNOWN.
AFTER = cells((BLIND, NO_LOOK))
#: For each event, the logins with which the outcome is unknown.
UNKNOWN: dict[str, dict[str, str]] = {
    **{f"the leader dies at look {look}": {} for look in range(APPLIED_AT + 1)},
    **{f"another one is elected at look {look}": {} for look in range(APPLIED_AT + 1)},
    "the leader dies before, and is back as a standby": {},
    "elected, before it is applied, and again": {},
    "the leader is started again before it is applied": {},
    "leaders alternate": cells((ALL, FEW_LOOKS)),
    "all are sealed before it is applied": cells((ALL, SEALED)),
    "all are sealed after it was applied": cells((ALL, SEALED)),
    "sealed by force, with other keys": {},
    "the same, and no answer": cells((ALL, KEYS)),
    "by force, other keys, and sealed by a failure": {},
    "by force, the same keys, and sealed by a failure": cells((ALL, SEALED)),
    "never applied, and the same leader goes on": cells((ALL, SAME)),
    "never applied, the same leader, and somebody writes": cells((ALL, SAME)),
    "no answer, taken, and the leader dies": {},
    "no answer, and nothing was taken": cells((ALL, SAME)),
    "no answer, nothing taken, and somebody writes": cells((ALL, SAME)),
    "no answer, nothing taken, and the leader dies": {},
    "a node lags, and the leader dies before": {},
    "another backup is restored after it": AFTER | cells((READING, NEITHER)),
    "another backup is restored, and the leader dies": AFTER | cells((READING, NEITHER)),
    # The backup is never applied, so logins work until the other backup is restored.
    "another backup is restored in its place": cells(
        (READING | BLIND | {"none survives", "none survives, short", "none survives, few uses"}, NEITHER)
    ),
    "an older backup of the cluster is restored in its place": {},
    "somebody writes, and the leader dies before": {},
    "the leader dies before, and somebody writes all the time": {},
    "unreachable for the rest, and not applied": cells((ALL, DEAD_URL)),
    "unreachable for the rest, and applied": cells((ALL, DEAD_URL)),
    "no safety backup, and the leader dies before": cells((BLIND | {"no default policy"}, ALONE)),
    "no safety backup, and somebody writes after it": AFTER | cells(({"no default policy"}, ALONE)),
    "no safety backup, and another backup is restored": AFTER | cells((READING, ALONE)),
    "no safety backup, and never applied": cells((ALL, SAME)),
}


@pytest.mark.parametrize("event", EVENTS)
def test_a_restore_disturbed_by_elections_or_seals_reports_the_true_outcome_or_unknown(event: str) -> None:
    """Each of `EVENTS`, such as the leader's death after the upload, is tried with each of `LOGINS`.

    A report of "restored", "nothing was restored" or "sealed" must be true of the server at the end. If
    somebody else restored another backup, "restored" is accepted only with a warning that states the doubt.
    The outcome must be unknown for exactly the combinations that are listed with a reason.
    """
    unknown: set[str] = set()
    wrong: dict[str, str] = {}
    for name, login in LOGINS.items():
        world = World(login)
        reported, words = world.run(EVENTS[event])
        data = world.data
        assert world.cluster.submissions == 1
        announced = sum("serves restored data" in each for each in world.site.reporter.words)
        assert announced <= (data is not Data.BEFORE), name
        if reported is Reported.UNKNOWN:
            unknown.add(name)
        elif not _is_true(reported, words, data, world):
            wrong[name] = f"{reported}, and the data is {data}: {words}"
    expected = UNKNOWN.get(event, AFTER)
    assert unknown == expected.keys(), (sorted(unknown - expected.keys()), sorted(expected.keys() - unknown))
    assert wrong == {}


def _is_true(reported: Reported, words: str, data: Data, world: World) -> bool:
    """Return whether the reported outcome is true, and is still true after 20 more polls."""
    for _ in range(20):
        world.cluster.look()
    stays = world.data is data
    if reported is Reported.SEALED:
        return {*world.cluster.states.values()} == {NodeState.SEALED}
    if reported is Reported.NOTHING:
        return data is Data.BEFORE and stays and world.cluster.applied == []
    if data is Data.THIRD:  # somebody else's restore: a warning must state the remaining doubt
        doubts = (
            "its records were not compared with the backup's",
            "another backup of this cluster was restored",
        )
        return any(doubt in words for doubt in doubts)
    return data is Data.BACKUP and stays
