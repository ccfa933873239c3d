"""The two layouts of an error."""

import pytest

from bao_backup.core.errors.configuration import ConfigurationError, DocumentError, Problem
from bao_backup.terminal.errors import format_error, format_run_error

ERROR = ConfigurationError("read a.yaml", "no such file", hint="run: bao-backup init")
DOCUMENT = DocumentError(
    "read a.yaml", [Problem("spec.a", "x"), Problem("spec.\x1b[2Jb", "y")], hint="edit it"
)


@pytest.mark.parametrize(
    ("error", "options", "expected"),
    [
        (
            ERROR,
            {"terminal": False},
            "bao-backup: InvalidConfiguration: cannot read a.yaml: no such file; run: bao-backup init",
        ),
        (
            ERROR,
            {"terminal": False, "with_hint": False},
            "bao-backup: InvalidConfiguration: cannot read a.yaml: no such file",
        ),
        (
            ERROR,
            {"terminal": True},
            (
                "Error: cannot read a.yaml (InvalidConfiguration)\n"
                "Cause: no such file\nHint:  run: bao-backup init"
            ),
        ),
        (
            ERROR,
            {"terminal": True, "with_hint": False},
            "Error: cannot read a.yaml (InvalidConfiguration)\nCause: no such file",
        ),
        (
            DOCUMENT,
            {"terminal": True},
            (
                "Error: cannot read a.yaml (InvalidDocument)\n"
                "Cause: spec.a: x\n       spec. [2Jb: y\nHint:  edit it"
            ),
        ),
    ],
)
def test_an_error_is_one_line_in_a_pipe_but_has_labelled_lines_at_a_terminal(error, options, expected):
    """At a terminal, each invalid field of a document gets its own line, without control characters."""
    assert format_error(error, **options) == expected


@pytest.mark.parametrize("terminal", [False, True])
def test_an_error_rebuilt_from_reason_and_message_is_formatted_like_the_original(terminal):
    assert format_run_error(ERROR.reason, ERROR.message, terminal=terminal) == format_error(
        ERROR, terminal=terminal
    )


def test_a_run_error_not_starting_with_cannot_is_shown_under_a_generic_headline():
    """Messages from Kubernetes and from earlier releases have this form."""
    assert format_run_error("OutOfMemory", "run a: killed at 64 MiB; raise the limit", terminal=True) == (
        "Error: the run failed (OutOfMemory)\nCause: run a: killed at 64 MiB\nHint:  raise the limit"
    )
