"""A production site on three nodes: set-up in six commands, loss of the cluster and host, and recovery."""

import html
import re

import pytest
from tests.harness import client, forks
from tests.harness.openbao.node import SEALED
from tests.harness.process import wait_until
from tests.servers.manual import disaster
from tests.servers.manual.actions import follow, paste_command, run_crontab
from tests.servers.manual.cues.recovery import MISTAKE
from tests.servers.manual.output import commands_in
from tests.servers.manual.pages import steps_of
from tests.servers.manual.route import PRODUCTION, how_to, production_steps
from tests.servers.manual.safe_page import SafePage
from tests.servers.manual.site import BUCKET, PASSWORD
from tests.servers.manual.walk import walk


@pytest.fixture
def programs():
    """Use the installed bao-backup instead of forked runs."""
    return forks.INSTALLED


def test_the_production_pages_numbered_steps_are_six_commands_without_chaining():
    commands = [step.text for step in production_steps()]
    assert len(commands) == 6
    assert [command for command in commands if re.search(r"[;&|\n]", command)] == []


@pytest.mark.servers
@pytest.mark.timeout(900)
@pytest.mark.parametrize("node_count", [3])
def test_the_safes_instructions_recover_a_lost_three_node_cluster_and_its_host(reader, leak_checker):
    """The safe is the folder with the recovery keys and a README, whose other sections then work too.

    They test the safe, roll back, restore a single secret and revoke the generated root token. Finally the
    host is lost again and replaced as the manual describes, and a prune keeps the roll-back's backup.
    """
    site = reader.site
    walk(reader, production_steps())
    for key in (*site.unseal_keys, (site.safe / "identity.txt").read_text().split()[-1]):
        leak_checker.secret("a key", key)
    compare_the_example(site)
    change_the_leader(site.cluster)
    for command in ("trigger vault --wait", "health"):
        paste_command(reader, f"bao-backup {command}")
    reader.interrupt("serve")
    use_cron(reader)
    wanted = site.backups()
    assert len(wanted) == 4
    assert site.administrator.users["store"].request("DELETE", f"/{BUCKET}/{wanted[-1]}").status == 403

    page = SafePage(reader)
    disaster.lose_the_servers(site)
    disaster.lose_the_host(reader)
    disaster.start_empty_servers(site)
    for heading in ("Start here", "A lost cluster", "A lost host"):
        page.paste(heading)
    assert site.password("db") == PASSWORD
    walk(reader, production_steps()[1:])
    revoke_the_root_token(reader, page)
    reader.interrupt("serve")

    page.paste("Test the safe")
    rolled_back_to = site.backups()[-1]
    find_out, _undo = commands_in(undo_a_mistake(reader, page, "A roll-back"))
    restart_the_standbys(site)
    reader.run(find_out)
    reader.answers["Token (will be hidden): "] = site.cluster.root_token
    follow(reader, undo_a_mistake(reader, page, "A lost secret"))
    page.paste("Afterwards")
    assert is_valid(site, site.cluster.root_token), "this shell made no token, so its login must stay"
    assert page.not_pasted == set()
    replace_the_host_by_the_manual(reader)
    assert set(wanted) <= set(site.backups())

    # With `minKeep` newer backups, and no `keepBefore`, only its pin protects the roll-back's backup.
    site.document.write_text(re.sub(r".*keepBefore: .*\n", "", site.document.read_text()))
    for _ in range(4):
        reader.back_up()
    paste_command(reader, f"bao-backup prune --config {site.document}")
    assert rolled_back_to in site.backups()
    assert not set(wanted) <= set(site.backups())
    reader.read_notifications()
    assert not reader.faults, "\n".join(reader.faults)
    assert [ping.target for ping in site.pings.accepted if ping.target.endswith("/fail")] == []


@pytest.mark.servers
def test_the_status_pages_restore_command_works_as_pasted_after_the_set_up(reader):
    site = reader.site
    walk(reader, production_steps()[:4])
    site.set_password("db", MISTAKE)
    url = re.search(r"http://127\.0\.0\.1:\d+", reader.output_of("serve"))[0]
    page = client.request("GET", f"{url}/cluster?namespace=default&name=vault").body.decode()
    reader.export(BAO_TOKEN=site.cluster.root_token)
    reader.answers["Type default/vault to continue"] = "default/vault"
    reader.run(html.unescape(re.search(r"<pre[^>]*>(.*)</pre>", page)[1]))
    assert site.password("db") == PASSWORD
    assert not reader.faults, "\n".join(reader.faults)


def section(page, heading):
    """Return the steps under a heading of the page."""
    return [step for step in steps_of(page) if step.heading == heading]


def compare_the_example(site):
    """Assert that the page's example equals the document that `init` wrote, including its comments."""
    (example,) = section(PRODUCTION, "The document")
    written = re.sub(r"age1\w+", "age1...", (site.safe / "clusters.yaml").read_text())
    written = re.sub(r"keepBefore: .*", "keepBefore: '2026-11-22T09:30:00Z'", written)
    written = written.replace(site.minio.url, "https://s3.example")
    for number, address in enumerate(sorted(site.cluster.addresses)):
        written = written.replace(address, f"https://vault-{number}.example:8200")
    assert written[written.index("apiVersion") :].strip() == example.text


def change_the_leader(cluster):
    """Make the node that `init` was given step down, until another node is the leader."""

    def another_leads():
        if cluster.leader() is not cluster.nodes[0]:
            return True
        cluster.step_down()
        return False

    wait_until("another leader", another_leads, seconds=60, every=2)


def use_cron(reader):
    """Install the crontab and run its jobs. They must print nothing, or cron would send mail."""
    site = reader.site
    walk(reader, section(PRODUCTION, "Cron instead of the service"))
    crontab = (site.home / "crontab").read_text()
    assert re.findall(r"(\w+) --config", crontab) == ["backup", "prune", "scrub", "drill"]
    pings = len(site.pings.accepted)
    assert run_crontab(reader, crontab) == ""
    assert len(site.pings.accepted) > pings


def is_valid(site, token):
    """Whether the cluster accepts the token."""
    return site.cluster.leader().request("GET", "auth/token/lookup-self", token=token).status == 200


def revoke_the_root_token(reader, page):
    """Paste "Afterwards", and assert that it revokes the generated root token but not the other two tokens.

    One is an application's token, created with the generated token. The other is a different login that has
    replaced the generated token in the shell.
    """
    site = reader.site
    reader.run('(umask 077; printf %s "$BAO_TOKEN" > ~/made)')
    made = (site.home / "made").read_text()
    application = site.cluster.call_api("POST", "auth/token/create", {}, token=made)["auth"]["client_token"]
    reader.export(BAO_TOKEN=site.cluster.root_token)
    page.paste("Afterwards")
    reader.run("unset BAO_TOKEN")
    tokens = (made, application, site.cluster.root_token)
    assert [is_valid(site, token) for token in tokens] == [False, True, True]


def undo_a_mistake(reader, page, heading):
    """Overwrite a secret, and restore it with this section in a new shell. Return the output."""
    site = reader.site
    site.set_password("db", MISTAKE)
    reader.open_new_shell(site.safe)
    page.paste("Start here")
    printed = page.paste(heading)
    assert site.password("db") == PASSWORD
    return printed


def restart_the_standbys(site):
    """Restart and unseal each standby, which is required after a roll-back."""
    for node in site.cluster.standbys():
        site.cluster.kill(node)
        node.start()
        wait_until("a sealed node", lambda node=node: node.health() == SEALED, seconds=30)
        for key in site.unseal_keys:
            node.call_api("PUT", "sys/unseal", {"key": key})
        site.cluster.settle()


def replace_the_host_by_the_manual(reader):
    """Lose the host while the cluster survives, and follow "A lost host" in the manual."""
    site = reader.site
    disaster.lose_the_host(reader)
    reader.export(BAO_ADDR=site.cluster.addresses[0], BAO_TOKEN=site.cluster.root_token)
    walk(reader, section(how_to("disaster-recovery"), "A lost host"))
