"""The real commands withstand an attacker who can write to the bucket but has no key."""

import json
import os
import zlib
from collections.abc import Callable
from datetime import UTC, datetime

import pytest
from tests.cli.conftest import Command
from tests.cli.world import World

from bao_backup.core.catalog.names import backup_key, receipt_key

HUGE = int("9" * 400)
#: Clears the terminal, and reverses the direction of the following text.
ESCAPES = "\x1b[2J\x1b]0;owned\x07\u202e"
NEWEST = datetime(2020, 11, 30, tzinfo=UTC)
#: The attack whose forged backup only a signature could distinguish from a real one.
CONSISTENT = "escapes for the terminal"
COMMANDS = [
    "list",
    "list --output json",
    "show latest",
    "verify --all",
    "prune --dry-run",
    "prune",
    "scrub",
    "report --since 2020-01-01",
]


def write(world: World, key: str, body: bytes) -> None:
    """Write an object into the target."""
    file = world.target / key
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_bytes(body)


def forge(**changed: object) -> Callable[[World, str], None]:
    """Return an attack that adds a newer backup, whose receipt is valid except for the given fields."""

    def attack(world: World, real: str) -> None:
        key = backup_key("default/prod", NEWEST, "00000bad")
        write(world, key, (world.target / real).read_bytes())
        receipt = json.loads((world.target / receipt_key(real)).read_bytes())
        more = {"key": key, "slot": NEWEST.isoformat(), **changed}
        write(world, receipt_key(key), json.dumps(receipt | more).encode())

    return attack


def plant(name: str, body: bytes, receipt: bytes | None = None) -> Callable[[World, str], None]:
    """Return an attack that puts an object of this name into the cluster's folder."""

    def attack(world: World, _real: str) -> None:
        write(world, f"default/prod/{name}", body)
        if receipt is not None:
            write(world, f"default/prod/{name}.json", receipt)

    return attack


def bomb() -> bytes:
    """Return a gigabyte of zeros, compressed to a megabyte."""
    pack = zlib.compressobj(9, zlib.DEFLATED, 31, strategy=zlib.Z_RLE)
    return b"".join(pack.compress(bytes(1 << 20)) for _ in range(1024)) + pack.flush()


def link(world: World, _real: str) -> None:
    """Add a symlink with a backup's name that points to a private file on the manager's host."""
    secret = world.folder / "private"
    secret.write_text("PRIVATE KEY")
    os.symlink(secret, world.target / "default/prod/2020-11-30T00-00-00Z-00000bad.snap")


ATTACKS: dict[str, Callable[[World, str], None]] = {
    "a size of 400 digits": forge(size=HUGE),
    "a time that overflows": forge(finished="9999-12-31T23:59:59-01:00"),
    CONSISTENT: forge(tool=ESCAPES, cluster={"namespace": "n", "name": ESCAPES, "id": ESCAPES}),
    "a backup of the year 9999": plant("9999-12-31T23-59-59Z-00000bad.snap", b"x", b"{}"),
    "a backup of the year 1": plant("0001-01-01T00-00-00Z-00000bad.snap", b"x", b"{}"),
    "nested JSON": plant("2020-11-30T00-00-00Z-00000bad.snap", b"x", b"[" * 100_000),
    "an archive that unpacks without end": lambda world, _: write(
        world, "default/prod/2020-11-30T00-00-00Z-00000bad.snap", bomb()
    ),
    "a link to a file of the machine": link,
}


@pytest.mark.parametrize("attack", ATTACKS)
def test_hostile_objects_in_the_target_cause_no_crash_and_no_loss_of_a_real_backup(
    command: Command, world: World, attack: str
) -> None:
    """Each of `COMMANDS` also prints no control characters and no private data.

    A consistent forgery counts towards maxCount, so that case gets one spare place.
    """
    world.configure(world.document(retention={"maxCount": 3 if attack == CONSISTENT else 2}))
    real = [world.add(0), world.add(1)]
    ATTACKS[attack](world, real[-1])
    for line in COMMANDS:
        answer = command(*line.split())
        assert answer.code in {0, 5, 6}, (line, answer.err)
        printed = (answer.out + answer.err).replace("\n", "")
        assert printed.isprintable(), line
        assert "PRIVATE" not in printed
        assert set(real) <= world.files(), line
