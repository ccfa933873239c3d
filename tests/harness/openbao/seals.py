"""Builds the configuration and the keys of automatic seals."""

import json
import os
from pathlib import Path

from tests.harness.openbao.cluster import RaftCluster

TRANSIT_KEY = "unseal"


def static_seal(folder: Path, key_id: str) -> str:
    """Return a static seal stanza, and create its key file if necessary. Only OpenBao supports this seal."""
    folder.mkdir(parents=True, exist_ok=True)
    file = folder / key_id
    if not file.exists():
        file.write_bytes(os.urandom(32))
    return _stanza("static", current_key_id=key_id, current_key=f"file://{file}")


def transit_seal(keeper: RaftCluster, token: str = "") -> str:
    """Return a transit seal stanza whose key is in the cluster `keeper`.

    `token` defaults to that cluster's root token.
    """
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
