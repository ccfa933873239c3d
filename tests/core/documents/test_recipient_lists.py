"""Every key in what people type is used, or the input is refused. In a document, it is warned of."""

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
    """Public keys as their programs print them, a private one, and one of a type that age does not take."""
    folder = tmp_path_factory.mktemp("keys")
    kinds = {"age": "age", "age2": "age", "ssh": "ed25519", "rsa": "rsa", "ecdsa": "ecdsa"}
    found = {name: key_pair(folder / name, kind).recipient for name, kind in kinds.items()}
    return found | {"private": (folder / "age").read_text().split()[-1], "cut": found["age2"][:-1]}


def bare(keys, *names):
    """These keys without their comments."""
    return tuple(keys[name].removesuffix(" me@desk") for name in names)


@pytest.mark.system
@pytest.mark.parametrize("separator", [",", ", ", " ", "\t", ";", "\n", "\r\n", ",\n", "\n\n# spare\n"])
@pytest.mark.parametrize("names", [("age", "age2"), ("ssh", "age"), ("age", "ssh", "rsa", "age2")])
def test_every_key_of_a_list_is_used(keys, separator, names):
    """Also behind the comment of an SSH key."""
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
def test_comments_hide_no_key(keys, text, names):
    """As after `cat` of files without a line end. A key in a line of comment is not named."""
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
def test_anything_else_is_refused(keys, text):
    """The error repeats none of it."""
    with pytest.raises(ConfigurationError, match="--encrypt-to") as refused:
        parse_recipients([keys["age"], text.format(**keys)], "--encrypt-to")
    assert keys["private"][20:40] not in refused.value.message


@pytest.mark.system
def test_a_list_too_long_for_a_header_is_refused():
    """Readers would refuse the backup."""
    many = [str(pyrage.x25519.Identity.generate().to_public()) for _ in range(257)]
    assert len(parse_recipients(many[:256], "x")) == 256
    with pytest.raises(ConfigurationError, match="more than 256 keys"):
        parse_recipients(many, "x")


# --- documents -----------------------------------------------------------------------------------


def folder(name, *recipients):
    """A target."""
    encryption = {"encryption": {"recipients": list(recipients)}} if recipients else {}
    return {"provider": "file", "path": f"/{name}", **encryption}


@pytest.fixture
def document(tmp_path):
    """A plain one, with every kind of target."""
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
def test_a_key_in_a_comment_is_used_and_inherited(document, keys):
    """A target that lists only the first key stays valid."""
    put(document, "spec.backup.target", folder("first", "{ssh}, {age}".format(**keys)))
    put(document, "spec.backup.copy.target", folder("tape", keys["ssh"]))
    cluster = parse_cluster(document, strict=True)
    backup = cluster.spec.backup
    assert backup.target.recipients == backup.for_target("off").target.recipients == bare(keys, "ssh", "age")
    assert cluster.warnings == ()


@pytest.mark.system
@pytest.mark.parametrize("other", ["cut", "ecdsa", "private"])
def test_an_unusable_key_in_a_comment_is_a_warning(document, keys, other):
    """Backups go on, to the other keys."""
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
def test_encryption_in_a_wrong_place_or_spelling_is_never_silent(document, keys, level):
    """A warning names the right field. Unknown fields below spec.backup are errors, except on Kubernetes."""
    for name in set(NAMES) - ({"encryption"} if level.endswith("target.") else set()):
        wrong = parse_cluster(changed := with_field(document, level + name, keys["ssh"]), strict=False)
        (warning,) = wrong.warnings
        assert (warning.path, '"spec.backup.target.encryption"?' in warning.expected) == (level + name, True)
        if level.startswith(("spec.backup.", "spec.connection.")):
            with pytest.raises(DocumentError):
                parse_cluster(changed, strict=True)
        else:
            assert parse_cluster(changed, strict=True).warnings == (warning,)


def with_field(document, path, value):
    """A copy of the document with this field."""
    changed = deepcopy(document)
    put(changed, path, value)
    return changed


@pytest.mark.system
def test_the_error_names_the_right_field(document, keys):
    """And not `retention`, which looks similar."""
    with pytest.raises(DocumentError, match=r'mean "target\.encryption\.recipients"\?'):
        parse_cluster(
            with_field(document, "spec.backup.encryption", {"recipients": [keys["age"]]}), strict=True
        )


@pytest.mark.parametrize("target", ["target", "copy.target", "secondaryTargets[0].target"])
def test_empty_encryption_is_a_warning(document, target):
    """As when its recipients are commented out."""
    path = f"spec.backup.{target}.encryption"
    (warning,) = parse_cluster(with_field(document, path, None), strict=True).warnings
    assert (warning.path, "is empty" in warning.expected) == (path, True)


@pytest.mark.system
def test_recipients_are_found_below_any_name(document, keys):
    """But the fields of others may speak of encryption, and may repeat ours."""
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
