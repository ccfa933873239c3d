"""`spec.backup.target.s3`, `gcs` and `azure`: options that only one provider has."""

from __future__ import annotations

from enum import StrEnum
from typing import Annotated, ClassVar

import msgspec
from msgspec import Meta

from bao_backup.core.documents.object_rules import (
    READ_AT_ONCE,
    TAG_RULES,
    check_storage_class,
    in_archive,
)
from bao_backup.core.documents.schema.checks import (
    check_bucket,
    check_endpoint,
)
from bao_backup.core.documents.schema.part import DocumentPart, checked
from bao_backup.core.documents.schema.rules import Given, Matches, OneOf, Rule, only_if
from bao_backup.core.storage.providers import Provider

#: The reasons for refusing these options.
NO_CUSTOMER_KEYS = (
    "expected AES256, aws:kms or aws:kms:dsse: with SSE-C the key would have to be beside each request, in "
    "whatever lists, verifies or restores, and a backup is lost with it"
)
NO_SCOPE = (
    "expected none: blocks are uploaded without naming a scope; set the container's default encryption scope"
)


class Encryption(StrEnum):
    """Server-side encryption of S3."""

    AES256 = "AES256"
    KMS = "aws:kms"
    KMS_DSSE = "aws:kms:dsse"
    #: Recognised, but refused: see `S3Options.faults`.
    CUSTOMER = "SSE-C"


class Checksum(StrEnum):
    """The checksum that S3 verifies and stores for each part."""

    SHA256 = "SHA256"
    CRC64NVME = "CRC64NVME"


class S3Options(DocumentPart, frozen=True, kw_only=True):
    """Options that only S3 has."""

    rules: ClassVar[tuple[Rule, ...]] = (
        Rule("sse", ~OneOf("sse", (Encryption.CUSTOMER,)), NO_CUSTOMER_KEYS),
        Rule(
            "sse",
            ~Given("kmsKeyId") | OneOf("sse", (Encryption.KMS, Encryption.KMS_DSSE)),
            "expected aws:kms or aws:kms:dsse, since there is a kmsKeyId",
        ),
        Rule("storageClass", ~in_archive(Provider.S3), READ_AT_ONCE),
        *TAG_RULES,
        only_if("stsEndpoint", Matches("stsEndpoint", "^https://"), "expected a URL with https"),
    )

    region: Annotated[
        Annotated[str, Meta(max_length=64)] | None,
        Meta(description="Wins over the target's region; empty: the default region."),
    ] = None
    use_path_style: Annotated[bool | None, Meta(description="Wins over the target's usePathStyle.")] = None
    role_arn: Annotated[
        Annotated[str, Meta(max_length=2048)] | None,
        Meta(description="Wins over the target's roleArn; empty: no role."),
    ] = None
    sse: Annotated[Encryption | None, Meta(description="Server-side encryption of the objects.")] = None
    kms_key_id: Annotated[
        str, Meta(max_length=2048, description="The KMS key; only with sse aws:kms or aws:kms:dsse.")
    ] = ""
    storage_class: Annotated[
        str,
        Meta(max_length=64),
        checked(check_storage_class, "Another name of the target's storageClass."),
    ] = ""
    tags: Annotated[
        dict[str, Annotated[str, Meta(max_length=256)]],
        Meta(max_length=10, description="Another name of the target's tags."),
    ] = msgspec.field(default_factory=dict)
    checksum: Annotated[
        Checksum | None,
        Meta(description="What the store compares and keeps for each part, beside the request's signature."),
    ] = None
    sts_endpoint: Annotated[
        str,
        Meta(max_length=2048),
        checked(check_endpoint, "URL of the token service; empty: the store's own, or Amazon's."),
    ] = ""
    object_lock: Annotated[
        bool,
        Meta(description="The bucket's default retention locks objects: a refused delete is expected."),
    ] = False


class GcsOptions(DocumentPart, frozen=True, kw_only=True):
    """Options that only Google Cloud Storage has."""

    project: Annotated[str, Meta(max_length=128, description="Google Cloud project.")] = ""
    kms_key_name: Annotated[
        str,
        Meta(
            max_length=2048,
            description="Cloud KMS key of the objects, projects/P/locations/L/keyRings/R/cryptoKeys/K.",
        ),
    ] = ""


class AzureOptions(DocumentPart, frozen=True, kw_only=True):
    """Options that only Azure Blob Storage has."""

    rules: ClassVar[tuple[Rule, ...]] = (Rule("encryptionScope", ~Given("encryptionScope"), NO_SCOPE),)

    storage_account: Annotated[
        str, Meta(min_length=1, max_length=64, description="Name of the storage account.")
    ]
    container: Annotated[
        str, Meta(max_length=255), checked(check_bucket, "Container; empty: the bucket's name.")
    ] = ""
    encryption_scope: Annotated[
        str, Meta(max_length=64, description="Refused: set the container's default encryption scope.")
    ] = ""
