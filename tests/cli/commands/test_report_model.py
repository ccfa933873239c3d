"""In seeded random states of three targets, the report agrees with `health`, and with a model of slots."""

import json
import os
import random
import shutil
from datetime import timedelta

import pytest
import time_machine
from tests.cli.world import DAY, FIRST, World

SEEDS = range(int(os.environ.get("MODEL_SEEDS", "24")))
DAYS = 12
GREENNESS = {"critical": 0, "unknown": 1, "warning": 1, "healthy": 2}
STATE_BY_EXIT_CODE = ("healthy", "warning", "critical", "unknown")


class State:
    """Twelve days of a cluster with a fallback and an offsite target, with faults unless it `is_sound`."""

    def __init__(self, world, command, seed):
        self.rng, self.command = random.Random(seed), command
        self.is_sound = seed % 4 == 0
        self.primary, self.spare, self.offsite = world, World(world.folder / "s"), World(world.folder / "o")
        self.spare.target.mkdir(parents=True)
        self.offsite.target.mkdir(parents=True)
        self.weekdays = self.rng.random() < 0.5
        self.keys, self.missed = [], []
        self.configure()

    def configure(self):
        def place(world):
            return {"provider": "file", "path": str(world.target)}

        fields = {
            "schedule": "0 2 * * 1-5" if self.weekdays else "0 2 * * *",
            "secondaryTargets": [{"name": "spare", "fallback": True, "target": place(self.spare)}],
        }
        if self.rng.random() < 0.5:
            fields["copy"] = {"schedule": "0 5 * * *", "target": place(self.offsite)}
        else:
            fields["secondaryTargets"].append({"name": "offsite", "target": place(self.offsite)})
        if self.rng.random() < 0.3:
            fields["objectives"] = {"maxAge": "80h"}
        self.primary.configure(self.primary.document(**fields))

    def happens(self, probability):
        return not self.is_sound and self.rng.random() < probability

    def take_backups(self):
        for day in range(DAYS):
            slot = FIRST + day * DAY
            if self.weekdays and slot.weekday() > 4:
                continue
            if self.keys and self.happens(0.1):
                self.missed.append(f"{slot:%Y-%m-%d}")
                continue
            worlds = [self.spare] if self.happens(0.1) else [self.primary, self.spare, self.offsite]
            for world in worlds:
                key = world.add(day)
                receipt = world.target / f"{key}.json"
                previous = {"previous": self.keys[-1] if self.keys else ""}
                receipt.write_text(json.dumps(json.loads(receipt.read_text()) | previous))
                for file in (world.target / key, receipt):
                    os.utime(file, (slot.timestamp(), slot.timestamp()))
            self.keys.append(key)

    def spoil(self):
        """Prune, and damage backups in ways that leave their receipts. Then perhaps lose a whole target."""
        if self.rng.random() < 0.5:
            self.primary.prune(keep=4)
        for world in (self.primary, self.spare, self.offsite):
            for file in sorted(world.target.rglob("*.snap")):
                if self.happens(0.03):
                    os.truncate(file, 100)
                elif self.happens(0.02):
                    file.unlink()
        if self.happens(0.3):
            self.command("verify", "--all")
        if self.happens(0.15):
            shutil.rmtree(self.offsite.target / "default")
        self.is_down = self.happens(0.15)
        if self.is_down:
            shutil.rmtree(self.rng.choice((self.primary, self.spare)).target)


@pytest.mark.parametrize("seed", SEEDS)
def test_the_report_is_never_greener_than_health_and_dates_exactly_the_missed_slots(world, command, seed):
    state = State(world, command, seed)
    with time_machine.travel(FIRST + (DAYS - 1) * DAY + timedelta(hours=8)):
        state.take_backups()
        state.spoil()
        health = command("health", "-o", "json")
        report = command("report", "-o", "json").json
        page = command("report", "-o", "html").out
    verdict = report["verdict"]
    assert GREENNESS[verdict["state"]] <= GREENNESS[STATE_BY_EXIT_CODE[health.code]]
    assert f'class="verdict {verdict["state"]}"' in page
    assert [(each["code"], each["message"]) for each in report["findings"]] == [
        (each["code"], each["message"]) for cluster in health.json["clusters"] for each in cluster["findings"]
    ]
    if state.is_down:
        assert report["missedSlots"] is None
    else:
        assert [slots["first"][:10] for slots in report["missedSlots"]] == state.missed
        assert all(date in page for date in state.missed)
    if not state.missed:
        assert not any("exceeds" in remark for remark in verdict["remarks"])
    if state.is_sound:
        assert verdict["state"] == "healthy"
