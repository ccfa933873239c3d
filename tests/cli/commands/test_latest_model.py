"""In seeded random states, every command and the API agree with a model on which backup is `latest`."""

import os
import random
import shutil
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

import pytest
import time_machine
from tests.cli.commands.test_changed_documents import signing
from tests.cli.commands.test_verify import flip
from tests.cli.world import DAY, FIRST, RECORDS, World

from bao_backup import api
from bao_backup.adapters.keys.ed25519 import read_signing_key
from bao_backup.adapters.storage.file.store import FolderStore
from bao_backup.core.documents.signing import SIGNING_KEY
from bao_backup.core.snapshot.writer import build_archive
from bao_backup.flows.attestations.signatures import sign_receipt
from bao_backup.flows.storage.read import read_receipt

SEEDS = range(int(os.environ.get("MODEL_SEEDS", "16")))
FATES = {
    "good": 5,
    "no receipt": 1,
    "bad receipt": 1,
    "damaged": 2,
    "unsigned": 2,
    "safety": 1,
    "fallback": 1,
}
DAYS = 6


@dataclass(frozen=True)
class Backup:
    """The model's record of a backup."""

    key: str
    day: int
    index: int
    body: bytes
    is_good: bool
    is_untrusted: bool


class State:
    """Six days of backups. One may be dated next year, and this machine's clock may be behind."""

    def __init__(self, world, command, seed):
        self.world, self.command, self.rng = world, command, random.Random(seed)
        self.signs = self.rng.random() < 0.5
        self.second = self.rng.choice([None, "copies", "fallback"])
        self.other = World(world.folder / "other")
        self.other.target.mkdir(parents=True)
        fields = signing(world, "ours") if self.signs else {}
        if self.second:
            target = {"provider": "file", "path": str(self.other.target)}
            fields["secondaryTargets"] = [
                {"name": "b", "target": target, "fallback": self.second == "fallback"}
            ]
        world.configure(world.document(**fields))
        wrong_clock = self.rng.randrange(2 * DAYS)
        self.backups = [self.add(day + 365 * (day == wrong_clock), index=100 + day) for day in range(DAYS)]
        self.today = self.rng.choice([DAYS, DAYS, DAYS - 3, -9])

    def add(self, day, index):
        (fate,) = self.rng.choices(list(FATES), list(FATES.values()))
        world = self.other if fate == "fallback" else self.world
        body = b"".join(build_archive(RECORDS, index=index, term=2))
        key = world.add(day, body=body, proven=fate != "no receipt", kind="pre-restore" * (fate == "safety"))
        if self.signs and fate not in {"unsigned", "no receipt"}:
            store = FolderStore(str(world.target))
            signing_key = read_signing_key(self.world.folder / "secrets/ours" / SIGNING_KEY)
            sign_receipt(store, read_receipt(store, key), (), signing_key)
        has_copy = fate == "damaged" and self.second and self.rng.random() < 0.5
        if has_copy:
            (self.other.target / key).parent.mkdir(parents=True, exist_ok=True)
            for file in world.target.glob(f"{key}*"):
                shutil.copy(file, self.other.target / file.relative_to(world.target))
        if fate == "bad receipt":
            (world.target / f"{key}.json").write_text("{")
        elif fate == "damaged":
            flip(world.target / key, -20)
            assert self.command("verify", key, "--target-name", "primary").code == 6
        is_untrusted = self.signs and fate == "unsigned"
        is_good = {"good": True, "unsigned": not self.signs, "fallback": self.second == "fallback"}
        return Backup(key, day, index, body, bool(is_good.get(fate, has_copy)), is_untrusted)

    def expected(self, until=None):
        """Return the backup that `latest` means, or None if there is none or the keys seem outdated."""
        backups = [backup for backup in self.backups if until is None or backup.day <= until]
        good = [backup for backup in backups if backup.is_good]
        past = [backup for backup in good if backup.day <= self.today]
        if not good:
            return None
        chosen = max(good, key=lambda backup: backup.index if past else backup.day)
        believed = [each for each in backups if each.day <= self.today or chosen.day > self.today]
        is_outdated = any(each.is_untrusted and each.day >= chosen.day + 2 for each in believed)
        return None if is_outdated else chosen

    def catalogue(self):
        trusted = []
        if self.signs:
            public = (self.world.folder / "secrets/ours/public").read_text()
            trusted = [self.world.folder / "ours.pub"]
            trusted[0].write_text(f"-----BEGIN PUBLIC KEY-----\n{public}\n-----END PUBLIC KEY-----\n")
        others = {"b": api.open_catalogue(self.other.target.as_uri(), "default/prod")} if self.second else {}
        fallbacks = ["b"] if self.second == "fallback" else []
        return api.open_catalogue(
            self.world.target.as_uri(),
            "default/prod",
            trusted_keys=trusted,
            secondary_targets=others,
            fallbacks=fallbacks,
        )

    def key_from(self, *words, pick=lambda printed: printed["key"]):
        answer = self.command(*words, "-o", "json")
        return pick(answer.json) if answer.code == 0 else None

    def downloaded(self):
        file = self.world.folder / "got.snap"
        if self.command("download", "latest", str(file)).code:
            return None
        return next(backup.key for backup in self.backups if backup.body == file.read_bytes())


def first_key(backups):
    return next((backup["key"] for backup in backups), None)


def listed(printed):
    return first_key(printed["backups"])


def or_none(call):
    try:
        return call()
    except api.BaoBackupError:
        return None


@pytest.mark.parametrize("seed", SEEDS)
def test_every_command_and_the_api_take_the_same_backup_for_latest(world, command, server, seed):
    state = State(world, command, seed)
    restore = ("restore", "--dry-run", "--force", "--accept-other-keys", "--no-safety-backup")
    access = api.Server((server.address,), token_file=world.folder / "secrets/token/token")
    catalogue = state.catalogue()
    until = f"{FIRST + 3 * DAY + timedelta(hours=1):%Y-%m-%dT%H:%M:%SZ}"
    with time_machine.travel(FIRST + state.today * DAY + timedelta(hours=1)):
        assert datetime.now(UTC).year == FIRST.year
        found = {
            "list": state.key_from("list", "--latest", pick=listed),
            "list --keys": state.key_from("list", "--latest", "--keys", pick=first_key),
            "list --state": state.key_from(
                "list", "--latest", "--state", "stored", "--since", "9d", pick=listed
            ),
            "show": state.key_from("show", "latest"),
            "verify": state.key_from("verify", "latest", "--read-only", pick=first_key),
            "download": state.downloaded(),
            "restore": state.key_from(*restore, "--latest"),
            "find": or_none(lambda: catalogue.find("latest").key),
            "plan_restore": or_none(lambda: catalogue.plan_restore("latest", access, force=True).stored.key),
        }
        earlier = {
            "list": state.key_from("list", "--latest", "--until", until, pick=listed),
            "restore": state.key_from(*restore, "--before", until),
        }
    for keys, expected in ((found, state.expected()), (earlier, state.expected(until=3))):
        assert keys == dict.fromkeys(keys, expected and expected.key)
