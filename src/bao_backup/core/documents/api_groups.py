"""The API groups of documents. The OpenBao operator has the first until 0.6, and the second from 0.7 on."""

from __future__ import annotations

from collections.abc import Mapping

GROUPS = ("openbao.org", "kubebao.org")
API_VERSIONS = tuple(f"{group}/v1alpha1" for group in GROUPS)


def annotation_key(annotations: Mapping[str, str], name: str) -> str:
    """The key of the annotation that has this name in either group, and a value. Empty if there is none."""
    return next((key for group in GROUPS if annotations.get(key := f"{group}/{name}")), "")
