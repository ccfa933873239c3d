"""Unseal key files as the real tools write them. A real server confirms that the parsed keys are right."""

import json
import os
import shlex
import subprocess
from base64 import b64encode

import pytest
from tests.harness import build
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.node import NOT_INITIALISED, SEALED
from tests.harness.openbao.seals import static_seal
from tests.harness.openbao.server_program import OPENBAO, VAULT, program
from tests.harness.process import wait_until

from bao_backup.adapters.keys.unseal_keys import read_shares
from bao_backup.cli.main import main
from bao_backup.core.errors.keys import KeysUnusableError

pytestmark = pytest.mark.servers

SHARES = ("-key-shares=3", "-key-threshold=3")


def in_terminal(cluster, *arguments):
    """Return what an `operator` command prints to a terminal, as with `kubectl exec -it ... > FILE`."""
    settings = {"ADDR": cluster.nodes[0].url, "TOKEN": cluster.root_token}
    return subprocess.check_output(
        ["script", "-qec", shlex.join([str(cluster.binary), "operator", *arguments]), os.devnull],
        env=os.environ | cluster.program.variables(settings) | {"HOME": str(cluster.folder), "TERM": "xterm"},
        stdin=subprocess.DEVNULL,
    )


@pytest.fixture(params=[OPENBAO, VAULT])
def fresh(request, tmp_path):
    """Start a server that is not initialised."""
    cluster = RaftCluster(tmp_path, program(request.param), tls=False, without_token=True)
    [node] = cluster.nodes
    try:
        node.start()
        wait_until("the node", node.health, equals=NOT_INITIALISED, seconds=60, log=node.process.log)
        yield cluster
    finally:
        cluster.stop()


def unseals(cluster, shares):
    """Submit three shares, and return whether the third one unseals the server."""
    answers = [cluster.nodes[0].call_api("PUT", "sys/unseal", {"key": share.hex()}) for share in shares]
    return [answer["sealed"] for answer in answers] == [True, True, False]


@pytest.mark.parametrize("form", ["json", "yaml"])
def test_keys_parsed_from_the_json_or_yaml_output_of_init_unseal_the_server(fresh, form):
    """The output is that of the server's `operator init`.

    The same unseal keys are parsed from UTF-16, which is how PowerShell saves the output.
    """
    printed = in_terminal(fresh, "init", f"-format={form}", *SHARES)
    shares = read_shares(printed)
    assert read_shares(subprocess.check_output(["iconv", "-t", "UTF-16"], input=printed)) == shares
    assert unseals(fresh, shares)


def test_keys_are_parsed_from_the_text_output_of_init_and_from_each_rekey_format(fresh):
    """The keys of the server's `operator init` unseal it.

    Each rekey is authorised with the keys parsed before it, and its output also contains progress messages.
    """
    printed = in_terminal(fresh, "init", *SHARES)
    shares = read_shares(printed)
    assert unseals(fresh, shares)
    fresh.root_token = printed.split(b"Root Token: ")[1].split(b"\x1b")[0].strip().decode()
    fresh.wait_for_leader()
    rekey = "rotate-keys" if "bao" in fresh.binary.name else "rekey"
    for form in ("table", "json", "yaml"):
        nonce = json.loads(in_terminal(fresh, rekey, "-init", "-format=json", *SHARES))["nonce"]
        steps = [in_terminal(fresh, rekey, f"-nonce={nonce}", f"-format={form}", key.hex()) for key in shares]
        former, shares = shares, read_shares(b"".join(steps))
        assert len(set(shares) - set(former)) == len(shares) == 3


@pytest.mark.parametrize("fresh", [OPENBAO], indirect=True)
def test_pgp_encrypted_keys_are_refused_with_a_hint_whose_command_decrypts_them(fresh, tmp_path, sockets):
    """`read_shares` refuses encrypted unseal keys. Once decrypted, they unseal the server."""
    environment = os.environ | {"GNUPGHOME": str(sockets)}

    def shell(command):
        return subprocess.check_output(["sh", "-ec", command], env=environment, cwd=tmp_path)

    try:
        shell("gpg -q --batch --passphrase '' --quick-gen-key alice@example.test rsa2048 encr,sign")
        shell("gpg --export | base64 > public")
        keys = ",".join([str(tmp_path / "public")] * 3)
        printed = in_terminal(fresh, "init", "-format=json", f"-pgp-keys={keys}", *SHARES)
        with pytest.raises(KeysUnusableError, match="share 1 is still PGP-encrypted"):
            read_shares(printed)
        decrypted = b""
        init = json.loads(printed)
        for key in (*init["unseal_keys_b64"][:2], init["unseal_keys_hex"][2]):
            (tmp_path / "FILE").write_text(key)
            with pytest.raises(KeysUnusableError, match="PGP-encrypted") as caught:
                read_shares(f"Key 1 fingerprint: {'ab' * 20}; value: {key}".encode())
            decrypted += shell(caught.value.hint.partition(": ")[2])
        assert unseals(fresh, read_shares(decrypted))
        for options in ("-e -r alice", "-a -e -r alice", "-c --batch --passphrase p"):
            with pytest.raises(KeysUnusableError, match="the file is still PGP-encrypted"):
                read_shares(shell(f"gpg -q {options} < FILE"))
    finally:
        shell("gpgconf --kill gpg-agent")


def test_recovery_keys_open_a_backup_as_the_hint_says_after_a_migration_to_shamir(tmp_path, capfd):
    """The migration turns the recovery keys into unseal keys, but the output of init keeps their labels."""
    seal = static_seal(tmp_path / "seal", "static")
    cluster = RaftCluster(tmp_path / "server", program(OPENBAO), tls=False, seal=seal)
    [node] = cluster.nodes
    try:
        node.start()
        wait_until("the node", node.health, equals=NOT_INITIALISED, seconds=60, log=node.process.log)
        printed = in_terminal(cluster, "init", "-format=json", "-recovery-shares=3", "-recovery-threshold=2")
        init = json.loads(printed)
        cluster.wait_for_leader()
        cluster.stop()
        configuration = node.folder / "server.hcl"
        disabled = seal.replace("{", "{\ndisabled = true", 1)
        configuration.write_text(configuration.read_text().replace(seal, disabled))
        node.start()
        wait_until("the sealed node", node.health, equals=SEALED, seconds=60, log=node.process.log)
        for key in init["recovery_keys_b64"][:2]:
            node.call_api("PUT", "sys/unseal", {"key": key, "migrate": True})
        cluster.wait_for_leader()
        cluster.root_token = init["root_token"]
        snapshot = tmp_path / "migrated.snap"
        cluster.command("operator", "raft", "snapshot", "save", str(snapshot))
    finally:
        cluster.stop()

    keys = tmp_path / "keys"
    prove = ["prove", str(snapshot), "--unseal-keys", str(keys)]
    keys.write_bytes(printed)
    assert main(prove) == 1
    assert "pass them one per line" in " ".join(capfd.readouterr().err.split())
    keys.write_text("\n".join(init["recovery_keys_b64"]))
    assert main(prove) == 0, capfd.readouterr().err


@pytest.mark.parametrize("form", ["yaml", "json"])
def test_keys_are_parsed_from_a_kubectl_secret_in_numeric_order_without_the_root_token(form):
    """`read_shares` gets the YAML or JSON of a Secret with eleven unseal keys and a root token."""
    keys = [bytes([number]) * 33 for number in range(11)]
    values = [f"--from-literal=key{number}={b64encode(key).decode()}" for number, key in enumerate(keys)]
    create = ["create", "secret", "generic", "unseal", "--dry-run=client", f"--output={form}"]
    printed = subprocess.check_output(
        [build.binary("kubectl"), *create, *values, f"--from-literal=root-token=s.{'x' * 24}"],
        env={"KUBECONFIG": os.devnull},
    )
    assert read_shares(printed) == tuple(keys)
