"""The object keys that every store accepts, and those that every store refuses."""

import re
from collections.abc import Callable

import pytest
from tests.contracts.storage.operations import KEY, keys, read
from tests.contracts.storage.stores import Place

from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.ports import Store


@pytest.mark.parametrize(
    "key",
    [
        *("with space/a b", "plus+and&and=", "percent%20and%", "hash#1", "question?x=y", "star*~^|<>{}[]`"),
        *(
            "ümläut/日本語/emoji-🗝",
            "quote'\"",
            "dots/..../.hidden",
            "colon:at@comma,",
            "back\\slash",
            "n" * 255,
        ),
    ],
)
def test_a_key_with_special_characters_round_trips_or_is_refused_if_it_would_change(
    place: Place, key: str
) -> None:
    """A provider declares which keys its service would alter. Only those keys are refused."""
    store = place.store
    if place.traits.altered_key_pattern and re.search(place.traits.altered_key_pattern, key):
        with pytest.raises(ConfigurationError, match="would alter"):
            store.put(key, iter([b"body"]))
        with pytest.raises(ConfigurationError, match="would alter"):
            store.create(key, b"body")
        assert keys(store) == []
        return
    store.put(key, iter([b"body"]))
    assert keys(store) == [key]
    assert store.head(key).key == key
    assert read(store, key) == b"body"
    store.delete(key)
    assert keys(store) == []


@pytest.mark.parametrize("prefix", ["with space", "ümläut/日本語 🗝", "plus+and&and=", "percent%20"])
def test_a_prefix_with_special_characters_lists_exactly_the_objects_below_it(
    place: Place, prefix: str
) -> None:
    store = place.store
    for key in (f"{prefix}/b c", f"{prefix}/a/ä", f"{prefix} more/x", f"{prefix}x"):
        store.create(key, b"x")
    assert keys(store, prefix) == keys(store, f"{prefix}/")
    assert sorted(keys(store, prefix)) == [f"{prefix}/a/ä", f"{prefix}/b c"]
    assert store.sweep(prefix) == 0
    store.delete(f"{prefix}/b c")
    assert keys(store, prefix) == [f"{prefix}/a/ä"]


BAD_KEYS = ["", "/a", "a/", "a//b", ".", "..", "../a", "a/../../b", "a/./b", "a\nb", "a\0b", "n" * 256]


@pytest.mark.parametrize("method", ["put", "create", "get", "head", "delete"])
def test_an_empty_traversing_or_malformed_key_is_refused_and_nothing_is_written(
    place: Place, method: str
) -> None:
    """Such a key would escape the folder, or could not be stored by every store."""
    store = place.store
    calls: dict[str, Callable[[str], object]] = {
        "put": lambda key: store.put(key, iter([b"x"])),
        "create": lambda key: store.create(key, b"x"),
        "get": lambda key: list(store.get(key)),
        "head": store.head,
        "delete": store.delete,
    }
    for key in BAD_KEYS:
        with pytest.raises(ConfigurationError):
            calls[method](key)
    assert keys(store) == []
    assert list(place.hidden()) == []


def test_list_and_sweep_refuse_a_prefix_with_dot_dot_or_an_empty_segment(store: Store) -> None:
    for prefix in ("..", "a/../..", "a//b"):
        with pytest.raises(ConfigurationError):
            list(store.list(prefix))
        with pytest.raises(ConfigurationError):
            store.sweep(prefix)


def test_the_error_for_a_missing_object_names_the_store_and_key_and_has_a_hint(store: Store) -> None:
    with pytest.raises(BaoBackupError) as raised:
        store.head(KEY)
    assert store.location in raised.value.message
    assert KEY in raised.value.doing
    assert raised.value.hint
