"""What earlier commits wrote: one folder for each in tests/data/releases."""

import json
import os
import shutil
from datetime import datetime

from tests.project.tree import ROOT

RELEASES = ROOT / "tests" / "data" / "releases"
#: A secret in every recorded backup, and its versions.
SECRET = "kv/app/database"
SECRET_VERSIONS = ({"password": "first"}, {"password": "zweites-Paßwort", "user": "app"})
#: What a recorded safe names in place of the recording's folder and server.
SITE_FOLDER, SITE_SERVER = "/srv/site", "http://vault-0.example:8200"


def having(name):
    """The commits that wrote this file."""
    return sorted(file.parent.name for file in RELEASES.glob(f"*/{name}"))


def listed(commit):
    """The backups of a commit, newest first, as its own `list` printed them."""
    return json.loads((RELEASES / commit / "list.json").read_text())["backups"]


def unpack(commit, world):
    """Give the world the target and the state that a commit left."""
    shutil.copytree(RELEASES / commit / "bucket", world.target, dirs_exist_ok=True)
    # Git keeps no times, and a record of damage counts only for an object that was not written since.
    for backup in listed(commit):
        written = datetime.fromisoformat(backup["modified"]).timestamp()
        os.utime(world.target / backup["key"], (written, written))
    if (RELEASES / commit / "state.db").exists():
        (world.folder / "state").mkdir()
        shutil.copy(RELEASES / commit / "state.db", world.folder / "state")


def replace_in_files(folder, replacements):
    """Replace texts in every file below the folder."""
    for file in filter(os.path.isfile, folder.rglob("*")):
        for old, new in replacements.items():
            file.write_bytes(file.read_bytes().replace(old.encode(), new.encode()))


def several_targets(world, folder, encryption):
    """A document with the folders `primary`, `spare` (a fallback) and `offsite` (encrypted) in `folder`."""

    def place(name):
        return {"provider": "file", "path": str(folder / name)}

    secondaries = [
        {"name": "spare", "fallback": True, "target": place("spare")},
        {"name": "offsite", "target": place("offsite") | {"encryption": encryption}},
    ]
    return world.document(target=place("primary"), secondaryTargets=secondaries)


def lost(written, read, path="$"):
    """The paths of all values that were written, and are missing or different in what is read today."""
    if isinstance(written, dict) and isinstance(read, dict):
        return [each for name in written for each in lost(written[name], read.get(name), f"{path}.{name}")]
    if isinstance(written, list) and isinstance(read, list) and len(written) == len(read):
        return [each for pair in zip(written, read, strict=True) for each in lost(*pair, f"{path}[]")]
    return [] if written == read else [path]
