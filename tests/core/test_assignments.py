"""Parsing of variable assignments in the syntax of sh and of other shells and tools."""

import random
import shlex
import subprocess

import pytest

from bao_backup.core.assignments import UnclearLineError, parse_assignments

SAS = "sv=2024-01-01&sp=rw&sig=a%2Bb%3D"
CONNECTION = "DefaultEndpointsProtocol=https;AccountName=a;AccountKey=b==;EndpointSuffix=example"


def values(line, **options):
    """Parse the line, and return a mapping of variable names to values."""
    return {each.name: each.value for each in parse_assignments(line, **options)}


def a_line(rng):
    """Return a random sh line that assigns A and B, with varied quoting, separators and comments."""

    def word():
        text = "".join(rng.choices("ab1/+=#;&'\" \\", k=rng.randint(1, 6))) + "z"
        escaped = "".join(each if each.isalnum() else f"\\{each}" for each in text)
        doubled = '"' + text.replace("\\", "\\\\").replace('"', '\\"') + '"'
        return rng.choice([shlex.quote(text), escaped, doubled, f"x{doubled}y", "a#b"])

    between = rng.choice([" ", ";", "; ", " ; export ", " && ", "\t", "; export A; "])
    end = rng.choice(["", ";", " # it's", ";# a", ' # the "one"', "; export B"])
    return f"{rng.choice(['', 'export '])}A={word()}{between}B={word()}{end}"


def test_random_assignment_lines_parse_to_the_same_values_as_in_real_sh():
    rng = random.Random(1)
    lines = [a_line(rng) for _ in range(500)]
    script = "".join(f'{line}\nprintf "%s\\n" "$A" "$B"\n' for line in lines)
    printed = subprocess.check_output(["sh"], input=script, text=True).splitlines()
    for line, a, b in zip(lines, printed[::2], printed[1::2], strict=True):
        assert values(line) == {"A": a, "B": b}, line


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        (f"A={SAS}", SAS),
        (f"export A={SAS}; # read and write", SAS),
        (f"A={CONNECTION}", CONNECTION),
        (f"export A={CONNECTION};", CONNECTION),
        (f"A={CONNECTION.lower()}", CONNECTION.lower()),
        ("A=AccountName=a; AccountKey=b==; B=c", "AccountName=a; AccountKey=b=="),
        ("A=b;accountKey=c", "b"),
        (f"A= {CONNECTION}", CONNECTION),
        (f"A= {SAS}", SAS),
        ("export A=  Yg==", "Yg=="),
        ("export A= AWS_REGION=b", ""),
        (f"$env:A={CONNECTION}", CONNECTION),
        ('A="{"type":"authorized_user"}"', '{"type":"authorized_user"}'),
        ('A={"type": "a #b"} # of prod', '{"type": "a #b"}'),
        ("A = b c", "b c"),
        ("A = 'b' # the 'one'", "b"),
        ("A=b;c", "b;c"),
        ("A=it's", "it's"),
        ("A=b$c", "b$c"),
        ('A={"type": "service_account"}', '{"type": "service_account"}'),
        ("A= # none", ""),
        (r"set A=b\c;d", r"b\c;d"),
        (f'SET "A={SAS}"', SAS),
        (f"set A={SAS}", SAS),
        ("set A=b^&c", "b&c"),
        (r'$Env:A = "b\c`$d"; # the "one"', r"b\c$d"),
        ("$env:B='c'; $env:A='it''s'", "it's"),
    ],
)
def test_docker_systemd_dotenv_cmd_and_powershell_lines_yield_the_literal_value(line, expected):
    """The lines assign a variable in these tools' syntaxes.

    The parser flags no substitution in any of them.
    """
    assert values(line)["A"] == expected
    assert not any(each.has_substitution for each in parse_assignments(line))


@pytest.mark.parametrize("line", ["a = b;", "a=b ; of prod", "a = b # c", 'a = "b" ; c'])
def test_ini_comments_and_semicolons_are_stripped_from_a_value_in_a_profile(line):
    assert values(line, in_profile=True) == {"a": "b"}


@pytest.mark.parametrize(
    "line", ["A=$B", 'A="x${B}"', "A=$(pass show b)", "A=`b`", "set A=%B%", '$env:A="$b"', "A=x''$(b)"]
)
def test_a_variable_or_command_substitution_in_a_value_is_flagged(line):
    """The parser does not expand substitutions. The flag lets the caller refuse them."""
    assert parse_assignments(line)[0].has_substitution


@pytest.mark.parametrize(
    "line",
    [
        "A=b; echo done",
        "A=b \\",
        "A=b &",
        "A=b B=c run",
        "export A=b C",
        "A='b' c",
        "A='b",
        r"A=b\c",
        "set A=b & set B=c",
        "$env:A='b' + 'c'",
    ],
)
def test_an_ambiguous_assignment_line_raises_unclear_line_error(line):
    """Guessing the value could send a wrong key to the store."""
    with pytest.raises(UnclearLineError):
        parse_assignments(line)
