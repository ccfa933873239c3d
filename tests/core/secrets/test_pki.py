"""PKI records that no tested server writes: newer, older and damaged forms."""

import json

import pytest

from bao_backup.core.secrets.fields import UnknownFieldsError
from bao_backup.core.secrets.pki import CONFIG_SCHEMAS, decode_issuer, decode_role

ROLE = {"ttl": "", "ttl_duration": 3 * 10**9, "generate_lease": False, "require_cn": True}
ISSUER = {"certificate": "PEM\n", "key_id": "k", "usage": 6, "not_after_behavior": 0, "version": 1}


def decoded(decode, fields):
    """Encode the fields as a JSON record, and return the decoder's result."""
    return decode(json.dumps(fields).encode())


@pytest.mark.parametrize(
    ("decode", "record", "change"),
    [
        (decode_role, ROLE, {"ttl_duration": "3s"}),
        (decode_role, ROLE, {"generate_lease": None}),
        (decode_role, ROLE, {"allowed_ip_sans_cidr": ["10.0.0.0/8"]}),
        (decode_issuer, ISSUER, {"certificate": None}),
    ],
)
def test_a_malformed_pki_role_or_issuer_decodes_to_none(decode, record, change):
    """An unknown field that is empty is ignored."""
    assert decoded(decode, record | {"later": []}) == decoded(decode, record) is not None
    assert decoded(decode, record | change) is None
    assert [decode(text) for text in (b"", b"[]", b"\xff")] == [None] * 3


@pytest.mark.parametrize(
    ("decode", "record", "field"),
    [
        (decode_role, ROLE | {"denied_domains": ["a.test"]}, "denied_domains"),
        (decode_role, ROLE | {"ttl": "72h"}, "ttl"),
        (decode_issuer, ISSUER | {"usage": 16}, "usage"),
        (decode_issuer, ISSUER | {"not_after_behavior": 9}, "leaf_not_after_behavior"),
        (decode_issuer, ISSUER | {"revocation_signature_algorithm": 99}, "revocation_signature_algorithm"),
        (decode_issuer, ISSUER | {"aia_uris": {"other": ["http://a.test"]}}, "other"),
        (CONFIG_SCHEMAS["config/acme"].decode, {"enabled": True, "only_from": "10.0.0.0/8"}, "only_from"),
    ],
)
def test_an_unsupported_value_in_a_pki_record_raises_an_error_naming_the_field(decode, record, field):
    """The value may be a restriction, so it must not be dropped."""
    with pytest.raises(UnknownFieldsError, match=f"value of {field}; upgrade bao-backup"):
        decoded(decode, record)


def test_a_version_0_issuer_gains_the_ocsp_signing_usage():
    """Servers upgrade such an issuer in the same way."""
    assert decoded(decode_issuer, ISSUER)["usage"] == "crl-signing,issuing-certificates,read-only"
    assert "ocsp-signing" in decoded(decode_issuer, ISSUER | {"version": 0})["usage"]
