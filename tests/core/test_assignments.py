"""Lines of variables: as sh reads them, as other shells and tools write them, or refused."""

import random
import shlex
import subprocess

import pytest

from bao_backup.core.assignments import UnclearLineError, parse_assignments

SAS = "sv=2024-01-01&sp=rw&sig=a%2Bb%3D"
CONNECTION = "DefaultEndpointsProtocol=https;AccountName=a;AccountKey=b==;EndpointSuffix=example"


def values(line, **options):
    """Name -> value."""
    return {each.name: each.value for each in parse_assignments(line, **options)}


def a_line(rng):
    """Two variables, as somebody may write them for sh."""

    def word():
        text = "".join(rng.choices("ab1/+=#;&'\" \\", k=rng.randint(1, 6))) + "z"
        escaped = "".join(each if each.isalnum() else f"\\{each}" for each in text)
        doubled = '"' + text.replace("\\", "\\\\").replace('"', '\\"') + '"'
        return rng.choice([shlex.quote(text), escaped, doubled, f"x{doubled}y", "a#b"])

    between = rng.choice([" ", ";", "; ", " ; export ", " && ", "\t", "; export A; "])
    end = rng.choice(["", ";", " # it's", ";# a", ' # the "one"', "; export B"])
    return f"{rng.choice(['', 'export '])}A={word()}{between}B={word()}{end}"


def test_as_sh_reads_them():
    """The real sh is the judge."""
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
def test_other_forms(line, expected):
    """Docker, systemd, dotenv, cmd and PowerShell."""
    assert values(line)["A"] == expected
    assert not any(each.has_substitution for each in parse_assignments(line))


@pytest.mark.parametrize("line", ["a = b;", "a=b ; of prod", "a = b # c", 'a = "b" ; c'])
def test_a_profile(line):
    """INI files have comments of their own."""
    assert values(line, in_profile=True) == {"a": "b"}


@pytest.mark.parametrize(
    "line", ["A=$B", 'A="x${B}"', "A=$(pass show b)", "A=`b`", "set A=%B%", '$env:A="$b"', "A=x''$(b)"]
)
def test_nothing_is_expanded(line):
    """The caller refuses these."""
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
def test_what_is_unclear_is_refused(line):
    """A guess would send a wrong key."""
    with pytest.raises(UnclearLineError):
        parse_assignments(line)
