"""Encoding and decoding receipts, and refusing anything that is not this backup's receipt."""

import json
from datetime import UTC, datetime
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from tests.core.snapshot.archives import GENUINE, prove

from bao_backup.core.catalog.backups import Trigger, VerifyLevel
from bao_backup.core.catalog.receipt import (
    MAX_RECEIPT_BYTES,
    ClusterIdentity,
    Receipt,
    Verification,
    adopted_receipt,
    build_cluster_identity,
    decode_receipt,
    encode_receipt,
)
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.server.nodes import Leader
from bao_backup.core.snapshot.contents import Area, Inventory, Seal, Server, SnapshotMeta
from bao_backup.core.snapshot.reader import ArchiveReader

KEY = "default/prod/2026-11-22T02-00-00Z-0123abcd.snap"
NOON = datetime(2026, 11, 22, 12, tzinfo=UTC)

texts = st.text(st.characters(codec="utf-8"), max_size=30)
counts = st.integers(0, 2**53)
moments = st.datetimes(
    timezones=st.just(UTC),
    min_value=datetime(1970, 1, 2),  # noqa: DTZ001 - Hypothesis adds the time zone
    max_value=datetime(2200, 12, 30),  # noqa: DTZ001
)
receipts = st.builds(
    Receipt,
    receipt=st.just(1),
    key=st.just(KEY),
    size=counts,
    sha256=texts,
    started=st.none() | moments,
    stream_started=st.none() | moments,
    finished=st.none() | moments,
    slot=st.none() | moments,
    trigger=st.none() | st.sampled_from(Trigger),
    cluster=st.builds(
        ClusterIdentity, namespace=texts, name=texts, id=texts, cluster_name=texts, server_version=texts
    ),
    snapshot=st.builds(
        SnapshotMeta,
        id=texts,
        index=counts,
        term=counts,
        version=counts,
        size=counts,
        configuration_index=counts,
        servers=st.lists(st.builds(Server, id=texts, address=texts, suffrage=texts), max_size=3).map(tuple),
    ),
    members=st.dictionaries(texts, texts, max_size=4),
    inventory=st.builds(
        Inventory,
        entries=counts,
        size=counts,
        areas=st.lists(st.builds(Area, name=texts, entries=counts, size=counts), max_size=3).map(tuple),
        seal=st.none() | st.builds(Seal, type=texts, shares=counts, threshold=counts),
        barrier_term=counts,
        server_version=texts,
        complete=st.booleans(),
    ),
    verification=st.builds(Verification, level=st.sampled_from(VerifyLevel), time=moments),
    tool=texts,
)


def genuine() -> Receipt:
    """Return a receipt for the real server's snapshot."""
    cluster = build_cluster_identity("default", "prod", Leader(address="https://bao:8200", version="2.4.4"))
    proven = Verification(level=VerifyLevel.FULL, time=NOON)
    return adopted_receipt(KEY, prove(GENUINE.read_bytes()), cluster, proven, "bao-backup 0.1.0")


def changed(**changes: Any) -> bytes:
    """Return that receipt as JSON, with these fields replaced."""
    content: dict[str, Any] = {**json.loads(encode_receipt(genuine())), **changes}
    return json.dumps(content).encode()


def refusal(body: bytes) -> VerificationError:
    """Return the error that decoding `body` must raise."""
    with pytest.raises(VerificationError) as caught:
        decode_receipt(body, KEY)
    return caught.value


@given(receipts)
def test_any_receipt_survives_encoding_and_decoding(receipt: Receipt) -> None:
    assert decode_receipt(encode_receipt(receipt), KEY) == receipt


def test_a_receipt_is_indented_camel_case_json_that_starts_with_its_version() -> None:
    """People and other tools read receipts. Times are in UTC, and the file ends with a newline."""
    body = encode_receipt(genuine())
    assert body.startswith(b'{\n  "receipt": 1,\n  "key": "default/prod/')
    assert body.endswith(b"}\n")
    content = json.loads(body)
    assert content["cluster"]["serverVersion"] == "2.4.4"
    assert content["verification"] == {"level": "Full", "time": "2026-11-22T12:00:00Z"}
    assert set(content["members"]) == {"meta.json", "state.bin", "SHA256SUMS", "SHA256SUMS.sealed"}
    assert content["snapshot"]["index"] > 0
    assert content["inventory"]["entries"] > 0


def test_a_real_snapshots_receipt_is_under_16_kib_and_contains_no_record_key() -> None:
    """A receipt needs no record keys, since its inventory only counts the records in each area."""
    body = encode_receipt(genuine())
    assert len(body) < 16_384
    keys: list[bytes] = []
    reader = ArchiveReader(on_key=lambda key, _size: keys.append(bytes(key)))
    reader.feed(GENUINE.read_bytes())
    reader.finish()
    assert len(keys) == genuine().inventory.entries
    assert not [key for key in keys if key in body]


def test_unknown_fields_in_a_receipt_are_ignored() -> None:
    """A later release may add fields without changing the receipt's version."""
    content = json.loads(encode_receipt(genuine()))
    content["cluster"]["flavour"] = "vanilla"
    content["extra"] = {"deep": [1, 2]}
    assert decode_receipt(json.dumps(content).encode(), KEY) == genuine()


@pytest.mark.parametrize("version", [0, 2, 1000])
def test_a_receipt_of_an_unsupported_version_is_refused_as_receipt_too_new(version: int) -> None:
    """The version is checked first, so the error names it even if no other field can be decoded."""
    error = refusal(json.dumps({"receipt": version, "new": True}).encode())
    assert error.why == f"unsupported version {version}, expected 1"
    assert error.reason == "ReceiptTooNew"
    assert error.hint == "use the version of bao-backup that wrote the receipt, or a newer one"


def test_a_receipt_of_another_backup_is_refused() -> None:
    """A receipt that was copied or renamed proves nothing about this backup."""
    other = KEY.replace("02-00", "03-00")
    assert refusal(changed(key=other)).why == f"the receipt belongs to another backup, {other}"


@pytest.mark.parametrize("made_in", ["team/default/prod", "a/b/default/prod"])
def test_a_receipt_moved_to_another_path_prefix_decodes_with_its_new_key(made_in) -> None:
    """Encoding it gives the original content again, so that its signature stays valid in a copy."""
    name = KEY.rpartition("/")[2]
    body = changed(key=f"{made_in}/{name}", previous=f"{made_in}/earlier.snap")
    receipt = decode_receipt(body, KEY)
    assert (receipt.key, receipt.previous, receipt.moved_from) == (KEY, "default/prod/earlier.snap", made_in)
    assert json.loads(encode_receipt(receipt)) == json.loads(body)
    assert not decode_receipt(changed(movedFrom=made_in), KEY).moved


@pytest.mark.parametrize("folder", ["team/default/test", "team/other/prod", "prod"])
def test_a_receipt_moved_from_another_namespace_or_cluster_is_refused(folder) -> None:
    """The error names the folder in which the receipt is valid, below the current path prefix."""
    name = KEY.rpartition("/")[2]
    body = changed(key=f"{folder}/{name}")
    working = folder.removeprefix("team/")
    error = refusal(body)
    assert f" {working}" in error.why
    assert "--adopt" not in error.hint
    assert decode_receipt(body, f"{working}/{name}").key == f"{working}/{name}"


JUNK: dict[str, bytes] = {
    "nothing": b"",
    "not JSON": b"junk",
    "a list": b"[]",
    "no version": b"{}",
    "the version as a text": b'{"receipt": "1"}',
    "only the version": b'{"receipt": 1}',
    "cut off": encode_receipt(genuine())[:-20],
    "followed by something": encode_receipt(genuine()) + b"{}",
    "not UTF-8": encode_receipt(genuine()).replace(b"bao-backup 0.1.0", b"bao-backup \xff"),
    "not UTF-8 where nobody looks": changed(note="x").replace(b'"x"', b'"\xff"') + b"{",
    "too deep": b'{"receipt": 1, "x": ' + b"[" * 100_000 + b"]" * 100_000 + b"}",
    "too deep before its version": b"[" * 100_000,
    "no time zone": changed(finished="2026-11-22T12:00:00"),
    "a size that is a text": changed(size="12"),
    "an unknown trigger": changed(trigger="Sometimes"),
    "too large": changed(note="x" * MAX_RECEIPT_BYTES),
}


@pytest.mark.parametrize("body", JUNK.values(), ids=JUNK)
def test_a_malformed_receipt_raises_an_error_that_names_the_backup_and_a_remedy(body: bytes) -> None:
    error = refusal(body)
    assert error.exit_code == 6
    assert KEY in error.doing
    assert error.why.startswith("not a receipt: ")
    assert "verify" in error.hint


@given(st.binary(max_size=200))
def test_arbitrary_bytes_as_a_receipt_raise_a_verification_error(body: bytes) -> None:
    refusal(body)
