"""A folder, a policy and a transit key are deleted, found by their history, and brought back."""

from __future__ import annotations

import re
from collections.abc import Callable
from pathlib import Path

from tests.harness.openbao.cluster import RaftCluster
from tests.harness.process import wait_until

SECRETS = {"db": {"password": "correct horse"}, "smtp": {"password": "battery staple"}}
OWNER = {"owner": "team-billing"}
NEWER = {"url": "https://billing.example/hook"}
POLICY = "sys/policies/acl/billing"
RULES = 'path "apps/data/billing/*" { capabilities = ["read"] }'
KEY, CARD = "transit/keys/cards", "NDExMSAxMTExIDExMTEgMTExMQ=="
KEYS = ("--unseal-keys", "keys")


def prepare(cluster: RaftCluster) -> None:
    """Write the folder, the policy and the key, before the first backup."""
    cluster.ask("PUT", "sys/mounts/apps", {"type": "kv", "options": {"version": "2"}})
    leader, token = cluster.leader(), cluster.root_token
    wait_until(
        "the engine", lambda: leader.request("GET", "apps/config", token=token).status == 200, seconds=30
    )
    for name, data in SECRETS.items():
        cluster.ask("PUT", f"apps/data/billing/{name}", {"data": data})
        cluster.ask("PUT", f"apps/metadata/billing/{name}", {"custom_metadata": OWNER})
    cluster.ask("PUT", POLICY, {"policy": RULES})
    cluster.ask("PUT", "sys/mounts/transit", {"type": "transit"})
    cluster.ask("PUT", KEY)


def lose_and_recover(
    say: Callable[[str, str], None], run: Callable[..., str], cluster: RaftCluster, folder: Path
) -> None:
    """`run` runs a command of the program in `folder`, and returns what it prints."""
    (folder / "keys").write_text(cluster.unseal_key)
    (folder / "token").write_text(cluster.root_token)
    (folder / "ca.crt").write_bytes(cluster.ca_file.read_bytes())
    server = ("--to", cluster.addresses[0], "--ca-file", "ca.crt", "--token-file", "token", "--yes")

    encrypted = cluster.ask("PUT", "transit/encrypt/cards", {"plaintext": CARD})["data"]["ciphertext"]
    say(
        "somebody deletes the folder apps/billing/, its policy and a transit key; a new secret is added",
        "bold",
    )
    cluster.ask("PUT", f"{KEY}/config", {"deletion_allowed": True})
    cluster.ask("DELETE", KEY)
    for name in SECRETS:
        cluster.ask("DELETE", f"apps/metadata/billing/{name}")
    cluster.ask("DELETE", POLICY)
    cluster.ask("PUT", "apps/data/billing/webhook", {"data": NEWER})
    run("backup", "--quiet")
    say("a restore of the whole cluster would lose the new secret. Which backup has the others?", "bold")
    for path, how in (("apps/billing/", ("--recursive",)), (POLICY, ()), (KEY, ())):
        history = run("secrets", "history", path, *KEYS, "--quiet")
        backup = re.search(r" vanished .* ([0-9a-f]{8})\b", history)[1]
        run("secrets", "restore", backup, path, *how, *KEYS, *server)

    found = {name: cluster.ask("GET", f"apps/data/billing/{name}")["data"] for name in (*SECRETS, "webhook")}
    if (
        {name: each["data"] for name, each in found.items()} != SECRETS | {"webhook": NEWER}
        or any(found[name]["metadata"]["custom_metadata"] != OWNER for name in SECRETS)
        or cluster.ask("GET", POLICY)["data"]["policy"] != RULES
        or cluster.ask("PUT", "transit/decrypt/cards", {"ciphertext": encrypted})["data"]["plaintext"] != CARD
    ):
        raise SystemExit("the folder, the policy or the key is not as it should be")
    say("the folder and the policy are back, the key decrypts, and the newer secret is still there", "green")
