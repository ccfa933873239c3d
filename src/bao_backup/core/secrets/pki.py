"""Converts the records of a PKI engine to the fields of its API.

Each decoder returns None for an unknown format. It raises UnknownFieldsError for an unknown field that is
set, or for an unknown value, because either may be a restriction.
"""

from base64 import b64decode
from collections.abc import Mapping
from typing import Any, NamedTuple

from bao_backup.core.secrets.fields import UnknownFieldsError, reject_unknown_fields
from bao_backup.core.secrets.kv import parse_json_object


class RecordSchema(NamedTuple):
    """The fields of one kind of record. Lists of names are separated by spaces."""

    #: Fields with the same name in the record and in the API.
    plain: str
    #: Stored name -> API name.
    renamed: Mapping[str, str] = {}
    #: Duration fields, by API name. Records store nanoseconds, and the API takes seconds.
    durations: str = ""
    #: Fields with the server's internal state.
    ignored: str = ""
    #: The non-empty values that a new engine returns.
    defaults: Mapping[str, Any] = {}

    def decode(self, plaintext: bytes) -> dict[str, Any] | None:
        """Decode a record into the API's fields, omitting nulls."""
        record = parse_json_object(plaintext)
        duration_names = self.durations.split()
        unrenamed = [
            name for name in (*self.plain.split(), *duration_names) if name not in self.renamed.values()
        ]
        api_names = {name: name for name in unrenamed} | dict(self.renamed)
        if not record:
            return None
        reject_unknown_fields(record, {*api_names, *self.ignored.split()})
        fields = {
            api_name: record[name] for name, api_name in api_names.items() if record.get(name) is not None
        }
        durations = {name: fields[name] for name in duration_names if name in fields}
        if not all(isinstance(nanoseconds, int) for nanoseconds in durations.values()):
            return None
        return fields | {name: nanoseconds // 10**9 for name, nanoseconds in durations.items()}


_URL_FIELDS = "issuing_certificates crl_distribution_points delta_crl_distribution_points ocsp_servers"
#: By the path in the API.
CONFIG_SCHEMAS = {
    "config/cluster": RecordSchema("path aia_path"),
    "config/urls": RecordSchema(f"{_URL_FIELDS} enable_templating"),
    "config/crl": RecordSchema(
        "expiry disable ocsp_disable ocsp_expiry auto_rebuild auto_rebuild_grace_period enable_delta "
        "delta_rebuild_interval allow_expired_cert_revocation max_crl_entries cross_cluster_revocation "
        "unified_crl unified_crl_on_existing_paths",
        ignored="version",
        defaults={"expiry": "72h", "ocsp_expiry": "12h", "auto_rebuild_grace_period": "12h"}
        | {"delta_rebuild_interval": "15m", "max_crl_entries": 100_000},
    ),
    "config/auto-tidy": RecordSchema(
        "enabled tidy_cert_store tidy_revoked_certs tidy_invalid_certs tidy_revoked_cert_issuer_associations "
        "tidy_expired_issuers tidy_move_legacy_ca_bundle tidy_acme tidy_revocation_queue tidy_cert_metadata "
        "tidy_cross_cluster_revoked_certs tidy_cmpv2_nonce_store page_size pause_duration "
        "maintain_stored_certificate_counts publish_stored_certificate_count_metrics",
        durations="interval_duration safety_buffer revoked_safety_buffer issuer_safety_buffer "
        "acme_account_safety_buffer revocation_queue_safety_buffer min_startup_backoff_duration "
        "max_startup_backoff_duration",
        defaults={"interval_duration": 43_200, "safety_buffer": 259_200, "revoked_safety_buffer": 259_200}
        | {"issuer_safety_buffer": 31_536_000, "acme_account_safety_buffer": 2_592_000, "page_size": 1000}
        | {"min_startup_backoff_duration": 300, "max_startup_backoff_duration": 900}
        | {"revocation_queue_safety_buffer": 172_800},
    ),
    "config/acme": RecordSchema(
        "enabled allowed_roles allow_role_ext_key_usage default_directory_policy dns_resolver "
        "challenge_permitted_ip_ranges challenge_excluded_ip_ranges",
        {"allowed_issuers=": "allowed_issuers", "eab_policy_name": "eab_policy"},  # servers store the "="
        durations="max_ttl",
        defaults={"allowed_issuers": ["*"], "allowed_roles": ["*"], "eab_policy": "not-required"}
        | {"default_directory_policy": "sign-verbatim", "max_ttl": 7_776_000},
    ),
}
DEFAULT_REFERENCE_SCHEMA = RecordSchema("default default_follows_latest_issuer")
CEL_ROLE_SCHEMA = RecordSchema("", {"validation_program": "cel_program"}, ignored="name")
_ROLE_SCHEMA = RecordSchema(
    "allow_localhost allowed_domains_template allow_globs_in_identity_templates allow_bare_domains "
    "allow_token_displayname allow_subdomains allow_glob_domains allow_wildcard_certificates allow_any_name "
    "enforce_hostnames allow_ip_sans allowed_ip_sans_cidr server_flag client_flag code_signing_flag "
    "email_protection_flag use_csr_common_name use_csr_sans serial_number_source key_type key_bits use_pss "
    "signature_bits country locality province street_address postal_code generate_lease no_store require_cn "
    "cn_validations allowed_other_sans allowed_serial_numbers allowed_user_ids allowed_uri_sans "
    "allowed_uri_sans_template policy_identifiers ext_key_usage_oids basic_constraints_valid_for_non_ca "
    "not_before not_before_bound not_after not_after_bound no_store_metadata",
    {"ttl_duration": "ttl", "max_ttl_duration": "max_ttl", "issuer": "issuer_ref"}
    | {"allowed_domains_list": "allowed_domains", "key_usage_list": "key_usage", "ou_list": "ou"}
    | {"extended_key_usage_list": "ext_key_usage", "organization_list": "organization"},
    durations="ttl max_ttl not_before_duration",
)
#: The fields of a role that only one product knows, where their default is not empty.
ROLE_DEFAULTS = {
    "serial_number_source": "json-csr",
    "not_before_bound": "permit",
    "not_after_bound": "permit",
}
_ISSUER_SCHEMA = RecordSchema(
    "certificate key_id manual_chain usage revocation_signature_algorithm revoked aia_uris version",
    {"name": "issuer_name", "not_after_behavior": "leaf_not_after_behavior"},
    ignored="id ca_chain serial_number revocation_time revocation_time_utc last_modified",
)
_USAGE_BITS = {"crl-signing": 4, "issuing-certificates": 2, "ocsp-signing": 8}
_BEHAVIORS = {0: "err", 1: "truncate", 2: "permit", 3: "always_enforce_err"}
#: By the numbers of Go's crypto/x509.
_ALGORITHMS = {0: "", 16: "Ed25519", 17: "MLDSA44", 18: "MLDSA65", 19: "MLDSA87"} | {
    first + step: name.format(bits)
    for first, name in ((4, "SHA{}WithRSA"), (10, "ECDSAWithSHA{}"), (13, "SHA{}WithRSAPSS"))
    for step, bits in enumerate((256, 384, 512))
}


def decode_role(plaintext: bytes) -> dict[str, Any] | None:
    """Decode a role. The oldest formats are unsupported: servers convert them on the first read."""
    fields = _ROLE_SCHEMA.decode(plaintext)
    if fields is None or not {"ttl", "generate_lease", "require_cn"} <= fields.keys():
        return None
    try:
        networks = [_format_cidr(network) for network in fields.get("allowed_ip_sans_cidr", ())]
    except KeyError, TypeError, ValueError:
        return None
    return fields | {"allowed_ip_sans_cidr": networks}


def _format_cidr(stored: Mapping[str, str]) -> str:
    return f"{stored['IP']}/{int.from_bytes(b64decode(stored['Mask'])).bit_count()}"


def decode_issuer(plaintext: bytes) -> dict[str, Any] | None:
    """Decode an issuer, including its certificate and the ID of its key."""
    if (fields := _ISSUER_SCHEMA.decode(plaintext)) is None:
        return None
    try:
        # Issuers from before there was a usage for OCSP have no version, and may sign for it.
        usage = fields["usage"] | (0 if fields.pop("version", 0) else _USAGE_BITS["ocsp-signing"])
        urls = {**fields.pop("aia_uris", {})}
        fields |= {
            "certificate": fields["certificate"].strip(),
            "issuer_name": fields.get("issuer_name", ""),
            "key_id": fields["key_id"],
            "revoked": fields.get("revoked", False),
            "manual_chain": fields.get("manual_chain", []),
            "usage": ",".join([*(name for name, bit in _USAGE_BITS.items() if usage & bit), "read-only"]),
            "leaf_not_after_behavior": _enum_name(fields, "leaf_not_after_behavior", _BEHAVIORS),
            "revocation_signature_algorithm": _enum_name(
                fields, "revocation_signature_algorithm", _ALGORITHMS
            ),
            "enable_aia_url_templating": urls.pop("enable_templating", False),
        }
    except AttributeError, KeyError, TypeError:
        return None
    fields |= {name: urls.pop(name, None) or [] for name in _URL_FIELDS.split()}
    reject_unknown_fields(urls | {"usage": usage & ~sum(_USAGE_BITS.values())}, ())
    return fields


def _enum_name(fields: Mapping[str, Any], field: str, names: Mapping[int, str]) -> str:
    """Return the API's name for the number stored in `field`. Raises UnknownFieldsError."""
    if (name := names.get(fields.get(field, 0))) is None:
        raise UnknownFieldsError([field])
    return name
