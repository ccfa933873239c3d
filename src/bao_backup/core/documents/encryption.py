"""`encryption` of a target: the public keys that backups are encrypted to, in the age format.

Reads public keys from what people type: one key, a list on one line, or the text of a recipients file.

An SSH key may end with a comment of any words. So every comment is searched for further keys.
Nothing here repeats its input in an error: it may be a private key.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from functools import lru_cache
from typing import Annotated, Any, ClassVar, NamedTuple

from msgspec import Meta

from bao_backup.core.documents.schema.checks import TextRule
from bao_backup.core.documents.schema.part import DocumentPart, checked
from bao_backup.core.documents.schema.rules import Given, Rule
from bao_backup.core.errors.configuration import ConfigurationError

MOST_RECIPIENTS = 16

#: Without a document: so many keys, and so many characters of them, fit into a header that readers accept.
MAX_KEYS, MAX_KEY_CHARACTERS = 256, 32 * 1024
#: Whatever looks like a key, usable or not. The last form is the body of an SSH key of any other type.
_KEY = re.compile(
    r"ssh-(?:ed25519|rsa)\s+[A-Za-z0-9+/=]+|(?i:age1[a-z0-9]{20,})|AGE-(?:SECRET|PLUGIN)-\S+"
    r"|AAAA[A-Za-z0-9+/=]{30,}"
)
_SEPARATORS = " \t,;"
_HINT = 'age-keygen -y FILE prints the public key of an identity; for a recipients file, give "$(cat FILE)"'


def parse_recipient(text: str) -> Any:
    """The recipient for `pyrage`. Raises ValueError, which does not repeat the text: it may be private."""
    import pyrage  # noqa: PLC0415 - most runs start without it

    try:
        return (pyrage.ssh if text.startswith("ssh-") else pyrage.x25519).Recipient.from_str(text)
    except pyrage.RecipientError:
        raise ValueError("not a recipient") from None


check_recipient = TextRule(
    expected=(
        "expected a complete public key (age1..., ssh-ed25519 ... or ssh-rsa ...), never the private key"
    ),
    pattern=r"age1[a-z0-9]{58}|ssh-(?:ed25519|rsa) [A-Za-z0-9+/=]+(?: .*)?",
    max_length=2048,
    check=parse_recipient,
    repeated=False,
)


class EncryptionSpec(DocumentPart, frozen=True, kw_only=True):
    """Encryption before the upload."""

    rules: ClassVar[tuple[Rule, ...]] = (
        Rule("recipients", Given("recipients"), "expected at least one public key"),
    )

    recipients: Annotated[
        tuple[Annotated[str, Meta(min_length=1), checked(check_recipient, "An age or SSH public key.")], ...],
        Meta(
            min_length=1,
            max_length=MOST_RECIPIENTS,
            description=(
                "Public keys to encrypt to. Any one of their private keys decrypts the backups. List at "
                "least two."
            ),
        ),
    ]


class KeysOfLine(NamedTuple):
    """The usable keys in one line, without comments, and why the rest of it is not used."""

    keys: tuple[str, ...]
    #: Empty: all of it is used.
    problem: str = ""


@lru_cache(maxsize=256)
def keys_of_line(line: str) -> KeysOfLine:
    """Read a line of keys. Commas, semicolons and spaces separate them, and `#` begins a comment."""
    line, *comment = re.split(r"(?:^|\s)#", line, maxsplit=1)
    keys: list[str] = []
    problem = ""
    if comment and _KEY.search(comment[0]):
        problem = "expected no key after a #: list the key separately, or remove it"
    in_comment, end = False, 0
    for found in _KEY.finditer(line):
        key = " ".join(found[0].split())
        if _is_usable(key):
            keys.append(key)
        if key not in keys or (not in_comment and line[end : found.start()].strip(_SEPARATORS)):
            problem = check_recipient.expected
        in_comment, end = key.startswith("ssh-"), found.end()
    if not keys or (not in_comment and line[end:].strip(_SEPARATORS)):
        problem = check_recipient.expected
    return KeysOfLine(tuple(keys), problem)


def _is_usable(key: str) -> bool:
    try:
        check_recipient(key)
    except ConfigurationError:
        return False
    return True


def first_key(entry: str) -> str:
    """The key that a valid entry of a document begins with, without its comment."""
    return " ".join(entry.split()[:2])


def public_keys(entries: Iterable[str]) -> tuple[str, ...]:
    """Each key in the valid entries of a document once, without comments: receipts are readable."""
    return tuple(dict.fromkeys(key for entry in entries for key in _keys_of_entry(entry)))


def _keys_of_entry(entry: str) -> Iterator[str]:
    first = first_key(entry)
    yield first
    if first != entry:
        yield from keys_of_line(entry).keys


def read_recipients(texts: Iterable[str], source: str) -> tuple[str, ...]:
    """Each key in the texts once. As in a recipients file, empty lines and lines of comments are skipped.

    `source` names the option, the variable or the argument. Raises ConfigurationError unless each text has a
    key, and everything in it is used.
    """
    keys: list[str] = []
    for text in texts:
        lines = [line for line in map(str.strip, text.removeprefix("\ufeff").splitlines()) if line]
        for line in [line for line in lines if not line.startswith("#")] or [""]:
            found = keys_of_line(line)
            keys += found.keys
            if found.problem:
                which = "a recipient" if found.keys else f"recipient {len(keys) + 1}"
                raise ConfigurationError(f"read {which} of {source}", found.problem, hint=_HINT)
    unique = tuple(dict.fromkeys(keys))
    if len(unique) > MAX_KEYS or sum(map(len, unique)) > MAX_KEY_CHARACTERS:
        why = f"there are more than {MAX_KEYS} keys, or more than {MAX_KEY_CHARACTERS // 1024} KiB of keys"
        raise ConfigurationError(f"read the recipients of {source}", why, hint="use fewer recipients")
    return unique
