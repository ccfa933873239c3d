"""Redacts file names in messages if they may be secrets.

CI systems provide secrets as variables, so users sometimes pass a secret where its file is expected. A secret
may have any form, so a name is shown only if it is evidently a path: it exists, it begins with an existing
folder, or it is spelled as only paths are. A message also shows short lower-case words, such as `token`.
"""

import os
import re
from pathlib import Path

#: Replaces a redacted name.
REDACTED_NAME = "<not shown: it may be a secret>"
#: In a printed command, replaces a file that the user must specify again.
FILE_PLACEHOLDER = "FILE"
#: The names that shells give to the pipes of one command.
_DESCRIPTOR_PREFIXES = ("/dev/fd/", "/proc/self/fd/", "/dev/stdin")
#: A shorter folder name could match the start of a base64 string by chance.
_MIN_FOLDER_LENGTH = 3
_FOLDER_PATTERN = r"[a-z0-9_.-]+/"
_EXTENSIONS = (
    "age|cer|cfg|conf|crt|env|hcl|ini|json|jwt|key|keys|p12|pem|pfx|pub|snap|token|toml|txt|yaml|yml"
)
_FILE_PATTERN = rf"[\w.-]+\.(?:{_EXTENSIONS})"
#: /secrets, /run/secrets/token, ~/token, ../token; and identity.txt, keys/Anna.pem. Not A/B/ca.crt: there, A
#: may be the value of --secrets.
_PATH_PATTERN = re.compile(
    rf"/[a-z_-]+|(?:/{_FOLDER_PATTERN}|~/|\.\.?/)[a-z0-9_./-]+|(?:/(?:{_FOLDER_PATTERN})*|{_FOLDER_PATTERN})?{_FILE_PATTERN}",
    re.ASCII,
)
#: token, unseal-keys, secrets/token. Generated secrets are longer, or have digits or capitals.
_WORDS_PATTERN = re.compile(r"[a-z_-]{1,15}(?:/[a-z_-]{1,15})*")
#: Text that nobody types as a name. It is redacted even after a folder, as in "$FOLDER/$KEY".
_GENERATED_TEXT_PATTERN = re.compile(r"[A-Za-z0-9+=]{20}|[\x00-\x1f]")
#: The longest name of a file on common file systems, in bytes.
_MAX_NAME_LENGTH = 255


def may_be_secret(file: Path | str) -> bool:
    """Whether this name may be a secret rather than a path. Always False for an existing file."""
    folder, missing = _split_at_missing(file)
    if not missing or str(file) == "-":
        return False
    if any(map(_GENERATED_TEXT_PATTERN.search, missing)):
        return True
    has_folder = any(len(name) >= _MIN_FOLDER_LENGTH for name in folder.parts)
    return not has_folder and not _PATH_PATTERN.fullmatch(str(file))


def redact_path(file: Path | str) -> str:
    """Return the path in a form that is safe to show in a message.

    If it may be a secret and is not made of short lower-case words, its missing part is redacted, and a
    similar existing name is suggested.
    """
    if _WORDS_PATTERN.fullmatch(str(file)) or not may_be_secret(file):
        return str(file)
    folder, missing = _split_at_missing(file)
    similar = _similar_name(folder, missing[0]) if missing else ""
    redacted = f"{REDACTED_NAME[:-1]}; did you mean {similar}?>" if similar else REDACTED_NAME
    if (
        len(missing) > 1
        and re.fullmatch(_FILE_PATTERN, missing[-1], re.ASCII)
        and not _GENERATED_TEXT_PATTERN.search(missing[-1])
    ):
        redacted += f"/{missing[-1]}"
    return str(folder / redacted) if len(folder.name) >= _MIN_FOLDER_LENGTH else redacted


def is_descriptor_path(file: Path | str) -> bool:
    """Whether the path names a descriptor that only this command has, as `<(age --decrypt FILE)` does."""
    return str(file).startswith(_DESCRIPTOR_PREFIXES)


def absolute_unless_secret(file: Path | str) -> str:
    """Return the absolute path, or the name unchanged if it may be a secret.

    A name that begins with an existing folder counts as a path, so making a secret absolute would stop it
    from being redacted.
    """
    path = Path(file)
    return str(path if path.is_absolute() or may_be_secret(file) else path.absolute())


def absolute_or_empty(file: Path | str | None) -> str:
    """Return what `absolute_unless_secret` does, or "" if no file is given."""
    return absolute_unless_secret(file) if file else ""


def redact_error_filenames(error: BaseException | None) -> None:
    """Redact the file names of all OSErrors in the exception's chain, because tracebacks print them."""
    seen = set()
    while error is not None and id(error) not in seen:
        seen.add(id(error))
        if isinstance(error, OSError) and isinstance(error.filename, str | Path):
            error.filename = redact_path(error.filename)
        error = error.__cause__ or error.__context__


def _split_at_missing(file: Path | str) -> tuple[Path, tuple[str, ...]]:
    """Split a path into its longest existing prefix and the remaining components."""
    folder = Path()
    names = Path(file).parts
    for number, name in enumerate(names):
        if not os.path.lexists(folder / name):
            return folder, names[number:]
        folder /= name
    return folder, ()


def _similar_name(folder: Path, name: str) -> str:
    from difflib import get_close_matches  # noqa: PLC0415 - only for errors

    try:
        names = os.listdir(folder)
    except OSError:
        return ""  # the error being reported is enough
    return next(iter(get_close_matches(name[:_MAX_NAME_LENGTH], names, n=1)), "")
