"""Fields that a server hides, or that one side does not know."""

import pytest

from bao_backup.core.recovery.fields import UnknownFieldsError, split_hidden
from bao_backup.core.recovery.stored import check_engine_config
from bao_backup.core.recovery.tuning import other_tuning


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
def test_a_hidden_field_is_compared_as_far_as_it_is_returned(backup, server, visible, unseen):
    """The rest is named if it is set."""
    assert split_hidden(backup, server, {"secret"}) == (visible, unseen)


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
def test_tuning(request_, entry, names):
    """Only what the request sets counts."""
    assert other_tuning(request_, entry) == names


def test_a_new_limit_of_a_kv_engine_is_named():
    """The record has numbers in place of names."""
    check_engine_config(b"\x08\x03")
    with pytest.raises(UnknownFieldsError, match="field 4; upgrade bao-backup"):
        check_engine_config(b"\x08\x03\x20\x01")
