"""The development cluster's data, and its encoding as snapshot records with realistic storage paths.

`Barrier` imitates the value format of OpenBao 2.4.4: four bytes of key term, one of version, twelve of nonce,
the ciphertext, and sixteen of tag. It only obfuscates values, and does not protect them from attackers.
"""

import hashlib
import uuid
from dataclasses import dataclass, field, replace

import msgspec

_UUID_NAMESPACE = uuid.UUID("5b1e9a4c-6f1d-4c53-9a49-0f3b6e5f2d10")
MOUNT = f"logical/{uuid.uuid5(_UUID_NAMESPACE, 'secret/')}"
_SECRETS_PREFIX = f"{MOUNT}/data/"
#: The record with all data except the secrets, in the format that `open_records` reads.
_CONTENT_KEY = "core/development"
#: Tokens have a record of their own: as on a real server, a login changes no other record.
_TOKENS_KEY = "sys/token/development"

#: path -> capabilities; a path that ends in "*" is a prefix.
Policy = dict[str, tuple[str, ...]]

TERM_SIZE = 4
NONCE_SIZE = 12
TAG_SIZE = 16
HEADER_SIZE = TERM_SIZE + 1 + NONCE_SIZE
VERSION = b"\x02"


@dataclass(slots=True)
class Secret:
    """A secret of the kv engine: its newest version only."""

    data: dict[str, object]
    version: int = 1
    created: str = ""


@dataclass(slots=True)
class Logins:
    """The accounts. All have the policy "snapshot", except those that are named "restore"."""

    #: user name -> password
    users: dict[str, str] = field(default_factory=dict)
    #: role id -> secret id
    app_roles: dict[str, str] = field(default_factory=dict)
    #: mount -> role -> the tokens that are accepted; no signature is checked, each is like a password
    jwts: dict[str, dict[str, set[str]]] = field(default_factory=dict)


@dataclass(slots=True)
class Content:
    """The data that a snapshot contains, and that a restore replaces."""

    #: The cluster's id and name.
    id: str
    name: str
    root_token: str
    #: token -> the names of its policies
    tokens: dict[str, tuple[str, ...]]
    policies: dict[str, Policy]
    logins: Logins
    secrets: dict[str, Secret]

    def records(self, barrier: Barrier, version: str) -> dict[bytes, bytes]:
        """Encode the data as records, sorted by key.

        Only those that are plain on a real server stay plain.
        """
        seal = {"type": "shamir", "secret_shares": 1, "secret_threshold": 1, "pgp_keys": None, "nonce": ""}
        to_encrypt: dict[str, object] = {
            "core/keyring": {"term": barrier.term},
            "core/mounts": ["secret/", "sys/", "cubbyhole/"],
            "core/cluster/local/info": {"name": self.name, "id": self.id},
            f"core/versions/{version}": {"version": version},
            _CONTENT_KEY: replace(self, secrets={}, tokens={}),
            _TOKENS_KEY: self.tokens,
            **{f"sys/policy/{name}": rules for name, rules in self.policies.items()},
            **{f"{_SECRETS_PREFIX}{path}": secret for path, secret in self.secrets.items()},
        }
        for token, policies in self.tokens.items():
            name = uuid.uuid5(_UUID_NAMESPACE, token).hex
            to_encrypt[f"sys/token/id/h{name}"] = {"policies": policies}
            to_encrypt[f"sys/expire/id/auth/token/create/h{name}"] = {"ttl": 0}
        sealed = {key: barrier.seal(msgspec.json.encode(value)) for key, value in to_encrypt.items()}
        sealed["core/seal-config"] = msgspec.json.encode(seal)
        # Under the unseal key on a real server; here it only has to change with that key.
        sealed["core/hsm/barrier-unseal-keys"] = b"\x0a" + barrier.seal(b"unseal keys")
        return {key.encode(): sealed[key] for key in sorted(sealed)}


def open_records(barrier: Barrier, records: dict[bytes, bytes]) -> Content:
    """Decrypt the records. Raises BarrierError for another key."""
    content = msgspec.json.decode(barrier.open(records.get(_CONTENT_KEY.encode(), b"")), type=Content)
    secrets = {
        key.decode().removeprefix(_SECRETS_PREFIX): msgspec.json.decode(barrier.open(value), type=Secret)
        for key, value in records.items()
        if key.startswith(_SECRETS_PREFIX.encode())
    }
    tokens = msgspec.json.decode(
        barrier.open(records.get(_TOKENS_KEY.encode(), b"")), type=dict[str, tuple[str, ...]]
    )
    return replace(content, secrets=secrets, tokens=tokens)


class BarrierError(Exception):
    """The value was sealed with another key, or is not sealed."""


class Barrier:
    """Seals and opens values; the same value always becomes the same bytes."""

    def __init__(self, key: bytes, term: int = 1) -> None:
        self._key = key
        self.term = term

    def seal(self, plain: bytes) -> bytes:
        """Encrypt a value."""
        nonce = self._digest(plain, NONCE_SIZE)
        ciphertext = self._xor_keystream(nonce, plain)
        header = self.term.to_bytes(TERM_SIZE, "big") + VERSION + nonce
        return header + ciphertext + self._digest(nonce + ciphertext, TAG_SIZE)

    def open(self, sealed: bytes) -> bytes:
        """Decrypt a value. Raises BarrierError."""
        nonce = sealed[TERM_SIZE + 1 : HEADER_SIZE]
        ciphertext = sealed[HEADER_SIZE:-TAG_SIZE]
        tag = sealed[-TAG_SIZE:]
        if len(sealed) < HEADER_SIZE + TAG_SIZE or self._digest(nonce + ciphertext, TAG_SIZE) != tag:
            raise BarrierError("the data was sealed with another key, or is not sealed")
        return self._xor_keystream(nonce, ciphertext)

    def _digest(self, content: bytes, size: int) -> bytes:
        return hashlib.blake2b(content, key=self._key, digest_size=size).digest()

    def _xor_keystream(self, nonce: bytes, content: bytes) -> bytes:
        stream = hashlib.shake_256(self._key + nonce).digest(len(content))
        mixed = int.from_bytes(content, "big") ^ int.from_bytes(stream, "big")
        return mixed.to_bytes(len(content), "big")
