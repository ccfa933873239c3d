"""The known gaps of S3 servers: the name of each test that is expected to fail, with the reason."""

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

MINIO_GAPS = {
    "test_replace_of_a_deleted_object_is_refused_and_creates_nothing": (
        "it ignores If-Match of a write where there is no object"
    )
}
S3_GAPS: Mapping[str, Mapping[str, str]] = {
    "moto": {},
    "rclone": {
        "test_create_on_an_existing_key_is_refused_and_keeps_the_first_object": _OVERWRITES,
        "test_exactly_one_of_several_concurrent_creates_of_a_key_succeeds": _OVERWRITES,
        "test_replace_is_refused_if_the_object_was_overwritten_meanwhile": _REPLACES,
        "test_replace_of_a_deleted_object_is_refused_and_creates_nothing": _REPLACES,
        "test_exactly_one_of_several_concurrent_replacements_of_an_object_succeeds": _REPLACES,
        "test_a_listing_of_several_pages_returns_each_key_once_and_in_order": _BY_AGE,
        "test_list_treats_a_prefix_as_a_folder_and_returns_keys_in_order": _BY_AGE,
        "test_a_large_object_in_a_cloud_is_read_in_ranges": "it sends a range with status 200",
    },
    "versitygw": {},
    "garage": {
        "test_create_on_an_existing_key_is_refused_and_keeps_the_first_object": _OVERWRITES,
        "test_exactly_one_of_several_concurrent_creates_of_a_key_succeeds": _OVERWRITES,
        "test_replace_is_refused_if_the_object_was_overwritten_meanwhile": _REPLACES,
        "test_replace_of_a_deleted_object_is_refused_and_creates_nothing": _REPLACES,
        "test_exactly_one_of_several_concurrent_replacements_of_an_object_succeeds": _REPLACES,
        "test_an_uploaded_object_is_read_back_byte_for_byte[s3-garage-0-0]": _NO_EMPTY_PART,
        "test_an_uploaded_object_is_read_back_byte_for_byte[s3-garage-1-0]": _NO_EMPTY_PART,
        "test_an_uploaded_object_is_read_back_byte_for_byte[s3-garage-3-0]": _NO_EMPTY_PART,
    },
    "seaweedfs": {
        "test_list_treats_a_prefix_as_a_folder_and_returns_keys_in_order": (
            "it lists what is in a folder a before the object a-b"
        ),
        "test_list_with_after_returns_only_the_keys_that_sort_after_it[s3-seaweedfs-a/b/2]": (
            "it looks for a/b/2/3 before a/b/2"
        ),
        "test_head_and_get_raise_not_found_for_a_deleted_key_its_folders_or_a_key_below"
        "[s3-seaweedfs-backups]": _FOLDERS,
        "test_head_and_get_raise_not_found_for_a_deleted_key_its_folders_or_a_key_below"
        "[s3-seaweedfs-backups/production/bao]": _FOLDERS,
        "test_a_key_with_special_characters_round_trips_or_is_refused_if_it_would_change"
        "[s3-seaweedfs-back\\\\slash]": "it replaces a backslash by a slash",
    },
}
