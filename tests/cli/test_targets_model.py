"""Checks seeded random histories of three targets, with disasters, against a model that reads only files."""

import errno
import hashlib
import json
import os
import random
import re
import shlex
import shutil
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

import pytest
import time_machine
from tests.cli.commands.test_changed_documents import signing
from tests.harness.age import key_pair
from tests.servers.manual.output import commands_in

from bao_backup.adapters.devserver import DevelopmentCluster, DevelopmentServer

#: Each target's `maxCount`. `spare` is a fallback.
KEEPS = {"primary": 3, "spare": 2, "offsite": 4}
STEPS = 36
WEIGHTS = {
    "back_up": 14,
    "copy": 2,
    "prune": 2,
    "accept": 2,
    "shrink": 2,
    "fork": 1,
    "empty": 1,
    "take_down": 3,
    "bring_up": 3,
    "damage": 2,
    "delete": 2,
    "rebuild": 1,
    "recover": 2,
    "back_up_by_hand": 1,
    "forget_the_name": 1,
    "sign": 1,
    "paste": 3,
}
#: Pins are lost only by several events on one backup, so these histories have fewer other disasters.
WEIGHTS_WITH_PINS = {
    "back_up": 7,
    "copy": 4,
    "prune": 2,
    "accept": 1,
    "pin": 7,
    "unpin": 2,
    "move_pin": 2,
    "discard": 4,
    "discard_good": 1,
    "encrypt": 2,
    "damage": 1,
    "damage_pinned": 5,
    "delete": 1,
    "empty": 0.3,
    "shrink": 0.3,
    "rebuild": 0.3,
    "recover": 0.3,
    "take_down": 1,
    "bring_up": 3,
    "sign": 0.5,
    "paste": 2,
    "back_up_the_neighbour": 1.5,
}
STEPS_WITH_PINS = 28
#: These seeds depend on the steps and weights above. Set MODEL_SEEDS to try that many instead.
SEEDS_WITH_PINS = range(int(os.environ["MODEL_SEEDS"])) if "MODEL_SEEDS" in os.environ else (4, 12, 33, 49)
#: After these steps, each target must still have what its policy requires.
OUR_STEPS = {
    "back_up",
    "back_up_by_hand",
    "back_up_the_neighbour",
    "forget_the_name",
    "copy",
    "prune",
    "accept",
    "pin",
    "unpin",
    "move_pin",
    "discard",
    "paste",
}
#: The store's clock is the real one, and retention tolerates a minute of skew.
FIRST_SKEW, STEP = timedelta(seconds=-25), timedelta(seconds=1.2)


@dataclass(frozen=True)
class Backup:
    """The model's record of a backup."""

    name: str
    sha256: str
    #: The backup's position among all backups.
    number: int
    #: The number of data losses and forks before the backup.
    era: int
    taken_by: str
    cluster_id: str
    signed: bool

    def succeeds(self, other):
        """Return whether this is a later backup of the same cluster."""
        return self.number > other.number and self.cluster_id == other.cluster_id


@dataclass
class Pin:
    """The model's record of a backup's last pin."""

    until: datetime
    #: The target that the user pinned it in.
    target: str
    #: The targets that must keep their good copies.
    keepers: set[str]


@dataclass(frozen=True)
class Place:
    """The target that a command acts on."""

    target: str
    #: "name" or "url". None if the command takes the first target that has the backup.
    named_by: str | None


class History:
    """The real targets, the steps that change them, and the invariants that are checked after each step."""

    def __init__(self, command, world, cluster, neighbour, seed, encrypted):
        self.command, self.world, self.cluster, self.neighbour = command, world, cluster, neighbour
        self.rng = random.Random(seed)
        self.owner = key_pair(world.folder / "identity.txt")
        self.backups, self.down, self.log = {}, set(), []
        self.era, self.accepted_era = 0, 0
        self.deletions = 0
        self.signs = False
        #: The ID, the Raft index and the secrets of each cluster that a rebuild has replaced.
        self.replaced = []
        #: The printed commands that have not been run yet, and those that have.
        self.printed, self.pasted = [], []
        #: For each backup, its files in the targets that were up when it was last read.
        self.read = {}
        #: The last pin of each backup. It has no keepers once a user has unpinned the backup.
        self.pins = {}
        #: The pairs of a backup and a secondary target in which a user has unpinned it.
        self.unpinned = set()
        self.places = places = {
            name: {"provider": "file", "path": str(world.folder / name)} for name in KEEPS
        }
        for name, place in places.items():
            (world.folder / name).mkdir()
            place.update({"encryption": {"recipients": [self.owner.recipient]}} if name == encrypted else {})
        secondaries = [
            {
                "name": name,
                "fallback": name == "spare",
                "retention": {"maxCount": KEEPS[name]},
                "target": place,
            }
            for name, place in places.items()
            if name != "primary"
        ]
        retention = {"maxCount": KEEPS["primary"]}
        self.fields = {"target": places["primary"], "retention": retention, "secondaryTargets": secondaries}
        world.configure(world.document(**self.fields))
        cluster.index = 1_000_000
        for number in range(400):
            cluster.write(f"app/{number}", {"value": number})
            neighbour.cluster.write(f"app/{number}", {"value": number})

    # --- the state of the files ------------------------------------------------------------------

    def folder(self, target):
        return self.world.folder / (f"{target}.away" if target in self.down else target) / "default/prod"

    def snapshots(self, target):
        """Return the files of the snapshots that have their receipts, including the neighbour's."""
        files = (*self.folder(target).glob("*.snap"), *self.folder(target).glob("*.snap.age"))
        return [file for file in sorted(files) if receipt_of(file).exists()]

    def files(self, target):
        """Map the files of our snapshots to their backups. A backup may have a plain and an encrypted one."""
        ours = (file for file in self.snapshots(target) if plain(file.name) in self.backups)
        return {file: self.backups[plain(file.name)] for file in ours}

    def stored(self, target):
        """Map each backup that has both its snapshot and its receipt to the snapshot's file."""
        return {backup: file for file, backup in self.files(target).items()}

    def intact(self, target):
        return {backup for file, backup in self.files(target).items() if is_intact(file)}

    def neighbours_copies(self):
        return {file.name for file in self.snapshots("offsite") if plain(file.name) not in self.backups}

    def has_trace(self, target, backup):
        """Return whether the target has the backup's snapshot or its receipt."""
        names = (backup.name + suffix for suffix in ("", ".json", ".age", ".age.json"))
        return any((self.folder(target) / name).exists() for name in names)

    def marks(self):
        """Return the marks in the targets that are up, except those whose snapshot and receipt are gone."""
        marks = (mark for target in self.up() for mark in self.folder(target).glob("*.json"))
        return sorted(
            mark
            for mark in marks
            if (found := re.fullmatch(r"(.*)\.(shrunk|forked)-.*", mark.name))
            and any(mark.with_name(found[1] + suffix).exists() for suffix in ("", ".json"))
        )

    def is_trusted(self, backup):
        """Once keys are trusted, an unsigned backup is not copied, and no read fails over to its copies."""
        return backup.signed or not self.signs

    def up(self):
        return [target for target in KEEPS if target not in self.down]

    def run(self, *arguments, **options):
        neighbours_copies = self.neighbours_copies()
        answer = self.command(*arguments, **options)
        self.printed += commands_in(answer.err if "json" in arguments else answer.out + answer.err)
        self.log.append(f"$ {' '.join(arguments)} -> {answer.code}\n{answer.err}")
        assert answer.code != 8, self.story()
        if arguments[0] in {"backup", "copy"}:
            assert neighbours_copies <= self.neighbours_copies(), (
                f"{self.story()}\nthe neighbour lost a backup"
            )
        return answer

    def story(self):
        return "\n".join(self.log)

    # --- the program's steps ---------------------------------------------------------------------

    def back_up(self):
        self.cluster.write("counter", {"value": len(self.backups)})
        self.expect_pins_in(self.up())
        answer = self.run("backup", "-o", "json")
        is_stored = answer.code in {0, 10}
        assert is_stored is not self.down.issuperset({"primary", "spare"}), self.story()
        if is_stored:
            backup = self.remember(answer.json, signed=self.signs)
            assert all(backup in self.intact(target) for target in self.up()), self.story()

    def remember(self, result, *, signed):
        name, taken_by = plain(result["key"].rpartition("/")[2]), result["target"] or "primary"
        self.backups[name] = Backup(
            name, result["sha256"], len(self.backups), self.era, taken_by, self.cluster.id, signed
        )
        return self.backups[name]

    def back_up_by_hand(self):
        if result := self.back_up_without_document("--cluster", "prod"):
            self.remember(result, signed=False)

    def forget_the_name(self):
        self.back_up_without_document()

    def back_up_without_document(self, *options):
        folder, (address,) = self.world.folder, self.world.spec["connection"]["addresses"]
        options += ("--address", address, "--token-file", str(folder / "secrets/token/token"))
        if "encryption" in self.fields["target"]:
            options += ("--encrypt-to", self.owner.recipient)
        if "primary" in self.down:
            return None
        answer = self.run(
            "backup", "--target", f"file://{folder}/primary", *options, "-o", "json", config=None
        )
        assert answer.code == 0, self.story()
        return answer.json

    def back_up_the_neighbour(self):
        """Back up another cluster of the same name, which has its own primary target but our `offsite`."""
        folder = self.world.folder / "neighbour"
        (folder / "secrets/token").mkdir(parents=True, exist_ok=True)
        (folder / "secrets/token/token").write_text(self.neighbour.cluster.root_token)
        offsite = {"name": "offsite", "retention": {"maxCount": 30}, "target": self.places["offsite"]}
        document = self.world.document(
            target={"provider": "file", "path": str(folder)}, secondaryTargets=[offsite]
        )
        document["spec"]["connection"] = {"addresses": [self.neighbour.address]}
        (folder / "clusters.yaml").write_text(json.dumps(document))
        for _ in range(1 if self.neighbours_copies() else KEEPS["offsite"] + 1):
            assert self.command("backup", config=folder / "clusters.yaml").code == 0, self.story()

    def sign(self):
        self.signs = True
        self.fields |= signing(self.world, "key")
        self.world.configure(self.world.document(**self.fields))

    def encrypt(self):
        target = self.rng.choice(["primary", *KEEPS])
        self.log.append(f"encrypting {target}")
        self.places[target]["encryption"] = {"recipients": [self.owner.recipient]}
        self.world.configure(self.world.document(**self.fields))

    def pin(self):
        if backup := self.some_backup():
            until = self.rng.choice(["forever"] * 4 + ["2099-01-31", "1s"])
            self.pin_in(self.some_place(backup), backup, until)

    def pin_in(self, place, backup, until):
        answer = self.run_in(place, "pin", backup, "--until", until)
        if answer.code == 0:
            file = self.folder(place.target) / answer.json["key"].rpartition("/")[2]
            is_known_as_damaged = any(file.parent.glob(f"{file.name}.damaged-*")) and not is_intact(file)
            keepers = {place.target}
            if is_known_as_damaged and place.named_by != "url":
                keepers |= {target for target in self.up() if backup in self.intact(target)}
            self.pins[backup] = Pin(datetime.fromisoformat(answer.json["pinnedUntil"]), place.target, keepers)

    def unpin(self):
        if self.pins:
            backup = self.rng.choice(list(self.pins))
            self.unpin_in(self.some_place(backup), backup)

    def unpin_in(self, place, backup):
        if self.run_in(place, "unpin", backup).code == 0:
            self.pins[backup].keepers.clear()
            if place.target != "primary":
                self.unpinned.add((backup, place.target))

    def move_pin(self):
        """Unpin a backup in the primary target, and pin it in a secondary one before the next copy."""
        if pinned := [backup for backup, pin in self.pins.items() if "primary" in pin.keepers]:
            backup = self.rng.choice(pinned)
            self.unpin_in(Place("primary", "name"), backup)
            place = Place(self.rng.choice(["spare", "offsite"]), self.rng.choice(["name", "url"]))
            self.pin_in(place, backup, "forever")

    def some_place(self, backup):
        targets = [target for target in self.up() if self.has_trace(target, backup)] or ["primary"]
        named_by = self.rng.choice([None, None, "name", "name", "url"])
        return Place(self.rng.choice(targets) if named_by else targets[0], named_by)

    def run_in(self, place, name, backup, *options):
        arguments = (name, backup.name.removesuffix(".snap")[-8:], *options, "-o", "json")
        if place.named_by == "url":
            url = f"file://{self.world.folder / place.target}"
            return self.run(*arguments, "--target", url, "--cluster", "prod", config=None)
        return self.run(*arguments, *(("--target-name", place.target) if place.named_by else ()))

    def expect_pins_in(self, destinations):
        """Expect a copy from the primary target to pass its pins on, unless a user removed them there."""
        for backup, pin in self.pins.items():
            if pin.target == "primary" and "primary" in pin.keepers and "primary" in self.up():
                pin.keepers |= {
                    target
                    for target in destinations
                    if backup in self.intact(target) and (backup, target) not in self.unpinned
                }

    def discard(self):
        """Discard a damaged file, and follow the advice. That never means to release the backup."""
        damaged = [
            (target, file) for target in self.up() for file in self.files(target) if not is_intact(file)
        ]
        if damaged:
            target, file = self.rng.choice(damaged)
            self.run("verify", file.name, "--target-name", target)
            self.printed.clear()
            for _ in range(2):
                self.run("discard", file.name, "--target-name", target, "--yes")
                self.run_printed()

    def discard_good(self):
        if backup := self.some_backup():
            self.run("discard", "--good", backup.name, "--yes")
            self.printed.clear()  # the user changes their mind if it is refused

    def paste(self):
        self.run("check")
        self.run_printed()

    def run_printed(self):
        """Run each printed command, and those that it prints, ignoring the advice's conditions."""
        done = []
        while self.printed:
            _, *words = shlex.split(self.printed.pop(0))
            if words in done:
                continue
            done.append(words)
            marks = self.marks()
            if words[0] == "backup":
                self.back_up()
            else:
                self.run(*words, *["--yes"] * (words[0] == "discard"), config=None)
            if words[0] == "accept" and self.marks() != marks:
                self.note_acceptance(plain(words[1]))
        self.pasted += done

    def copy(self):
        target = self.rng.choice(list(KEEPS))
        self.expect_pins_in({target}.intersection(self.up()))
        self.run("copy", "--into", target)

    def prune(self):
        self.run("prune")

    def accept(self):
        if marks := self.marks():
            name = self.rng.choice(marks).name.partition(".snap")[0]
            assert self.run("accept", name).code == 0, self.story()
            assert not [mark for mark in self.marks() if name in mark.name], self.story()
            self.note_acceptance(name)

    def note_acceptance(self, name):
        eras = [backup.era for backup in self.backups.values() if name in backup.name]
        self.accepted_era = max([self.accepted_era, *eras])

    # --- faults of the cluster and the targets ---------------------------------------------------

    def shrink(self):
        paths = sorted(path for path in self.cluster.secrets if path.startswith("app/"))
        if len(paths) > 20:
            for path in paths[len(paths) // 3 :]:
                del self.cluster.secrets[path]
            self.era += 1

    def fork(self):
        self.cluster.index -= 10_000
        self.era += 1

    def rebuild(self):
        cluster = self.cluster
        self.replaced.append((cluster.id, cluster.index, cluster.secrets))
        cluster.id, cluster.index, cluster.secrets = f"rebuilt-{len(self.log)}", 500_000, {}

    def recover(self):
        if self.replaced:
            self.cluster.id, self.cluster.index, self.cluster.secrets = self.replaced.pop()

    def empty(self):
        target = self.rng.choice(list(KEEPS))
        self.log.append(f"emptied {target}")
        shutil.rmtree(self.folder(target).parent, ignore_errors=True)

    def take_down(self):
        if self.up():
            target = self.rng.choice(self.up()[:1] + self.up())
            (self.world.folder / target).rename(self.world.folder / f"{target}.away")
            self.down.add(target)

    def bring_up(self):
        for target in self.down:
            (self.world.folder / f"{target}.away").rename(self.world.folder / target)
        self.down.clear()

    def damage(self):
        if file := self.some_file():
            corrupt(file)

    def damage_pinned(self):
        """Damage a backup that is or was pinned, and let `verify` find that."""
        target = self.rng.choice(["primary", *KEEPS])
        if files := [file for file, backup in self.files(target).items() if backup in self.pins]:
            corrupt(file := self.rng.choice(files))
            self.run("verify", file.name, "--target-name", target)

    def delete(self):
        if file := self.some_file():
            for victim in self.rng.choice(([file], [receipt_of(file)], [file, receipt_of(file)])):
                self.log.append(f"deleted {victim.name}")
                victim.unlink()

    def some_file(self):
        stored = self.stored(self.rng.choice(list(KEEPS)))
        file = self.rng.choice(sorted(stored.values())) if stored else None
        self.log.append(f"the victim is {file}")
        return file

    def some_backup(self):
        """Choose a backup that some target has, preferably one that was pinned before."""
        stored = [
            backup for backup in self.backups.values() if any(backup in self.stored(each) for each in KEEPS)
        ]
        familiar = [backup for backup in stored if backup in self.pins]
        return self.rng.choice(stored + familiar * 4) if stored else None

    # --- invariants ------------------------------------------------------------------------------

    def step(self, name):
        self.log.append(f"--- {name}; down: {sorted(self.down)}")
        before = {target: self.intact(target) for target in KEEPS}
        getattr(self, name)()
        if name in OUR_STEPS:
            self.check_policies(before)
            self.check_deletions(before)
        if name in OUR_STEPS | {"discard_good"}:
            self.check_pins(before)
            self.check_signatures()
        for backup, pin in self.pins.items():  # a pin does not outlast its files
            pin.keepers = {target for target in pin.keepers if self.has_trace(target, backup)}

    def check_pins(self, before):
        """Check that each target that a backup's last pin has reached keeps its good copy."""
        for backup, pin in self.pins.items():
            for target in pin.keepers:
                if pin.until > datetime.now(UTC) and backup in before[target]:
                    assert backup in self.intact(target), f"{self.story()}\n{target} lost the pinned {backup}"

    def check_signatures(self):
        for target in KEEPS:
            for file, backup in self.files(target).items():
                has_signature = any(file.parent.glob(f"{file.name}.taken-*"))
                assert has_signature or not backup.signed, f"{self.story()}\n{file} lost its signature"

    def check_policies(self, before):
        """Check that each target keeps what its own policy requires.

        Each cluster is counted separately, because any of them may be recovered.
        """
        for target, had in before.items():
            for backup in had - self.intact(target):
                newer = [each for each in self.stored(target) if each.succeeds(backup)]
                assert len(newer) >= KEEPS[target], f"{self.story()}\n{target} wanted {backup}"

    def check_deletions(self, before):
        """Check that a backup loses its last copy only in a target that has enough successors of it."""
        after = set().union(*(self.intact(target) for target in KEEPS))
        for target, had in before.items():
            for backup in had - after:
                self.deletions += 1
                successors = [
                    newer
                    for newer in self.stored(target)
                    if newer.succeeds(backup)
                    and newer.era <= max(backup.era, self.accepted_era)
                    and (newer.signed or newer.taken_by in {"primary", target})
                ]
                assert len(successors) >= KEEPS[target], f"{self.story()}\n{backup} is lost in {target}"

    def check_reading(self):
        """Check that each backup with a good copy downloads by name, and that no download is corrupt."""
        readable = set().union(*(self.intact(target) for target in self.up()))
        self.unreadable = {backup for target in self.up() for backup in self.stored(target)} - readable
        file = self.world.folder / "read.snap"
        for backup in sorted(readable | self.unreadable, key=lambda backup: backup.number):
            paths = (path for target in self.up() for path in self.folder(target).glob(f"{backup.name}*"))
            state = {(path, path.stat().st_mtime_ns) for path in paths}
            if self.read.get(backup) == state:
                continue
            self.read[backup] = state
            file.unlink(missing_ok=True)
            answer = self.command("download", backup.name, str(file), *self.owner.option)
            story = f"{self.story()}\n{backup}: {answer.err}"
            has_bad_copy = any(
                backup not in self.intact(target) and any(self.folder(target).glob(f"{backup.name}*"))
                for target in self.up()
            )
            may_fail = backup not in readable or (has_bad_copy and not self.is_trusted(backup))
            # A snapshot without its receipt may be read, too.
            assert digest(file) == backup.sha256 if answer.code == 0 else may_fail, story

    def check_health(self):
        """Check that `health` is OK only if all is well.

        All targets must be up and have the newest backups, and no backup may be held or unreadable.
        """
        with time_machine.travel(datetime.now(UTC) + timedelta(hours=2)):
            answer = self.command("health", "--max-age", "24h")
        self.printed += commands_in(answer.out)
        self.healthy = answer.code == 0
        if self.healthy:
            assert (self.down, self.marks(), self.unreadable) == (set(), [], set()), self.story()
            newest = set(list(self.backups.values())[-min(KEEPS.values()) :]) & self.intact("primary")
            newest = set(filter(self.is_trusted, newest))
            for target in KEEPS:
                assert newest <= self.stored(target).keys(), f"{self.story()}\n{target} lacks a copy"


def plain(name):
    """Return a backup's name without `.age`, which is the same in every target."""
    return name.removesuffix(".age")


def receipt_of(file):
    """Return the path of a backup's receipt."""
    return file.with_name(f"{file.name}.json")


def digest(file):
    """The SHA-256 of a file."""
    return hashlib.sha256(file.read_bytes()).hexdigest()


def is_intact(file):
    return digest(file) == json.loads(receipt_of(file).read_bytes())["sha256"]


def corrupt(file):
    body = bytearray(file.read_bytes())
    body[len(body) // 2] = (body[len(body) // 2] + 1) % 256
    file.write_bytes(body)


@pytest.fixture
def neighbour():
    with DevelopmentServer(DevelopmentCluster()) as server:
        yield server


@pytest.fixture
def begin(command, world, server, neighbour, time_machine):
    """A function that starts a history. Each step advances the clock, since keys have whole seconds."""

    def history(seed, encrypted):
        time_machine.move_to(datetime.now(UTC) + FIRST_SKEW)
        begun = History(command, world, server.cluster, neighbour, seed, encrypted)

        def take(*steps, reading=True):
            for name in steps:
                time_machine.shift(STEP)
                begun.step(name)
                if reading:
                    begun.check_reading()
                    begun.check_health()

        return begun, take

    return history


@pytest.mark.thorough
@pytest.mark.parametrize(("seed", "encrypted"), list(enumerate(("", "offsite", "primary") * 2)))
def test_commands_lose_no_backup_that_retention_keeps_in_a_random_series_of_disasters(begin, seed, encrypted):
    """After each step, `health` must not be falsely OK, and backups with a good copy must download.

    Once signing keys are trusted, the download may fail for an unsigned backup that also has a bad copy.
    """
    history, take = begin(seed, encrypted)
    take(*["back_up"] * 5)
    assert (history.healthy, history.deletions) == (True, 1), "the checks must not pass idly"
    take(*history.rng.choices(list(WEIGHTS), list(WEIGHTS.values()), k=STEPS), "paste")


@pytest.mark.parametrize("seed", SEEDS_WITH_PINS)
def test_commands_lose_no_pinned_backup_and_none_of_the_neighbours(begin, seed):
    """The default seeds pin a damaged backup, take back an unpin, discard a twin and share a folder."""
    history, take = begin(seed, "")
    # After these steps, only its pin keeps the first backup in any target.
    take("back_up", "pin", *["back_up"] * max(KEEPS.values()), reading=False)
    steps = history.rng.choices(list(WEIGHTS_WITH_PINS), list(WEIGHTS_WITH_PINS.values()), k=STEPS_WITH_PINS)
    take(*steps, "bring_up", "paste", "back_up", "prune", reading=False)
    history.check_reading()
    history.check_health()


def test_a_backup_that_no_target_may_delete_keeps_its_signature_everywhere(begin, monkeypatch):
    history, take = begin(0, "")
    take("sign", "back_up", reading=False)
    (held,) = history.backups.values()
    unlink = os.unlink

    def unlink_unless_held(path, **options):
        if path == held.name:
            raise PermissionError(errno.EPERM, "the file is immutable")
        unlink(path, **options)

    monkeypatch.setattr(os, "unlink", unlink_unless_held)
    take(*["back_up"] * max(KEEPS.values()), reading=False)
    assert history.run("prune").code == 5
    history.check_signatures()
    assert all(held in history.intact(target) for target in KEEPS)


@pytest.mark.thorough
@pytest.mark.parametrize(
    ("steps", "has_leftovers"),
    [
        ("forget_the_name back_up", False),
        ("sign back_up prune", True),
        ("rebuild back_up accept recover prune", True),
    ],
)
def test_running_the_suggested_commands_deletes_no_backup_that_retention_keeps(begin, steps, has_leftovers):
    """In each of these histories, backups that a policy requires look abandoned."""
    history, take = begin(0, "")
    take(*["back_up"] * 3, *steps.split(), "paste")
    assert any(words[0] == "discard" for words in history.pasted) is has_leftovers
