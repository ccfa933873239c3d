"""The Transit scenario: a key of each type that the server supports, plus derived and convergent variants."""

import re
from base64 import b64encode

from tests.contracts.secrets.scenario import Mount, Part, enable, setting

from bao_backup.core.secrets.transit import KEY_TYPES

ENGINE = "transit/"
TEXT, OTHER_TEXT, CONTEXT = (b64encode(text).decode() for text in (b"card number", b"forged", b"tenant"))
#: These types keep their key material in a KMS or HSM, so no backup contains it.
EXTERNAL = {"external-key", "managed_key"}
#: The extra parameters that creating a key of each type requires.
PARAMETERS = {
    "hmac": {"key_size": 32},
    "ml-dsa": {"parameter_set": "44"},
    "slh-dsa": {"parameter_set": "slh-dsa-sha2-128f"},
    "hybrid": {"parameter_set": "44", "hybrid_key_type_pqc": "ml-dsa", "hybrid_key_type_ec": "ecdsa-p256"},
}
#: The server's error for an unsupported key type. Any other error means that this scenario is incomplete.
LACKS_TYPE = re.compile("unknown key type|only available in enterprise", re.IGNORECASE)


def fill(site, _services):
    """Yield the Transit mount. The server's help omits some key types, so all known types are tried too."""
    enable(site, ENGINE, "transit")
    in_help = re.findall(r'"([\w-]+)"', site.offered(f"{ENGINE}keys/name", "type")["description"])
    known = [name for names in KEY_TYPES.values() for name in names.values()]
    parts = []
    for kind in sorted({*in_help, *known} - EXTERNAL):
        if not _create(site, kind, type=kind, **PARAMETERS.get(kind, {})):
            continue
        parts.append(_key(site, kind))
        key = site.read(f"{ENGINE}keys/{kind}")
        if key["supports_derivation"]:
            assert _create(site, f"{kind}-derived", type=kind, derived=True)
            parts.append(_key(site, f"{kind}-derived", context=CONTEXT))
        if key["supports_derivation"] and key["supports_encryption"]:
            assert _create(site, f"{kind}-convergent", type=kind, derived=True, convergent_encryption=True)
            parts.append(_key(site, f"{kind}-convergent", context=CONTEXT))
    assert {"keys/aes256-gcm96", "keys/hmac"} <= {part.path for part in parts}
    parts += [
        setting(site, ENGINE, "cache-config", {"size": 50}, {"size": 99}),
        setting(site, ENGINE, "config/keys", {"disable_upsert": True}, {"disable_upsert": False}, _no_upsert),
    ]
    yield Mount(ENGINE, parts)


def _create(site, name, **body):
    reply = site.cluster.leader().request("PUT", f"{ENGINE}keys/{name}", body, token=site.cluster.root_token)
    assert reply.status < 300 or LACKS_TYPE.search(reply.body.decode()), f"{name}: {reply.body}"
    return reply.status < 300


def _key(site, name, **context):
    """Return a part that checks that the ciphertexts, signatures and HMACs of each key version stay valid."""
    path = f"{ENGINE}keys/{name}"
    made = [_make(site, name, context)]
    if name not in ("rsa-3072", "rsa-4096"):  # generating a version of these takes seconds
        site.put_data(f"{path}/rotate")
        made.append(_make(site, name, context))
    before = site.read(path)

    def use(site):
        assert (site.read(path) or {}).get("type") == before["type"]
        again = _make(site, name, context)
        for output in (*made, again):
            _check(site, name, context, output)
        assert again["hmac"] == made[-1]["hmac"]
        if before.get("convergent_encryption"):
            assert again["ciphertext"] == made[-1]["ciphertext"]
        assert site.status("GET", f"{ENGINE}export/hmac-key/{name}") >= 400
        assert site.status("DELETE", path) >= 400

    def lose(site):
        site.put_data(f"{path}/config", deletion_allowed=True)
        site.call_api("DELETE", path)

    return Part(f"keys/{name}", use, lose)


def _make(site, name, context):
    key = site.read(f"{ENGINE}keys/{name}")
    output = {"hmac": site.put_data(f"{ENGINE}hmac/{name}", input=TEXT)["hmac"]}
    if key["supports_encryption"]:
        output["ciphertext"] = site.put_data(f"{ENGINE}encrypt/{name}", plaintext=TEXT, **context)[
            "ciphertext"
        ]
    if key["supports_signing"]:
        output["signature"] = site.put_data(f"{ENGINE}sign/{name}", input=TEXT, **context)["signature"]
    return output


def _check(site, name, context, output):
    for field, value in output.items():
        body = {field: value, **context}
        if field == "ciphertext":
            assert site.put_data(f"{ENGINE}decrypt/{name}", **body)["plaintext"] == TEXT
        else:
            verdicts = [
                site.put_data(f"{ENGINE}verify/{name}", input=text, **body) for text in (TEXT, OTHER_TEXT)
            ]
            assert [verdict["valid"] for verdict in verdicts] == [True, False]


def _no_upsert(site):
    name = "mistyped"
    if not (refused := site.refuses(f"{ENGINE}encrypt/{name}", plaintext=TEXT)):
        site.put_data(f"{ENGINE}keys/{name}/config", deletion_allowed=True)
        site.call_api("DELETE", f"{ENGINE}keys/{name}")
    assert refused
