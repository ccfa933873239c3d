"""`init --production` on a site's first host. `servers/manual` continues with the service and a recovery."""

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
def test_after_init_the_host_backs_up_and_a_dry_run_restore_from_the_safe_passes(host, tmp_path):
    """The administrator's token is stored nowhere, and the host lacks the safe's identity and restore login.

    The safe and the host's secrets are accessible only to their owner.
    """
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


def test_repeating_init_changes_nothing_even_after_the_safe_was_moved_away(host, tmp_path):
    host.init()
    shutil.rmtree(host.safe)
    before = contents(tmp_path), host.secret_ids()
    assert host.init().stdout == ""
    assert (contents(tmp_path), host.secret_ids()) == before


@pytest.mark.parametrize("name", [OPENBAO, VAULT])
def test_init_discovers_all_nodes_from_a_standby_and_leaves_out_a_dead_one(name, tmp_path, authority):
    """Plain `init` mentions the other nodes and suggests --production.

    `init --production` also reuses the roles that the script of `policy server` created.
    """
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


def test_init_keeps_the_given_address_if_the_login_may_not_list_the_nodes(host):
    """The plan names the missing permission. A login without any administrative permissions exits 2."""
    paths = ("sys/auth", "sys/auth/approle", "sys/policies/acl/*", "auth/approle/*")
    rules = (f'path "{path}" {{ capabilities = ["create", "read", "update", "sudo"] }}' for path in paths)
    created = host.cluster.call_api("POST", "auth/token/create", {"policies": [host.prefix]})
    host.variables["BAO_TOKEN"] = created["auth"]["client_token"]
    host.init(code=2)
    host.cluster.policy(host.prefix, "\n".join(rules))
    assert "sys/ha-status" in host.init().stderr
    assert host.spec["connection"]["addresses"] == [host.variables["BAO_ADDR"]]


def test_the_hints_lead_from_a_plain_init_to_a_production_set_up_with_its_backups(host, tmp_path):
    """The hints name --cluster and --accept-existing-backups. With both, `init` finds the earlier backup."""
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


def test_a_conflicting_policy_stops_init_before_any_change(host, tmp_path):
    """With another --role-prefix, `init` succeeds and leaves that policy alone."""
    rules = 'path "secret/*" { capabilities = ["read"] }'
    host.cluster.policy(f"{host.prefix}-restore", rules)
    assert "--role-prefix" in host.init(code=1).stderr
    assert (list(tmp_path.iterdir()), host.policies()) == ([], [f"{host.prefix}-restore"])
    host.init("--role-prefix", f"{host.prefix}-2")
    assert host.cluster.call_api("GET", f"sys/policies/acl/{host.prefix}-restore")["data"]["policy"] == rules


@pytest.mark.parametrize("setting", [{"secret_id_ttl": 3600}, {"token_policies": ["admin"]}])
def test_init_exits_1_and_keeps_an_existing_role_that_has_different_settings(host, setting):
    """A `secret_id_ttl` would stop the backups after an hour, and another policy would grant too much."""
    host.init()
    host.cluster.call_api("POST", host.role, setting)
    shutil.rmtree(host.folder)
    assert next(iter(setting)) in host.init(code=1).stderr
    assert setting.items() <= host.cluster.call_api("GET", host.role)["data"].items()


@pytest.mark.parametrize("safe", ["target/safe", "link/safe", "host/secrets/safe", "host", "."])
def test_init_refuses_a_safe_that_overlaps_the_target_or_the_hosts_secrets(host, tmp_path, safe):
    """A symlink does not hide the overlap."""
    (tmp_path / "link").symlink_to("target")
    assert "must be apart" in host.init("--safe", tmp_path / safe, code=1).stderr
    assert (contents(tmp_path), host.policies()) == ({}, [])


def test_a_second_init_finishes_after_each_lost_response_and_replaces_no_file(openbao, authority, tmp_path):
    """The server may have acted on the request. Replacing a file could lose an identity."""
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


def test_init_recreates_the_files_that_a_killed_run_did_not_write(host, tmp_path):
    """The test imitates a kill by deleting the files that are written last.

    No second secret ID is created.
    """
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


def test_interactive_init_asks_again_after_invalid_answers_and_waits_for_confirmation(
    host, minio_tls, tmp_path
):
    """Declining the plan changes nothing. `init` succeeds although the store's users have no permissions yet.

    The store's secret keys and the receiver's URL are not printed, and those keys are not written to the
    safe.
    """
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
            ("to skip): ", "ftp://far"),
            ("to skip): ", ""),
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


def test_init_exits_1_and_asks_for_credentials_instead_of_using_the_shells_aws_keys(host, minio, bucket):
    """The keys in the shell are often the administrator's own."""
    keys = minio.root.keys
    host.variables |= {"AWS_ACCESS_KEY_ID": keys.access_key, "AWS_SECRET_ACCESS_KEY": keys.secret_key}
    assert "--credentials" in host.init("--target", f"s3://{bucket}?endpoint={minio.url}", code=1).stderr
    assert not host.folder.exists()
