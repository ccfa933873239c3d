"""Fields that a server hides, or that this release does not know."""

import json
from datetime import UTC, datetime

import pytest

from bao_backup.core.barrier.mounts import Mount
from bao_backup.core.secrets.fields import UnknownFieldsError, split_hidden_fields
from bao_backup.core.secrets.kv import read_metadata
from bao_backup.core.secrets.mount_requests import differing_tuning, lockout_item
from bao_backup.core.secrets.plan import Comparison, Presence, decide_action
from bao_backup.core.secrets.policies import read_policy
from bao_backup.core.secrets.stored_items import check_engine_config, policy_item, version_item


@pytest.mark.parametrize(
    ("backup", "server", "visible", "unseen"),
    [
        ({"a": 1, "secret": "x"}, {"a": 1}, {"a": 1}, ["secret"]),
        ({"a": 1, "secret": ""}, {"a": 1}, {"a": 1}, []),
        ({"secret": "x"}, {"secret": "y"}, {"secret": "x"}, []),
        ({"secret": {"b": 1, "key": "x"}}, {"secret": {"b": 2}}, {"secret": {"b": 1}}, ["secret.key"]),
        ({"secret": {"b": 1}}, {"secret": {}}, {"secret": {"b": 1}}, []),
        ({"a": 1}, {}, {"a": 1}, []),
    ],
)
def test_a_hidden_field_is_compared_only_as_far_as_the_server_returns_it(backup, server, visible, unseen):
    """A restore compares a backup's fields with the server's, which may withhold secret ones.

    The parts that the server does not return are listed if the backup sets them.
    """
    assert split_hidden_fields(backup, server, {"secret"}) == (visible, unseen)


@pytest.mark.parametrize(
    ("request_", "entry", "names"),
    [
        ({"config": {"max_lease_ttl": "60s"}}, {"config": {"max_lease_ttl": 60}, "uuid": "a"}, []),
        ({"config": {"max_lease_ttl": "60s"}}, {"config": {"max_lease_ttl": 0}}, ["max_lease_ttl"]),
        ({"options": {"version": "2"}}, {"options": None}, ["options.version"]),
        ({"plugin_version": "v1.0.0"}, {"plugin_version": "v2.0.0"}, ["plugin_version"]),
        ({"config": {"identity_token_key": "default"}}, {"config": {}}, []),
        ({"config": {"identity_token_key": "own"}}, {"config": {}}, ["identity_token_key"]),
    ],
)
def test_comparing_mount_tuning_lists_the_requested_settings_that_differ_on_the_server(
    request_, entry, names
):
    """The request would recreate the backup's mount. An unset identity_token_key equals "default"."""
    assert differing_tuning(request_, entry) == names


def test_an_unknown_field_in_a_kv_engine_config_is_refused_with_its_number():
    """The record is a protobuf message, which has field numbers instead of names."""
    check_engine_config(b"\x08\x03")
    with pytest.raises(UnknownFieldsError, match="field 4; upgrade bao-backup"):
        check_engine_config(b"\x08\x03\x20\x01")


@pytest.mark.parametrize(
    ("fields", "named"),
    [
        ({"Version": 2, "Templated": True, "Type": 0}, ""),
        ({"DataVersion": 3, "Modified": "2026-11-22T02:00:00Z", "CASRequired": True}, ""),
        ({"NotBefore": "0001-01-01T00:00:00Z", "Paths": None}, ""),
        ({"NotBefore": "2026-11-22T02:00:00Z"}, "NotBefore"),
        ({"Type": 7}, "Type"),
    ],
)
def test_a_policy_that_sets_an_unknown_option_is_marked_unreadable_naming_the_option(fields, named):
    """The option may limit the policy, as an expiration does, so it must not be dropped in a restore."""
    record = json.dumps({"Raw": "# rules", **fields}).encode()
    item = policy_item("app", read_policy(record), datetime(2026, 11, 23, tzinfo=UTC))
    assert item.unreadable == bool(named)
    assert item.absent_reason == (
        named and f"this version does not support its value of {named}; upgrade bao-backup"
    )


@pytest.mark.parametrize(("field", "action"), [(b"\x5a\x00", "unchanged"), (b"\x60\x01", "not compared")])
def test_a_secret_with_unknown_metadata_can_be_created_but_is_never_called_unchanged(field, action):
    """If the server's secret looks the same, the restore plan says "not compared" instead of "unchanged".

    Field 11 is Vault's last author, which is known, and field 12 is unknown.
    """
    item = version_item("db", {"v": 1}, read_metadata(b"\x0a\x02db" + field), None)
    assert decide_action(item, Comparison(Presence.MISSING), overwrite=False) == "create"
    assert decide_action(item, Comparison(Presence.SAME), overwrite=False) == action
    assert ("metadata field 12; upgrade bao-backup" in item.unknown) == (action == "not compared")


@pytest.mark.parametrize("value", [0, 3])
def test_a_user_lockout_is_unreadable_only_if_an_unknown_setting_in_it_is_set(value):
    """The lockout is part of an auth method in a backup, and is marked as guarding that method.

    This matters because an unreadable lockout keeps the method's roles from being restored.
    """
    mount = Mount(namespace="", path="auth/apps/", type="approle", folder=b"auth/1/")
    item = lockout_item(mount, {"config": {"user_lockout_config": {"lockout_threshold": 2, "tries": value}}})
    assert (item.unreadable, "tries; upgrade bao-backup" in item.absent_reason) == (bool(value), bool(value))
    assert (item.name, item.guards) == ("sys/auth/apps/tune", "auth/apps/")
