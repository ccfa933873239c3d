"""Values in printed commands: a shell reads each as one word, whatever happens to the message."""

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


def test_a_shell_reads_each_value_back_from_a_message(tmp_path):
    """Each value arrives as one unchanged argument, although errors reduce their text to one line."""
    values = ATTACKS + AWKWARD

    assert paste([one_line(f"show {shell.quote(value)}") for value in values], tmp_path) == values
    assert not any(tmp_path.iterdir())


def test_a_shortened_command_runs_nothing(tmp_path):
    """A cut may remove either quote, and later text may add one."""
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
def test_ordinary_values_stay_readable_and_none_becomes_an_option(values, printed):
    """Ordinary values get single quotes at most."""
    assert shell.operands(*values) == printed
