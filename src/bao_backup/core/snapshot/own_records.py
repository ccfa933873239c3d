"""The records that a server writes or deletes by itself, told by their keys.

No list of them is complete. A record that is not listed here counts as a client's.
"""

from __future__ import annotations

import re

#: The prefixes of a server's own records, in the root namespace and in each other one.
OWN_RECORDS = (
    b"core/leader/",
    b"core/cluster/feature-flags",
    b"core/lock",
    b"core/login/",  # locked-out users
    b"core/raft/",
    b"core/versions/",
    # The keyring counts its encryptions, and is stored again with the root key every few minutes.
    b"core/keyring",
    b"core/master",
    b"core/root-key",
    b"core/upgrade/",
    b"sys/token/",
    b"sys/expire/",
    b"sys/counters/",
    b"sys/billing/",
    b"pki-certificate-counts/",
)

_NAMESPACE = rb"(?:namespaces/[^/]+/)?"
#: The folder of a secrets engine or an auth method.
_MOUNT = rb"(?:logical|auth)/[^/]+/"
_CUBBYHOLE = rb"(?:[0-9A-Za-z]{24}|h?[0-9a-f]{40}|h?[0-9a-f]{64})/"
_UUID = rb"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}"
#: Own records in a mount. They match by their exact form: an unversioned KV engine may have such folders.
_OWN_IN_MOUNT = (
    _CUBBYHOLE,  # also a wrapped response
    rb"wal/%b$" % _UUID,  # unfinished changes in other systems
    rb"(?:secret_id|accessor)(?:_local)?/[0-9a-f]{64}",  # AppRole
    rb"(?:whitelist/identity|blacklist/roletag)/",  # logins from AWS
    rb"packer/(?:local-aliases/)?buckets/",  # the first login of an account adds an entity
    rb"oidc_tokens/(?:named|public)_keys/",
    rb"static-role/",  # rotated passwords
    rb"otp/[0-9a-f]{40}",  # SSH, and the rest PKI
    rb"(?:certs|revoked|delta-wal)/(?:[0-9a-f]{2}[-:]){7}",
    rb"(?:unified-)?crls/(?:%b|config$)" % _UUID,
    rb"config/auto-tidy-last-run$",
)
_OWN = re.compile(
    rb"%b(?:%b|%b(?:%b))"
    % (_NAMESPACE, b"|".join(map(re.escape, OWN_RECORDS)), _MOUNT, b"|".join(_OWN_IN_MOUNT))
)


def is_own_record(key: bytes) -> bool:
    """Whether a server may write or delete this record by itself."""
    return _OWN.match(key) is not None


_IN_MOUNT = re.compile(_NAMESPACE + _MOUNT + rb"(.+)", re.DOTALL)
#: Paths that a server deletes by itself within minutes after it became active: what has expired, and what an
#: upgrade writes elsewhere. Wider than `_OWN_IN_MOUNT`, since a lost lasting record fails a drill.
_DELETED_BY_SERVER = re.compile(
    _CUBBYHOLE + rb"|wal/"
    rb"|(?:secret_id|accessor)(?:_local)?/"
    rb"|(?:whitelist|blacklist)/"
    rb"|(?:packer|oidc_tokens/public_keys)/|casesensitivity$"  # identities
    rb"|otp/|public_key$|config/ca_bundle"  # SSH, and the next line PKI
    rb"|(?:certs|revoked|crls|acme|delta-wal|cross-revocation-queue)/|crl$|delta-crl$|unified-"
)


def is_lasting_record(key: bytes) -> bool:
    """Whether it belongs to a secret engine or a login method, and stays until somebody deletes it."""
    found = _IN_MOUNT.match(key)
    return found is not None and _DELETED_BY_SERVER.match(found[1]) is None
