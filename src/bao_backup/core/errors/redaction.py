"""Recognises keys and tokens by their form, and keeps those that a user typed out of errors.

Any argument or option may get a secret by mistake, and hundreds of errors repeat what was typed. So the
command line announces the secrets among its words once, and each new error hides them. The command still
works with the real value, which may be a name after all.
"""

import re
from collections.abc import Iterable, Iterator
from contextlib import contextmanager

_HEX_DIGITS = re.compile(r"[0-9a-f]+|[0-9A-F]+")
_BASE64 = re.compile(r"[A-Za-z0-9+/]+")
_CHARACTER_RUN = re.compile(r"[A-Z]?[a-z]+|[A-Z]+(?![a-z])|[0-9]+")
#: In names, runs of letters or digits are at least this long on average.
_MIN_MEAN_RUN_LENGTH = 3.3
#: Below this length, a key fragment cannot be distinguished from a name.
_MIN_FRAGMENT_LENGTH = 12

_SECRET_PATTERN = re.compile(
    r"""
    \b(?:hv)?[sbr]\.(?=[\w-]*[A-Z])[\w-]{24,}[\w.-]*    # a token of OpenBao or Vault
    | \beyJ[\w-]+\.[\w.-]{20,}                          # a JWT
    | AGE-(?:SECRET-KEY|PLUGIN)-[\w-]+                  # an age identity
    | -----BEGIN[A-Z ]+PRIVATE[ ]KEY.*
    | (?<=://)[^\s/:@]*:\S*@                            # the user and password of a URL
    | (?<=[?&])[\w-]*(?i:sig|signature|credential|token|password|secret|key)=[^\s&]+
    """,
    re.VERBOSE | re.DOTALL,
)
#: A field and its value, as `kv put` takes them.
_FIELD_PATTERN = re.compile(r"(?<!\S)[\w.-]+=.+", re.DOTALL)
#: A field whose name suggests a secret. Its value may have spaces, so the rest of the text belongs to it.
_SECRET_FIELD_PATTERN = re.compile(
    r"(?<![\w.-])[\w.-]*(?:pass|pw|secret|token|key|cred|auth(?!or=)|private|otp|\bpin\b)[\w.-]*=.+",
    re.IGNORECASE | re.DOTALL,
)
#: Public keys of age and SSH look as random as private ones.
_PUBLIC_KEY_PREFIXES = ("age1", "AAAA")
#: Base64 has slashes, as a path does. But a key is long, has capitals, and has few slashes. It does not
#: start with the usual name of a KV engine, as a secret's path in camel case does.
_KEY_WITH_SLASHES_PATTERN = re.compile(r"(?!secret/|kv/)(?=.*[A-Z])[A-Za-z0-9+/=]{40,}")
_MIN_CHARACTERS_PER_SLASH = 8
_LONG_RUN_PATTERN = re.compile(r"[A-Za-z0-9+]{20,}")
#: Messages normalise the slashes and spaces of a value, and escape its quotes and line breaks.
_SEPARATOR = r"""(?:[\s/\\'"]|(?<=\\)n)+"""
#: A message that shortens a value keeps at least this many characters.
_MIN_SHORTENED_LENGTH = 24

#: The pattern of each announced secret, and its replacement. All threads of the process share them.
_HIDDEN: dict[re.Pattern[str], str] = {}


def resembles_key(word: str) -> bool:
    """Whether a word looks like a damaged key or a key fragment, rather than a title or a name.

    Random text switches between upper case, lower case and digits about every second character; words do not.
    """
    word = word.rstrip("=")
    if len(word) < _MIN_FRAGMENT_LENGTH or not _BASE64.fullmatch(word):
        return False
    if _HEX_DIGITS.fullmatch(word):
        return True
    mean_run_length = len(word) / len(_CHARACTER_RUN.findall(word) or word)
    threshold = _MIN_MEAN_RUN_LENGTH if len(word) < 40 else 4
    return mean_run_length < threshold


def find_secrets(text: str) -> list[str]:
    """Return the parts of a typed value that have the form of a key, a token or a password."""
    words = re.split(r"""[\s,"']+""", text)  # a list of keys, or the JSON of `operator init`
    return [
        *_SECRET_PATTERN.findall(text),
        *_FIELD_PATTERN.findall(text),
        *filter(_is_generated_secret, words),
    ]


def find_secrets_in_prose(text: str) -> list[str]:
    """Like `find_secrets`, for free text, in which a field such as `ticket=OPS-123` is no secret."""
    words = re.findall(r"[\w+/.-]*[\w+/]=*", text)
    fields = _SECRET_FIELD_PATTERN.findall(text)
    return [*_SECRET_PATTERN.findall(text), *fields, *filter(_is_generated_secret, words)]


def _is_generated_secret(word: str) -> bool:
    """Whether the word is random text, such as an unseal key, and not a path or URL that contains some."""
    if word.startswith(_PUBLIC_KEY_PREFIXES):
        return False
    if "/" not in word:
        return any(map(resembles_key, _LONG_RUN_PATTERN.findall(word)))
    has_few_slashes = word.count("/") * _MIN_CHARACTERS_PER_SLASH <= len(word)
    return has_few_slashes and bool(_KEY_WITH_SLASHES_PATTERN.fullmatch(word)) and resembles_key(word)


@contextmanager
def hiding(secrets: Iterable[str], replacement: str) -> Iterator[None]:
    """Within this context, make `hide_secrets` replace these secrets."""
    for secret in sorted(secrets, key=len, reverse=True):
        _HIDDEN[_pattern_for(secret)] = replacement
    try:
        yield
    finally:
        _HIDDEN.clear()


def _pattern_for(secret: str) -> re.Pattern[str]:
    """Return a pattern for the forms in which a message may repeat the secret."""
    parts = re.split(_SEPARATOR, secret.strip("/").strip())
    whole = _SEPARATOR.join(map(re.escape, parts))
    shortened = re.escape(secret[:_MIN_SHORTENED_LENGTH]) + r"[\w+/=.-]*"
    single_parts = map(re.escape, filter(resembles_key, parts))  # as the NAME of NAMESPACE/NAME
    return re.compile("|".join((whole, shortened, *single_parts)), re.IGNORECASE)


def hide_secrets(text: str) -> str:
    """Return the text without the secrets that `hiding` has announced."""
    for pattern, replacement in tuple(_HIDDEN.items()):
        text = pattern.sub(replacement, text)
    return text
