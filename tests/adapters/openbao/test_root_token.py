"""Generating a root token from unseal keys, including malformed responses and refusals."""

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
    """Encode a token as a server does: XORed with the one-time pad, in base64 without padding."""
    return b64encode(bytes(a ^ b for a, b in zip(token, PAD.encode(), strict=False))).decode().rstrip("=")


def make(folder: Path, pad: str, answer: str) -> str:
    """Generate a root token on a server that hands out `pad` and finally returns `answer`."""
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


def test_the_root_token_is_decoded_with_the_one_time_pad(tmp_path: Path) -> None:
    """Servers omit the base64 padding."""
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
def test_an_empty_or_malformed_encoded_token_is_a_login_error(tmp_path: Path, pad: str, answer: str) -> None:
    """The error chains no other exception, which might contain part of the response."""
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
def test_a_403_on_generate_root_gets_a_hint_that_fits_the_product_and_version(
    tmp_path, product, version, advice
):
    """Each product ignores the other's setting, and Vault 1 has no such setting."""
    with ScriptedServer({"/v1/sys/generate-root/attempt": reply(403, b"{}")}) as server:
        leader = Leader(address=server.url, product=product, version=version)
        with pytest.raises(ConfigurationError) as caught:
            RootTokenGenerator(leader, settings_for(server.url, folder=tmp_path)).generate(
                lambda *_: b"share"
            )
    assert {word for word in (OPENBAO_SETTING, VAULT_SETTING, "proxy") if word in caught.value.hint} == advice
