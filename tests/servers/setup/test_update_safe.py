"""`init --production --update-safe`. `servers/manual/test_a_year_later` continues with a recovery."""

import itertools
import json
import re
import shutil
import sys
import time

import pytest
import yaml
from tests.harness import forks
from tests.harness.age import key_pair
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.seals import static_seal
from tests.harness.openbao.server_program import OPENBAO, VAULT
from tests.harness.proxies.http_proxy import FaultyProxy
from tests.harness.receivers import SECRET, Hook
from tests.servers.setup.host import Host, contents

pytestmark = pytest.mark.servers

#: Runs the program, and kills it just before its nth rename, link or removal of a file.
KILLED = """
import itertools, os, runpy, sys
nth, changes = int(sys.argv.pop(1)), itertools.count(1)
def watch(event, _):
    if event in ("os.rename", "os.link", "os.remove") and next(changes) == nth:
        os.kill(os.getpid(), 9)
sys.addaudithook(watch)
runpy.run_module("bao_backup", run_name="__main__")
"""


def arguments(host):
    """Return the arguments of an update, which do not include the role prefix."""
    files = ("--file", host.document, "--safe", host.safe)
    return ["init", "--production", "--update-safe", "--non-interactive", *files]


def update(host, *options, code=0):
    """Run an update. Assert that it keeps the identity and the host's other files, and prints no secret."""

    def kept():
        return contents(host.folder) | {host.record: None}, (host.safe / "identity.txt").read_bytes()

    before = kept()
    done = forks.run([sys.executable, "-m", "bao_backup", *arguments(host), *options], env=host.variables)
    assert done.returncode == code, done.stderr
    assert kept() == before
    for secret in (host.cluster.root_token, "AGE-SECRET-KEY", SECRET):
        assert secret not in done.stdout + done.stderr
    return done


def edit(host, change):
    """Change the `spec` of the host's document."""
    document = yaml.safe_load(host.document.read_text())
    change(document["spec"])
    host.document.write_text(yaml.safe_dump(document, sort_keys=False))


def in_safe(host, name):
    """Return the `spec` of one of the safe's documents."""
    return yaml.safe_load((host.safe / name).read_text())["spec"]


def try_the_safe(host):
    """Run a dry-run restore from the safe, as its README describes."""
    options = ("--dry-run", "--identity", host.safe / "identity.txt")
    return host.run("restore", "latest", *options, config=host.safe / "restore.yaml")


@pytest.fixture
def site(host, tmp_path):
    """Return a host that is set up with one receiver, and has made a backup."""
    with Hook() as hook:
        (tmp_path / "receivers").write_text(f"ops={hook.address}")
        host.init("--notify-file", tmp_path / "receivers")
    host.run("backup")
    return host


def test_update_safe_writes_nothing_to_a_current_safe_and_ignores_the_shells_server(site, tmp_path):
    """BAO_ADDR names another server, and BAO_CACERT names a missing file."""
    site.variables |= {"BAO_ADDR": "https://127.0.0.1:9", "BAO_CACERT": "/nowhere"}
    before = contents(tmp_path)
    assert (update(site).stdout, contents(tmp_path)) == ("", before)


def test_update_safe_names_the_missing_encryption_after_the_host_stopped_encrypting(site):
    edit(site, lambda spec: spec["backup"]["target"].pop("encryption"))
    assert "encryption.recipients" in update(site, code=1).stderr


def change_several_files(site):
    """Extend the retention, rename the receiver, add a CA, and append a note to the safe's README."""
    edit(site, lambda spec: spec["backup"]["retention"].update(keepMonthly=84))
    receivers = site.folder / "secrets/bao-backup-notify"
    (receivers / "ops").rename(receivers / "pager")
    ca = site.folder / "secrets/server-ca/ca.crt"
    ca.write_text(ca.read_text() * 2)
    with (site.safe / "README.md").open("a", newline="\r\n") as page:
        page.write(f"The key holders' note: {SECRET}\n")


def test_update_safe_copies_the_hosts_changes_and_archives_the_replaced_files(site):
    """Otherwise a new host that is set up from the safe would get an outdated retention."""
    change_several_files(site)
    before = contents(site.safe)
    assert "keepMonthly: 12 -> 84" in update(site).stderr
    for name in ("clusters.yaml", "secrets/server-ca/ca.crt", "secrets/bao-backup-notify/pager"):
        assert (site.safe / name).read_text() == (site.folder / name).read_text()
    (former,) = (site.safe / "replaced").iterdir()
    changed = {file: content for file, content in before.items() if contents(site.safe).get(file) != content}
    assert contents(former) == {former / file.relative_to(site.safe): each for file, each in changed.items()}
    assert len(changed) == 4
    assert [path for path in site.safe.rglob("*") if path.stat().st_mode & 0o077] == []
    assert update(site).stdout == ""
    try_the_safe(site)


def test_killing_update_safe_before_any_rename_link_or_removal_loses_no_file(site, tmp_path):
    """The safe's README and documents exist after each kill, and the same command finishes the update."""
    change_several_files(site)
    (site.safe / "secrets/restore-login/role_id").write_text("purged")
    drawer = shutil.copytree(site.safe, tmp_path / "drawer")
    former = contents(site.safe)
    (tmp_path / "killed.py").write_text(KILLED)
    for nth in itertools.count(1):
        command = [sys.executable, tmp_path / "killed.py", nth, *arguments(site)]
        if forks.run(command, env=site.variables).returncode == 0:
            break
        assert all((site.safe / name).exists() for name in ("README.md", "clusters.yaml", "restore.yaml"))
        assert set(former.values()) <= set(contents(site.safe).values())
        update(site)
        assert set(former.values()) <= set(contents(site.safe).values())
        assert update(site).stdout == ""
        shutil.rmtree(site.safe)
        shutil.copytree(drawer, site.safe)
    assert nth > 20


@pytest.mark.parametrize("server_name", [OPENBAO, VAULT], indirect=True)
def test_update_safe_recreates_only_the_missing_policy_role_or_secret_id(site):
    """The update finds the site's role prefix by itself, and revokes no secret ID.

    If the policy exists with other rules, the update exits 1.
    """
    role, policy = f"auth/approle/role/{site.prefix}-restore", f"sys/policies/acl/{site.prefix}-restore"
    file = site.safe / "secrets/restore-login/secret_id"
    for purged, is_renewed in ((policy, False), (role, True)):
        secret_id = file.read_text()
        site.cluster.call_api("DELETE", purged)
        assert "bao-backup backup" in update(site).stderr
        assert (file.read_text() != secret_id) == is_renewed
        try_the_safe(site)
    file.unlink()
    update(site)
    assert len(site.cluster.call_api("LIST", f"{role}/secret-id")["data"]["keys"]) == 2
    site.cluster.policy(f"{site.prefix}-restore", 'path "secret/*" { capabilities = ["read"] }')
    before = contents(site.safe)
    assert ("--role-prefix" in update(site, code=1).stderr, contents(site.safe)) == (True, before)


def test_a_restore_with_the_safes_revoked_login_exits_2_and_suggests_token_file(site):
    """In an emergency, a token is quicker than an update of the safe."""
    (site.safe / "secrets/restore-login/secret_id").write_text("revoked")
    options = ("--config", site.safe / "restore.yaml", "--identity", site.safe / "identity.txt", "--dry-run")
    command = [sys.executable, "-m", "bao_backup", "restore", "latest", *options]
    failed = forks.run(command, env=site.variables)
    assert (failed.returncode, "--token-file" in failed.stderr) == (2, True)


def test_update_safe_accepts_a_new_identity_only_if_it_is_first_and_a_recipient(site, tmp_path):
    """The new key must come first in `identity.txt`, and be a recipient in the host's document.

    It then becomes the only recipient in `restore.yaml`. An identity file without the old key is refused
    while the safe still has its former `restore.yaml`.
    """
    new, file = key_pair(tmp_path / "new"), site.safe / "identity.txt"
    old = file.read_text()
    file.write_text(new.identity.read_text() + old)
    before = contents(site.safe)
    update(site, code=1)
    site.document.write_text(site.document.read_text().replace(site.recipients[0], new.recipient))
    file.write_text(old + new.identity.read_text())
    update(site, code=1)
    file.write_text(new.identity.read_text() + old)
    assert contents(site.safe) == before
    overwritten = shutil.copytree(site.safe, tmp_path / "overwritten")
    assert "warning" not in update(site).stderr
    assert in_safe(site, "restore.yaml")["backup"]["target"]["encryption"]["recipients"] == [new.recipient]
    assert "safety backup, which" not in try_the_safe(site).stderr
    shutil.copy(new.identity, overwritten / "identity.txt")
    assert "no longer has the key" in update(site, "--safe", overwritten, code=1).stderr
    (overwritten / "restore.yaml").unlink()
    update(site, "--safe", overwritten)


def test_update_safe_needs_consent_for_other_addresses_and_refuses_another_cluster(
    site, tmp_path, server_binary, authority
):
    """The consent is --accept-other-addresses.

    If the safe has no cluster ID, the newest backup identifies its cluster.
    """
    with FaultyProxy(site.cluster.leader().url, authority) as elsewhere:
        edit(site, lambda spec: spec["connection"].update(addresses=[elsewhere.url]))
        before = contents(site.safe)
        assert "--accept-other-addresses" in update(site, code=1).stderr
        assert contents(site.safe) == before
        update(site, "--accept-other-addresses")
        assert f"--to {elsewhere.url})" in (site.safe / "README.md").read_text()
    with RaftCluster(tmp_path / "servers", server_binary, authority=authority) as cluster:
        edit(site, lambda spec: spec["connection"].update(addresses=cluster.addresses))
        other = Host(tmp_path, cluster)
        assert "the safe belongs to" in update(other, "--accept-other-addresses", code=1).stderr
        (site.safe / "cluster-id").unlink()
        assert "newest backup is of" in update(other, "--accept-other-addresses", code=1).stderr
        assert other.policies() == []


def test_update_safe_gives_the_restore_document_the_live_nodes_and_no_load_balancer(
    openbao_cluster, tmp_path, authority
):
    """With an autoscaling group, the host's document has a load balancer and nodes that no longer exist."""
    host = Host(tmp_path, openbao_cluster)
    host.init()
    with FaultyProxy(openbao_cluster.leader().url, authority) as balancer:
        addresses = [balancer.url, openbao_cluster.addresses[0], "https://127.0.0.1:9", "https://127.0.0.2:9"]
        edit(host, lambda spec: spec["connection"].update(addresses=addresses))
        update(host)
    assert in_safe(host, "restore.yaml")["connection"]["addresses"] == sorted(openbao_cluster.addresses)
    assert in_safe(host, "clusters.yaml")["connection"]["addresses"] == addresses


def test_update_safe_warns_of_load_balancers_if_it_may_not_list_the_nodes(site):
    """Without that list, the update can only use the document's addresses as they are."""
    site.cluster.policy(site.prefix, 'path "sys/auth" { capabilities = ["read"] }')
    login = site.cluster.call_api("POST", "auth/token/create", {"policies": [site.prefix]})
    site.variables["BAO_TOKEN"] = login["auth"]["client_token"]
    assert "SERVERS" in update(site).stderr


@pytest.mark.parametrize("server_name", [OPENBAO, VAULT], indirect=True)
def test_update_safe_exits_2_with_the_lockout_hint_if_the_restore_role_is_locked(site):
    """A new secret ID would not lift the lockout."""
    role_id = (site.safe / "secrets/restore-login/role_id").read_text().strip()
    for _ in range(6):
        site.cluster.leader().request("POST", "auth/approle/login", {"role_id": role_id, "secret_id": "old"})
    assert "sys/locked-users" in update(site, code=2).stderr


def test_update_safe_keeps_the_static_key_path_that_the_user_filled_into_the_readme(
    tmp_path, server_binary, authority
):
    """The server does not reveal where its key is. Text that was appended to the README is dropped."""
    seal = static_seal(tmp_path / "keys", "one")
    with RaftCluster(tmp_path / "servers", server_binary, authority=authority, seal=seal) as cluster:
        host = Host(tmp_path, cluster)
        host.init()
        page = host.safe / "README.md"
        filled = page.read_text().replace("--static-key FILE", '--static-key "$(pwd)/seal.key"')
        page.write_text(f"{filled}An earlier release's last block.\n")
        update(host)
    assert page.read_text() == filled


def test_update_safe_warns_of_secrets_and_files_that_a_new_host_would_lack(site):
    """The host's login is not among them, because a new host gets its own, like its drill identity."""
    second = {"bucket": "b", "endpoint": "https://127.0.0.1:9", "credentialsSecretRef": {"name": "far-keys"}}
    further = {"secondaryTargets": [{"name": "far", "target": second}]}
    edit(site, lambda spec: spec["backup"].update(further))
    issued = site.cluster.authority.issue(f"client-{site.prefix}", ())
    files = {"clientCertFile": str(issued.certificate), "clientKeyFile": str(issued.key)}
    edit(site, lambda spec: spec["connection"].update(files))
    (warning,) = (line for line in update(site).stderr.splitlines() if line.startswith("warning"))
    assert [name in warning for name in ("far-keys", str(issued.key), "login")] == [True, True, False]


def add_fallback(site, target, **fields):
    """Give the host a fallback target and a copy-only one, and update the safe."""
    copies = {"name": "copies", "target": {"provider": "file", "path": str(site.target.with_name("copies"))}}
    fallback = {"name": "spare", "fallback": True, "target": target, **fields}
    edit(site, lambda spec: spec["backup"].update(secondaryTargets=[fallback, copies]))
    update(site)


def restore_from_the_safe(site, *arguments):
    options = ("--yes", "--identity", site.safe / "identity.txt")
    return site.run("restore", *arguments, *options, config=site.safe / "restore.yaml")


@pytest.fixture
def spare(site, tmp_path):
    """Return a fallback's folder that alone has the newest backup."""
    folder = tmp_path / "spare"
    folder.mkdir()
    target = {"provider": "file", "path": str(folder), "encryption": {"recipients": site.recipients}}
    add_fallback(site, target, retention={"maxCount": 1})
    time.sleep(1)  # keys do not order backups of the same second
    site.run("backup", "--target-name", "spare")
    return folder


def test_the_safe_restores_a_later_backup_that_only_a_fallback_has(site, spare):
    (later,) = spare.rglob("*.snap.age")
    done = restore_from_the_safe(site, "latest", "--json")
    assert json.loads(done.stdout)["key"] == str(later.relative_to(spare))
    assert "retention" not in (site.safe / "restore.yaml").read_text()


def test_a_roll_back_from_the_safe_pins_the_last_backup_in_a_fallback(site, spare):
    (earlier,) = site.target.rglob("*.snap.age")
    (later,) = spare.rglob("*.snap.age")
    restore_from_the_safe(site, str(earlier.relative_to(site.target)))
    assert list(later.parent.glob(f"{later.name}.pinned-*"))


def test_the_safe_works_without_the_keys_of_a_fallback(site):
    far = {"bucket": "b", "endpoint": "https://127.0.0.1:9", "credentialsSecretRef": {"name": "far-keys"}}
    add_fallback(site, far)
    (backup,) = site.target.rglob("*.snap.age")
    assert "far-keys" in try_the_safe(site).stderr
    site.run("list", config=site.safe / "restore.yaml")
    printed = restore_from_the_safe(site, str(backup.relative_to(site.target))).stderr
    assert not re.search("fallback|far-keys", printed.replace(str(site.folder.parent), "")), printed


def test_only_an_update_that_changes_something_changes_the_date_on_the_page(site):
    today = (site.safe / "last-update").read_text().strip()
    for file in (site.safe / "last-update", site.safe / "README.md"):
        file.write_text(file.read_text().replace(today, "2020-02-02"))
    assert update(site).stdout == ""
    edit(site, lambda spec: spec["backup"].update(schedule="@hourly"))
    update(site)
    assert "2020-02-02" not in (site.safe / "README.md").read_text()


def test_a_secondary_targets_files_stay_while_its_secret_is_missing_and_go_with_the_target(site, authority):
    far = {"bucket": "b", "endpoint": "https://127.0.0.1:9", "credentialsSecretRef": {"name": "far-keys"}}
    edit(site, lambda spec: spec["backup"].update(secondaryTargets=[{"name": "far", "target": far}]))
    secret = site.folder / "secrets/far-keys"
    secret.mkdir()
    files = {"accessKeyId": "id", "secretAccessKey": SECRET, "caCert": authority.ca_file.read_text()}
    for name, text in files.items():
        (secret / name).write_text(text)
    update(site)
    own = [site.safe / name for name in ("restore-far.yaml", "secrets/target-cas/far.crt")]
    assert own[1].read_text() == files["caCert"]
    shutil.rmtree(secret)
    assert update(site).stdout == ""
    edit(site, lambda spec: spec["backup"].pop("secondaryTargets"))
    update(site)
    assert [file.exists() for file in own] == [False, False]
