"""The command that `secrets history` prints undoes the accident."""

import json
import shlex

import pytest

pytestmark = pytest.mark.servers

RIGHT, WRONG = {"password": "right"}, {"password": "wrong"}
RULES = 'path "a" { capabilities = ["%s"] }'


def test_the_printed_command_brings_the_value_back(accident, tmp_path, monkeypatch):
    """After each kind of accident. The shell names the server, as it does for `bao`."""
    (tmp_path / "target").mkdir()
    target = f"--target=file://{tmp_path}/target"
    monkeypatch.setenv("BAO_ADDR", accident.cluster.leader().url)
    monkeypatch.setenv("BAO_CACERT", str(accident.cluster.ca_file))
    monkeypatch.setenv("BAO_TOKEN", accident.cluster.root_token)

    def back_up():
        return json.loads(accident.run(["backup", target, "-o", "json"]).out)["key"]

    def history(path):
        return accident.run(
            ["secrets", "history", target, path, f"--unseal-keys={accident.keys}", "--since=1d"]
        )

    names = ("twice", "deleted", "destroyed", "vanished", "metadata", "repeated")
    for name in names:
        accident.put(name, RIGHT)
    accident.put("rotated", {"password": "superseded"})
    accident.ask("PUT", "one/plain", RIGHT)
    accident.cluster.policy("undone", RULES % "read")
    accident.enable("disabled", 1)
    accident.ask("PUT", "disabled/a", RIGHT)
    accident.ask("PUT", "disabled/ab/c", RIGHT)
    good = back_up()

    accident.put("twice", WRONG)
    accident.put("rotated", RIGHT)
    accident.put("rotated", WRONG)
    accident.ask("PUT", "two/destroy/rotated", {"versions": [3]})
    accident.put("twice", WRONG | {"again": 1})
    accident.ask("DELETE", "two/data/deleted")
    accident.ask("PUT", "two/destroy/destroyed", {"versions": [1]})
    accident.lose("vanished")
    accident.ask("PUT", "two/metadata/metadata", {"max_versions": 7})
    accident.put("new", WRONG)
    accident.put("repeated", WRONG)
    accident.ask("PUT", "one/plain", WRONG)
    accident.cluster.policy("undone", RULES % "delete")
    accident.ask("DELETE", "sys/mounts/disabled")
    back_up()
    accident.lose("rotated")
    accident.put("repeated", WRONG)
    back_up()

    assert good[-13:-5] in history("two/twice").out.splitlines()[-1]
    assert "secrets restore" not in history("two/new").err
    paths = [f"two/{name}" for name in (*names, "rotated")]
    for path in (*paths, "one/plain", "sys/policies/acl/undone", "disabled/"):
        command = shlex.split(history(path).err.partition("run: bao-backup ")[2])
        done = accident.run([*command, "--yes"])
        assert (done.code, "warning" in done.err) == (0, path == "two/metadata"), done.err
    for name in (*names, "rotated"):
        assert accident.secret(name)[0] == RIGHT, name
    assert accident.secret("metadata")[1]["max_versions"] == 0
    assert (
        accident.read("one/plain") == accident.read("disabled/a") == accident.read("disabled/ab/c") == RIGHT
    )
    assert accident.read("sys/policies/acl/undone")["policy"] == RULES % "read"
    accident.ask("DELETE", "sys/mounts/disabled")
