"""Reading credentials from a single file, and small files in the encodings that Windows uses."""

import json

import pytest
from tests.harness.certificates import Authority

from bao_backup.adapters.keys.ed25519 import generate_key, read_signing_key
from bao_backup.adapters.openbao.connection import create_ca_context
from bao_backup.adapters.storage import open_store
from bao_backup.adapters.system import require_credentials
from bao_backup.core.documents.target_url import parse_target_url
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.storage.settings import find_credentials
from bao_backup.host.pipes import as_pipe
from bao_backup.wiring import read_trusted_keys

SECRET = "hush/a+b#c="
KEYS = {"accessKeyId": "id", "secretAccessKey": SECRET}
ENV = f"AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY={SECRET}\n"
PROFILE = f"aws_access_key_id = id\naws_secret_access_key = {SECRET}\n"
OTHER = "aws_access_key_id = other\naws_secret_access_key = other\n"
CONNECTION = "AccountName=a;AccountKey=hush==;EndpointSuffix=example"
GOOGLE = json.dumps({"type": "service_account"}, indent=1)


@pytest.fixture
def read(tmp_path, monkeypatch):
    """A function that writes `text` to a file and reads it as credentials, with AWS_PROFILE=`profile`."""

    def run(text, profile="", encoding="utf-8"):
        monkeypatch.setenv("AWS_PROFILE", profile)
        (tmp_path / "file").write_text(text, encoding, newline=None if encoding == "utf-8" else "\r\n")
        return require_credentials(str(tmp_path / "file"))

    return run


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize(
    ("text", "profile", "expected"),
    [
        (ENV, "any", KEYS),
        (
            f"set -a\nexport AWS_ACCESS_KEY_ID='id' # a\nAWS_SECRET_ACCESS_KEY={SECRET} # b\nX=$Y",
            "",
            KEYS,
        ),
        (f'$Env:AWS_ACCESS_KEY_ID="id"\nSET AWS_SECRET_ACCESS_KEY={SECRET}', "", KEYS),
        (f"[other]\n{OTHER}\n; mine\n[default]\n{PROFILE}", "", KEYS),
        (f"[default]\n{OTHER}[profile team a]\n{PROFILE}region=eu\n", "team a", KEYS | {"region": "eu"}),
        (f'export AWS_ACCESS_KEY_ID="id" AWS_SECRET_ACCESS_KEY={SECRET}; # of "backup"', "", KEYS),
        (f"AZURE_STORAGE_CONNECTION_STRING={CONNECTION}", "", {"connectionString": CONNECTION}),
        (f"[only]\n{PROFILE}", "", KEYS),
        (f"Access key ID,Secret access key\nid,{SECRET}\n", "", KEYS),
        (f'AZURE_STORAGE_CONNECTION_STRING="{CONNECTION}"', "", {"connectionString": CONNECTION}),
        (GOOGLE, "", {"credentials.json": GOOGLE}),
    ],
)
def test_each_credentials_file_format_and_encoding_is_parsed_to_its_keys(
    read, text, profile, expected, encoding
):
    """The formats are shell variables, AWS profiles, and the files that the cloud consoles offer."""
    assert find_credentials(read(text, profile, encoding)) == expected


@pytest.mark.parametrize(
    ("text", "profile", "expected"),
    [
        (
            f"[a]\n{PROFILE}[b]\n{OTHER}",
            "",
            "profile default was not found, only a, b; set AWS_PROFILE to one of them",
        ),
        (f"[default]\n{PROFILE}", "prod", "profile prod was not found"),
        (f"[default]\n{PROFILE}role_arn = arn:x", "", "assumes a role"),
        ("[default]\nregion = eu\nsso_session = a", "", "no storage credentials"),
        ("", "", "no storage credentials"),
        (f"{ENV}AWS_ACCESS_KEY_ID=hush", "", "line 3 sets AWS_ACCESS_KEY_ID again, to a different value"),
        ('AWS_ACCESS_KEY_ID="$(pass hush)"', "", "refers to a variable or a command"),
        ('AWS_ACCESS_KEY_ID="hush', "", "line 1 has an unclosed quote"),
        ("\nAWS_ACCESS_KEY_ID=hush; echo done", "", "line 2 has extra text after its value"),
        ("AWS_ACCESS_KEY_ID: hush", "", "line 1 is not NAME=VALUE"),
        ('{"AccessKey": "hush"}', "", "not a Google Cloud key"),
    ],
)
def test_a_bad_credentials_file_is_refused_with_the_cause_but_not_the_secret(read, text, profile, expected):
    with pytest.raises(ConfigurationError) as caught:
        read(text, profile)
    assert expected in caught.value.message
    assert "hush" not in caught.value.message


def test_a_file_that_sets_an_endpoint_is_refused_unless_the_target_has_one(read):
    """If the endpoint were ignored, the keys would be sent to Amazon."""
    credentials = read(f"{ENV}AWS_ENDPOINT_URL=http://127.0.0.1:9")
    with pytest.raises(ConfigurationError, match="sets an endpoint"):
        open_store(parse_target_url("s3://backups"), credentials)
    assert open_store(parse_target_url("s3://backups?endpoint=http://127.0.0.1:9"), credentials)


def test_credentials_from_a_pipe_can_be_read_twice():
    """Credentials are reread while they are in use."""
    with as_pipe(ENV.encode()) as pipe:
        first, second = (require_credentials(pipe) for _ in range(2))
    assert first
    assert second == first


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_keys_and_certificates_are_read_in_windows_encodings(tmp_path, encoding):
    """The files are a CA certificate, a signing key, its public key, and one file of a Secret."""

    def saved(name, text):
        (tmp_path / name).write_text(text, encoding, newline="\r\n")
        return tmp_path / name

    assert (
        len(create_ca_context(str(saved("ca", Authority(tmp_path / "a").ca_file.read_text()))).get_ca_certs())
        == 1
    )
    private, public, key_id = generate_key()
    assert read_signing_key(saved("private", private.decode())).key_id == key_id
    [trusted] = read_trusted_keys([saved("public", public.decode())])
    assert trusted.public_key in public.decode()
    saved("accessKeyId", "id\n")
    assert find_credentials(require_credentials(str(tmp_path))) == {"accessKeyId": "id"}
