"""Access to the files that earlier commits wrote. tests/data/releases has one folder for each commit."""

import json
import os
import shutil
from datetime import datetime

from tests.project.tree import ROOT

RELEASES = ROOT / "tests" / "data" / "releases"
#: A secret that every recorded backup contains, and its versions.
SECRET = "kv/app/database"
SECRET_VERSIONS = ({"password": "first"}, {"password": "zweites-Paßwort", "user": "app"})
#: The placeholders in a recorded safe for the folder and the server that were used to record it.
SITE_FOLDER, SITE_SERVER = "/srv/site", "http://vault-0.example:8200"
#: The ID of the OpenBaoRestore whose attempt precedes a recorded roll-back.
ATTEMPTED_DOCUMENT = "0000000a"


def having(name):
    """Return the commits whose recording contains this file or folder."""
    return sorted(file.parent.name for file in RELEASES.glob(f"*/{name}"))


def listed(commit):
    """Return a commit's backups, newest first, as its own `list` printed them."""
    return json.loads((RELEASES / commit / "list.json").read_text())["backups"]


def unpack(commit, world):
    """Copy a commit's recorded target and state into the world."""
    shutil.copytree(RELEASES / commit / "bucket", world.target, dirs_exist_ok=True)
    # Git does not keep modification times, and a "damaged" mark applies only if the object has not been
    # written since.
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
    """Return a document with the targets `primary`, `spare` (a fallback) and `offsite` (encrypted).

    Each target is a subfolder of `folder`.
    """

    def place(name):
        return {"provider": "file", "path": str(folder / name)}

    secondaries = [
        {"name": "spare", "fallback": True, "target": place("spare")},
        {"name": "offsite", "target": place("offsite") | {"encryption": encryption}},
    ]
    return world.document(target=place("primary"), secondaryTargets=secondaries)


def lost(written, read, path="$"):
    """Return the JSON paths of the values in `written` that are missing or different in `read`."""
    if isinstance(written, dict) and isinstance(read, dict):
        return [each for name in written for each in lost(written[name], read.get(name), f"{path}.{name}")]
    if isinstance(written, list) and isinstance(read, list) and len(written) == len(read):
        return [each for pair in zip(written, read, strict=True) for each in lost(*pair, f"{path}[]")]
    return [] if written == read else [path]
