"""A folder and a policy are deleted, found by their history, and brought back beside a newer secret."""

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
KEYS = ("--unseal-keys", "keys")


def prepare(cluster: RaftCluster) -> None:
    """Write the folder and the policy, before the first backup."""
    cluster.ask("PUT", "sys/mounts/apps", {"type": "kv", "options": {"version": "2"}})
    leader, token = cluster.leader(), cluster.root_token
    wait_until(
        "the engine", lambda: leader.request("GET", "apps/config", token=token).status == 200, seconds=30
    )
    for name, data in SECRETS.items():
        cluster.ask("PUT", f"apps/data/billing/{name}", {"data": data})
        cluster.ask("PUT", f"apps/metadata/billing/{name}", {"custom_metadata": OWNER})
    cluster.ask("PUT", POLICY, {"policy": RULES})


def lose_and_recover(
    say: Callable[[str, str], None], run: Callable[..., str], cluster: RaftCluster, folder: Path
) -> None:
    """`run` runs a command of the program in `folder`, and returns what it prints."""
    (folder / "keys").write_text(cluster.unseal_key)
    (folder / "token").write_text(cluster.root_token)
    (folder / "ca.crt").write_bytes(cluster.ca_file.read_bytes())
    server = ("--to", cluster.addresses[0], "--ca-file", "ca.crt", "--token-file", "token", "--yes")

    say("somebody deletes the folder apps/billing/ and its policy; somebody else adds a secret there", "bold")
    for name in SECRETS:
        cluster.ask("DELETE", f"apps/metadata/billing/{name}")
    cluster.ask("DELETE", POLICY)
    cluster.ask("PUT", "apps/data/billing/webhook", {"data": NEWER})
    run("backup", "--quiet")
    say("a restore of the whole cluster would lose the new secret. Which backup has the others?", "bold")
    for path, how in (("apps/billing/", ("--recursive",)), (POLICY, ())):
        history = run("secrets", "history", path, *KEYS, "--quiet")
        backup = re.search(r" vanished .* (\S+\.snap)", history)[1]
        run("secrets", "restore", backup, path, *how, *KEYS, *server)

    found = {name: cluster.ask("GET", f"apps/data/billing/{name}")["data"] for name in (*SECRETS, "webhook")}
    if (
        {name: each["data"] for name, each in found.items()} != SECRETS | {"webhook": NEWER}
        or any(found[name]["metadata"]["custom_metadata"] != OWNER for name in SECRETS)
        or cluster.ask("GET", POLICY)["data"]["policy"] != RULES
    ):
        raise SystemExit("the folder or the policy is not as it should be")
    say("the folder and the policy are back, and the newer secret is still there", "green")
