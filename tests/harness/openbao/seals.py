"""Automatic seals of clusters: their configuration, and their keys."""

from __future__ import annotations

import json
import os
from pathlib import Path

from tests.harness.openbao.cluster import RaftCluster

TRANSIT_KEY = "unseal"


def static_seal(folder: Path, key_id: str) -> str:
    """A seal with a key in a file, which is created if necessary; only OpenBao supports it."""
    folder.mkdir(parents=True, exist_ok=True)
    file = folder / key_id
    if not file.exists():
        file.write_bytes(os.urandom(32))
    return _stanza("static", current_key_id=key_id, current_key=f"file://{file}")


def transit_seal(keeper: RaftCluster, token: str = "") -> str:
    """A seal whose key is in the transit engine of another cluster; `token` is by default root's."""
    if "transit/" not in keeper.call_api("GET", "sys/mounts")["data"]:
        keeper.call_api("PUT", "sys/mounts/transit", {"type": "transit"})
        keeper.call_api("PUT", f"transit/keys/{TRANSIT_KEY}")
    return _stanza(
        "transit",
        address=keeper.leader().url,
        token=token or keeper.root_token,
        key_name=TRANSIT_KEY,
        mount_path="transit/",
        tls_ca_cert=str(keeper.ca_file),
    )


def _stanza(kind: str, **settings: str) -> str:
    lines = [f"{name} = {json.dumps(value)}" for name, value in settings.items()]
    return "\n".join([f'seal "{kind}" {{', *lines, "}"])
