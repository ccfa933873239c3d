"""An error that is kept, or raised more than once, holds on to no frames."""

import gc
import weakref

import pytest

from bao_backup.adapters.storage.errors.translate import ErrorTranslator
from bao_backup.core.errors.configuration import DocumentError, Problem
from bao_backup.core.errors.keys import KeysUnusableError
from bao_backup.core.errors.storage import StorageLoginError
from bao_backup.core.errors.verification import ArchiveError
from bao_backup.core.snapshot.contents import Seal
from bao_backup.core.snapshot.reader import ArchiveReader
from bao_backup.executor.keys.shares import ShareProvider


class Buffer:
    """Stands for a chunk or a key in a caller's frame."""


def raised_with_buffer(call, error_type):
    """Return the error of `call`, and a weak reference to a local variable of its caller."""
    buffer = Buffer()
    try:
        call()
    except error_type as error:
        return error.detached(), weakref.ref(buffer)
    raise AssertionError("nothing was raised")


def test_a_detached_error_keeps_its_type_and_fields_but_no_frames():
    original = DocumentError("read it", [Problem("spec", "is missing")], hint="add it")
    original.details = "line 1"
    with pytest.raises(DocumentError):
        raise original from OSError()
    copy = original.detached()
    assert (type(copy), str(copy), vars(copy)) == (DocumentError, str(original), vars(original))
    assert (copy.__traceback__, copy.__cause__, copy.__context__) == (None, None, None)


def test_a_failed_archive_reader_repeats_its_error_and_keeps_no_callers_frame():
    reader = ArchiveReader()
    calls = (lambda: reader.feed(b"no gzip"), lambda: reader.feed(b"\x1f\x8b"), reader.finish)
    errors, buffers = zip(*(raised_with_buffer(call, ArchiveError) for call in calls), strict=True)
    assert len({error.message for error in errors}) == 1
    assert [buffer() for buffer in buffers] == [None] * 3


def test_a_failed_store_login_keeps_no_frame_of_the_requests_that_report_it():
    translator = ErrorTranslator("s3://bucket")
    translator.login_error = StorageLoginError("log in", "the token has expired")

    def request():
        with translator.translate_errors("read"):
            raise OSError

    error, buffer = raised_with_buffer(request, StorageLoginError)
    assert (error.message, buffer()) == (translator.login_error.message, None)


def test_a_malformed_unseal_key_keeps_no_frame_of_the_backups_that_it_did_not_open(tmp_path):
    file = tmp_path / "keys"
    file.write_text("Unseal Key 1: not-a-key\n")
    file.chmod(0o600)
    shares = ShareProvider([str(file)], "", aes=None, stop=None, reporter=None)
    seal = Seal(type="shamir", shares=3, threshold=2)
    error, buffer = raised_with_buffer(lambda: shares.open_seal(seal, []), KeysUnusableError)
    gc.collect()
    assert ("share 1" in error.why, buffer()) == (True, None)
