"""Decides how much of a file's name a message may repeat.

CI systems hand secrets over as variables, so people give a secret where its file is expected. A secret may
have any form. So a name is repeated only on evidence that it is a path: it exists, it begins with a folder
that exists, or it is spelled as only paths are.
"""

from __future__ import annotations

import os
import re
from pathlib import Path

#: Stands for a name that is withheld.
NOT_SHOWN = "<not shown: it may be a secret>"
#: Stands in a printed command for a file that the user must name again.
PLACEHOLDER = "FILE"
#: The names that shells give to the pipes of one command.
_DESCRIPTORS = ("/dev/fd/", "/proc/self/fd/", "/dev/stdin")
#: A shorter name of a folder may begin a text in base64 by chance.
_MIN_FOLDER_LENGTH = 3
_FOLDER = r"[a-z0-9_.-]+/"
_EXTENSIONS = (
    "age|cer|cfg|conf|crt|env|hcl|ini|json|jwt|key|keys|p12|pem|pfx|pub|snap|token|toml|txt|yaml|yml"
)
_FILE = rf"[\w.-]+\.(?:{_EXTENSIONS})"
#: /secrets, /run/secrets/token, ~/token, ../token; and identity.txt, keys/Anna.pem. Not A/B/ca.crt: there, A
#: may be the value of --secrets.
_PATH_SPELLING = re.compile(
    rf"/[a-z_-]+|(?:/{_FOLDER}|~/|\.\.?/)[a-z0-9_./-]+|(?:/(?:{_FOLDER})*|{_FOLDER})?{_FILE}", re.ASCII
)
#: What people do not type as a name. It is withheld even behind a folder, as in "$FOLDER/$KEY".
_GENERATED = re.compile(r"[A-Za-z0-9+=]{20}|[\x00-\x1f]")
#: The longest name of a file on common file systems, in bytes.
_MAX_NAME_LENGTH = 255


def may_be_secret(file: Path | str) -> bool:
    """Whether a message must not repeat this name. It never is so for a file that exists."""
    folder, missing = _split(file)
    if not missing or str(file) == "-":
        return False
    if any(map(_GENERATED.search, missing)):
        return True
    has_folder = any(len(name) >= _MIN_FOLDER_LENGTH for name in folder.parts)
    return not has_folder and not _PATH_SPELLING.fullmatch(str(file))


def shown_name(file: Path | str) -> str:
    """The name for a message. If it may be a secret: its folder that exists, and a similar name in there."""
    if not may_be_secret(file):
        return str(file)
    folder, missing = _split(file)
    similar = _similar_name(folder, missing[0]) if missing else ""
    withheld = f"{NOT_SHOWN[:-1]}; did you mean {similar}?>" if similar else NOT_SHOWN
    if len(missing) > 1 and re.fullmatch(_FILE, missing[-1], re.ASCII) and not _GENERATED.search(missing[-1]):
        withheld += f"/{missing[-1]}"
    return str(folder / withheld) if len(folder.name) >= _MIN_FOLDER_LENGTH else withheld


def ends_with_command(file: Path | str) -> bool:
    """Whether the name means nothing in the next command, as that of `<(age --decrypt FILE)`."""
    return str(file).startswith(_DESCRIPTORS)


def absolute_name(file: Path | str) -> str:
    """The absolute path. A name that may be a secret gets no folder, which would let it pass."""
    path = Path(file)
    return str(path if path.is_absolute() or may_be_secret(file) else path.absolute())


def withhold_names(error: BaseException | None) -> None:
    """Replace the names that may be secrets in the system's errors behind `error`: tracebacks print them."""
    seen = set()
    while error is not None and id(error) not in seen:
        seen.add(id(error))
        if isinstance(error, OSError) and isinstance(error.filename, str | Path):
            error.filename = shown_name(error.filename)
        error = error.__cause__ or error.__context__


def _split(file: Path | str) -> tuple[Path, tuple[str, ...]]:
    """The beginning of the path that exists, and the names after it."""
    folder, names = Path(), Path(file).parts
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
        return ""  # the error that is being written says enough
    return next(iter(get_close_matches(name[:_MAX_NAME_LENGTH], names, n=1)), "")
