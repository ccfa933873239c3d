"""Maps the known errors with which servers reject a write to messages that are safe to show.

Servers report many definite rejections with status 500, and their error text may contain a secret from the
request.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from bao_backup.adapters.openbao.errors import Reply
from bao_backup.core.secrets.plan import CONFLICT


class Reason(NamedTuple):
    """An error after which the server has certainly not stored the write."""

    #: A part of the server's error, or several that must all occur. Case does not matter.
    signs: str | tuple[str, ...]
    #: Why the item is not restored, and what to do.
    words: str


TOO_LARGE = "the item is too large for the server"
_LISTENER = "in the server's listener"
#: Errors that any write may get.
_COMMON = (
    Reason("check-and-set", CONFLICT),
    Reason("key being too large", "the path is too long for the server's storage"),
    Reason(
        "value being too large", f"{TOO_LARGE}; raise max_entry_size in the server's storage configuration"
    ),
    Reason("too large", TOO_LARGE),
    Reason("JSON string value exceeds", f"{TOO_LARGE}; raise max_json_string_value_length {_LISTENER}"),
    Reason(
        "JSON object exceeds", f"the item has too many fields; raise max_json_object_entry_count {_LISTENER}"
    ),
    Reason(
        "JSON array exceeds",
        f"the item has a list that is too long; raise max_json_array_element_count {_LISTENER}",
    ),
    Reason(
        "exceeds allowed nesting depth", f"the item is nested too deeply; raise max_json_depth {_LISTENER}"
    ),
    Reason(
        "maximum number of strings",
        f"the item has too many strings; raise max_request_json_strings {_LISTENER}",
    ),
    Reason("maximum estimated memory", f"{TOO_LARGE}; raise max_request_json_memory {_LISTENER}"),
    Reason(
        "plugin not found in the catalog",
        "its plugin, or that version of it, is missing on the server; register the plugin",
    ),
    Reason(
        ("failed to parse policy", "invalid capability"),
        "the policy has a capability that this server does not support; secrets get shows its rules",
    ),
    Reason(
        ("failed to parse policy", "invalid key"),
        "the policy has a keyword that this server does not support; secrets get shows its rules",
    ),
)


def known_reason(reply: Reply, reasons: Sequence[Reason] = ()) -> str:
    """Return the message of the first known or common error that matches the response, or ""."""
    errors = reply.decode().get("errors")
    text = " ".join(map(str, errors)).lower() if isinstance(errors, list) else ""
    for fragments, message in (*reasons, *_COMMON):
        required = (fragments,) if isinstance(fragments, str) else fragments
        if all(fragment.lower() in text for fragment in required):
            return message
    return ""
