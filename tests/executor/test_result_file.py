"""A run's result file is either complete or missing. Special files are written in place."""

import os
from pathlib import Path

import pytest
from tests.executor.runs import Run
from tests.flows.site import KEY

from bao_backup.core.errors.base import InternalError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.run.result import decode_result
from bao_backup.executor.runner import write_result_file


@pytest.fixture
def run(tmp_path: Path) -> Run:
    """A backup run that succeeds unless the test changes it."""
    return Run(tmp_path)


def test_an_existing_result_file_is_replaced_atomically_by_a_rename(run: Run) -> None:
    run.file.write_text("x" * 10_000)
    before = run.file.stat().st_ino
    run.end()
    assert run.written.succeeded
    assert run.file.stat().st_ino != before
    assert sorted(path.name for path in run.file.parent.iterdir()) == ["result.json"]


def test_a_termination_log_is_written_in_place(tmp_path: Path) -> None:
    """Kubernetes mounts this very file, and would not read a replacement."""
    run = Run(tmp_path, "termination-log")
    run.file.touch()
    before = run.file.stat().st_ino
    run.end()
    assert run.written.succeeded
    assert run.file.stat().st_ino == before
    assert len(run.file.read_bytes()) <= 3500


def test_a_result_is_written_into_a_named_pipe_without_replacing_it(tmp_path: Path) -> None:
    """The pipe stands for files that a rename must not replace, such as standard output."""
    pipe = tmp_path / "pipe"
    os.mkfifo(pipe)
    reading = os.open(pipe, os.O_RDONLY | os.O_NONBLOCK)
    try:
        write_result_file(pipe, Run(tmp_path).end().result)
        result = decode_result(os.read(reading, 4096))
    finally:
        os.close(reading)
    assert result is not None
    assert result.succeeded
    assert pipe.is_fifo()


def test_a_missing_folder_for_the_result_file_fails_before_the_backup(tmp_path: Path) -> None:
    """A backup whose result could not be reported must not start."""
    run = Run(tmp_path / "nowhere")
    with pytest.raises(ConfigurationError):
        run.end()
    assert KEY not in run.site.visible()


def test_an_unwritable_result_file_raises_an_error_that_names_the_outcome(run: Run) -> None:
    """The backup itself has succeeded and exists. No temporary file is left behind."""
    run.file.mkdir()
    with pytest.raises(InternalError) as caught:
        run.end()
    assert "BackupSucceeded" in caught.value.hint
    assert KEY in run.site.proven()
    assert [path.name for path in run.file.parent.iterdir()] == ["result.json"]
