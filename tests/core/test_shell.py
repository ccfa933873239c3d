"""Quoting in printed commands: a shell reads each value as one word, even if the message is altered."""

import subprocess

import pytest

from bao_backup.core import shell
from bao_backup.core.errors.base import one_line

ATTACKS = [
    "0a1b`:>executed`",
    "$(:>executed)",
    "${x:=$(:>executed)}",
    "x; :>executed #",
    "x>executed #",
    "x|touch executed #",
    "x&touch executed #",
    "x\ntouch executed\n",
    "it's' `:>executed` '",
    "\x1b]0;title\x07\x9b\r\u202e`:>executed`\\",
]
AWKWARD = [
    "",
    "two words",
    "two  spaces",
    "o'brien",
    '"x"',
    "~",
    "*",
    "!!",
    "é\t1",
    "a\\n",
    "bao-backup list",
]


def paste(lines, folder):
    """Run each line in bash, and return the arguments that `show` received."""
    script = 'show() { printf "%s\\0" "$@"; }; for line; do (eval "$line"); done'
    done = subprocess.run(["bash", "-c", script, "-", *lines], cwd=folder, capture_output=True, check=False)
    return done.stdout.decode(errors="replace").split("\0")[:-1]


def test_a_quoted_value_in_an_error_message_reaches_bash_as_one_unchanged_argument(tmp_path):
    """Errors fold their text into one line, and the quoting must survive that."""
    values = ATTACKS + AWKWARD

    assert paste([one_line(f"show {shell.quote(value)}") for value in values], tmp_path) == values
    assert not any(tmp_path.iterdir())


def test_a_truncated_quoted_value_pasted_into_bash_runs_no_injected_command(tmp_path):
    """Truncation may remove either quote, and the text that follows may add one."""
    words = [shell.quote(value) for value in ATTACKS]
    ends = [end for word in words for cut in range(0, len(word), 2) for end in (word[:cut], word[cut:])]

    assert paste([f"show {end}{quote}" for end in ends for quote in ("", "'")], tmp_path)
    assert not any(tmp_path.iterdir())


@pytest.mark.parametrize(
    ("values", "printed"),
    [
        (["default/vault", "5c7ad90e"], "default/vault 5c7ad90e"),
        (["my files/c.yaml", "/mnt/share$"], "'my files/c.yaml' '/mnt/share$'"),
        (["s3://b/p?region=eu&usePathStyle=true"], "'s3://b/p?region=eu&usePathStyle=true'"),
        (["<not shown>"], "'<not shown>'"),
        (["-address=x/config", "a=b"], "-- -address=x/config a=b"),
        (["latest", "-x/app"], "-- latest -x/app"),
    ],
)
def test_operands_are_quoted_only_if_needed_and_protected_from_option_parsing(values, printed):
    """These are the operands of a shell command that is printed for the user to copy.

    Ordinary values get single quotes at most. If a value starts with a dash, `--` is put first.
    """
    assert shell.operands(*values) == printed
