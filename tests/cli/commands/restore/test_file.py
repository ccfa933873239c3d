"""`restore --from FILE` refuses invalid snapshots before it contacts a server."""

import gzip
import io
import tarfile
from collections.abc import Callable
from pathlib import Path

import pytest
from tests.cli.conftest import Command

GENUINE = (Path(__file__).parents[3] / "data" / "openbao-2.4.4" / "snapshot.snap").read_bytes()


def archive(name: str) -> bytes:
    """Return a tar archive with one file of this name."""
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w") as tar:
        member = tarfile.TarInfo(name)
        member.size = 3
        tar.addfile(member, io.BytesIO(b"abc"))
    return out.getvalue()


FILES: dict[str, tuple[Callable[[], bytes], str, str]] = {
    "a whole one, unpacked": (lambda: gzip.decompress(GENUINE), "SnapshotPacked", "gzip -c < some.snap"),
    "another archive": (lambda: archive("notes"), "ArchiveCorrupt", "the data is not gzip"),
    "another archive, packed": (
        lambda: gzip.compress(archive("notes")),
        "ArchiveCorrupt",
        "an unexpected file: 'notes'",
    ),
    "text, packed": (lambda: gzip.compress(b"text\n" * 400), "ArchiveCorrupt", "tar"),
    "cut off": (lambda: GENUINE[:5000], "ArchiveTruncated", "the archive ends after 5,000 bytes"),
    "empty": (lambda: b"", "ArchiveTruncated", "the archive ends after 0 bytes"),
    "more behind it": (lambda: GENUINE + b"x", "ArchiveCorrupt", "extra data"),
}


@pytest.mark.parametrize("kind", FILES)
def test_restore_from_an_invalid_file_fails_with_its_path_the_problem_and_a_hint(
    command: Command, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, kind: str
) -> None:
    """No server listens at the address, so the file is checked before any request."""
    content, reason, why = FILES[kind]
    monkeypatch.chdir(tmp_path)
    Path("some.snap").write_bytes(content())
    Path("token").write_text("s.hush")
    answer = command(
        *["restore", "--from", "some.snap", "--to", "http://127.0.0.1:9", "--token-file", "token"],
        *["--yes", "--no-safety-backup"],
        config=None,
    )
    code, doing = (1, "read") if reason == "SnapshotPacked" else (6, "verify")
    assert (answer.code, answer.out) == (code, "")
    assert answer.error_line.startswith(f"bao-backup: {reason}: cannot {doing} some.snap: ")
    assert why in answer.error_line
    hint = (
        "unpack it" if code == 1 else "this is not a snapshot" if "another" in kind else "get a complete one"
    )
    assert hint in answer.error_line
    assert "the store" not in answer.error_line
