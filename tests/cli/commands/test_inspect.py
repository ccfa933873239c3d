"""`inspect` shows the contents of a snapshot, but never a value."""

import json
import resource
import subprocess
import sys
from pathlib import Path

import pytest
from tests.cli.conftest import Command
from tests.cli.world import World, finish, plain_environment, start
from tests.core.snapshot.archives import GENUINE
from tests.harness.process import SLOWER

from bao_backup.core.snapshot.writer import build_archive


def test_inspect_shows_a_files_checksums_seal_and_servers_without_a_configuration(command: Command) -> None:
    answer = command("inspect", str(GENUINE), config=None)
    assert answer.code == 0
    rows = dict(line.split("  ", 1) for line in answer.out.splitlines() if "  " in line)
    assert rows["checksums"].strip() == "verified"
    assert rows["seal"].strip() == "shamir, 1 of 1 shares"
    assert rows["servers"].strip().endswith(" (Voter)")


def test_inspect_latest_reads_a_backup_from_the_store(command: Command, world: World) -> None:
    world.add(0)
    assert command("inspect", "latest").out.splitlines()[0].startswith("size ")


@pytest.mark.parametrize("output", ["table", "json"])
def test_inspect_lists_record_keys_only_with_the_keys_option_and_never_values(
    command: Command, world: World, output: str
) -> None:
    """A record's key is sensitive, and its value is a secret."""
    world.add(0)
    plain = command("inspect", "latest", "--output", output).out
    with_keys = command("inspect", "latest", "--output", output, "--keys").out
    assert "sys/policy/backup" not in plain
    assert "sys/policy/backup" in with_keys
    assert "PRIVATE VALUE" not in plain + with_keys


def test_inspect_as_json_has_the_raft_index_and_term_and_record_keys_with_sizes(
    command: Command, world: World
) -> None:
    world.add(7)
    answer = command("inspect", "latest", "--keys", "--output", "json").json
    assert (answer["contents"]["meta"]["index"], answer["contents"]["meta"]["term"]) == (107, 2)
    assert {"key": "core/lock", "size": 13} in answer["keys"]


@pytest.mark.parametrize(
    ("name", "body", "code", "why"),
    [
        ("text.snap", b"hello", 6, "the data is not gzip"),
        ("empty.snap", b"", 6, "ArchiveTruncated"),
        ("half.snap", GENUINE.read_bytes()[:2000], 6, "ArchiveTruncated"),
    ],
)
def test_a_truncated_or_non_snapshot_file_exits_6_with_an_error_that_names_it(
    command: Command, tmp_path: Path, name: str, body: bytes, code: int, why: str
) -> None:
    """The error of `inspect` also warns against restoring the file, unless its format is unknown."""
    (tmp_path / name).write_bytes(body)
    answer = command("inspect", name, config=None)
    assert (answer.code, answer.out) == (code, "")
    assert why in answer.error_line
    assert f" {name}: " in answer.error_line
    assert ("do not restore this file" in answer.error_line) == (name != "text.snap")


@pytest.mark.parametrize(("what", "why"), [("nowhere", "the file does not exist"), (".", "it is a folder")])
def test_without_a_configuration_a_missing_file_or_a_folder_exits_1(
    command: Command, what: str, why: str
) -> None:
    """Without a configuration, the argument of `inspect` cannot name a stored backup."""
    answer = command("inspect", what, config=None)
    assert (answer.code, answer.out) == (1, "")
    assert (
        f"find the snapshot {what}: {why}; give an existing file, or name a stored backup"
        in answer.error_line
    )


@pytest.mark.system
@pytest.mark.parametrize("output", ["table", "json"])
def test_printing_150000_keys_in_order_needs_less_than_12_mib_of_extra_memory(
    tmp_path: Path, output: str
) -> None:
    """The peak memory of `inspect --keys` is compared with that of `inspect` on the same snapshot."""
    count = 150_000
    records = [(b"logical/mount/%010d" % number, b"") for number in range(count)]
    file, script = tmp_path / "many.snap", tmp_path / "measured.py"
    file.write_bytes(b"".join(build_archive(records, index=1, term=2, level=1)))
    script.write_text(MEASURED)
    peaks = []
    for options in ([], ["--keys"]):
        command = [sys.executable, str(script), "inspect", str(file), "--quiet", "--output", output, *options]
        done = subprocess.run(command, capture_output=True, text=True, timeout=120 * SLOWER, check=True)
        peaks.append(int(done.stderr))
    if output == "json":
        keys = [key["key"] for key in json.loads(done.stdout)["keys"]]
    else:
        keys = [line.split()[1] for line in done.stdout.splitlines()[-count:]]
    assert keys == [f"logical/mount/{number:010d}" for number in range(count)]
    assert peaks[1] - peaks[0] < 12 * 1024


#: Runs the program, and prints its peak memory in KiB. rusage would include the parent's memory.
MEASURED = """
import sys
from bao_backup.cli.main import main
code = main(sys.argv[1:])
sys.stdout.flush()
status = open("/proc/self/status").read()
print(status.partition("VmHWM:")[2].split()[0], file=sys.stderr)
sys.exit(code)
"""


def test_a_failed_write_of_the_temporary_key_list_exits_8_and_mentions_tmpdir() -> None:
    """`inspect --keys` buffers the keys in the folder for temporary files, which may be full."""
    answer = finish(
        start(
            "inspect",
            str(GENUINE),
            "--keys",
            environment=plain_environment(),
            preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_FSIZE, (1, 1)),
        )
    )
    assert answer.code == 8
    assert "write the snapshot's keys to a temporary file: " in answer.error_line
    assert "TMPDIR" in answer.error_line
