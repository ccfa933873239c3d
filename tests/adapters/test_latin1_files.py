"""A character outside ASCII is harmless in a comment. In a Latin-1 secret, it is refused with the cause."""

import pytest
from tests.harness.certificates import Authority
from tests.harness.http_server import HttpResponse
from tests.harness.storage.identities import Service

from bao_backup.adapters.notify.receivers import Receivers
from bao_backup.adapters.storage import open_store
from bao_backup.adapters.system import require_credentials
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import ObjectNotFoundError
from bao_backup.executor.keys.source import KeySource, key_source_from_secret

COMMENT = "# Zürich\n"
KEYS = {"accessKeyId": "id", "secretAccessKey": "secret"}


class EmptyBucket(Service):
    """A bucket without objects."""

    def answer(self, _request):
        return HttpResponse(404)


def assert_names_only_the_cause(error):
    """Assert that the error names the encoding, and does not repeat the secret."""
    assert isinstance(error, ConfigurationError)
    assert "UTF-8" in error.why
    assert "hush" not in error.message


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16", "latin-1"])
def test_a_stores_ca_bundle_may_have_comments_outside_ascii(tmp_path, monkeypatch, encoding):
    authority = Authority(tmp_path / "ca")
    (tmp_path / "bundle").write_text(COMMENT + authority.ca_file.read_text(), encoding)
    monkeypatch.setenv("AWS_CA_BUNDLE", str(tmp_path / "bundle"))
    with EmptyBucket(authority.server_context("bucket")) as bucket:
        store = open_store(Target(bucket="backups", endpoint=bucket.url, use_path_style=True), KEYS)
        with pytest.raises(ObjectNotFoundError):
            store.head("key")


def test_a_credentials_file_may_have_latin1_in_a_comment_but_not_in_a_key(tmp_path):
    file = tmp_path / "credentials"
    file.write_text(f"{COMMENT}accessKeyId=id\nsecretAccessKey=secret {COMMENT}", "latin-1")
    assert require_credentials(str(file)) == KEYS
    file.write_text("accessKeyId=id\nsecretAccessKey=hushü\n", "latin-1")
    with pytest.raises(ConfigurationError) as raised:
        require_credentials(str(file))
    assert_names_only_the_cause(raised.value)


def test_latin1_in_a_receivers_url_disables_only_that_receiver(tmp_path):
    file = tmp_path / "receivers"
    file.write_text(f"{COMMENT}good=https://127.0.0.1:9/\nbad=https://me:hushü@127.0.0.1:9/\n", "latin-1")
    receivers = Receivers(path=file).read()
    assert receivers["good"].role.kind == "webhook"
    assert_names_only_the_cause(receivers["bad"])


def test_a_transit_address_in_latin1_is_refused(tmp_path):
    (tmp_path / "transit-url").write_text("hushü", "latin-1")
    with pytest.raises(ConfigurationError) as raised:
        key_source_from_secret(str(tmp_path))
    assert_names_only_the_cause(raised.value)


@pytest.mark.parametrize(
    ("content", "cause"),
    [(b"hush\xfc", "UTF-8"), (b"hush\r\nmore", "one line"), ("\u201chush\u201d".encode(), "ASCII")],
)
def test_an_unusable_transit_token_is_refused_without_being_repeated(tmp_path, content, cause):
    (file := tmp_path / "token").write_bytes(content)
    url = "https://127.0.0.1:9/transit/key"
    with pytest.raises(ConfigurationError, match=cause) as raised:
        KeySource(transit=(url,), transit_token=file)._load_transit_key(url)
    assert "hush" not in raised.value.message
