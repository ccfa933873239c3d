"""Secrets and policies through `bao_backup.api`."""

from __future__ import annotations

import pytest
from tests.harness.age import person
from tests.servers.secrets.accident import SETTINGS, Accident

from bao_backup.api import (
    BaoBackupError,
    Keys,
    RestoreAction,
    SecretDifference,
    SecretEntry,
    Server,
    open_catalogue,
    open_snapshot,
)

pytestmark = pytest.mark.servers

POLICY = "sys/policies/acl/app"


def access(accident: Accident) -> tuple[Server, Keys]:
    """The server with the root token, and its unseal key."""
    cluster = accident.cluster
    return Server(tuple(cluster.addresses), accident.token, cluster.ca_file), Keys(unseal_keys=accident.keys)


@pytest.mark.parametrize("encrypted", [False, True])
def test_a_folder_is_found_read_and_restored(accident: Accident, tmp_path, capfd, encrypted) -> None:
    """Nothing is written without a confirmation, and nothing is printed."""
    server, keys = access(accident)
    owner = person(tmp_path / "identity")
    encryption = {"encrypt_to": [owner.recipient], "identities": [owner.identity]} if encrypted else {}
    catalogue = open_catalogue(tmp_path.as_uri(), "default/vault", **encryption)
    accident.put("app/db", {"password": "hunter2", "rate": 0.5}, SETTINGS)
    before = accident.secret("app/db")
    old = catalogue.open_backup(catalogue.back_up(server).key, keys)
    accident.lose("app/db")
    accident.back_up()

    assert list(old.secrets("two/app")) == [SecretEntry("two/app/db", 1, "there")]
    assert list(old.diff(open_snapshot(accident.snapshot, keys), "two")) == [
        SecretDifference("removed", "two/app/db")
    ]
    secret = old.get("two/app/db")
    assert (secret.data, secret.metadata) == (before[0], SETTINGS | {"delete_version_after": 720 * 3600})
    plan = old.plan_restore("two/app/", server, recursive=True)
    assert [(step.action, step.path) for step in plan.steps] == [(RestoreAction.CREATE, "two/app/db")]
    assert "hunter2" not in repr((secret, plan, *plan.steps))
    with pytest.raises(BaoBackupError, match="confirm did not return True"):
        old.restore("two/app/", server, recursive=True, confirm=lambda _: False)
    assert accident.secret("app/db") is None

    done = old.restore("two/app/", server, recursive=True, confirm=lambda _: True)
    old.restore("two/app/db", server, into="two/beside", confirm=lambda _: True)
    assert done.counts[RestoreAction.CREATE] == 1
    assert accident.secret("app/db") == accident.secret("beside") == before
    assert (capfd.readouterr(), old.warnings) == (("", ""), [])


def test_a_change_after_the_plan_stays(accident: Accident) -> None:
    """Also where check-and-set would not notice it: in KV version 1, in a policy, in metadata."""
    server, keys = access(accident)
    accident.ask("PUT", "one/db", {"v": "old"})
    accident.cluster.policy("app", "# old")
    accident.put("db", {"v": "old"})
    accident.back_up()
    accident.ask("DELETE", "one/db")
    accident.cluster.policy("app", "# wrong")
    accident.ask("PUT", "two/metadata/db", {"max_versions": 5})
    backup = open_snapshot(accident.snapshot, keys)
    assert backup.get(POLICY).data == {"policy": "# old"}
    for path, recursive, written, theirs in (
        ("one/", True, "one/db", {"v": "theirs"}),
        (POLICY, False, POLICY, {"policy": "# theirs"}),
        ("two/", True, "two/metadata/db", {"max_versions": 6}),
    ):

        def meanwhile(_plan, written=written, theirs=theirs) -> bool:
            accident.ask("PUT", written, theirs)
            return True

        with pytest.raises(BaoBackupError, match="another client wrote to it during the restore"):
            backup.restore(path, server, recursive=recursive, overwrite=True, confirm=meanwhile)
        assert accident.read(written).items() >= theirs.items()
