"""A site with a safe from 0.6.0 makes the changes in "Keep it working", then loses its cluster and host."""

import re
import shutil

import pytest
from tests.harness import forks
from tests.harness.age import key_pair
from tests.harness.certificates import Authority
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.server_program import OPENBAO, OPENBAO_BEFORE, program
from tests.servers.manual import disaster, grants
from tests.servers.manual.pages import steps_of
from tests.servers.manual.route import how_to, production_steps
from tests.servers.manual.safe_page import SafePage
from tests.servers.manual.site import PASSWORD
from tests.servers.manual.walk import walk
from tests.upgrades.releases import RELEASES

pytestmark = pytest.mark.servers

PAGE = how_to("keep-it-working")
SAFE_OF_0_6 = RELEASES / "a13638f8/production/safe"
LATER = "a-year-later"


@pytest.fixture
def programs():
    """Use the installed bao-backup instead of forked runs."""
    return forks.INSTALLED


@pytest.fixture
def server_binary():
    """The older OpenBao version that the site starts with."""
    return program(OPENBAO_BEFORE).binary


def test_the_safe_restores_backups_from_before_and_after_a_move_and_key_rotation(reader, tmp_path):
    """Each backup is restored with the unseal keys of its time, by the README in the safe that `init` made.

    Between the two backups, the server is upgraded and gets a new address and CA, and the credentials, the
    identity and the unseal keys are replaced. The safe keeps both identities. Then the cluster and the host
    are lost.
    """
    site = reader.site
    walk(reader, production_steps())
    # The README is the only file in a safe that 0.6.0 wrote differently.
    shutil.copy(SAFE_OF_0_6 / "README.md", site.safe)
    (before,), former_keys = site.backups(), site.unseal_keys
    reader.interrupt("serve")

    with moved_server(reader, tmp_path) as cluster:
        replace_credentials(reader)
        replace_the_identity(site)
        rekey(reader)
        site.set_password("db", LATER)
        reader.export(BAO_TOKEN=cluster.root_token)
        reader.answers['type "production"'] = "production"
        update, *others = steps_of(PAGE)
        routine = [step for step in others if step.heading == "Every quarter"]
        reader.run(site.fill_in(update.text), "warning: the safe names none of the document's servers")
        reader.run("unset BAO_TOKEN")
        after = reader.back_up()
        walk(reader, routine)

        page = SafePage(reader)
        for key, keys, password in ((after, site.unseal_keys, LATER), (before, former_keys, PASSWORD)):
            disaster.lose_the_servers(site)
            if key == after:
                disaster.lose_the_host(reader)
            disaster.start_empty_servers(site)
            type_keys(reader, keys)
            page.paste("Start here")
            reader.run(f"BACKUP={key}")
            page.paste("A lost cluster")
            assert site.password("db") == password
            if key == after:
                page.paste("Test the safe")
    assert not reader.faults, "\n".join(reader.faults)


def moved_server(reader, folder):
    """Return a newer server with the old one's data, at another address and with another CA.

    The host's document and CA file are updated as the page describes.
    """
    site, old = reader.site, reader.site.cluster
    old.stop()
    new = Moved(
        folder / "moved", program(OPENBAO), authority=Authority(folder / "new-ca"), without_token=True
    )
    shutil.copytree(old.nodes[0].folder / "data", new.nodes[0].folder / "data", dirs_exist_ok=True)
    new.root_token, new.keys = old.root_token, site.unseal_keys
    site.cluster = site.administrator.cluster = new
    site.document.write_text(site.document.read_text().replace(old.addresses[0], new.addresses[0]))
    site.write("secrets/server-ca/ca.crt", new.ca_file.read_text())
    (site.home / "bin/bao").unlink()
    (site.home / "bin/bao").symlink_to(new.binary)
    return new


class Moved(RaftCluster):
    """A cluster of one node that already has its data."""

    keys = ()

    def start(self):
        """Start and unseal the node."""
        self.nodes[0].start()
        for key in self.keys:
            self.nodes[0].call_api("PUT", "sys/unseal", {"key": key})
        self.wait_for_leader()


def replace_credentials(reader):
    """Replace the store's user and the host's secret ID, and delete the restore role as a tool might."""
    site = reader.site
    site.minio.remove_user("store")
    del site.administrator.users["store"]
    for name, value in site.administrator.keys_of("store").items():
        site.write(f"secrets/store/{name}", value)
    site.administrator.paste(grants.print_policy(reader, f"store --config {site.document}"), "store")
    role = "auth/approle/role/bao-backup"
    former = (site.folder / "secrets/login/secret_id").read_text().strip()
    site.write(
        "secrets/login/secret_id", site.cluster.call_api("POST", f"{role}/secret-id", {})["data"]["secret_id"]
    )
    site.cluster.call_api("POST", f"{role}/secret-id/destroy", {"secret_id": former})
    site.cluster.call_api("DELETE", "auth/approle/role/bao-restore")


def replace_the_identity(site):
    """Put a new identity before the old one in the safe, and make it the document's recipient."""
    new, file = key_pair(site.home / "new-identity", "age"), site.safe / "identity.txt"
    file.write_text(new.identity.read_text() + file.read_text())
    site.document.write_text(re.sub(r"age1\w+", new.recipient, site.document.read_text(), count=1))


def rekey(reader):
    """Replace the unseal keys, and have the reader type the new ones."""
    site = reader.site
    begun = site.cluster.call_api("PUT", "sys/rekey/init", {"secret_shares": 3, "secret_threshold": 2})
    for key in site.unseal_keys:
        done = site.cluster.call_api("PUT", "sys/rekey/update", {"key": key, "nonce": begun["nonce"]})
    site.unseal_keys = done["keys_base64"][:2]
    type_keys(reader, site.unseal_keys)


def type_keys(reader, keys):
    """Have the reader answer the prompts for unseal keys with these keys from now on."""
    reader.answers |= {f"Unseal key {number} of": key for number, key in enumerate(keys, 1)}
