"""A target's `encryption`, and the parsing of recipients: the public keys for age encryption.

Input is one key, a list on one line, or the text of a recipients file. An SSH key may end with a free-form
comment, so every comment is searched for further keys. No error quotes the input: it may be a private key.
"""

import re
from collections.abc import Iterable, Iterator
from functools import lru_cache
from typing import Annotated, Any, ClassVar, NamedTuple

from msgspec import Meta

from bao_backup.core.documents.schema.checks import TextRule
from bao_backup.core.documents.schema.part import DocumentPart, with_rule
from bao_backup.core.documents.schema.rules import IsSet, Rule
from bao_backup.core.errors.configuration import ConfigurationError

MAX_RECIPIENTS = 16

#: Limits for recipients given without a document. They keep the age header small enough for readers.
MAX_KEYS = 256
MAX_KEY_CHARACTERS = 32 * 1024
#: Matches anything that looks like a key, valid or not. The last form is the body of any other SSH key type.
_KEY_PATTERN = re.compile(
    r"ssh-(?:ed25519|rsa)\s+[A-Za-z0-9+/=]+|(?i:age1[a-z0-9]{20,})|AGE-(?:SECRET|PLUGIN)-\S+"
    r"|AAAA[A-Za-z0-9+/=]{30,}"
)
_SEPARATORS = " \t,;"
_RECIPIENT_HINT = (
    'age-keygen -y FILE prints the public key of an identity; for a recipients file, give "$(cat FILE)"'
)


def parse_recipient(text: str) -> Any:
    """Parse a public key into a `pyrage` recipient.

    Raises ValueError without quoting the text, which may be a private key.
    """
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
    may_quote=False,
)


class EncryptionSpec(DocumentPart, frozen=True, kw_only=True):
    """Encryption before the upload."""

    rules: ClassVar[tuple[Rule, ...]] = (
        Rule("recipients", IsSet("recipients"), "expected at least one public key"),
    )

    recipients: Annotated[
        tuple[
            Annotated[str, Meta(min_length=1), with_rule(check_recipient, "An age or SSH public key.")], ...
        ],
        Meta(
            min_length=1,
            max_length=MAX_RECIPIENTS,
            description=(
                "Public keys to encrypt to. Any one of their private keys decrypts the backups. List at "
                "least two."
            ),
        ),
    ]


class ParsedKeyLine(NamedTuple):
    """The valid keys in one line, without their comments."""

    keys: tuple[str, ...]
    #: Why part of the line was not used. Empty if all of it was.
    problem: str = ""


@lru_cache(maxsize=256)
def parse_key_line(line: str) -> ParsedKeyLine:
    """Parse a line of keys. Commas, semicolons and spaces separate them, and `#` begins a comment."""
    line, *comment = re.split(r"(?:^|\s)#", line, maxsplit=1)
    keys: list[str] = []
    problem = ""
    if comment and _KEY_PATTERN.search(comment[0]):
        problem = "expected no key after a #: list the key separately, or remove it"
    in_ssh_comment = False
    previous_end = 0
    for match in _KEY_PATTERN.finditer(line):
        key = " ".join(match[0].split())
        if _is_valid_recipient(key):
            keys.append(key)
        text_before = line[previous_end : match.start()].strip(_SEPARATORS)
        if key not in keys or (text_before and not in_ssh_comment):
            problem = check_recipient.expected
        in_ssh_comment = key.startswith("ssh-")
        previous_end = match.end()
    trailing_text = line[previous_end:].strip(_SEPARATORS)
    if not keys or (trailing_text and not in_ssh_comment):
        problem = check_recipient.expected
    return ParsedKeyLine(tuple(keys), problem)


def mentions_key(text: str) -> bool:
    """Whether the text contains something that looks like a key, valid or not."""
    return _KEY_PATTERN.search(text) is not None


def _is_valid_recipient(key: str) -> bool:
    try:
        check_recipient(key)
    except ConfigurationError:
        return False
    return True


def first_key(entry: str) -> str:
    """Return the key at the start of a valid `recipients` entry, without its comment."""
    return " ".join(entry.split()[:2])


def public_keys(entries: Iterable[str]) -> tuple[str, ...]:
    """Return the distinct keys in valid `recipients` entries.

    Comments are dropped, because the keys go into receipts, which are not encrypted.
    """
    return tuple(dict.fromkeys(key for entry in entries for key in _keys_in_entry(entry)))


def _keys_in_entry(entry: str) -> Iterator[str]:
    """Yield the public keys in one `recipients` entry, possibly with duplicates.

    The entry starts with a key. If it is an SSH key, the comment that follows may contain more keys.
    """
    first = first_key(entry)
    yield first
    if first != entry:
        yield from parse_key_line(entry).keys


def parse_recipients(texts: Iterable[str], source: str) -> tuple[str, ...]:
    """Return the distinct public keys in `texts`, each of which may have several lines.

    Blank and comment lines are skipped, as in a recipients file. `source` names the option, variable or
    argument in errors. Raises ConfigurationError if a text has no key, if it contains anything other than
    valid keys and comments, if a `#` comment after a key contains another key, or if there are too many keys.
    """
    keys: list[str] = []
    for text in texts:
        lines = [line for line in map(str.strip, text.removeprefix("\ufeff").splitlines()) if line]
        key_lines = [line for line in lines if not line.startswith("#")]
        for line in key_lines or [""]:  # parsing "" reports that the key is missing
            parsed = parse_key_line(line)
            keys += parsed.keys
            if parsed.problem:
                subject = "a recipient" if parsed.keys else f"recipient {len(keys) + 1}"
                raise ConfigurationError(f"read {subject} of {source}", parsed.problem, hint=_RECIPIENT_HINT)
    unique = tuple(dict.fromkeys(keys))
    if len(unique) > MAX_KEYS or sum(map(len, unique)) > MAX_KEY_CHARACTERS:
        why = f"there are more than {MAX_KEYS} keys, or more than {MAX_KEY_CHARACTERS // 1024} KiB of keys"
        raise ConfigurationError(f"read the recipients of {source}", why, hint="use fewer recipients")
    return unique
