"""A terminal in which `systemctl` stops and starts the nodes of a test's cluster."""

import os
import re
import threading
from pathlib import Path

from tests.harness import forks, trust
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.node import RaftNode
from tests.harness.page import Terminal
from tests.servers.restore.disaster_pages import KEY_PROMPT

_SYSTEMCTL = """#!/bin/sh
echo "$1 $BAO_ADDR" > "{folder}/orders" && read -r answer < "{folder}/answers" && [ "$answer" = done ]
"""


class Console:
    """An administrator's shell with the root token. It acts as if on the host of the node at `BAO_ADDR`."""

    def __init__(self, folder: Path, cluster: RaftCluster) -> None:
        self._folder, self._cluster = folder, cluster
        (folder / "bin").mkdir(parents=True)
        for name in ("bao", "vault"):
            (folder / "bin" / name).symlink_to(cluster.binary)
        (folder / "bin/systemctl").write_text(_SYSTEMCTL.format(folder=folder))
        (folder / "bin/systemctl").chmod(0o700)
        for name in ("orders", "answers"):
            os.mkfifo(folder / name)
        threading.Thread(target=self._serve, daemon=True).start()
        login = {"CACERT": str(cluster.ca_file), "TOKEN": cluster.root_token}
        path = f"{folder / 'bin'}:{forks.path_for_shells()}:{os.environ['PATH']}"
        variables = {"PATH": path, "HOME": str(folder), "LANG": "C.UTF-8", "TERM": "dumb", "NO_COLOR": "1"}
        variables |= trust.OF_TESTS
        self.terminal = Terminal(folder / "pasted", variables | cluster.program.variables(login))

    def go_to(self, node: RaftNode) -> None:
        """Switch to this node's host."""
        self.terminal.paste(f"export BAO_ADDR={node.url} VAULT_ADDR={node.url}")

    def follow(self, printed: str) -> list[str]:
        """Paste the commands printed for each node on that node's host, and return the nodes' names."""
        steps = re.findall(r"^next: (node\d): on \S+ run:\n((?:    .*\n)+)", printed, re.MULTILINE)
        for name, commands in steps:
            node = next(node for node in self._cluster.nodes if node.name == name)
            self.go_to(node)
            keys = [(KEY_PROMPT, self._cluster.unseal_key)] if "unseal" in commands else []
            # The node's machine does not have the variables of the shell that ran the restore.
            variables = "unset BAO_CACERT VAULT_CACERT; export BAO_NAMESPACE=team"
            done = self.terminal.paste(f"(\n{variables}\n{commands})", keys)
            assert done.failed == "", done.printed
        return [name for name, _ in steps]

    def stop(self) -> None:
        """Stop the shell and the fake service manager."""
        self.terminal.stop()
        orders = os.open(self._folder / "orders", os.O_RDWR)
        os.close(orders)

    def _serve(self) -> None:
        while order := (self._folder / "orders").read_text().split():
            verb, address = order
            node = next(node for node in self._cluster.nodes if node.url == address)
            if verb in ("stop", "restart"):
                node.process.stop(grace=3)
            if verb in ("start", "restart"):
                node.start()
            (self._folder / "answers").write_text("done\n")
