"""The exit code, attestation and effect on retention of each command that reads a backup, by situation.

The bucket holds an older, intact backup, and the newest one, which the command reads through a faulty proxy.
"""

import gzip
import json
import re
import shlex
import sys
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import NamedTuple

import pytest
from tests.cli.conftest import Command, command, server, world
from tests.cli.world import Answer, World
from tests.core.snapshot.archives import GENUINE, records_of
from tests.harness.openbao.server_program import OPENBAO, program
from tests.harness.proxies.calls import Call, CallFault, CallFaultKind
from tests.harness.proxies.http_proxy import FaultyProxy
from tests.harness.storage.minio import ROOT, Minio

from bao_backup.adapters.devserver.archive import take_snapshot
from bao_backup.core.catalog.names import attestation_key, parse_attestation_key

__all__ = ["command", "server", "world"]
pytestmark = pytest.mark.servers

#: Uncompressed, as OpenBao sends it since 2.6, so that a flipped bit passes gzip and reaches the records.
BODY = gzip.compress(gzip.decompress(GENUINE.read_bytes()), 0, mtime=0)
LONG_AGO = datetime(2020, 1, 1, tzinfo=UTC)
KEYS = "--unseal-keys keys"
LINES = {
    "verify": "verify NEW",
    "scrub": "scrub",
    "inspect": "inspect NEW",
    "download": "download NEW file",
    "copy": "copy --into file://FOLDER/second",
    "diff": "diff OLD NEW",
    "restore": "restore --key NEW --to SERVER --token-file token --no-safety-backup --yes",
    "prove": f"prove NEW {KEYS}",
    "secrets list": f"secrets list NEW secret {KEYS}",
    "secrets get": f"secrets get NEW secret/app/7 {KEYS}",
    "secrets diff": f"secrets diff OLD NEW {KEYS}",
    "reseal": f"reseal NEW --file file --shares 1 --threshold 1 {KEYS}",
    "drill": "drill NEW --server-binary BAO",
    "drill with keys": f"drill NEW --server-binary BAO {KEYS}",
}
WITH_KEYS = [name for name, line in LINES.items() if KEYS in line]


class Expected(NamedTuple):
    """A command's exit code, and the kind of attestation that it writes for the newest backup."""

    code: int
    recorded: str = ""


GOOD = {
    **dict.fromkeys(LINES, Expected(0)),
    **dict.fromkeys(["verify", "scrub"], Expected(0, "verified")),
    **dict.fromkeys(["drill", "drill with keys"], Expected(0, "drilled")),
    "prove": Expected(0, "opened"),
}


def for_all(expected: Expected) -> dict[str, Expected]:
    """Expect the same of every command except `diff`, which compares receipts and reads no snapshot."""
    return {**dict.fromkeys(LINES, expected), "diff": Expected(0)}


TABLE = {
    "whole": GOOD,
    "damaged": for_all(Expected(6, "damaged")),
    # `secrets get` stops reading at the secret, whose own authentication succeeds.
    "damaged at its end": {**for_all(Expected(6, "damaged")), "secrets get": Expected(0)},
    "damaged, no right to write": for_all(Expected(6)),
    # A scrub reports an archived backup, and continues with the others.
    "archived": {**for_all(Expected(5)), "scrub": Expected(0)},
    "no right to read": dict.fromkeys(["verify", "scrub"], Expected(5)),
    "changed by the network": for_all(Expected(5)),
    "tool missing": {**GOOD, **dict.fromkeys([*WITH_KEYS, "drill"], Expected(1))},
    "mistyped backup": {name: Expected(5) for name, line in LINES.items() if "NEW" in line},
    "wrong keys": dict.fromkeys(WITH_KEYS, Expected(6)),
    "mistyped secret": dict.fromkeys(["secrets list", "secrets get", "drill with keys"], Expected(1)),
}


@dataclass
class Scene:
    """The bucket, and the command line that is about to run."""

    put: Callable[[str, bytes], None]
    proxy: FaultyProxy
    monkeypatch: pytest.MonkeyPatch
    new: str
    body: bytes
    line: str

    def set_up(self, situation: str) -> None:
        """Create the situation, by changing the backup, the proxy's faults or the command line."""
        if situation.startswith("damaged"):
            # Flip a bit in the keyring if there is one, because there the damage looks like a wrong key.
            keyring = dict(records_of(BODY))[b"core/keyring"]
            place = self.body.find(keyring) + 30 if keyring in self.body else len(self.body) // 2
            place = len(self.body) - 5 if situation == "damaged at its end" else place
            self.put(self.new, self.body[:place] + bytes([self.body[place] ^ 1]) + self.body[place + 1 :])
        match situation:
            case "damaged, no right to write":
                self.proxy.set(refusal(Call.PUT, "AccessDenied", ".json"))
            case "no right to read":
                self.proxy.set(refusal(Call.GET, "AccessDenied", self.new))
            case "archived":
                self.proxy.set(refusal(Call.GET, "InvalidObjectState", self.new))
            case "changed by the network":
                self.proxy.set(*(flip(reading, self.new) for reading in range(1, 9)))
            case "tool missing":
                self.monkeypatch.setitem(sys.modules, "cryptography.exceptions", None)
                self.monkeypatch.setenv("PATH", str(Path.cwd()))
                self.line = self.line.replace("--server-binary BAO", "")
            case "mistyped backup":
                self.line = self.line.replace("NEW", "2020-01-01T00")
            case "wrong keys":
                Path("keys").write_text("A" * 43 + "=")
            case "mistyped secret" if self.line.startswith("drill"):
                self.line += " --canary sercet/app/7"
            case "mistyped secret":
                self.line = self.line.replace(" secret", " sercet")


def refusal(call: Call, code: str, suffix: str) -> CallFault:
    """Return a fault that answers 403 to every such call for keys with this suffix."""
    return CallFault(CallFaultKind.ANSWER, call, times=None, status=403, code=code, suffix=suffix)


def flip(reading: int, key: str) -> CallFault:
    """Return a fault that flips a bit near the start, at a different offset for each read."""
    return CallFault(CallFaultKind.FLIP, Call.GET, nth=reading, at=reading / 500, suffix=key)


@pytest.fixture(scope="module")
def proxy(_minio_for_all: Minio) -> Iterator[FaultyProxy]:
    """A proxy in front of MinIO that can inject faults."""
    with FaultyProxy(_minio_for_all.url) as proxy:
        yield proxy


@pytest.fixture
def run(command: Command, proxy: FaultyProxy, bucket: str, monkeypatch: pytest.MonkeyPatch) -> Command:
    """Return a function that runs a command line on the bucket, through the proxy."""
    proxy.set()
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", ROOT.access_key)
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", ROOT.secret_key)
    Path("keys").write_text(json.loads(GENUINE.with_name("snapshot.json").read_text())["unseal_key"])
    Path("second").mkdir()
    url = f"s3://{bucket}?endpoint={proxy.url}&pathStyle=true"

    def run(line: str) -> Answer:
        return command(*line.split(), "--target", url, config=None)

    return run


@pytest.mark.parametrize(
    ("situation", "name"), [(situation, name) for situation, row in TABLE.items() for name in row]
)
def test_commands_mark_a_backup_damaged_only_for_real_damage_not_other_failures(
    request: pytest.FixtureRequest, run: Command, world: World, minio: Minio, situation: str, name: str
) -> None:
    """`TABLE` gives the exit code and attestation for each command and situation.

    Only damage causes a warning against the backup, and only the `damaged` mark makes `latest` and retention
    keep the older backup. A command that may not write the mark prints a `verify` command that does.
    """
    bucket, proxy, monkeypatch, command = map(
        request.getfixturevalue, ("bucket", "proxy", "monkeypatch", "command")
    )
    body, line = BODY, LINES[name]
    if name == "restore":
        server = request.getfixturevalue("server")
        body, line = b"".join(take_snapshot(server.cluster)), line.replace("SERVER", server.address)
        Path("token").write_text(server.cluster.root_token)
    old, new = world.add(0, body=body), world.add(1, body=body)
    for key in world.files():
        minio.root.put(bucket, key, (world.target / key).read_bytes())
    if name == "scrub":  # the backup is due, since it was last verified long ago
        minio.root.put(bucket, attestation_key(new, "verified", LONG_AGO), b"{}")
    scene = Scene(partial(minio.root.put, bucket), proxy, monkeypatch, new, body, line)
    scene.set_up(situation)
    words = {"NEW": new, "OLD": old, "FOLDER": str(world.folder), "BAO": str(program(OPENBAO).binary)}

    answer = run(re.sub("|".join(words), lambda found: words[found[0]], scene.line))

    def recorded() -> str:
        names = filter(None, map(parse_attestation_key, minio.root.keys_in(bucket, new)))
        return " ".join(each.kind for each in names if each.moment != LONG_AGO)

    output = " ".join((answer.out + answer.err).split())
    assert Expected(answer.code, recorded()) == TABLE[situation][name], output
    bad = situation.startswith("damaged") and answer.code != 0
    assert bool(re.search("do not (rely|restore)", output)) == bad, output
    proxy.set()
    if bad and not recorded():
        assert "the backup still counts as good" in output
        (printed,) = re.findall(r"and run bao-backup (verify .*)", answer.out + answer.err)
        assert command(*shlex.split(printed), config=None).code == 6
        assert recorded() == "damaged"
    (latest,) = run("list --latest -o json").json["backups"]
    assert latest["key"] == (old if bad else new)
    totals = run("report --since 2020-01-01 -o json").json["totals"]
    assert (totals["good"], totals["failed"]) == ((1, 1) if bad else (2, 0))
    assert run("prune --max-count 1").code == 0
    left = [key for key in minio.root.keys_in(bucket) if key.endswith(".snap")]
    assert left == ([old, new] if bad else [new])
