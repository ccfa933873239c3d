"""A root token from unseal keys, where the server's last answer is not what it should be."""

from __future__ import annotations

import json
from base64 import b64encode
from pathlib import Path

import pytest
from tests.adapters.openbao.clients import settings_for
from tests.adapters.scripted import ScriptedServer, reply

from bao_backup.adapters.openbao.root_token import RootTokenGenerator
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.server import LoginError
from bao_backup.core.server.nodes import Leader

PAD = "0123456"


def encoded(token: bytes) -> str:
    """The token as a server sends it."""
    return b64encode(bytes(a ^ b for a, b in zip(token, PAD.encode(), strict=False))).decode().rstrip("=")


def make(folder: Path, pad: str, answer: str) -> str:
    """The token from a server that begins with this one-time pad, and ends with this answer."""
    bodies = {
        "attempt": {"nonce": "n", "otp": pad, "required": 1},
        "update": {"complete": True, "encoded_token": answer},
    }
    scripts = {
        f"/v1/sys/generate-root/{path}": reply(200, json.dumps(body).encode())
        for path, body in bodies.items()
    }
    with ScriptedServer(scripts) as server:
        maker = RootTokenGenerator(Leader(address=server.url), settings_for(server.url, folder=folder))
        return maker.generate(lambda _number, _required: b"share")


def test_the_pad_opens_the_token(tmp_path: Path) -> None:
    """Servers leave out the padding of Base64."""
    assert make(tmp_path, PAD, encoded(b"s.token")) == "s.token"


@pytest.mark.parametrize(
    ("pad", "answer"),
    [
        ("", ""),
        (PAD, "A"),
        (PAD, encoded(b"s.tok")),
        (PAD, encoded(b"s.\xffoken")),
        (PAD, encoded(b"s.\x1b[2Jn")),
    ],
    ids=["nothing", "no Base64", "too short", "no text", "control characters"],
)
def test_an_answer_without_a_token_is_refused(tmp_path: Path, pad: str, answer: str) -> None:
    """No empty or broken token is returned, and the error holds no part of the answer."""
    with pytest.raises(LoginError, match="no token for this attempt") as caught:
        make(tmp_path, pad, answer)
    assert caught.value.__context__ is None


OPENBAO_SETTING, VAULT_SETTING = "disable_unauthed_generate_root_endpoints", "enable_unauthenticated_access"


@pytest.mark.parametrize(
    ("product", "version", "advice"),
    [
        ("OpenBao", "2.7.2", {OPENBAO_SETTING}),
        ("Vault", "2.0.1", {VAULT_SETTING}),
        ("Vault", "1.21.2", {"proxy"}),
        ("", "", {OPENBAO_SETTING, VAULT_SETTING}),
    ],
)
def test_the_advice_follows_product_and_version(tmp_path, product, version, advice):
    """Each product ignores the setting of the other, and Vault 1 has none."""
    with ScriptedServer({"/v1/sys/generate-root/attempt": reply(403, b"{}")}) as server:
        leader = Leader(address=server.url, product=product, version=version)
        with pytest.raises(ConfigurationError) as caught:
            RootTokenGenerator(leader, settings_for(server.url, folder=tmp_path)).generate(
                lambda *_: b"share"
            )
    assert {word for word in (OPENBAO_SETTING, VAULT_SETTING, "proxy") if word in caught.value.hint} == advice
