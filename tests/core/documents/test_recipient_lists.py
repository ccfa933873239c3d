"""Parsing lists of encryption recipients: no key is dropped silently.

An invalid list is refused. In a document, an unusable or misplaced key gives a warning or an error.
"""

from copy import deepcopy

import pyrage
import pytest
from tests.cli.world import World
from tests.harness.age import key_pair

from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.documents.encryption import parse_recipients
from bao_backup.core.errors.configuration import ConfigurationError, DocumentError


@pytest.fixture(scope="module")
def keys(tmp_path_factory):
    """Return public keys as their tools print them, plus a private, a truncated and an unsupported key."""
    folder = tmp_path_factory.mktemp("keys")
    kinds = {"age": "age", "age2": "age", "ssh": "ed25519", "rsa": "rsa", "ecdsa": "ecdsa"}
    found = {name: key_pair(folder / name, kind).recipient for name, kind in kinds.items()}
    return found | {"private": (folder / "age").read_text().split()[-1], "cut": found["age2"][:-1]}


def bare(keys, *names):
    """Return the named keys without their comments."""
    return tuple(keys[name].removesuffix(" me@desk") for name in names)


@pytest.mark.system
@pytest.mark.parametrize("separator", [",", ", ", " ", "\t", ";", "\n", "\r\n", ",\n", "\n\n# spare\n"])
@pytest.mark.parametrize("names", [("age", "age2"), ("ssh", "age"), ("age", "ssh", "rsa", "age2")])
def test_recipients_separated_by_commas_semicolons_or_whitespace_are_all_parsed(keys, separator, names):
    """This includes a key that follows the comment of an SSH key."""
    assert parse_recipients([separator.join(keys[name] for name in names)], "x") == bare(keys, *names)


@pytest.mark.system
@pytest.mark.parametrize(
    ("text", "names"),
    [
        ("{ssh}{age}", ("ssh", "age")),
        ("{ssh}{rsa}", ("ssh", "rsa")),
        ("{ssh}\\n{age}", ("ssh", "age")),
        ("{ssh}, of the ops team", ("ssh",)),
        ("\ufeff# anna\n{age} # her laptop\n# {age2}\n{age}\n", ("age",)),
    ],
)
def test_a_recipient_joined_to_an_ssh_comment_is_used_but_a_commented_out_one_is_not(keys, text, names):
    """`cat` joins keys like this when a file has no final newline."""
    assert parse_recipients([text.format(**keys)], "x") == bare(keys, *names)


@pytest.mark.system
@pytest.mark.parametrize(
    "text",
    [
        *("", " ", ",", "# {age}", "recipients.txt", "{private}", "{cut}", "{ecdsa}", "{age}{age2}"),
        *("{age} ben", "ben {age}", "{age},{cut}", "{age} # {age2}", "{age}\nrecipients.txt"),
        *("{ssh},{cut}", "{ssh} {ecdsa}", "{ssh} {private}", "{ssh} #2, {age}"),
    ],
)
def test_an_invalid_recipient_list_is_refused_without_showing_a_private_key(keys, text):
    with pytest.raises(ConfigurationError, match="--encrypt-to") as refused:
        parse_recipients([keys["age"], text.format(**keys)], "--encrypt-to")
    assert keys["private"][20:40] not in refused.value.message


@pytest.mark.system
def test_more_than_256_recipients_are_refused():
    """The age header would be too long, and readers would refuse the backup."""
    many = [str(pyrage.x25519.Identity.generate().to_public()) for _ in range(257)]
    assert len(parse_recipients(many[:256], "x")) == 256
    with pytest.raises(ConfigurationError, match="more than 256 keys"):
        parse_recipients(many, "x")


# --- documents -----------------------------------------------------------------------------------


def folder(name, *recipients):
    """Return a file target at `/name` that encrypts to these recipients, if there are any."""
    encryption = {"encryption": {"recipients": list(recipients)}} if recipients else {}
    return {"provider": "file", "path": f"/{name}", **encryption}


@pytest.fixture
def document(tmp_path):
    """Return a document without encryption that has a primary, a secondary and a copy target."""
    return World(tmp_path).document(
        secondaryTargets=[{"name": "off", "target": folder("off")}],
        copy={"schedule": "@daily", "target": folder("tape")},
    )


def put(document, path, value):
    """Set the field at this path."""
    *parents, last = path.replace("[0]", ".0").split(".")
    for name in parents:
        document = document[0] if name == "0" else document.setdefault(name, {})
    document[last] = value


@pytest.mark.system
def test_a_key_in_an_ssh_keys_comment_is_used_and_inherited_by_a_secondary_target(document, keys):
    """The key is an age recipient. A copy target that lists only the SSH key stays valid."""
    put(document, "spec.backup.target", folder("first", "{ssh}, {age}".format(**keys)))
    put(document, "spec.backup.copy.target", folder("tape", keys["ssh"]))
    cluster = parse_cluster(document, strict=True)
    backup = cluster.spec.backup
    assert backup.target.recipients == backup.for_target("off").target.recipients == bare(keys, "ssh", "age")
    assert cluster.warnings == ()


@pytest.mark.system
@pytest.mark.parametrize("other", ["cut", "ecdsa", "private"])
def test_an_unusable_key_in_an_ssh_keys_comment_gives_a_warning_and_is_skipped(document, keys, other):
    """The target's only recipient is then the SSH key. The warning does not show the unusable key."""
    put(document, "spec.backup.target", folder("first", f"{keys['ssh']} {keys[other]}"))
    cluster = parse_cluster(document, strict=True)
    (warning,) = cluster.warnings
    assert warning.path == "spec.backup.target.encryption.recipients[0]"
    assert keys[other][20:40] not in warning.expected
    assert cluster.spec.backup.target.recipients == bare(keys, "ssh")


LEVELS = (
    *("", "metadata.", "spec.", "spec.connection.", "spec.restore.", "spec.backup.", "spec.backup.target."),
    *("spec.backup.copy.", "spec.backup.secondaryTargets[0].", "spec.backup.secondaryTargets[0].target."),
)
NAMES = (
    "encryption",
    "Encryption",
    "encrytion",
    "encrypt",
    "encryptTo",
    "recipients",
    "recipientsFile",
    "age",
)


@pytest.mark.system
@pytest.mark.parametrize("level", LEVELS)
def test_a_misplaced_or_misspelled_encryption_field_warns_and_names_the_right_one(document, keys, level):
    """Under `spec.backup` and `spec.connection`, strict parsing refuses the field instead."""
    is_secondary = level.startswith(("spec.backup.copy.", "spec.backup.secondaryTargets"))
    owner = level.removesuffix("target.") if is_secondary else "spec.backup."
    for name in set(NAMES) - ({"encryption"} if level.endswith("target.") else set()):
        wrong = parse_cluster(changed := with_field(document, level + name, keys["ssh"]), strict=False)
        (warning,) = wrong.warnings
        assert (warning.path, f'"{owner}target.encryption"?' in warning.expected) == (level + name, True)
        if level.startswith(("spec.backup.", "spec.connection.")):
            with pytest.raises(DocumentError):
                parse_cluster(changed, strict=True)
        else:
            assert parse_cluster(changed, strict=True).warnings == (warning,)


def with_field(document, path, value):
    """Return a copy of the document with this field set."""
    changed = deepcopy(document)
    put(changed, path, value)
    return changed


@pytest.mark.system
def test_encryption_directly_under_backup_is_refused_with_the_right_field_suggested(document, keys):
    """The suggestion must not be `retention`, although that name looks similar."""
    with pytest.raises(DocumentError, match=r'mean "target\.encryption\.recipients"\?'):
        parse_cluster(
            with_field(document, "spec.backup.encryption", {"recipients": [keys["age"]]}), strict=True
        )


@pytest.mark.parametrize("target", ["target", "copy.target", "secondaryTargets[0].target"])
def test_an_empty_encryption_section_gives_a_warning(document, target):
    """The section is empty when its recipients are commented out."""
    path = f"spec.backup.{target}.encryption"
    (warning,) = parse_cluster(with_field(document, path, None), strict=True).warnings
    assert (warning.path, "is empty" in warning.expected) == (path, True)


@pytest.mark.system
def test_a_recipient_in_an_unrelated_field_gives_a_warning(document, keys):
    """Other programs' fields give no warning if they merely mention encryption or repeat our settings.

    Nor does the recipient that SOPS lists in its own section.
    """
    ours = {"encryption": {"recipients": [keys["age"]]}}
    variable = {"name": "BAO_BACKUP_ENCRYPT_TO", "value": keys["age"]}
    for path, value, warned in (
        ("spec.security", {"backups": [{"to": keys["age"]}]}, True),
        ("spec.storage", {"encryption": {"recipients": [keys["ssh"]]}}, True),
        ("metadata.annotations", {"openbao.org/encrypt-to": keys["age"]}, True),
        ("spec.backup.jobTemplate.env", [variable], True),
        ("spec.selfInit.requests", [{"data": {"min_encryption_version": 1, "key": keys["ssh"]}}], False),
        ("metadata.annotations", {"kubectl.kubernetes.io/last-applied-configuration": str(ours)}, False),
        ("metadata.managedFields", [{"f:encryption": {"f:recipients": {}}}], False),
        ("sops", {"age": [{"recipient": keys["age"]}]}, False),
        ("spec.image", "openbao/openbao", False),
    ):
        warnings = parse_cluster(with_field(document, path, value), strict=True).warnings
        assert [warning.path.startswith(path) for warning in warnings] == [True] * warned, path
