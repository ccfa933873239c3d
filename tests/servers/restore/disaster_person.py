"""A simulated user who pastes the blocks of the disaster pages, and follows the commands' advice."""

import re
from collections.abc import Sequence
from pathlib import Path

from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.node import RaftNode
from tests.harness.page import not_printed, with_values
from tests.harness.storage.minio import ROOT
from tests.servers.program import NOWHERE
from tests.servers.restore.disaster_pages import FILL_IN, blocks_below
from tests.servers.restore.disaster_site import KNOWN, NAME, OldCluster
from tests.servers.restore.services import Console

CLUSTER = f"default/{NAME}"
CONFIRMATION = ("anything else cancels):", CLUSTER)

Answer = tuple[str, str]


class User:
    """A user who has the old cluster's keys, and a shell with the command line of its server product."""

    def __init__(self, folder: Path, old: OldCluster, cluster: RaftCluster) -> None:
        self.old, self.cluster = old, cluster
        self.console = Console(folder, cluster)
        #: The working directory of the shell.
        self.folder = folder / "pasted"
        if not cluster.program.is_openbao:
            (folder / "bin/bao").replace(folder / "bin/vault")
        self.run(f"export AWS_METADATA_ENDPOINT={NOWHERE} AWS_EC2_METADATA_SERVICE_ENDPOINT={NOWHERE}")
        self.run(f"export STATE_DIRECTORY={folder / 'state'}")

    @property
    def keys(self) -> list[Answer]:
        """The prompts for the unseal keys, each with its answer."""
        return [(f"Unseal key {number}", key) for number, key in enumerate(self.old.keys, 1)]

    def run(self, text: str, answers: Sequence[Answer] = (), *, failed: str = "") -> str:
        """Run commands and return their output. `failed` is as in `Pasted`."""
        done = self.console.terminal.paste(text, answers, seconds=180)
        self.old.site.leak_checker.saw(f"the terminal at {text}", done.printed)
        assert done.failed == failed, done.printed
        return done.printed

    def paste(self, heading: str, number: int = 1, answers: Sequence[Answer] = (), **values: str) -> str:
        """Paste a block with these values filled in. It must succeed, and print what the page shows."""
        block = blocks_below(heading)[number - 1]
        printed = self.run(with_values(block.text, values), answers)
        assert not_printed(block.prints, printed) == [], printed
        return printed

    def fill_in(self, **values: str) -> None:
        """Paste step 1 with these values, which default to those of the three servers."""
        old, (first, second, third) = self.old, self.cluster.addresses
        defaults = {
            "TARGET": f"s3://{old.place.bucket}?endpoint={old.place.minio.url}&pathStyle=true",
            "AWS_ACCESS_KEY_ID": ROOT.access_key,
            "AWS_SECRET_ACCESS_KEY": ROOT.secret_key,
            "BAO_BACKUP_IDENTITY": str(old.owner.identity) if old.owner else "",
            "CLUSTER": CLUSTER,
            "FIRST": first,
            "SECOND": second,
            "THIRD": third,
            "CA": str(self.cluster.ca_file),
            "KNOWN": KNOWN,
            "DOCUMENT": str(old.document),
        }
        self.paste(FILL_IN, **defaults | values)

    def nodes_in(self, text: str) -> list[RaftNode]:
        """Return the nodes whose addresses appear in the text, in order of appearance."""
        by_address = {node.url: node for node in self.cluster.nodes}
        return [by_address[address] for address in dict.fromkeys(re.findall(r"https://[\d.]+:\d+", text))]


def next_steps(printed: str) -> list[str]:
    """Return the "next:" lines of a command's output."""
    return re.findall(r"^next: (.*)$", printed, re.MULTILINE)
