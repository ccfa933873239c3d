"""Secrets and policies through `bao_backup.api`."""

import pytest
from tests.harness.age import key_pair
from tests.servers.secrets.accident import SETTINGS, SecretsSite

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


def access(secrets_site: SecretsSite) -> tuple[Server, Keys]:
    """Return the server with its root token, and its unseal key."""
    cluster = secrets_site.cluster
    return Server(tuple(cluster.addresses), secrets_site.token, cluster.ca_file), Keys(
        unseal_keys=secrets_site.keys
    )


@pytest.mark.parametrize("encrypted", [False, True])
def test_the_api_lists_diffs_reads_and_restores_a_lost_folder_of_secrets(
    secrets_site: SecretsSite, tmp_path, capfd, encrypted
) -> None:
    """The restore writes nothing unless `confirm` returns True, and the API prints nothing."""
    server, keys = access(secrets_site)
    owner = key_pair(tmp_path / "identity")
    encryption = {"encrypt_to": [owner.recipient], "identities": [owner.identity]} if encrypted else {}
    catalogue = open_catalogue(tmp_path.as_uri(), "default/vault", **encryption)
    secrets_site.put("app/db", {"password": "hunter2", "rate": 0.5}, SETTINGS)
    before = secrets_site.secret("app/db")
    old = catalogue.open_backup(catalogue.back_up(server).key, keys)
    secrets_site.lose("app/db")
    secrets_site.back_up()

    assert list(old.secrets("two/app")) == [SecretEntry("two/app/db", 1, "there")]
    assert list(old.diff(open_snapshot(secrets_site.snapshot, keys), "two")) == [
        SecretDifference("removed", "two/app/db")
    ]
    secret = old.get("two/app/db")
    assert (secret.data, secret.metadata) == (before[0], SETTINGS | {"delete_version_after": 720 * 3600})
    plan = old.plan_restore("two/app/", server, recursive=True)
    assert [(step.action, step.path) for step in plan.steps] == [(RestoreAction.CREATE, "two/app/db")]
    assert "hunter2" not in repr((secret, plan, *plan.steps))
    with pytest.raises(BaoBackupError, match="confirm did not return True"):
        old.restore("two/app/", server, recursive=True, confirm=lambda _: False)
    assert secrets_site.secret("app/db") is None

    done = old.restore("two/app/", server, recursive=True, confirm=lambda _: True)
    old.restore("two/app/db", server, into="two/beside", confirm=lambda _: True)
    assert done.counts[RestoreAction.CREATE] == 1
    assert secrets_site.secret("app/db") == secrets_site.secret("beside") == before
    assert (capfd.readouterr(), old.warnings) == (("", ""), [])


def test_a_restore_fails_and_keeps_what_another_client_wrote_after_the_plan_was_made(
    secrets_site: SecretsSite,
) -> None:
    """The API restores a KV v1 secret, a policy and KV v2 metadata, which check-and-set does not cover."""
    server, keys = access(secrets_site)
    secrets_site.call_api("PUT", "one/db", {"v": "old"})
    secrets_site.cluster.policy("app", "# old")
    secrets_site.put("db", {"v": "old"})
    secrets_site.back_up()
    secrets_site.call_api("DELETE", "one/db")
    secrets_site.cluster.policy("app", "# wrong")
    secrets_site.call_api("PUT", "two/metadata/db", {"max_versions": 5})
    backup = open_snapshot(secrets_site.snapshot, keys)
    assert backup.get(POLICY).data == {"policy": "# old"}
    for path, recursive, written, theirs in (
        ("one/", True, "one/db", {"v": "theirs"}),
        (POLICY, False, POLICY, {"policy": "# theirs"}),
        ("two/", True, "two/metadata/db", {"max_versions": 6}),
    ):

        def meanwhile(_plan, written=written, theirs=theirs) -> bool:
            secrets_site.call_api("PUT", written, theirs)
            return True

        with pytest.raises(BaoBackupError, match="another client wrote to it during the restore"):
            backup.restore(path, server, recursive=recursive, overwrite=True, confirm=meanwhile)
        assert secrets_site.read(written).items() >= theirs.items()
