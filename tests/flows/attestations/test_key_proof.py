"""The latest record of `prove` shows which keys decrypt a backup, even in the format of earlier versions."""

from datetime import timedelta
from pathlib import Path

import msgspec
from tests.flows.backup.test_signatures import make_key
from tests.flows.site import EARLIER, SLOT, Site

from bao_backup.adapters.keys.ed25519 import read_public_key
from bao_backup.core.attestations.opened import OpenedBackup, OpenedRecords
from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.catalog.names import attestation_key
from bao_backup.flows.attestations.key_proof import find_last_prove_result
from bao_backup.flows.attestations.statements import attest


def opened(after: timedelta = timedelta()) -> OpenedBackup:
    """Return a record that the earlier backup was opened `after` the slot."""
    return OpenedBackup(
        key=EARLIER,
        size=1,
        sha256="ab" * 32,
        time=SLOT + after,
        key_generation="cd" * 32,
        records=OpenedRecords(opened=9, plain=1, closed=0, unreadable=0),
        tool="test",
    )


def test_without_trusted_keys_a_prove_record_of_an_earlier_version_is_accepted() -> None:
    """The earlier format has no envelope, and therefore no signature."""
    site = Site()
    key = attestation_key(EARLIER, AttestationKind.OPENED, SLOT)
    site.store.create(key, msgspec.json.encode(opened()))
    assert find_last_prove_result(site.store, site.catalogue()) == opened()


def test_with_trusted_keys_newer_unsigned_prove_records_are_ignored(tmp_path: Path) -> None:
    site = Site()
    signing_key, pem = make_key(tmp_path)
    trusted = [read_public_key(pem, "of the test")]
    signed, unsigned, plain = (opened(timedelta(hours=hours)) for hours in (0, 1, 2))
    attest(site.store, AttestationKind.OPENED, EARLIER, signed.sha256, signed, signing_key)
    attest(site.store, AttestationKind.OPENED, EARLIER, signed.sha256, unsigned)
    site.store.create(
        attestation_key(EARLIER, AttestationKind.OPENED, plain.time), msgspec.json.encode(plain)
    )
    assert find_last_prove_result(site.store, site.catalogue(), trusted) == signed
    assert find_last_prove_result(site.store, site.catalogue()) == plain
