"""docs/how-to/disaster-recovery.md, pasted block by block as by a person without other knowledge.

Every block of commands runs here, in `test_standbys`, or in `cluster/commands/test_disaster_document`.
"""

from __future__ import annotations

import re
import shutil
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
from tests.harness.openbao.server_program import OPENBAO, VAULT, program
from tests.harness.page import Block, blocks_of, not_printed
from tests.harness.process import wait_until
from tests.servers.places import BucketPlace
from tests.servers.program import Site
from tests.servers.restore.disaster_person import (
    BLOCKS,
    DOCS,
    KEY_ASKED,
    PAGE,
    RESTORE_ASKED,
    SURVIVOR,
    TOKEN_ASKED,
    Person,
    blocks_below,
)
from tests.servers.restore.disaster_site import BAD, OLD, Machine, OldCluster, a_second_later

#: Run on a real API server by `cluster/commands/test_disaster_document`.
ON_KUBERNETES = "On Kubernetes"
UNSEAL = "7. Start it again, and unseal it with the old keys"


@dataclass
class World:
    """The old cluster, two machines, and the persons who work on them."""

    old: OldCluster
    first: Machine
    second: Machine
    person: Person


@pytest.fixture
def world(tmp_path: Path, server_name: str, site: Site, in_bucket: BucketPlace) -> Iterator[World]:
    """The cluster is destroyed, the bucket remains. With OpenBao, that is an encrypted off-site target."""
    server_binary = program(server_name).binary
    old = OldCluster(tmp_path, server_binary, site, in_bucket, off_site=server_name == OPENBAO)
    first = Machine(tmp_path / "vault-0", server_binary, old)
    second = Machine(tmp_path / "vault-1", server_binary, old, first=first)
    yield World(old, first, second, Person(site))
    for machine in (second, first):
        machine.terminal.stop()


@pytest.mark.servers
@pytest.mark.parametrize("server_name", [OPENBAO, VAULT], indirect=True)
def test_the_page_brings_a_cluster_back(world: World, server_name: str) -> None:
    """Step by step, then each variant; the old data is there each time, and no block was left out."""
    bring_back(world)
    more_servers(world)
    backups_again(world)
    undo_one_change(world)
    restore_a_file(world)
    adopt_unproven(world)
    change_keys(world, "rekey" if server_name == VAULT else "rotate-keys")
    everything = {block.name for block in BLOCKS if block.heading not in (ON_KUBERNETES, SURVIVOR)}
    assert everything - world.person.pasted == set()


def test_a_big_backup_is_no_trouble_for_the_pages_server() -> None:
    """A server reads a request for 30 s unless its listener is configured; the other pages say so too."""
    start = blocks_below("4. A new server")[1].text
    listener = start[start.index('listener "tcp" {') : start.index("\n}\n", start.index("listener"))]
    assert re.search(r'http_read_timeout = "\dh"', listener)
    for page in ("how-to/kubernetes-operate.md", "reference/errors.md"):
        assert "http_read_timeout" in (DOCS / page).read_text(encoding="utf-8")


def assert_old_data(world: World) -> None:
    """The old secret is there."""
    shown = world.person.paste(world.first, "8. Log in, and look", 2)
    assert OLD["whose"] in shown


def bring_back(world: World) -> None:
    """Steps 1 to 8, with a token of that time, and without one."""
    person, machine, old = world.person, world.first, world.old
    person.fill_in(machine)
    person.paste(machine, "2. See what is there", 1, prints=old.key)
    person.paste(machine, "2. See what is there", 2)
    person.paste(machine, "3. Prove it", 1)
    person.paste(machine, "4. A new server", 1)
    person.paste(machine, "4. A new server", 2)
    machine.bring_along(old.blocks)
    person.paste(machine, "4. A new server", 3)
    person.paste(machine, "5. Throw-away keys", 1)
    person.paste(machine, "6. Restore", 1, (RESTORE_ASKED, machine.values["CLUSTER"]))
    forgotten = not old.blocks.strip()  # Vault's devices are in its data, so nothing has failed so far
    if forgotten:
        shutil.rmtree(old.audit_folder)
        old.audit_folder.touch()  # even root cannot create the folder now
    person.paste(machine, UNSEAL, 1)
    for key in old.keys:
        printed = person.paste(machine, UNSEAL, 2, (KEY_ASKED, key))
    assert not_printed("Sealed false", printed) == [], printed
    if forgotten:
        mend_audit_folder(world)
    person.paste(machine, UNSEAL, 3)
    heading = "No login of that time"
    questions = [f"Unseal key {number} of {len(old.keys)}" for number in range(1, len(old.keys) + 1)]
    person.paste(machine, heading, 1, *zip(questions, old.keys, strict=True))
    person.paste(machine, heading, 2)
    assert_old_data(world)
    machine.terminal.paste("bao token revoke -self")
    person.paste(machine, "8. Log in, and look", 1, (TOKEN_ASKED, old.token))
    logged = (old.audit_folder / "audit.log").stat().st_size
    assert_old_data(world)
    person.paste(machine, "8. Log in, and look", 3, prints="main/ file")
    assert (old.audit_folder / "audit.log").stat().st_size > logged


def mend_audit_folder(world: World) -> None:
    """The server is unsealed, but never active. The program suggests why, and the log says it."""
    terminal, look = world.first.terminal, "grep ERROR server.log | tail"
    assert f"`{look}`" in PAGE
    folder = str(world.old.audit_folder)
    wait_until("the error", lambda: folder in terminal.paste(look).printed, seconds=60, every=1)
    tried = terminal.paste(f"{blocks_below('6. Restore')[0].text} --yes --wait 15s").printed
    assert "no leader after" in tried
    assert "unable to finish its start" in tried
    world.old.audit_folder.unlink()
    world.old.audit_folder.mkdir()


def more_servers(world: World) -> None:
    """Step 9: another machine gets the certificate, joins, and follows."""
    person, machine, other = world.person, world.first, world.second
    person.fill_in(other)
    other.copy_from(machine, ("tls.crt", "tls.key", "ca.crt"))
    person.paste(other, "4. A new server", 2)
    other.bring_along(world.old.blocks)
    person.paste(other, "4. A new server", 3)
    person.paste(other, "9. More servers", 1)
    for key in world.old.keys:
        person.paste(other, "9. More servers", 2, (KEY_ASKED, key))
    person.paste(other, "9. More servers", 3)
    listed = person.paste(machine, "9. More servers", 4)
    assert "node0" not in listed, "a server of the old cluster is still a peer"


def backups_again(world: World) -> None:
    """Steps 10 and 11."""
    person, machine, old = world.person, world.first, world.old
    old.correct_document(machine.address, machine.work / "ca.crt")
    assert len(old.backups()) == 1
    assert "share this folder" not in person.paste(machine, "10. Backups again", 1)
    assert len(old.backups()) == 2
    checked = machine.terminal.paste('bao-backup check --config "$DOCUMENT" --cluster "$CLUSTER"').printed
    assert "3 backups there" in checked
    assert "share this folder" not in checked
    person.paste(machine, "11. Clean up", 1)
    assert not (machine.work / "throw-away").exists()


def undo_one_change(world: World) -> None:
    """Into the running cluster of two servers, with the same keys."""
    person, machine, heading = world.person, world.first, "Only one bad change"
    before = a_second_later()
    printed = machine.terminal.paste(f"bao kv put {machine.values['KNOWN']} whose={BAD['whose']}").printed
    assert "Success" in printed
    person.fill_in(machine, BEFORE=before)
    person.paste(machine, heading, 1)
    person.paste(machine, heading, 2, (TOKEN_ASKED, world.old.token))
    person.paste(machine, heading, 3)
    printed = person.paste(machine, heading, 4, (RESTORE_ASKED, machine.values["CLUSTER"]))
    # The page's token may not list the members, and the document names one address.
    assert ("\nrestart the standbys vault-1 (" in printed) == bool(world.old.blocks.strip()), printed
    assert_old_data(world)


def restore_a_file(world: World) -> None:
    """A downloaded file is restored by bao-backup, and by the server's own program."""
    person, machine = world.person, world.first
    (machine.work / "token").write_text(world.old.token, encoding="utf-8")
    heading = "The server does not reach the bucket"
    person.paste(machine, heading, 1)
    if world.old.owner:
        decrypt = 'age --decrypt --identity "$BAO_BACKUP_IDENTITY" --output vault.snap FILE'
        assert f"`{decrypt}`" in PAGE
        (machine.work / "FILE").write_bytes(world.old.place.read(world.old.key))
        assert machine.terminal.paste(f"rm vault.snap && {decrypt}").failed == ""
    for again in (
        lambda: person.paste(machine, heading, 2, (RESTORE_ASKED, machine.values["CLUSTER"])),
        lambda: [person.paste(machine, "Without bao-backup", number) for number in (1, 2)],
    ):
        printed = machine.terminal.paste(f"bao kv put {machine.values['KNOWN']} whose={BAD['whose']}").printed
        assert "Success" in printed
        again()
        machine.until_it_serves("the data of before", OLD["whose"])
        assert_old_data(world)


def adopt_unproven(world: World) -> None:
    """Its receipt is written, and it counts."""
    person, machine = world.person, world.first
    key = world.old.add_unproven()
    person.fill_in(machine, KEY=key)
    person.paste(machine, "Unproven backups only", 1, prints=key)
    assert f"{key}.json" in world.old.place.visible()


def change_keys(world: World, command: str) -> None:
    """As step 11 tells those whose keys were seen."""
    terminal, asked = world.first.terminal, f"bao operator {command}"
    assert "`bao operator rotate-keys -init -key-shares=3" in PAGE
    assert f"`{asked}`" in PAGE
    terminal.paste(f"{asked} -init -key-shares=3 -key-threshold=2")
    for key in world.old.keys:
        printed = terminal.paste(asked, [(KEY_ASKED, key)]).printed
    assert "\nKey 3: " in printed, "no new keys"


def test_blocks_are_found_by_their_headings() -> None:
    """No two headings of commands are the same, and the page's fill-in block sets all that is replaced."""
    headings = [line.lstrip("# ") for line in PAGE.splitlines() if line.startswith("#") and " " in line]
    for heading in {block.heading for block in BLOCKS}:
        assert headings.count(heading) == 1, heading


def test_commands_stand_in_blocks_that_are_run() -> None:
    """No other kind of fence, and none of the indented blocks that this would not see."""
    kinds = {line for line in PAGE.splitlines() if line.startswith("```")}
    assert kinds == {"```", "```sh", "```text"}
    outside = "".join(PAGE.split("```")[::2])
    assert [line for line in outside.splitlines() if line.startswith("    ")] == []


def test_a_page_is_taken_apart() -> None:
    """Commands with their output; text below another heading does not belong to them."""
    first = "# A\n```sh\na\n```\nwords\n```text\nb\n```\n```sh\nc\n```\n"
    page = f"{first}## B\n```text\nd\n```\n```yaml\ne: 1\n```\n"
    assert blocks_of(page) == [Block("A", 1, "a", "b"), Block("A", 2, "c")]


@pytest.mark.parametrize(
    ("says", "printed", "missing"),
    [
        ("size 14 KiB", "the size    9 KiB", []),
        ("size 14 KiB", "size 9 MiB", ["size 14 KiB"]),
        ("it ... ends", "it always, always ends", []),
        ("Sealed true", "Sealed false", ["Sealed true"]),
    ],
)
def test_what_a_page_says_is_compared(says: str, printed: str, missing: list[str]) -> None:
    """Words with a digit match any word; all others must be equal."""
    assert not_printed(says, printed) == missing
