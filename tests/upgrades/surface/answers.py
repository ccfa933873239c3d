"""The JSON surface: the fields that commands print, for recorded backups and for a development server."""

import io
import json
import os
import tempfile
from contextlib import redirect_stderr, redirect_stdout
from datetime import datetime, timedelta
from pathlib import Path

import time_machine
from tests.cli.world import World, plain_environment
from tests.upgrades.releases import RELEASES, SECRET, listed, unpack

from bao_backup.adapters.devserver import DevelopmentCluster, DevelopmentServer
from bao_backup.cli.main import main

#: The recording that has every kind of attestation.
RELEASE = "071aebba"
#: Words in capitals are placeholders. Commands that change the target come last.
OF_BACKUPS = (
    "status --events 5",
    "list CONFIG",
    "list TARGET",
    "list --keys CONFIG",
    "show FIRST CONFIG",
    "inspect FIRST CONFIG",
    "diff FIRST LAST CONFIG",
    "report CONFIG",
    "policy CONFIG",
    "prune --dry-run CONFIG",
    "scrub --dry-run CONFIG",
    "secrets list FIRST KEYS CONFIG",
    "secrets list FIRST kv/app KEYS CONFIG",
    f"secrets get FIRST {SECRET} KEYS CONFIG",
    "secrets diff FIRST LAST KEYS CONFIG",
    f"secrets history {SECRET} KEYS CONFIG",
    "prove FIRST KEYS CONFIG",
    "scrub CONFIG",
    "verify --all CONFIG",
    "copy --into SECOND CONFIG",
    "prune CONFIG",
    "download FIRST FILE CONFIG",
    "reseal FIRST KEYS --shares 1 --threshold 1 --file COPY CONFIG",
    "accept LAST CONFIG",
    "unpin FIRST CONFIG",
    "discard --good --dry-run FIRST CONFIG",
    "pin FIRST CONFIG",
    "key generate FILE",
)
OF_SERVERS = (
    "check CONFIG",
    "backup CONFIG",
    "health --max-age 1h CONFIG",
    "restore --latest --yes CONFIG",
    "restore --find-out --latest CONFIG",
)


def json_fields():
    """Yield the path and the type of each field in each command's JSON output."""
    with tempfile.TemporaryDirectory() as folder:
        kept = plain_environment(STATE_DIRECTORY=f"{folder}/stored/state")
        os.environ.clear()
        os.environ.update(kept)
        yield from _of_backups(World(Path(folder, "stored")))
        os.environ["STATE_DIRECTORY"] = f"{folder}/live/state"
        yield from _of_servers(World(Path(folder, "live")))


def _of_backups(world):
    unpack(RELEASE, world)
    world.set_token("token-of-nobody")
    world.configure(world.document(retention={"maxCount": 1}))
    (world.folder / "second").mkdir()
    last, *_, first = listed(RELEASE)
    words = {
        "CONFIG": ["--config", world.config],
        "TARGET": ["--target", world.target.as_uri()],
        "SECOND": [(world.folder / "second").as_uri()],
        "FILE": [world.folder / "file"],
        "COPY": [world.folder / "copy"],
        "KEYS": ["--unseal-keys", RELEASES / RELEASE / "unseal-keys.txt"],
        "FIRST": [first["key"]],
        "LAST": [last["key"]],
    }
    # Reports and plans depend on the age of the backups.
    with time_machine.travel(datetime.fromisoformat(last["taken"]) + timedelta(days=2)):
        for line in OF_BACKUPS:
            yield from _answer(line, words)


def _of_servers(world):
    with DevelopmentServer(DevelopmentCluster()) as server:
        world.target.mkdir(parents=True)
        world.set_token(server.cluster.root_token)
        world.spec["connection"] = {"addresses": [server.address]}
        world.configure(world.document(retention={"maxCount": 5}))
        for line in OF_SERVERS:
            yield from _answer(line, {"CONFIG": ["--config", world.config]})


def _answer(line, words):
    arguments = [str(each) for word in line.split() for each in words.get(word, [word])]
    out, err = io.TextIOWrapper(io.BytesIO(), write_through=True), io.StringIO()
    with redirect_stdout(out), redirect_stderr(err):
        main([*arguments, "--output", "json"])
    printed = out.buffer.getvalue()
    assert printed, f"{line}: {err.getvalue()}"
    name = line.replace(" CONFIG", "").replace(" KEYS", "")
    yield from _fields(f"{name} $", json.loads(printed))


def _fields(path, value):
    if isinstance(value, dict):
        yield f"{path}: object"
        for name, inner in value.items():
            yield from _fields(f"{path}.{name}", inner)
    elif isinstance(value, list):
        yield f"{path}: array"
        for inner in value:
            yield from _fields(f"{path}[]", inner)
    elif value is not None:
        yield f"{path}: {({str: 'string', bool: 'boolean'}).get(type(value), 'number')}"
