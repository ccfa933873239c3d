"""Reading unseal keys in the formats in which users keep them.

tests/servers/barrier/test_key_files.py covers the files that real programs write.
"""

import json
import re
from base64 import b64encode, encodebytes
from hashlib import sha512
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from bao_backup.adapters.keys.unseal_keys import read_shares
from bao_backup.core.errors.keys import KeysUnusableError
from bao_backup.executor.keys.files import read_key_files

#: In base64, the second key begins with "//", like a comment.
KEYS = (sha512(b"a").digest()[:33], b"\xff\xff" + sha512(b"b").digest()[:31], sha512(b"c").digest()[:33])
A, B, C = (b64encode(key).decode() for key in KEYS)
HEX = [key.hex() for key in KEYS]
TOKEN = "hvs.Qm4xT8vLr2Zp9KcW7nHd3YbF"
INIT = json.dumps({"unseal_keys_b64": [A, B, C], "unseal_keys_hex": HEX, "root_token": TOKEN}, indent=2)


def encoded(text):
    """The text in base64."""
    return b64encode(text.encode()).decode()


KEPT = {
    "one a line": f"{A}\n{B}\n{C}",
    "hex and base64": f"  {HEX[0].upper()}\n\n{B}\t\n{HEX[2]}\n",
    "comments": f"# prod\n{A}  # alice\n; bob\n{B} // bob\n# {A}\n{C}\n",
    "names": f"Keys of prod, 2 of 3\n-----\nalice: {A}\nbob:\u00a0{B}\ncarol:\n{C}\nroot: {TOKEN}\n{TOKEN}",
    "env file": f"export UNSEAL_KEY_1=\"{A}\"\nUNSEAL_KEY_2='{B}'\nKEY3={C}\nVAULT_TOKEN={TOKEN}\nN=3\n",
    "section": f"[prod]\nkey = {A}\nkey = {B}\nkey = {C}\n",
    "script": f"#!/bin/sh\nset -e\nbao operator unseal {A}\nbao operator unseal {B}\nbao operator unseal {C}",
    "markdown": f"```\n1. {A}\n- `{B}`\n| carol | {C} |\n```\n",
    "pasted YAML": f"```yaml\nunseal_keys_b64:\u00a0\n- {A}\n- {B}\n- {C}\n```\n",
    "title": f"Production\n{A}\n{B}\n{C}",
    "title with digits": f"K8sProdEuWest1\n\n{A}\n{B}\n{C}\n2026-01-02",
    "long title": f"ProductionClusterUnsealKeys\nhttps://wiki.example/teams/platform/openbao/keys\n{A}\n{B}\n{C}",
    "table": f"holder,key\nAnna,{A}\nBen,{B}\nCleo,{C}",
    "holders above": f"AnnaMcDonaldSmith\n{A}\nben@example.com\n{B}\nJos\u00e9\n{C}",
    "holders after labels": f"Key 1: Anna\n{A}\nKey 2: (Ben)\n\n{B}\nKey 3: Cleo Doe\n{C}",
    "commas": f"{A},{B}, {C}",
    "hex in groups": "\n".join(key.hex(" ", 3) for key in KEYS),
    "decrypted in a loop": "".join(HEX),
    "array": json.dumps([A, B, C]),
    "object": json.dumps({"key10": C, "key1": A, "key2": B, "cluster": "prod"}),
    "answer of the API": json.dumps({"data": {"keys": HEX, "keys_base64": [A, B, C]}}),
    "JSON in a text": json.dumps({"Name": "prod", "SecretString": INIT}),
    "messages around JSON": f'Defaulted container "vault" out of: vault, init\n{INIT}\nexit 0\n',
    "log": "".join(f"2026-01-02T03:04:05Z Unseal Key {n}: {key}\n" for n, key in enumerate((A, B, C), 1)),
    "a key added by hand": f"Unseal Key 1: {A}\nUnseal Key 2: {B}\n{C}\n",
    "recovery keys beside them": f"Recovery Key 1: {C}\n" + f"Key 1: {A}\nKey 2: {B}\nKey 3: {C}\n",
    "Secret by hand": f"kind: Secret\ndata:\n  key1: {A}\n  key2: {encoded(B)}\nstringData:\n  key3: {C}\n",
}


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("form", KEPT)
def test_each_unseal_key_file_format_and_encoding_yields_all_keys_in_order(form, encoding):
    text = KEPT[form] if encoding == "utf-8" else KEPT[form].replace("\n", "\r\n")
    assert read_shares(text.encode(encoding)) == KEYS


def test_a_utf8_file_with_unseal_keys_appended_in_utf16_yields_all_keys():
    """PowerShell appends in UTF-16, whatever the file's encoding is."""
    assert read_shares(f"Key 1: {A}\n".encode() + f"Key 2: {B}\r\n{C}\r\n".encode("utf-16")) == KEYS


def test_an_unseal_key_that_a_file_repeats_is_returned_twice():
    """The parser keeps the duplicate, since reporting it is left to the code that validates the keys."""
    assert read_shares(f"{A}\n{A}".encode()) == read_shares(json.dumps({"key1": A, "key2": A}).encode())
    assert read_shares(f"{A}\n{A}".encode()) == (KEYS[0], KEYS[0])


REFUSED = [
    (f"{A}\n{B[:-1]}\n{C}", r"share 2 is not 32 or 33 bytes in hex or base64 \(line 2\)"),
    (f"{A}\n\n{C[:12]}", r"share 2 is not 32 or 33 bytes .*line 3"),
    (f"alice: {A}\nbob: {C[:21]}\n  {C[21:]}", "share 2 is not"),
    (f"Unseal Key 1: {A}\nUnseal Key 2: <lost>\nUnseal Key 3: {C}", "share 2 is not"),
    (json.dumps([A, "lost", C]), "share 2 is not"),
    (json.dumps({"key1": A, "key2": ""}), r"share 2 is not .*\(key2\)"),
    (json.dumps({A: C[:30]}), "share 1 is not"),
    (f"{A}\n{encoded(B)}", "share 2 is encoded twice.*base64 -d"),
    (encoded(HEX[0] + "\n"), "share 1 is encoded twice"),
    (json.dumps({"key1": encoded(A)}), "share 1 is encoded twice"),
    (A.encode().hex(), "share 1 is encoded twice.*xxd -r -p"),
    (encoded(INIT), "encoded twice"),
    (INIT[:100], "neither the JSON output of operator init"),
    (f"kind: Secret\ndata: [{A}", "nor other valid JSON or YAML: line 2"),
    (f"kind: Secret\ndata:\n  key1: {A[:41]}", "not base64"),
    (f"$ANSIBLE_VAULT;1.1;AES256\n{HEX[0]}", "ansible-vault view"),
    ("key1: ENC[AES256_GCM,data:abc]", "sops -d"),
    (f"Initial Root Token: {TOKEN}", "contains no keys"),
    # Deeper than the recursion limit that the Kubernetes client sets, in case its tests ran earlier.
    ('{"a":' * 13_000 + "1" + "}" * 13_000, "too deeply"),
    ("kind: Secret\ndata: " + "[" * 100_000, "too deeply: the limit is 100 levels"),
    (f"{A}\n" * 1001, "limit is 1,000 keys"),
]


@pytest.mark.parametrize(("text", "expected"), REFUSED, ids=range(len(REFUSED)))
def test_a_malformed_unseal_key_file_is_refused_with_the_cause_but_without_its_keys(text, expected):
    with pytest.raises(KeysUnusableError) as caught:
        read_shares(text.encode())
    assert re.search(expected, caught.value.message)
    assert not [key for key in (A, B, C, *HEX) if key[:10] in caught.value.message]


@pytest.mark.parametrize("text", [f"{A}\n{B}\n{C}\n", HEX[0], INIT])
def test_a_key_file_in_line_wrapped_base64_is_refused_as_encoded_twice(text):
    """GNU's base64 breaks its output into lines of 76 characters, as `encodebytes` does."""
    with pytest.raises(KeysUnusableError, match="encoded twice"):
        read_shares(encodebytes(text.encode()))


def test_recovery_keys_are_refused_unless_the_caller_allows_them():
    """Recovery keys can generate a root token, but cannot open a backup."""
    raw = json.dumps({"unseal_keys_b64": None, "recovery_keys_b64": [A, B, C]}).encode()
    assert read_shares(raw, allow_recovery=True) == KEYS
    with pytest.raises(KeysUnusableError, match="recovery keys"):
        read_shares(raw)


@pytest.mark.parametrize(
    "files",
    [
        {"vault-unseal-10": HEX[2], "vault-unseal-2": HEX[1], "vault-unseal-0": HEX[0], "vault-root": TOKEN},
        {"init.json": INIT, "key1": A, "threshold": "2"},
        {"alice": A, "bob": B, "carol": C, "ca.crt": f"-----BEGIN CERTIFICATE-----\n{encoded(A)}\n"},
    ],
)
def test_unseal_keys_are_read_in_order_from_a_mounted_secret(tmp_path, files):
    """The folder has the symlinks that the kubelet creates."""
    (tmp_path / "..data").mkdir()
    for name, text in files.items():
        (tmp_path / "..data" / name).write_text(text)
        (tmp_path / name).symlink_to(f"..data/{name}")
    assert read_shares(read_key_files(tmp_path)) == KEYS


@pytest.mark.parametrize("value", [A, B, HEX[0], f"{A},{C}"])
def test_a_key_given_instead_of_a_file_name_is_refused_without_being_echoed(value):
    with pytest.raises(KeysUnusableError, match="instead of a file name") as caught:
        read_key_files(Path(value))
    assert value[4:14] not in caught.value.message


@given(st.sampled_from(list(KEPT.values())), st.integers(0, 300), st.integers(0, 30), st.binary(max_size=4))
def test_a_randomly_damaged_key_file_yields_keys_or_an_error_that_leaks_no_key(text, at, cut, inserted):
    raw = text.encode()
    try:
        shown = "" if read_shares(raw[:at] + inserted + raw[at + cut :]) else A
    except KeysUnusableError as error:
        shown = error.message
    assert not [key for key in (A, B, C, *HEX) if key[10:30] in shown]
