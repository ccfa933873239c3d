"""A target's provider options (`s3`, `gcs`, `azure`), and the rules for tags, metadata and storage class.

Each limit is that of the strictest store with the option, so that documents are portable between stores:

- Ten tags, with keys of 128 and values of 256 characters (Amazon S3 User Guide, "Categorizing your objects
  using tags"; Azure Storage, "Set Blob Tags").
- 2 KiB of ASCII metadata (Amazon S3 User Guide, "Working with object metadata"), whose names are identifiers
  (Azure Storage, "Setting and retrieving properties and metadata").
"""

from enum import StrEnum
from typing import Annotated, ClassVar

import msgspec
from msgspec import Meta

from bao_backup.core.documents.schema.checks import (
    TextRule,
    check_bucket,
    check_endpoint,
)
from bao_backup.core.documents.schema.part import DocumentPart, with_rule
from bao_backup.core.documents.schema.rules import (
    EachKey,
    EachValue,
    IsSet,
    Matches,
    MaxTotalLength,
    OneOf,
    Rule,
    only_if,
)
from bao_backup.core.storage.providers import Provider

#: The messages for unsupported options.
SSE_C_UNSUPPORTED = (
    "expected AES256, aws:kms or aws:kms:dsse: SSE-C is not supported, because every command that lists, "
    "verifies or restores would need the key, and losing the key would lose the backups"
)
ENCRYPTION_SCOPE_UNSUPPORTED = (
    "expected no value: uploads cannot specify a scope; set the container's default encryption scope instead"
)

#: The size limit of an object's metadata, names and values together, in bytes.
MAX_METADATA_BYTES = 2048
_TAG_CHARACTER = r"[A-Za-z0-9 +\-.:=_/]"

check_storage_class = TextRule(
    expected='expected a name such as "STANDARD_IA" or "Cool"', pattern=r"[A-Za-z][A-Za-z0-9_-]*"
)

TAG_RULES = (
    Rule(
        "tags",
        EachKey("tags", rf"{_TAG_CHARACTER}{{1,128}}", excluded="(?i)^aws:"),
        "expected keys of 1 to 128 letters, digits, spaces and + - . : = _ /, without the prefix aws:",
    ),
    Rule(
        "tags",
        EachValue("tags", f"{_TAG_CHARACTER}*"),
        "expected values of letters, digits, spaces and + - . : = _ /",
    ),
)
METADATA_RULES = (
    Rule(
        "metadata",
        EachKey("metadata", "[a-z][a-z0-9_]{0,127}"),
        "expected names that begin with a letter and contain only lower-case letters, digits and _",
    ),
    Rule(
        "metadata",
        EachValue("metadata", "[!-~](?:[ -~]*[!-~])?"),
        "expected non-empty ASCII values without leading or trailing spaces",
    ),
    Rule(
        "metadata",
        MaxTotalLength("metadata", MAX_METADATA_BYTES),
        f"expected names and values to total at most {MAX_METADATA_BYTES} bytes",
    ),
)


#: The message for storage classes without immediate reads.
EXPECTED_IMMEDIATE_ACCESS = (
    "expected a class with immediate access: receipts, verify and restore need to read the objects"
)


def uses_archive_class(provider: Provider) -> OneOf:
    """Return the condition that `storageClass` is an archive class, which has no immediate access."""
    return OneOf("storageClass", tuple(sorted(provider.facts.archive_classes)))


class Encryption(StrEnum):
    """Server-side encryption of S3."""

    AES256 = "AES256"
    KMS = "aws:kms"
    KMS_DSSE = "aws:kms:dsse"
    #: Recognised, but rejected: see `S3Options.rules`.
    CUSTOMER = "SSE-C"


class Checksum(StrEnum):
    """The checksum that S3 verifies and stores for each part."""

    SHA256 = "SHA256"
    CRC64NVME = "CRC64NVME"


class S3Options(DocumentPart, frozen=True, kw_only=True):
    """Options that only S3 has."""

    rules: ClassVar[tuple[Rule, ...]] = (
        Rule("sse", ~OneOf("sse", (Encryption.CUSTOMER,)), SSE_C_UNSUPPORTED),
        Rule(
            "sse",
            ~IsSet("kmsKeyId") | OneOf("sse", (Encryption.KMS, Encryption.KMS_DSSE)),
            "expected aws:kms or aws:kms:dsse, because kmsKeyId is set",
        ),
        Rule("storageClass", ~uses_archive_class(Provider.S3), EXPECTED_IMMEDIATE_ACCESS),
        *TAG_RULES,
        only_if("stsEndpoint", Matches("stsEndpoint", "^https://"), "expected an https URL"),
    )

    region: Annotated[
        Annotated[str, Meta(max_length=64)] | None,
        Meta(description="Overrides the target's region; empty means us-east-1. Default: the target's."),
    ] = None
    use_path_style: Annotated[
        bool | None, Meta(description="Overrides the target's usePathStyle. Default: the target's.")
    ] = None
    role_arn: Annotated[
        Annotated[str, Meta(max_length=2048)] | None,
        Meta(description="Overrides the target's roleArn; empty means no role. Default: the target's."),
    ] = None
    sse: Annotated[Encryption | None, Meta(description="Server-side encryption of the objects.")] = None
    kms_key_id: Annotated[
        str, Meta(max_length=2048, description="The KMS key; only with sse aws:kms or aws:kms:dsse.")
    ] = ""
    storage_class: Annotated[
        str,
        Meta(max_length=64),
        with_rule(check_storage_class, "Alias of the target's storageClass."),
    ] = ""
    tags: Annotated[
        dict[str, Annotated[str, Meta(max_length=256)]],
        Meta(max_length=10, description="Alias of the target's tags."),
    ] = msgspec.field(default_factory=dict)
    checksum: Annotated[
        Checksum | None,
        Meta(
            description=(
                "Checksum that the store verifies and keeps for each part, in addition to the request "
                "signature."
            )
        ),
    ] = None
    sts_endpoint: Annotated[
        str,
        Meta(max_length=2048),
        with_rule(check_endpoint, "HTTPS URL of STS. Default: the store's own endpoint, or Amazon's."),
    ] = ""
    object_lock: Annotated[
        bool,
        Meta(
            description=(
                "Set if the bucket's default retention locks objects, so that refused deletes are expected."
            )
        ),
    ] = False


class GcsOptions(DocumentPart, frozen=True, kw_only=True):
    """Options that only Google Cloud Storage has."""

    project: Annotated[
        str, Meta(max_length=128, description="Project for the script that the policy command prints.")
    ] = ""
    kms_key_name: Annotated[
        str,
        Meta(
            max_length=2048,
            description="Cloud KMS key of the objects, projects/P/locations/L/keyRings/R/cryptoKeys/K.",
        ),
    ] = ""


class AzureOptions(DocumentPart, frozen=True, kw_only=True):
    """Options that only Azure Blob Storage has."""

    rules: ClassVar[tuple[Rule, ...]] = (
        Rule("encryptionScope", ~IsSet("encryptionScope"), ENCRYPTION_SCOPE_UNSUPPORTED),
    )

    storage_account: Annotated[
        str, Meta(min_length=1, max_length=64, description="Name of the storage account.")
    ]
    container: Annotated[
        str,
        Meta(max_length=255),
        with_rule(check_bucket, "Name of the container. Default: the value of bucket."),
    ] = ""
    encryption_scope: Annotated[
        str,
        Meta(
            max_length=64, description="Not supported: set the container's default encryption scope instead."
        ),
    ] = ""
