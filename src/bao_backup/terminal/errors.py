"""Formats errors and their hints: one line for scripts and logs, several lines on a terminal.

A `pip install` in a hint is rewritten to install into this program's own environment: the user's `pip`
belongs to another Python if bao-backup was installed with pipx, uv or a system package.
"""

import os
import re
import sys

from bao_backup.core import shell
from bao_backup.core.errors.base import ERROR_PREFIX, BaoBackupError

_CAUSE_LABEL = "Cause: "
_HINT_LABEL = "Hint:  "

#: Errors name an extra with a placeholder: the bare name may be a stranger's package in a public index.
_PIP_INSTALL_PATTERN = re.compile(
    r"pip install '(?:/path/to/bao-backup\[(?P<extras>[\w,]+)\]|(?P<library>botocore\[crt\]))'"
)


def stderr_is_terminal() -> bool:
    """Whether standard error is a terminal."""
    return sys.stderr is not None and not sys.stderr.closed and sys.stderr.isatty()


def format_error(error: BaoBackupError, *, terminal: bool, with_hint: bool = True) -> str:
    """Format an error raised in this process."""
    if not terminal:
        return f"bao-backup: {error.reason}: {error.message if with_hint else error.summary}"
    return _format_for_terminal(error.reason, error.headline, error.causes, error.hint if with_hint else "")


def format_run_error(reason: str, message: str, *, terminal: bool) -> str:
    """Format the error of a manager's run, for which the status has only a reason and a message."""
    if not terminal:
        return f"bao-backup: {reason}: {message}"
    headline, _, rest = message.partition(": ")
    if not (headline.startswith(ERROR_PREFIX) and rest):
        headline = "the run failed"
        rest = message
    cause, _, hint = rest.partition("; ")
    return _format_for_terminal(reason, headline, (cause,), hint)


def _format_for_terminal(reason: str, headline: str, causes: tuple[str, ...], hint: str) -> str:
    # No wrapping and no final full stop: hints end in commands that users paste.
    lines = [f"Error: {headline} ({reason})", _CAUSE_LABEL + f"\n{' ' * len(_CAUSE_LABEL)}".join(causes)]
    if hint:
        lines.append(_HINT_LABEL + hint)
    return "\n".join(lines)


def rewrite_install_commands(hint: str) -> str:
    """Rewrite the hint's `pip install` commands so that they install into this environment."""
    return _PIP_INSTALL_PATTERN.sub(_install_command, hint)


def _install_command(match: re.Match[str]) -> str:
    requirement = _extras_requirement(match["extras"]) if match["extras"] else shell.quote(match["library"])
    return f"{_installer_command()} {requirement}"


def _installer_command() -> str:
    """Return the pip or uv command that installs packages into this program's Python environment."""
    from importlib.util import find_spec
    from shutil import which

    python = shell.quote(sys.executable)
    if find_spec("pip") is not None:
        return f"{python} -m pip install"
    if which("uv"):
        return f"uv pip install --python {python}"
    return f"pip --python {python} install"


def _extras_requirement(extras: str) -> str:
    """Return the pip requirement for these extras from this program's origin: index, git, folder or wheel.

    Source: PyPA specifications, "Recording the Direct URL Origin of installed distributions".
    """
    import json
    from importlib.metadata import PackageNotFoundError, distribution
    from urllib.parse import unquote, urlsplit

    name = "bao-backup"
    try:
        origin = json.loads(distribution(name).read_text("direct_url.json") or "{}")
    except PackageNotFoundError, ValueError:
        origin = {}
    url = str(origin.get("url", ""))
    if not url:
        return f"'{name}[{extras}]'"  # from an index, which has the extras, too
    if vcs := origin.get("vcs_info"):
        url = url.replace("file:///", "file://localhost/", 1)  # older pip demands a host
        url = f"{vcs['vcs']}+{url}@{vcs['commit_id']}"  # pin the commit, to avoid an upgrade
    if origin.get("subdirectory"):
        url += f"#subdirectory={origin['subdirectory']}"
    if not url.startswith("file:") or "#" in url:
        return shell.quote(f"{name}[{extras}] @ {url}")
    path = unquote(urlsplit(url).path)
    return shell.quote(f"{path if os.path.exists(path) else 'PATH-OF-THE-WHEEL'}[{extras}]")
