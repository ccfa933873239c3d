"""The pages on restoring secrets, opening a backup and drills, pasted block by block, with typed keys."""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.page import Terminal, blocks_of, not_printed, with_values
from tests.servers.barrier.filled import rekey, wait_for_kv
from tests.servers.places import FolderPlace
from tests.servers.program import Site

pytestmark = pytest.mark.servers

HOW_TO = Path(__file__).parents[3] / "docs/how-to"
PAGES = [HOW_TO / name for name in ("restore-secrets.md", "opening-a-backup.md", "drills.md")]
#: What is asked before a block goes on; keys are typed twice, since the backup has a threshold of 2.
KEYS = ("Unseal key 1 of 2", "Unseal key 2 of 2")
CONFIRM = "? (yes/no)"


@pytest.fixture
def cluster(tmp_path: Path, server_binary: Path) -> Iterator[RaftCluster]:
    """A separate server, because it gets new unseal keys."""
    with RaftCluster(tmp_path / "server", server_binary, without_token=True) as cluster:
        yield cluster


def test_the_pages(cluster: RaftCluster, site: Site, in_folder: FolderPlace, tmp_path: Path) -> None:
    """Every block succeeds and prints what the page says; the secret is restored; no key was shown."""
    cluster.ask("DELETE", "sys/mounts/secret")
    cluster.ask("PUT", "sys/mounts/secret", {"type": "kv", "options": {"version": "2"}})
    wait_for_kv(cluster, "secret/data/app/db", {"password": "the-right-one"})
    cluster.ask("PUT", "secret/data/app/smtp", {"data": {"password": "lost"}})
    site.describe("vault", cluster, in_folder.target(site))
    shares = rekey(cluster, 3, 2)
    assert site.backup("vault").code == 0
    [older] = [key for key in in_folder.visible() if key.endswith(".snap")]
    cluster.ask("PUT", "secret/data/app/db", {"data": {"password": "a-mistake"}})
    cluster.ask("DELETE", "secret/metadata/app/smtp")
    cluster.ask("PUT", "secret/data/app/webhook", {"data": {"url": "newer"}})
    assert site.backup("vault").code == 0
    token = tmp_path / "token"
    token.write_text(cluster.root_token)
    values = {
        "TARGET": f"file://{in_folder.path}",
        "CLUSTER": "default/vault",
        "BACKUP": older,
        "SECRET": "secret/app/db",
        "SERVER": cluster.addresses[0],
        "SERVER_CA": str(cluster.ca_file),
        "TOKEN_FILE": str(token),
    }
    printed = ""
    (tmp_path / "bao").symlink_to(cluster.binary)
    with Terminal(tmp_path / "work", _environment(tmp_path)) as terminal:
        (tmp_path / "work/clusters.yaml").symlink_to(site.documents / "vault.yaml")
        (tmp_path / "work/secrets").symlink_to(site.secrets)
        for block in (block for page in PAGES for block in blocks_of(page.read_text(encoding="utf-8"))):
            if block.text.startswith("$ "):  # an overview, whose commands the page then shows in full
                continue
            asked = {name: value for name, value in values.items() if f"export {name}=" in block.text}
            text = with_values(block.text, asked)
            answers = list(zip(KEYS, shares[1:], strict=True)) if "--unseal-keys -" in text else []
            answers += [(CONFIRM, "yes")] if "secrets restore" in text else []
            done = terminal.paste(text, answers)
            assert done.failed == "", done.printed
            assert not_printed(block.prints, done.printed) == [], done.printed
            printed += done.printed
    assert not [share for share in shares if share in printed]
    restored = cluster.ask("GET", "secret/data/app/db")["data"]
    assert (restored["data"], restored["metadata"]["version"]) == ({"password": "the-right-one"}, 3)
    assert cluster.ask("GET", "secret/data/app/smtp")["data"]["data"] == {"password": "lost"}


def _environment(home: Path) -> dict[str, str]:
    """A person's, with the program and the server's `bao` on the PATH."""
    program = Path(sys.executable).parent
    return {
        "PATH": f"{home}:{program}:{os.environ['PATH']}",
        "HOME": str(home),
        "LANG": "C.UTF-8",
        "TERM": "dumb",
    }
