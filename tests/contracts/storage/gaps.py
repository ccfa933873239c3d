"""The known gaps of S3 servers: the name of each test that is expected to fail, with the reason."""

from __future__ import annotations

from collections.abc import Mapping

_OVERWRITES = "it ignores If-None-Match: a second object takes the place of the first"
_REPLACES = "it ignores If-Match of a write"
_NO_EMPTY_PART = "it refuses an upload in parts without any bytes, and no backup is empty"
_BY_AGE = "it lists objects by their age"
_FOLDERS = "a folder with objects reads as an empty object"

#: These servers store a part that was in flight when its upload was aborted, and then list the upload again.
#: That takes a race, so no test can expect it. Amazon allows it: S3 API Reference, "AbortMultipartUpload".
KEEP_LATE_PARTS = {"versitygw"}
#: These servers check a write's condition and store the object without a lock, so two writers can both pass.
CHECK_WITHOUT_LOCK = {"moto"}

MINIO_GAPS = {"test_replace_what_was_deleted": "it ignores If-Match of a write where there is no object"}
S3_GAPS: Mapping[str, Mapping[str, str]] = {
    "moto": {},
    "rclone": {
        "test_create_twice": _OVERWRITES,
        "test_creates_at_once": _OVERWRITES,
        "test_replace_what_was_replaced": _REPLACES,
        "test_replace_what_was_deleted": _REPLACES,
        "test_replaces_at_once": _REPLACES,
        "test_list_pages": _BY_AGE,
        "test_prefix": _BY_AGE,
    },
    "versitygw": {},
    "garage": {
        "test_create_twice": _OVERWRITES,
        "test_creates_at_once": _OVERWRITES,
        "test_replace_what_was_replaced": _REPLACES,
        "test_replace_what_was_deleted": _REPLACES,
        "test_replaces_at_once": _REPLACES,
        "test_put_and_get[s3-garage-0-0]": _NO_EMPTY_PART,
        "test_put_and_get[s3-garage-1-0]": _NO_EMPTY_PART,
        "test_put_and_get[s3-garage-3-0]": _NO_EMPTY_PART,
    },
    "seaweedfs": {
        "test_prefix": "it lists what is in a folder a before the object a-b",
        "test_list_after[s3-seaweedfs-a/b/2]": "it looks for a/b/2/3 before a/b/2",
        "test_missing[s3-seaweedfs-backups]": _FOLDERS,
        "test_missing[s3-seaweedfs-backups/production/bao]": _FOLDERS,
        "test_keys[s3-seaweedfs-back\\\\slash]": "it replaces a backslash by a slash",
    },
}
