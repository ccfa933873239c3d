"""Rules for a target's object options: tags, metadata and storage class.

The limits are those of the strictest store that has the option, so that a document moves from one to another:
ten tags with keys of 128 and values of 256 characters (Amazon S3 User Guide, "Categorizing your objects using
tags"; Azure Storage, "Set Blob Tags"), 2 KiB of metadata in ASCII (Amazon S3 User Guide, "Working with object
metadata") whose names are identifiers (Azure Storage, "Setting and retrieving properties and metadata").
"""

from __future__ import annotations

from bao_backup.core.documents.schema.checks import TextRule
from bao_backup.core.documents.schema.rules import AtMost, EachKey, EachValue, OneOf, Rule
from bao_backup.core.storage.providers import Provider

#: The size limit of an object's metadata, names and values together, in bytes.
LARGEST_METADATA = 2048
_TAG = r"[A-Za-z0-9 +\-.:=_/]"

check_storage_class = TextRule(
    expected='expected a name such as "STANDARD_IA" or "Cool"', pattern=r"[A-Za-z][A-Za-z0-9_-]*"
)

TAG_RULES = (
    Rule(
        "tags",
        EachKey("tags", rf"{_TAG}{{1,128}}", excluded="(?i)^aws:"),
        "expected keys of 1 to 128 letters, digits, spaces and + - . : = _ /, without the prefix aws:",
    ),
    Rule(
        "tags",
        EachValue("tags", f"{_TAG}*"),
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
        AtMost("metadata", LARGEST_METADATA),
        f"expected names and values to total at most {LARGEST_METADATA} bytes",
    ),
)


#: The message for storage classes without immediate reads.
READ_AT_ONCE = "expected a class with immediate access: receipts, verify and restore need to read the objects"


def in_archive(provider: Provider) -> OneOf:
    """Whether `storageClass` is one of the provider's archive classes, which do not allow immediate reads."""
    return OneOf("storageClass", tuple(sorted(provider.facts.archive_classes)))
