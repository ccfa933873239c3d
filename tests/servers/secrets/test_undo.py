"""The command that `secrets history` prints undoes the accident."""

import json
import shlex

import pytest

pytestmark = pytest.mark.servers

RIGHT, WRONG = {"password": "right"}, {"password": "wrong"}
RULES = 'path "a" { capabilities = ["%s"] }'


@pytest.fixture
def commands(accident, tmp_path, monkeypatch):
    """`backup` and `secrets history` on a new target. The shell names the server, as it does for `bao`."""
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

    return back_up, history


def test_the_printed_command_brings_the_value_back(accident, commands):
    """After each kind of accident."""
    back_up, history = commands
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


def test_the_printed_command_leaves_deleted_what_was_meant_to_go(accident, commands):
    """Some secrets were deleted on purpose: before the accident, or since the last backup."""
    back_up, history = commands
    lost = ("db", "db/replica", "part/a", "part/b", "whole/a", "whole/sub/b")
    retired = ("leaked", "part/leaked")
    names = (*lost, *retired, "whole/x-deleted", "whole/x-destroyed")
    for name in (*names, "whole/x-destroyed"):
        accident.put(name, RIGHT)
    accident.ask("PUT", "one/elsewhere", RIGHT)
    back_up()
    accident.ask("DELETE", "two/data/whole/x-deleted")
    accident.ask("PUT", "two/destroy/whole/x-destroyed", {"versions": [2]})
    back_up()
    for name in (*lost, "whole/x-deleted", "whole/x-destroyed"):
        accident.lose(name)
    accident.ask("DELETE", "one/elsewhere")
    back_up()
    for name in retired:
        accident.lose(name)

    restored = set()
    for path, expected in {
        "two/db": {"db/replica"},
        "two/part": {"part/b"},
        "/": {"whole/a", "whole/sub/b"},
    }.items():
        command = shlex.split(history(path).err.partition("run: bao-backup ")[2].splitlines()[0])
        done = accident.run([*command, "--yes"])
        restored |= expected
        assert done.code == 0, done.err
        assert {name for name in names if accident.read(f"two/data/{name}")} == restored
