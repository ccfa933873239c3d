"""The command that `secrets history` suggests undoes an accidental change."""

import json
import shlex

import pytest

pytestmark = pytest.mark.servers

RIGHT, WRONG = {"password": "right"}, {"password": "wrong"}
RULES = 'path "a" { capabilities = ["%s"] }'


@pytest.fixture
def commands(secrets_site, tmp_path, monkeypatch):
    """Return functions for `backup` and `secrets history`, which find the server through BAO_ variables."""
    (tmp_path / "target").mkdir()
    target = f"--target=file://{tmp_path}/target"
    monkeypatch.setenv("BAO_ADDR", secrets_site.cluster.leader().url)
    monkeypatch.setenv("BAO_CACERT", str(secrets_site.cluster.ca_file))
    monkeypatch.setenv("BAO_TOKEN", secrets_site.cluster.root_token)

    def back_up():
        return json.loads(secrets_site.run(["backup", target, "-o", "json"]).out)["key"]

    def history(path):
        return secrets_site.run(
            ["secrets", "history", target, path, f"--unseal-keys={secrets_site.keys}", "--since=1d"]
        )

    return back_up, history


def test_the_command_that_history_suggests_undoes_each_kind_of_accidental_change(secrets_site, commands):
    """The changes are overwrites, deletions, destroyed versions, metadata, a policy and a disabled engine."""
    back_up, history = commands
    names = ("twice", "deleted", "destroyed", "vanished", "metadata", "repeated")
    for name in names:
        secrets_site.put(name, RIGHT)
    secrets_site.put("rotated", {"password": "superseded"})
    secrets_site.call_api("PUT", "one/plain", RIGHT)
    secrets_site.cluster.policy("undone", RULES % "read")
    secrets_site.enable("disabled", 1)
    secrets_site.call_api("PUT", "disabled/a", RIGHT)
    secrets_site.call_api("PUT", "disabled/ab/c", RIGHT)
    good = back_up()

    secrets_site.put("twice", WRONG)
    secrets_site.put("rotated", RIGHT)
    secrets_site.put("rotated", WRONG)
    secrets_site.call_api("PUT", "two/destroy/rotated", {"versions": [3]})
    secrets_site.put("twice", WRONG | {"again": 1})
    secrets_site.call_api("DELETE", "two/data/deleted")
    secrets_site.call_api("PUT", "two/destroy/destroyed", {"versions": [1]})
    secrets_site.lose("vanished")
    secrets_site.call_api("PUT", "two/metadata/metadata", {"max_versions": 7})
    secrets_site.put("new", WRONG)
    secrets_site.put("repeated", WRONG)
    secrets_site.call_api("PUT", "one/plain", WRONG)
    secrets_site.cluster.policy("undone", RULES % "delete")
    secrets_site.call_api("DELETE", "sys/mounts/disabled")
    back_up()
    secrets_site.lose("rotated")
    secrets_site.put("repeated", WRONG)
    back_up()

    assert good[-13:-5] in history("two/twice").out.splitlines()[-1]
    assert "secrets restore" not in history("two/new").err
    paths = [f"two/{name}" for name in (*names, "rotated")]
    for path in (*paths, "one/plain", "sys/policies/acl/undone", "disabled/"):
        command = shlex.split(history(path).err.partition("run: bao-backup ")[2])
        done = secrets_site.run([*command, "--yes"])
        assert (done.code, "warning" in done.err) == (0, path == "two/metadata"), done.err
    for name in (*names, "rotated"):
        assert secrets_site.secret(name)[0] == RIGHT, name
    assert secrets_site.secret("metadata")[1]["max_versions"] == 0
    assert (
        secrets_site.read("one/plain")
        == secrets_site.read("disabled/a")
        == secrets_site.read("disabled/ab/c")
        == RIGHT
    )
    assert secrets_site.read("sys/policies/acl/undone")["policy"] == RULES % "read"
    secrets_site.call_api("DELETE", "sys/mounts/disabled")


def test_the_command_that_history_suggests_does_not_revive_deliberately_deleted_secrets(
    secrets_site, commands
):
    """Those secrets were deleted either before the accident, or after the last backup."""
    back_up, history = commands
    lost = ("db", "db/replica", "part/a", "part/b", "whole/a", "whole/sub/b")
    retired = ("leaked", "part/leaked")
    names = (*lost, *retired, "whole/x-deleted", "whole/x-destroyed")
    for name in (*names, "whole/x-destroyed"):
        secrets_site.put(name, RIGHT)
    secrets_site.call_api("PUT", "one/elsewhere", RIGHT)
    back_up()
    secrets_site.call_api("DELETE", "two/data/whole/x-deleted")
    secrets_site.call_api("PUT", "two/destroy/whole/x-destroyed", {"versions": [2]})
    back_up()
    for name in (*lost, "whole/x-deleted", "whole/x-destroyed"):
        secrets_site.lose(name)
    secrets_site.call_api("DELETE", "one/elsewhere")
    back_up()
    for name in retired:
        secrets_site.lose(name)

    restored = set()
    for path, expected in {
        "two/db": {"db/replica"},
        "two/part": {"part/b"},
        "/": {"whole/a", "whole/sub/b"},
    }.items():
        command = shlex.split(history(path).err.partition("run: bao-backup ")[2].splitlines()[0])
        done = secrets_site.run([*command, "--yes"])
        restored |= expected
        assert done.code == 0, done.err
        assert {name for name in names if secrets_site.read(f"two/data/{name}")} == restored
