"""Finds the unseal keys in a file: as the servers' commands print them, and as users and tools keep them.

Keys stay in their order. A text that looks like a damaged key is reported, and no error shows a key.
"""

import json
import re
from base64 import b64decode
from collections.abc import Callable, Iterable, Iterator, Mapping
from itertools import islice
from typing import NamedTuple

from bao_backup.core.barrier.aes_gcm import KEY_SIZE
from bao_backup.core.barrier.key_encoding import (
    KeyProblem,
    decode_key_text,
    detect_file_encryption,
    detect_wrapped_key,
)
from bao_backup.core.decoding import Limit, LimitError, check_shape, decode_text
from bao_backup.core.errors.keys import KeysUnusableError
from bao_backup.core.errors.redaction import resembles_key

#: Parses YAML into its documents, with every scalar as a string. Its ValueError never quotes the input.
LoadYaml = Callable[[str], list[object]]

_DOING = "read the unseal keys"
#: A seal has at most 255 shares, and a file may hold those of several seals.
MAX_KEYS = 1000
#: The lists of `operator init`, `rekey` and `rotate-keys`, and of their API. Each has all keys.
_UNSEAL_LISTS = ("unseal_keys_b64", "keys_base64", "unseal_keys_hex", "keys")
_RECOVERY_LISTS = ("recovery_keys_b64", "recovery_keys_base64", "recovery_keys_hex", "recovery_keys")
_YAML_MARKER = re.compile(r"^(?:kind|keys_base64|(?:unseal|recovery)_keys_(?:b64|hex)):", re.MULTILINE)
_JSON_START = re.compile(r'^ *(?:\{\s*["}]|\[\s*["{\]])|\A\s*\{', re.MULTILINE)
#: The label of a key in the text output of these commands.
_CLI_KEY_LABEL = re.compile(r"\b(?:(?:Unseal|Recovery) )?Key \d+(?: fingerprint)?:")
#: A label that implies exactly one key: "Unseal Key 2", "UNSEAL_KEY_2", "vault-unseal-2".
_NUMBERED_KEY_LABEL = re.compile(r"(?:key|unseal|share)[-_. ]?\d+[\"']?\s*(?:[:=]|$)", re.IGNORECASE)
#: Longer than ordinary words. If a key is broken in two, one part is at least this long.
_LONG_WORD = re.compile(r"[A-Za-z0-9+/]{22,}={0,2}")
_TOKEN = re.compile(r"(?<![\w+/])(?:hv)?[sbr]\.[\w.-]{20,}")
_COMMENT = re.compile(r"(?:^|\s)(?:#|//\s).*|^\s*;.*")
#: The fence of pasted Markdown, and what is left of UTF-16 that PowerShell appended to a file in UTF-8.
_NOISE = re.compile(r"^```[a-z]*$|^\ufffd{2}|\x00", re.MULTILINE)
#: gpg prints a key without a line end, so several decrypted keys may form one word.
_HEX_SHARE = re.compile(r"[0-9a-f]{66}")
_MALFORMED = KeyProblem(
    "is not 32 or 33 bytes in hex or base64",
    "put one share on each line, as operator init printed it, and begin other lines with #",
)


class _Candidate(NamedTuple):
    """A key found in the input, or the problem with the text where a key was expected."""

    key: bytes | KeyProblem
    #: "line 3", or the name of an entry.
    location: str
    is_recovery: bool = False


def find_shares(
    source: bytes | Mapping[str, bytes], load_yaml: LoadYaml, *, allow_recovery: bool = False
) -> list[bytes | KeysUnusableError]:
    """Return the key shares in `source`: the content of a file, or a folder's contents by file name.

    An error takes the place of each malformed share in the list, since the remaining shares may be enough.
    With `allow_recovery`, recovery keys are returned if there are no unseal keys. Raises KeysUnusableError if
    the input as a whole is unusable.
    """
    try:
        candidates = list(islice(_scan_value(source, "", load_yaml), MAX_KEYS + 1))
    except (RecursionError, LimitError) as error:
        why = str(error) if isinstance(error, LimitError) else Limit.DEPTH
        raise KeysUnusableError(_DOING, why, hint=_MALFORMED.hint) from None
    if len(candidates) > MAX_KEYS:
        why = f"the input is too large: the limit is {MAX_KEYS:,} keys"
        raise KeysUnusableError(_DOING, why, hint="check that this is the right file")
    unseal_keys = [candidate for candidate in candidates if not candidate.is_recovery]
    if candidates and not unseal_keys and not allow_recovery:
        # Callers reject a backup with an automatic seal before they read any keys.
        why = "they are labelled as recovery keys, but the seal is Shamir"
        hint = (
            "if the cluster was migrated to Shamir, they are now its unseal keys: pass them one per line, "
            "without their labels; otherwise, use the unseal keys from the time of the backup"
        )
        raise KeysUnusableError(_DOING, why, hint=hint)
    shares: list[bytes | KeysUnusableError] = []
    for number, candidate in enumerate(unseal_keys or candidates, 1):
        if isinstance(candidate.key, KeyProblem):
            location = f" ({candidate.location})" if candidate.location else ""
            why = f"share {number} {candidate.key.description}{location}"
            shares.append(KeysUnusableError(_DOING, why, hint=candidate.key.hint))
        else:
            shares.append(candidate.key)
    if not shares:
        raise KeysUnusableError(_DOING, "the input contains no keys", hint="put one share on each line")
    return shares


def _scan_value(value: object, name: str, load_yaml: LoadYaml) -> Iterator[_Candidate]:
    """Yield the keys in a file's content, or in a JSON or YAML value.

    `name` is the field or folder entry that holds `value`. It is empty for the whole input.
    """
    if isinstance(value, bytes):
        yield from _scan_bytes(value, name, load_yaml)
    elif isinstance(value, str):
        yield from _scan_text(value, name, load_yaml)
    elif isinstance(value, list):
        for item in value:
            candidates = list(_scan_value(item, name or "the list", load_yaml))
            expects_key = isinstance(item, str) and (not name or name in _UNSEAL_LISTS)
            if candidates:
                yield from candidates
            elif expects_key:
                yield _Candidate(_MALFORMED, name)
    elif isinstance(value, Mapping):
        yield from _scan_entries(_select_key_fields(value), load_yaml)


def _select_key_fields(fields: Mapping[str, object]) -> Mapping[str, object]:
    """Return the fields of an object that may hold keys. The data of a Kubernetes Secret is decoded."""
    if fields.get("kind") == "Secret":
        data = fields.get("data")
        string_data = fields.get("stringData")
        encoded = data if isinstance(data, dict) else {}
        plain = string_data if isinstance(string_data, dict) else {}
        try:
            return {**{name: b64decode(str(text)) for name, text in encoded.items()}, **plain}
        except ValueError:
            hint = "pass the Secret as kubectl get -o yaml prints it"
            raise KeysUnusableError(_DOING, "the Secret's data is not base64", hint=hint) from None
    if "kind" in fields and "apiVersion" in fields:
        return {"items": fields.get("items")}
    for name in (*_UNSEAL_LISTS, *_RECOVERY_LISTS):
        if isinstance(fields.get(name), list) and fields[name]:
            return {name: fields[name]}
    # The progress of a rekey has the fingerprints of PGP keys, and no key yet.
    return {name: value for name, value in fields.items() if name != "pgp_fingerprints"}


def _scan_entries(entries: Mapping[str, object], load_yaml: LoadYaml) -> Iterable[_Candidate]:
    """Return the keys in a Secret, a folder or an object. Numbered names are sorted: key-2, then key-10."""
    names = list(entries)
    numbered = iter(sorted(filter(_NUMBERED_KEY_LABEL.search, names), key=_natural_sort_key))
    ordered_names = [next(numbered) if _NUMBERED_KEY_LABEL.search(name) else name for name in names]
    groups = []
    for name in ordered_names:
        display_name = "an entry" if not name or re.search(r"[A-Za-z0-9+/]{32}", name) else name
        group = list(_scan_value(entries[name], display_name, load_yaml))
        if not group and _NUMBERED_KEY_LABEL.search(name):
            group = [_Candidate(_MALFORMED, display_name)]
        if _is_recovery_label(name):
            group = [candidate._replace(is_recovery=True) for candidate in group]
        groups.append(group)
    candidates = [candidate for group in groups for candidate in group]
    if all(len(group) <= 1 for group in groups):
        return candidates
    # Drop duplicates: the output of init is often stored next to its individual keys.
    first = {(candidate.key, candidate.is_recovery): candidate for candidate in reversed(candidates)}
    return [candidate for candidate in candidates if first[candidate.key, candidate.is_recovery] is candidate]


def _natural_sort_key(name: str) -> list[str]:
    return [part.zfill(20) if part.isdecimal() else part for part in re.split(r"(\d+)", name)]


def _is_recovery_label(label: str) -> bool:
    return re.search(r"recovery[-_. ]?(?:key|share|\d)", label, re.IGNORECASE) is not None


def _scan_bytes(raw: bytes, name: str, load_yaml: LoadYaml) -> Iterable[_Candidate]:
    """Return the keys in a file's raw content. Raises KeysUnusableError if the file is encrypted.

    `name` is the Secret field or folder entry that holds the content. It is empty for the whole input.
    """
    if problem := detect_file_encryption(raw):
        raise KeysUnusableError(_DOING, f"{name or 'the file'} {problem.description}", hint=problem.hint)
    text = decode_text(raw, "replace")
    if name and len(raw) in (KEY_SIZE, KEY_SIZE + 1) and "\ufffd" in raw.decode(errors="replace"):
        return [_Candidate(raw, name)]  # a base64 key that was put into a Secret's `data` unchanged
    return _scan_text(_NOISE.sub("", text).replace("\u00a0", " "), name, load_yaml)


def _scan_text(text: str, name: str, load_yaml: LoadYaml) -> Iterable[_Candidate]:
    """Return the keys in a text, which may be YAML, JSON or plain lines.

    `name` is the field or folder entry that holds the text. It is empty for the whole input.
    """
    if name and text.lstrip().startswith("-----BEGIN ") and "MESSAGE" not in text:
        return []  # a certificate stored with the keys
    try:
        if (
            _CLI_KEY_LABEL.search(text)
            and not _YAML_MARKER.search(text)
            and not text.lstrip().startswith(("{", "["))
        ):
            documents = None
        elif _YAML_MARKER.search(text):
            documents = load_yaml(text)
        else:
            documents = list(_json_documents(text)) or None
    except ValueError as error:
        why = (
            f"{name or 'the input'} is neither the JSON output of operator init nor other valid JSON or "
            f"YAML: {error}"
        )
        hint = "pass the complete output of the command, or one share on each line"
        raise KeysUnusableError(_DOING, why, hint=hint) from None
    if documents is None:
        return _scan_lines(text, name)
    candidates: list[_Candidate] = []
    for document in documents:
        if isinstance(document, str):  # `_scan_value` would parse it as YAML again
            candidates.extend(_scan_lines(document, name))
        else:
            candidates.extend(_scan_value(document, name, load_yaml))
    return candidates


def _json_documents(text: str) -> Iterator[object]:
    """Yield the JSON documents in a text, skipping other lines such as messages or a rekey's progress."""
    end = 0
    while start := _JSON_START.search(text, end):
        document, end = json.JSONDecoder().raw_decode(text, start.end() - len(start[0].lstrip()))
        yield check_shape(document)


def _scan_lines(text: str, name: str) -> list[_Candidate]:
    """Return the keys in plain text, line by line. Comments are ignored.

    `name` is the field or folder entry that holds the text. If it is empty, keys are located by line number.
    """
    # base64(1) breaks its output into lines, so all lines together may be one encrypted or encoded key.
    joined = "".join(text.split())
    lines = [_COMMENT.sub("", line).strip() for line in text.split("\n")]
    non_empty = [line for line in lines if line]
    is_line_wrapped = (
        len(non_empty) > 1 and _LONG_WORD.fullmatch(joined) and len(non_empty[0]) in (60, 64, 76)
    )
    if (
        is_line_wrapped
        and not detect_wrapped_key(non_empty[0][:60])
        and (problem := detect_wrapped_key(joined))
    ):
        return [_Candidate(problem, name)]
    is_cli_output = any(_CLI_KEY_LABEL.search(line) for line in lines)
    candidates: list[_Candidate] = []
    for number, line in enumerate(lines, 1):
        # The commands print sentences around the keys, and a recorded session also has the old keys.
        if is_cli_output and not _CLI_KEY_LABEL.search(line) and not decode_key_text(line):
            continue
        keys = _scan_line(line)
        if not keys and _should_contain_key(lines, number - 1, name):
            keys = [_MALFORMED]
        candidates += [_Candidate(key, name or f"line {number}", _is_recovery_label(line)) for key in keys]
    return candidates


def _scan_line(line: str) -> list[bytes | KeyProblem]:
    """Return the keys in one line, with a problem in place of each unusable one."""
    if re.fullmatch(r"[0-9A-Fa-f\s]+", line) and (key := decode_key_text("".join(line.split()))):
        return [key]  # hex that is written in groups
    results: list[bytes | KeyProblem] = []
    for word in _LONG_WORD.findall(_TOKEN.sub("", line)):
        if key_or_problem := decode_key_text(word) or detect_wrapped_key(word):
            results.append(key_or_problem)
        elif not _HEX_SHARE.sub("", word):
            results += [bytes.fromhex(share) for share in _HEX_SHARE.findall(word)]
        elif resembles_key(word):
            results.append(_MALFORMED)
    # The fingerprint that precedes a PGP-encrypted key must not be reported as a malformed key.
    wrapped = [result for result in results if isinstance(result, KeyProblem) and result is not _MALFORMED]
    return [*wrapped] or results


def _should_contain_key(lines: list[str], index: int, name: str) -> bool:
    """Whether `lines[index]`, in which no key was found, should be reported as a malformed key.

    That is the case for a value after a label such as "Key 1:", and for a line that looks like a key
    fragment. If the lines come from a field or folder entry, `name` is not empty, and only labelled values
    count.
    """
    line = lines[index]
    label = _NUMBERED_KEY_LABEL.search(line)
    if label and (value := line[label.end() :].strip()):
        # "Key 1: Anna" above a key names its holder.
        next_line = next(filter(None, lines[index + 1 : index + 3]), "")
        is_name = value.lstrip("(")[:1].isalpha() and not resembles_key(value)
        return not (is_name and decode_key_text(next_line))
    if name or not line:
        return False
    if index == 0 and not any(lines[1:]):  # not a title, since nothing follows it
        return line.isalnum() or resembles_key(line)
    return index > 0 and resembles_key(line)
