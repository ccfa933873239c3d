"""`secrets get` prints secrets in the same way as the server's own CLI."""

import json
from itertools import product
from pathlib import Path

import pytest
from tests.harness.openbao.cluster import RaftCluster
from tests.servers.barrier.filled import wait_for_kv

from bao_backup.cli.main import main

pytestmark = pytest.mark.servers

DATA = {"user": "app", "port": 5432, "on": True, "none": None, "hosts": ["a", "b"], "deep": {"k": "v"}}
#: Values that a program reading from a pipe must get byte for byte.
EXACT = {
    "text": "grün\n\n",
    "numbers": [1.0, 1e-7, 1e21, 12345678901234567890, 0, -2.5, {"n": 100.0}],
}


def test_secrets_get_prints_the_same_output_as_kv_get_and_policy_read(
    openbao: RaftCluster, tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    """The table, a single field and the JSON data are compared, for KV v1 and v2.

    Unlike `kv get`, the command keeps an escape sequence in a field.
    """
    openbao.call_api("PUT", "sys/mounts/printed", {"type": "kv", "options": {"version": "2"}})
    wait_for_kv(openbao, "printed/data/app", DATA)
    openbao.call_api("PUT", "printed/metadata/app", {"custom_metadata": {"owner": "team"}})
    openbao.call_api("PUT", "secret/printed", DATA)
    openbao.call_api("PUT", "printed/data/exact", {"data": EXACT})
    openbao.call_api("PUT", "secret/exact", EXACT)
    openbao.call_api("PUT", "secret/escape", {"a": "\x1b[31m"})
    openbao.call_api(
        "PUT", "sys/policies/acl/printed", {"policy": '# rules\npath "a" {\n\tcapabilities = ["read"]\n}\n'}
    )
    snapshot, keys = tmp_path / "backup.snap", tmp_path / "keys"
    openbao.command("operator", "raft", "snapshot", "save", str(snapshot))
    keys.write_text(openbao.unseal_key)

    def printed(*arguments: str, code: int = 0) -> str:
        capfd.readouterr()
        assert main(["secrets", "get", str(snapshot), *arguments, "--unseal-keys", str(keys)]) == code
        return capfd.readouterr().out

    for path in ("printed/app", "secret/printed"):
        assert printed(path) == openbao.command("kv", "get", path)
        theirs = json.loads(openbao.command("kv", "get", "-format=json", path))
        assert json.loads(printed(path, "--output", "json"))["data"] == theirs["data"]
        assert printed(path, "--field", "none", code=1) == ""  # `kv get` fails for null, too
    for path, field in product(("printed/exact", "secret/exact"), EXACT):
        assert printed(path, "--field", field) == openbao.command("kv", "get", f"-field={field}", path)
    assert printed("secret/escape", "--field", "a") == "\x1b[31m"  # `kv get` would drop this part of a value
    assert printed("sys/policies/acl/Printed") == openbao.command("policy", "read", "printed")
    openbao.call_api("DELETE", "sys/policies/acl/printed")
    openbao.call_api("DELETE", "sys/mounts/printed")
