"""The disaster page for servers that unseal themselves: its steps, changed as "Automatic seals" tells."""

from __future__ import annotations

from pathlib import Path

import pytest
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.seals import TRANSIT_KEY, static_seal, transit_seal
from tests.harness.openbao.server_program import OPENBAO, program
from tests.harness.page import not_printed
from tests.servers.places import BucketPlace
from tests.servers.program import Site
from tests.servers.restore.disaster_person import (
    KEY_ASKED,
    RESTORE_ASKED,
    TOKEN_ASKED,
    Person,
    blocks_below,
)
from tests.servers.restore.disaster_site import OLD, Machine, OldCluster

pytestmark = pytest.mark.servers

START, KEYS, RESTORE = "4. A new server", "5. Throw-away keys", "6. Restore"
AGAIN = "7. Start it again, and unseal it with the old keys"
NO_LOGIN = "No login of that time"
OWN_SEAL = 'seal "shamir" {\n  shares = 3\n  threshold = 2\n}'


@pytest.mark.parametrize("kind", ["static", "transit", "transit, the wrong key"])
def test_the_page_with_an_automatic_seal(
    tmp_path: Path, server_binary: Path, site: Site, in_bucket: BucketPlace, kind: str
) -> None:
    """The old data is back without an unseal key; a namespace with keys of its own waits for them."""
    with RaftCluster(tmp_path / "keeper", program(OPENBAO)) as keeper:
        seal = static_seal(tmp_path / "keys", "prod-2026") if kind == "static" else transit_seal(keeper)
        given = seal
        if kind == "transit, the wrong key":
            keeper.ask("PUT", "transit/keys/wrong")
            given = seal.replace(f'"{TRANSIT_KEY}"', '"wrong"')
        tenant: list[str] = []

        def add_tenant(cluster: RaftCluster) -> None:
            tenant.extend(
                cluster.ask("PUT", "sys/namespaces/tenant", {"seal": OWN_SEAL})["data"]["key_shares"]
            )

        old = OldCluster(tmp_path, server_binary, site, in_bucket, seal=seal, fill=add_tenant)
        machine = Machine(tmp_path / "vault-0", server_binary, old)
        try:
            bring_back(Person(site), machine, old, seal, given)
            unseal_namespace(machine, tenant)
        finally:
            machine.terminal.stop()


def bring_back(person: Person, machine: Machine, old: OldCluster, seal: str, given: str) -> None:
    """Steps 1 to 8, and a root token by the recovery key. The new server first has the seal `given`."""
    person.fill_in(machine)
    shown = machine.terminal.paste(blocks_below("2. See what is there")[1].text).printed
    assert not_printed("own seals 1", shown) == [], shown
    person.paste(machine, START, 1)
    person.paste(machine, START, 2)
    machine.bring_along(old.blocks.replace(seal, given))
    person.paste(machine, START, 3)
    keys = blocks_below(KEYS)[0]
    text = keys.text.replace("-key-", "-recovery-").replace("Unseal Key", "Recovery Key")
    text = "\n".join(line for line in text.splitlines() if "operator unseal" not in line)
    person.paste_changed(machine, keys, text)
    restore = blocks_below(RESTORE)[0]
    done = machine.terminal.paste(restore.text, [(RESTORE_ASKED, machine.values["CLUSTER"])])
    assert "whether today's seal has that key is not known" in done.printed
    if given == seal:
        assert done.failed == "", done.printed
    else:
        assert done.failed == "4:bao-backup", done.printed
        assert (
            "RestoreSealed: the server has the backup, but lacks the key of its seal (transit" in done.printed
        )
        assert "unseal keys of" not in done.printed
        configuration = machine.work / "server.hcl"
        configuration.write_text(configuration.read_text().replace(given, seal))
        assert machine.terminal.paste(blocks_below(AGAIN)[0].text).failed == ""
    person.paste(machine, AGAIN, 3)
    person.paste(machine, "8. Log in, and look", 1, (TOKEN_ASKED, old.token))
    assert OLD["whose"] in person.paste(machine, "8. Log in, and look", 2)
    person.paste(machine, NO_LOGIN, 1, ("Unseal key 1 of 1", old.keys[0]))
    person.paste(machine, NO_LOGIN, 2)


def unseal_namespace(machine: Machine, shares: list[str]) -> None:
    """As the page tells its people, each with one share."""
    for share in shares[:2]:
        printed = machine.terminal.paste("bao namespace unseal tenant", [(KEY_ASKED, share)]).printed
    assert not_printed("Sealed false", printed) == [], printed
