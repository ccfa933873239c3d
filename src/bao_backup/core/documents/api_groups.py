"""The API groups of documents. The OpenBao operator uses the first until 0.6, and the second from 0.7."""

from collections.abc import Mapping

GROUPS = ("openbao.org", "kubebao.org")
API_VERSIONS = tuple(f"{group}/v1alpha1" for group in GROUPS)


def annotation_key(annotations: Mapping[str, str], name: str) -> str:
    """Return the key of the non-empty annotation `name` in either API group, or "" if there is none."""
    for group in GROUPS:
        key = f"{group}/{name}"
        if annotations.get(key):
            return key
    return ""
