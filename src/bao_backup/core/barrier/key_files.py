"""Finds the unseal keys in a file: as the servers' commands print them, and as people and tools keep them.

Keys stay in their order. A text that looks like a damaged key is reported, and no error shows a key.
"""

from __future__ import annotations

import json
import re
from base64 import b64decode
from collections.abc import Callable, Iterable, Iterator, Mapping
from itertools import islice
from typing import NamedTuple

from bao_backup.core.barrier.aes_gcm import KEY_SIZE
from bao_backup.core.barrier.key_encoding import (
    Wrapping,
    decode_key_text,
    resembles_key,
    wrapping_of_file,
    wrapping_of_word,
)
from bao_backup.core.decoding import Limit, LimitError, check_shape, decode_text
from bao_backup.core.errors.keys import KeysUnusableError

#: Returns the documents of a YAML text, with every scalar as text. Its ValueError quotes nothing.
LoadYaml = Callable[[str], list[object]]

_READ = "read the unseal keys"
#: A seal has at most 255 shares, and a file may hold those of several seals.
MOST_KEYS = 1000
#: The lists of `operator init`, `rekey` and `rotate-keys`, and of their API. Each has all keys.
_UNSEAL_LISTS = ("unseal_keys_b64", "keys_base64", "unseal_keys_hex", "keys")
_RECOVERY_LISTS = ("recovery_keys_b64", "recovery_keys_base64", "recovery_keys_hex", "recovery_keys")
_YAML = re.compile(r"^(?:kind|keys_base64|(?:unseal|recovery)_keys_(?:b64|hex)):", re.MULTILINE)
_JSON = re.compile(r'^ *(?:\{\s*["}]|\[\s*["{\]])|\A\s*\{', re.MULTILINE)
#: A key in what these commands print for people.
_PRINTED = re.compile(r"\b(?:(?:Unseal|Recovery) )?Key \d+(?: fingerprint)?:")
#: A name that promises one key: "Unseal Key 2", "UNSEAL_KEY_2", "vault-unseal-2".
_NUMBERED = re.compile(r"(?:key|unseal|share)[-_. ]?\d+[\"']?\s*(?:[:=]|$)", re.IGNORECASE)
#: Longer than the words of a sentence. One part of a key that is broken in two is as long.
_LONG_WORD = re.compile(r"[A-Za-z0-9+/]{22,}={0,2}")
_TOKEN = re.compile(r"(?<![\w+/])(?:hv)?[sbr]\.[\w.-]{20,}")
_COMMENT = re.compile(r"(?:^|\s)(?:#|//\s).*|^\s*;.*")
#: The fence of pasted Markdown, and what is left of UTF-16 that PowerShell appended to a file in UTF-8.
_NOISE = re.compile(r"^```[a-z]*$|^\ufffd{2}|\x00", re.MULTILINE)
#: gpg prints a key without a line end, so several decrypted keys may form one word.
_HEX_SHARE = re.compile(r"[0-9a-f]{66}")
_MALFORMED = Wrapping(
    "is not 32 or 33 bytes in hex or base64",
    "put one share on each line, as operator init printed it, and begin other lines with #",
)


class _Found(NamedTuple):
    """A key, or why the text in its place is none."""

    key: bytes | Wrapping
    #: "line 3", or the name of an entry.
    place: str
    recovery: bool = False


def find_shares(
    source: bytes | Mapping[str, bytes], load_yaml: LoadYaml, *, recovery: bool = False
) -> list[bytes | KeysUnusableError]:
    """The shares in a file, or in the files of a folder by name. Raises KeysUnusableError.

    A malformed share is returned as its error, since the others may be enough.
    With `recovery`, recovery keys count where there are no unseal keys.
    """
    try:
        found = list(islice(_in_value(source, "", load_yaml), MOST_KEYS + 1))
    except (RecursionError, LimitError) as error:
        why = str(error) if isinstance(error, LimitError) else Limit.DEPTH
        raise KeysUnusableError(_READ, why, hint=_MALFORMED.hint) from None
    if len(found) > MOST_KEYS:
        why = f"the input is too large: the limit is {MOST_KEYS:,} keys"
        raise KeysUnusableError(_READ, why, hint="check that this is the right file")
    wanted = [each for each in found if not each.recovery]
    if found and not wanted and not recovery:
        why = "these are recovery keys, which cannot open a backup: the cluster has an automatic seal"
        raise KeysUnusableError(
            _READ, why, hint="use the option for that seal, such as --static-key or --transit"
        )
    shares: list[bytes | KeysUnusableError] = []
    for number, each in enumerate(wanted or found, 1):
        if isinstance(each.key, Wrapping):
            place = f" ({each.place})" if each.place else ""
            why = f"share {number} {each.key.state}{place}"
            shares.append(KeysUnusableError(_READ, why, hint=each.key.hint))
        else:
            shares.append(each.key)
    if not shares:
        raise KeysUnusableError(_READ, "the input contains no keys", hint="put one share on each line")
    return shares


def _in_value(value: object, name: str, load_yaml: LoadYaml) -> Iterator[_Found]:
    """The keys in a file, or in a value of JSON or YAML. `name` is empty for the whole file."""
    if isinstance(value, bytes):
        yield from _in_bytes(value, name, load_yaml)
    elif isinstance(value, str):
        yield from _in_text(value, name, load_yaml)
    elif isinstance(value, list):
        for each in value:
            inner = list(_in_value(each, name or "the list", load_yaml))
            promised = isinstance(each, str) and (not name or name in _UNSEAL_LISTS)
            yield from inner or ([_Found(_MALFORMED, name)] if promised else [])
    elif isinstance(value, Mapping):
        yield from _in_entries(_entries_of(value), load_yaml)


def _entries_of(fields: Mapping[str, object]) -> Mapping[str, object]:
    """The fields of an object that may hold keys."""
    if fields.get("kind") == "Secret":
        data, plain = (
            each if isinstance(each := fields.get(part), dict) else {} for part in ("data", "stringData")
        )
        try:
            return {**{name: b64decode(str(text)) for name, text in data.items()}, **plain}
        except ValueError:
            hint = "pass the Secret as kubectl get -o yaml prints it"
            raise KeysUnusableError(_READ, "the Secret's data is not base64", hint=hint) from None
    if "kind" in fields and "apiVersion" in fields:
        return {"items": fields.get("items")}
    for name in (*_UNSEAL_LISTS, *_RECOVERY_LISTS):
        if isinstance(fields.get(name), list) and fields[name]:
            return {name: fields[name]}
    # The progress of a rekey has the fingerprints of PGP keys, and no key yet.
    return {name: value for name, value in fields.items() if name != "pgp_fingerprints"}


def _in_entries(entries: Mapping[str, object], load_yaml: LoadYaml) -> Iterable[_Found]:
    """The keys of a Secret, a folder or an object. Numbered names give their order: key-2, then key-10."""
    names = list(entries)
    numbered = iter(sorted(filter(_NUMBERED.search, names), key=_natural))
    groups = []
    for name in [next(numbered) if _NUMBERED.search(name) else name for name in names]:
        shown = "an entry" if not name or re.search(r"[A-Za-z0-9+/]{32}", name) else name
        group = list(_in_value(entries[name], shown, load_yaml))
        if not group and _NUMBERED.search(name):
            group = [_Found(_MALFORMED, shown)]
        groups.append([each._replace(recovery=each.recovery or _is_recovery(name)) for each in group])
    found = [each for group in groups for each in group]
    if all(len(group) <= 1 for group in groups):
        return found
    # The output of init often lies beside its single keys.
    first = {(each.key, each.recovery): each for each in reversed(found)}
    return [each for each in found if first[each.key, each.recovery] is each]


def _natural(name: str) -> list[str]:
    return [part.zfill(20) if part.isdecimal() else part for part in re.split(r"(\d+)", name)]


def _is_recovery(label: str) -> bool:
    return re.search(r"recovery[-_. ]?(?:key|share|\d)", label, re.IGNORECASE) is not None


def _in_bytes(raw: bytes, name: str, load_yaml: LoadYaml) -> Iterable[_Found]:
    if wrapping := wrapping_of_file(raw):
        raise KeysUnusableError(_READ, f"{name or 'the file'} {wrapping.state}", hint=wrapping.hint)
    text = decode_text(raw, "replace")
    if name and len(raw) in (KEY_SIZE, KEY_SIZE + 1) and "\ufffd" in raw.decode(errors="replace"):
        return [_Found(raw, name)]  # a key in base64 that was written into a Secret's `data` as it is
    return _in_text(_NOISE.sub("", text).replace("\u00a0", " "), name, load_yaml)


def _in_text(text: str, name: str, load_yaml: LoadYaml) -> Iterable[_Found]:
    if name and text.lstrip().startswith("-----BEGIN ") and "MESSAGE" not in text:
        return []  # a certificate beside the keys
    try:
        if _PRINTED.search(text) and not _YAML.search(text) and not text.lstrip().startswith(("{", "[")):
            documents = None
        elif _YAML.search(text):
            documents = load_yaml(text)
        else:
            documents = list(_json_documents(text)) or None
    except ValueError as error:
        why = (
            f"{name or 'the input'} is neither the JSON output of operator init nor other valid JSON or "
            f"YAML: {error}"
        )
        hint = "pass the complete output of the command, or one share on each line"
        raise KeysUnusableError(_READ, why, hint=hint) from None
    if documents is None:
        return _in_lines(text, name)
    # A text in YAML would be taken for YAML again.
    return [
        each
        for document in documents
        for each in (
            _in_lines(document, name) if isinstance(document, str) else _in_value(document, name, load_yaml)
        )
    ]


def _json_documents(text: str) -> Iterator[object]:
    """The JSON between other lines: a terminal saves messages, too, and a rekey prints its progress."""
    end = 0
    while start := _JSON.search(text, end):
        document, end = json.JSONDecoder().raw_decode(text, start.end() - len(start[0].lstrip()))
        yield check_shape(document)


def _in_lines(text: str, name: str) -> list[_Found]:
    # base64(1) breaks its output into lines.
    joined = "".join(text.split())
    lines = [_COMMENT.sub("", line).strip() for line in text.split("\n")]
    words = [line for line in lines if line]
    is_wrapped = len(words) > 1 and _LONG_WORD.fullmatch(joined) and len(words[0]) in (60, 64, 76)
    if is_wrapped and not wrapping_of_word(words[0][:60]) and (wrapping := wrapping_of_word(joined)):
        return [_Found(wrapping, name)]
    is_printed = any(_PRINTED.search(line) for line in lines)
    return [
        _Found(key, name or f"line {number}", _is_recovery(line))
        for number, line in enumerate(lines, 1)
        # The commands print sentences around the keys, and a recorded session has the former keys.
        if not is_printed or _PRINTED.search(line) or decode_key_text(line)
        for key in _in_line(line) or ([_MALFORMED] if _promises_key(lines, number - 1, name) else [])
    ]


def _in_line(line: str) -> list[bytes | Wrapping]:
    if re.fullmatch(r"[0-9A-Fa-f\s]+", line) and (key := decode_key_text("".join(line.split()))):
        return [key]  # hex that is written in groups
    found: list[bytes | Wrapping] = []
    for word in _LONG_WORD.findall(_TOKEN.sub("", line)):
        if known := decode_key_text(word) or wrapping_of_word(word):
            found.append(known)
        elif not _HEX_SHARE.sub("", word):
            found += [bytes.fromhex(each) for each in _HEX_SHARE.findall(word)]
        elif resembles_key(word):
            found.append(_MALFORMED)
    # A fingerprint stands before a PGP-encrypted key.
    wrapped = [each for each in found if isinstance(each, Wrapping) and each is not _MALFORMED]
    return [*wrapped] or found


def _promises_key(lines: list[str], index: int, name: str) -> bool:
    """Whether a line without a key has the label of one and a value, or is a part of one."""
    line = lines[index]
    label = _NUMBERED.search(line)
    if label and (value := line[label.end() :].strip()):
        # "Key 1: Anna" above a key names its holder.
        below = next(filter(None, lines[index + 1 : index + 3]), "")
        return not (value.lstrip("(")[:1].isalpha() and not resembles_key(value) and decode_key_text(below))
    if name or not line:
        return False
    if index == 0 and not any(lines[1:]):  # no title: nothing follows it
        return line.isalnum() or resembles_key(line)
    return index > 0 and resembles_key(line)
