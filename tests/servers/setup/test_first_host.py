"""`init --production` on a site's first host. `servers/manual` follows it to the service and a recovery."""

import itertools
import os
import shlex
import shutil
import subprocess

import pytest
from tests.harness import forks
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.server_program import OPENBAO, VAULT, program
from tests.harness.page import Terminal
from tests.harness.proxies.calls import Call, CallFault, CallFaultKind
from tests.harness.proxies.http_proxy import FaultyProxy
from tests.harness.receivers import Hook
from tests.servers.setup.host import Host, contents

pytestmark = pytest.mark.servers


@pytest.mark.smoke
def test_the_safe_restores_what_the_host_backs_up(host, tmp_path):
    """Neither has the administrator's token, and the host has none of the safe's secrets."""
    assert "drills are left out" in host.init().stderr
    assert "restoreTest" not in host.spec["backup"]
    host.run("backup")
    assert len(list(host.target.rglob("*.snap.age"))) == 1
    identity = host.safe / "identity.txt"
    host.run("restore", "latest", "--dry-run", "--identity", identity, config=host.safe / "restore.yaml")

    assert host.cluster.root_token.encode() not in b"".join(contents(tmp_path).values())
    for file in (identity, host.safe / "secrets/restore-login/secret_id"):
        assert file.read_bytes().split()[-1] not in b"".join(contents(host.folder).values())
    private = (host.safe, *host.safe.rglob("*"), *(host.folder / "secrets").rglob("*"))
    assert [path for path in private if path.stat().st_mode & 0o077] == []


def test_a_finished_set_up_stays_as_it_is(host, tmp_path):
    """Also once the safe has been moved away."""
    host.init()
    shutil.rmtree(host.safe)
    before = contents(tmp_path), host.secret_ids()
    assert host.init().stdout == ""
    assert (contents(tmp_path), host.secret_ids()) == before


@pytest.mark.parametrize("name", [OPENBAO, VAULT])
def test_one_standby_leads_to_all_nodes(name, tmp_path, authority):
    """The roles are those of `policy`. Plain `init` only names the nodes."""
    server = program(name)
    with RaftCluster(tmp_path / "servers", server, count=3, authority=authority) as cluster:
        host = Host(tmp_path, cluster)
        standbys = cluster.standbys()
        plain = [
            *host.command()[:4],
            "--non-interactive",
            "--target",
            tmp_path,
            "--file",
            tmp_path / "a/b.yaml",
        ]
        stderr = forks.run(plain, env=host.variables).stderr
        assert all(text in stderr for text in (standbys[0].url, standbys[1].url, "--production")), stderr

        host.init("--address", standbys[0].url)
        assert host.spec["connection"]["addresses"] == sorted(cluster.addresses)

        (tmp_path / "bao").symlink_to(server.binary)
        login = {"ADDR": cluster.leader().url, "CACERT": str(cluster.ca_file), "TOKEN": cluster.root_token}
        variables = server.variables(login) | {"PATH": f"{tmp_path}:{os.defpath}", "HOME": str(tmp_path)}
        for purpose in ("backup", "restore"):
            script = host.run("policy", "server", "--for", purpose).stdout
            subprocess.run(["sh", "-ec", script], env=variables, cwd=tmp_path, check=True)
        other = Host(tmp_path / "other", cluster)
        cluster.kill(standbys[0])
        stderr = other.init("--role-prefix", "bao").stderr
        assert "create the AppRole" not in stderr
        assert "is left out" in stderr
        assert {*other.spec["connection"]["addresses"]} == {*cluster.addresses} - {standbys[0].url}


def test_an_administrator_who_may_not_list_the_nodes_keeps_the_given_address(host):
    """The plan says so. A login without an administrator's rights is refused."""
    paths = ("sys/auth", "sys/auth/approle", "sys/policies/acl/*", "auth/approle/*")
    rules = (f'path "{path}" {{ capabilities = ["create", "read", "update", "sudo"] }}' for path in paths)
    created = host.cluster.call_api("POST", "auth/token/create", {"policies": [host.prefix]})
    host.variables["BAO_TOKEN"] = created["auth"]["client_token"]
    host.init(code=2)
    host.cluster.policy(host.prefix, "\n".join(rules))
    assert "sys/ha-status" in host.init().stderr
    assert host.spec["connection"]["addresses"] == [host.variables["BAO_ADDR"]]


def test_the_hint_leads_from_plain_init_to_production(host, tmp_path):
    """The backups continue in the same folder."""
    host.target.mkdir()
    plain = [*host.command()[:4], "--non-interactive", "--target", host.target, "--file", host.document]
    forks.run(plain, env=host.variables)
    host.run("backup")
    assert "--cluster" in host.init(code=1).stderr
    host.folder.rename(tmp_path / "former")
    assert "--accept-existing-backups" in host.init("--cluster", "openbao", code=1).stderr
    stderr = host.init("--cluster", "openbao", "--accept-existing-backups").stderr
    assert "1 backup," in stderr
    assert "keeping" not in stderr, "only the plan knows which retention applies"


def test_a_policy_that_differs_stops_it_before_any_change(host, tmp_path):
    """Other names get past it."""
    rules = 'path "secret/*" { capabilities = ["read"] }'
    host.cluster.policy(f"{host.prefix}-restore", rules)
    assert "--role-prefix" in host.init(code=1).stderr
    assert (list(tmp_path.iterdir()), host.policies()) == ([], [f"{host.prefix}-restore"])
    host.init("--role-prefix", f"{host.prefix}-2")
    assert host.cluster.call_api("GET", f"sys/policies/acl/{host.prefix}-restore")["data"]["policy"] == rules


@pytest.mark.parametrize("setting", [{"secret_id_ttl": 3600}, {"token_policies": ["admin"]}])
def test_a_role_that_differs_is_neither_used_nor_changed(host, setting):
    """One would stop the backups in an hour, and the other grants too much."""
    host.init()
    host.cluster.call_api("POST", host.role, setting)
    shutil.rmtree(host.folder)
    assert next(iter(setting)) in host.init(code=1).stderr
    assert setting.items() <= host.cluster.call_api("GET", host.role)["data"].items()


@pytest.mark.parametrize("safe", ["target/safe", "link/safe", "host/secrets/safe", "host", "."])
def test_the_safe_is_apart_from_the_target_and_the_secrets(host, tmp_path, safe):
    """A link does not hide where it is."""
    (tmp_path / "link").symlink_to("target")
    assert "must be apart" in host.init("--safe", tmp_path / safe, code=1).stderr
    assert (contents(tmp_path), host.policies()) == ({}, [])


def test_it_continues_after_each_lost_response(openbao, authority, tmp_path):
    """The server may have acted on the request. No file is replaced, so no identity is."""
    with FaultyProxy(openbao.leader().url, authority) as proxy:
        for nth in itertools.count(1):
            host = Host(tmp_path / str(nth), openbao)
            host.variables["BAO_ADDR"] = proxy.url
            proxy.set(CallFault(CallFaultKind.LOSE, Call.OTHER, nth=nth))
            first = forks.run(host.command("--non-interactive", "--target", host.target), env=host.variables)
            if not proxy.reached.is_set():
                break
            assert (first.returncode, host.document.exists()) in ((0, True), (4, False)), first.stderr
            before = contents(host.folder.parent)
            proxy.set()
            host.init()
            assert before.items() <= contents(host.folder.parent).items()
    assert nth > 15


def test_it_continues_after_a_kill_at_each_file(host, tmp_path):
    """A kill leaves the files that were written until then."""
    host.init()
    whole = contents(tmp_path)
    made_once = {"identity.txt", "cluster-id", "role_id", "secret_id"}
    later = [file for file in whole if file.name not in made_once]
    last_first = sorted(later, key=lambda file: (host.safe in file.parents, file.name != "clusters.yaml"))
    for count in range(1, len(last_first) + 1):
        for file in last_first[:count]:
            file.unlink()
        assert "lost host" not in host.init().stderr
        assert contents(tmp_path) == whole
    assert len(host.secret_ids()) == 1


def test_wrong_answers_are_asked_again(host, minio_tls, tmp_path):
    """The store's users have no permissions yet. Until the plan is confirmed, nothing changes."""
    for user in ("init-maker", "init-pruner"):
        minio_tls.add_user(user, f"secret-of-{user}", ["s3:GetObject"], ["elsewhere"])
    minio_tls.root.make_bucket("init")
    with Hook() as hook, Terminal(tmp_path / "shell", host.variables | {"PATH": os.defpath}) as terminal:
        maker = [("makes backups: ", "init-maker"), ("secret key: ", "secret-of-init-maker")]
        answers = [
            ("[vault]: ", "My Vault"),
            ("[vault]: ", "prod"),
            ("a folder: ", "ftp://init"),
            ("a folder: ", f"s3://init?endpoint={minio_tls.url}&pathStyle=true"),
            maker[0],
            ("secret key: ", "secret-of-nobody"),
            ("go back): ", "/no/such/file"),
            ("go back): ", str(minio_tls.ca_file)),
            *maker,
            ("old backups: ", "init-maker"),
            maker[1],
            ("old backups: ", "init-pruner"),
            ("secret key: ", "secret-of-init-pruner"),
            ("to skip): ", ""),
            ("to skip): ", "no URL"),
            ("to skip): ", hook.address),
        ]
        declined = terminal.paste(shlex.join(host.command()), [*answers, ("[y/N]: ", "")])
        assert declined.failed.startswith("1:")
        assert (host.folder.exists(), host.safe.exists(), host.policies()) == (False, False, [])
        done = terminal.paste(shlex.join(host.command()), [*answers, ("[y/N]: ", "y")])
    minio_tls.root.remove_bucket("init")
    assert not done.failed, done.printed
    public = done.printed + (host.folder / "store-permissions.sh").read_text() + host.document.read_text()
    assert [secret for secret in ("secret-of", hook.address) if secret in public] == []
    assert b"secret-of" not in b"".join(contents(host.safe).values())
    assert (host.folder / "secrets/store-prune/secretAccessKey").read_text() == "secret-of-init-pruner\n"
    assert (host.safe / "secrets/store/caCert").read_text() == minio_tls.ca_file.read_text()


def test_the_shells_keys_for_the_store_are_not_taken(host, minio, bucket):
    """They are often the administrator's."""
    keys = minio.root.keys
    host.variables |= {"AWS_ACCESS_KEY_ID": keys.access_key, "AWS_SECRET_ACCESS_KEY": keys.secret_key}
    assert "--credentials" in host.init("--target", f"s3://{bucket}?endpoint={minio.url}", code=1).stderr
    assert not host.folder.exists()
