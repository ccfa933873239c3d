"""Maps the known errors with which servers reject a write to messages that are safe to show.

Servers report many definite rejections with status 500, and their error text may contain a secret from the
request.
"""

from collections.abc import Sequence
from typing import NamedTuple

from bao_backup.adapters.openbao.responses import ApiResponse
from bao_backup.core.secrets.plan import CONFLICT_REASON


class KnownError(NamedTuple):
    """An error after which the server has certainly not stored the write."""

    #: A part of the server's error, or several that must all occur. Case does not matter.
    fragments: str | tuple[str, ...]
    #: Why the item is not restored, and what to do.
    message: str


TOO_LARGE = "the item is too large for the server"
_IN_LISTENER = "in the server's listener"
#: Errors that any write may get.
_COMMON_ERRORS = (
    KnownError("check-and-set", CONFLICT_REASON),
    KnownError("key being too large", "the path is too long for the server's storage"),
    KnownError(
        "value being too large", f"{TOO_LARGE}; raise max_entry_size in the server's storage configuration"
    ),
    KnownError("too large", TOO_LARGE),
    KnownError(
        "JSON string value exceeds", f"{TOO_LARGE}; raise max_json_string_value_length {_IN_LISTENER}"
    ),
    KnownError(
        "JSON object exceeds",
        f"the item has too many fields; raise max_json_object_entry_count {_IN_LISTENER}",
    ),
    KnownError(
        "JSON array exceeds",
        f"the item has a list that is too long; raise max_json_array_element_count {_IN_LISTENER}",
    ),
    KnownError(
        "exceeds allowed nesting depth", f"the item is nested too deeply; raise max_json_depth {_IN_LISTENER}"
    ),
    KnownError(
        "maximum number of strings",
        f"the item has too many strings; raise max_request_json_strings {_IN_LISTENER}",
    ),
    KnownError("maximum estimated memory", f"{TOO_LARGE}; raise max_request_json_memory {_IN_LISTENER}"),
    KnownError(
        "plugin not found in the catalog",
        "its plugin, or that version of it, is missing on the server; register the plugin",
    ),
    KnownError(
        ("failed to parse policy", "invalid capability"),
        "the policy has a capability that this server does not support; secrets get shows its rules",
    ),
    KnownError(
        ("failed to parse policy", "invalid key"),
        "the policy has a keyword that this server does not support; secrets get shows its rules",
    ),
)


def explain_known_error(response: ApiResponse, known_errors: Sequence[KnownError] = ()) -> str:
    """Return the message of the first known or common error that matches the response, or ""."""
    errors = response.decode().get("errors")
    text = " ".join(map(str, errors)).lower() if isinstance(errors, list) else ""
    for fragments, message in (*known_errors, *_COMMON_ERRORS):
        required = (fragments,) if isinstance(fragments, str) else fragments
        if all(fragment.lower() in text for fragment in required):
            return message
    return ""
