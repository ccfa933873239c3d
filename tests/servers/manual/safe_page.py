"""Pastes the sections of the README.md in a site's safe."""

from tests.harness.page import blocks_of
from tests.servers.manual.actions import paste_command
from tests.servers.manual.cues.start import CONFIRMATION
from tests.servers.manual.site import CLUSTER

STANDBYS = "warning: afterwards the standbys ... need a restart"
#: The warnings that the safe's page announces. The plan of every restore on several nodes has one.
ANNOUNCED = {
    "Test the safe": STANDBYS,
    "A roll-back": STANDBYS,
    "A lost cluster": "warning: the backup's cluster had ... an old server that still runs",
    "Refill the primary target": "warning: age1... cannot decrypt ... Keep the earlier identities",
}


class SafePage:
    """The README.md in the site's safe. Its commands are pasted unchanged, with no values filled in."""

    def __init__(self, reader):
        self._reader = reader
        self._blocks = blocks_of((reader.site.safe / "README.md").read_text())
        self.not_pasted = {block.heading for block in self._blocks}
        keys = reader.site.administrator.keys_of("store")
        reader.answers |= {
            "AWS_ACCESS_KEY_ID: ": keys["accessKeyId"],
            "AWS_SECRET_ACCESS_KEY: ": keys["secretAccessKey"],
            CONFIRMATION: CLUSTER,
        }

    def paste(self, heading, only=None):
        """Paste a section's blocks, or `only` that many, and return their output."""
        self._reader.go_to(f"the safe: {heading}")
        blocks = [block for block in self._blocks if block.heading == heading][:only]
        assert blocks, heading
        self.not_pasted.discard(heading)
        if heading == "A lost host":
            return "".join(paste_command(self._reader, block.text) for block in blocks)
        return "".join(self._reader.run(block.text, ANNOUNCED.get(heading, "")) for block in blocks)
