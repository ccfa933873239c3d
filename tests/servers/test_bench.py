"""The benchmarks run, and those results that do not depend on the machine's speed are correct."""

import gzip
import json
import os
import shutil
import socket
import subprocess
import sys
import time
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
from bench.__main__ import FIGURES, PAGE, stored
from bench.backup.rounds import check_whole
from bench.backup.small import is_clearly_slower
from bench.backup.speed import has_sha_extensions
from bench.cases import CASES
from bench.comparison import timed
from bench.document import document, verdict
from bench.link import LATENCY, link
from bench.plan import MIB, in_turn
from bench.report import Conditions, Row, Section
from bench.usage.figures import ContenderError, Pair, Usage

pytestmark = [pytest.mark.servers, pytest.mark.repeat]

TREE = Path(__file__).resolve().parents[2]
#: The benchmark cases of each test. A single test for all could time out on a busy machine.
GROUPS = {
    "real": ("backup", "small", "encrypted", "servers", "restore"),
    "replayed": ("catalogue", "memory", "identities", "start", "verify"),
    "files": ("fleet", "recover", "pki", "revoked"),
    "disaster": ("disaster",),
    "history": ("history",),
    "first copy": ("first-copy",),
    "link": ("link",),
    "operator": ("operator",),
    "targets": ("targets", "copies"),
    "beside a failure": ("opening",),
}


def bench(*words: str | Path) -> subprocess.CompletedProcess[str]:
    """Run `python -m bench` with these arguments."""
    command = [sys.executable, "-m", "bench", *map(str, words)]
    return subprocess.run(command, cwd=TREE, capture_output=True, text=True, check=False)


def updated(folder: Path, *words: str | Path) -> subprocess.CompletedProcess[str]:
    """Measure at small sizes, and update a copy of the figures and the page in `folder`."""
    for file in (FIGURES, PAGE):
        (folder / file).parent.mkdir(parents=True)
        shutil.copy(TREE / file, folder / file)
    return bench("--quick", "--update", "--tree", folder, *words)


def measured(folder: Path, group: str) -> dict[str, Any]:
    """Run a group of cases at small sizes, and return their sections, each with its rows by name."""
    figures = folder / "figures.json"
    done = updated(folder, "--json", figures, *GROUPS[group])
    assert done.returncode == 0, done.stderr
    sections, page = json.loads(figures.read_bytes()), (folder / PAGE).read_text()
    assert tuple(sections) == GROUPS[group]
    for section in sections.values():
        section["rows"] = {row["what"]: row for row in section["rows"]}
        for what, row in section["rows"].items():
            assert f"| {what} " in done.stdout
            assert (f"| {what} " in page) is row["for_users"]
    return sections


def targets(section: dict[str, Any]) -> list[float | None]:
    """Return the target of each row of a section."""
    return [row["target"] for row in section["rows"].values()]


def timed_pairs(times: Iterable[tuple[float, float]]) -> list[Pair]:
    """Return rounds with these wall times of bao-backup and its peer."""
    return [Pair(Usage(0, mine, 0, 0), Usage(0, peer, 0, 0)) for mine, peer in times]


def test_benchmarks_on_real_servers_run_and_report_their_performance_targets(tmp_path: Path) -> None:
    """The cases themselves check that each contender stored a whole snapshot and restored the data."""
    found = measured(tmp_path, "real")
    assert targets(found["backup"]) == [1.1, None, None, None, 1.25, 100]
    assert found["small"]["rows"]["5 MiB into S3"]["ours"] in found["small"]["summary"]
    assert targets(found["encrypted"]) == [1.0, None, 110]
    with_sha = ["Vault, 2 MiB, 1 KiB"] if has_sha_extensions() else []
    shown = [what for what, row in found["servers"]["rows"].items() if row["for_users"]]
    assert shown == ["OpenBao, 12 MiB, 64 KiB, no SHA", *with_sha, "Vault, 2 MiB, 1 KiB, no SHA"]
    assert targets(found["restore"]) == [1.1, None, None, 1.5, 100]
    assert found["restore"]["rows"]["OpenBao, 4 MiB: confirmed / data back"]["least"] > 1


def test_the_disaster_benchmark_runs_and_reports_its_performance_targets(tmp_path: Path) -> None:
    """The case itself reads an old secret from each node after each contender has recovered the cluster."""
    assert targets(measured(tmp_path, "disaster")["disaster"]) == [None, 60]


def test_the_history_benchmark_runs_and_counts_about_three_requests_for_each_backup(tmp_path: Path) -> None:
    """The case itself checks that the history has opened every backup, and found the loss."""
    section = measured(tmp_path, "history")["history"]
    assert targets(section) == [1.0, 3.1, 100]
    assert 3 <= section["rows"]["requests for each backup"]["value"] < 3.5


def test_the_first_copy_benchmark_runs_and_reports_its_performance_targets(tmp_path: Path) -> None:
    """The case itself checks that each contender has copied every object."""
    assert targets(measured(tmp_path, "first copy")["first-copy"]) == [1.0, 1.0, 100, 2.0, 200]


def test_the_limited_link_benchmark_runs_and_reports_its_performance_targets(tmp_path: Path) -> None:
    """The case itself checks the size of what each contender has stored or downloaded."""
    assert targets(measured(tmp_path, "link")["link"]) == [0.3, 1.05, None, 100, 100]


def test_the_benchmarks_link_delays_each_request_and_limits_both_directions() -> None:
    """Only the least time is checked, because a busy machine may take longer."""
    message, rate, requests = os.urandom(MIB), 20 * MIB, 2

    def echo(listener: socket.socket) -> None:
        with listener.accept()[0] as connection:
            while received := connection.recv(len(message), socket.MSG_WAITALL):
                connection.sendall(received)

    with socket.create_server(("127.0.0.1", 0)) as listener, ThreadPoolExecutor() as pool:
        listener.settimeout(60)
        echoing = pool.submit(echo, listener)
        with (
            link(listener.getsockname()[1], rate) as port,
            socket.create_connection(("127.0.0.1", port)) as client,
        ):
            for _ in range(requests):
                begun = time.monotonic()
                client.sendall(message)
                assert client.recv(len(message), socket.MSG_WAITALL) == message
                assert time.monotonic() - begun >= LATENCY + 2 * len(message) / rate
        echoing.result()


@pytest.mark.parametrize(("slowest_peer", "slower"), [(1.9, True), (2.1, False)])
def test_a_small_backup_is_called_slower_only_if_the_ranges_do_not_overlap(
    slowest_peer: float, slower: bool
) -> None:
    times = [(2, 1), (3, slowest_peer)]
    assert is_clearly_slower(timed_pairs(times)) is slower


def test_benchmarks_with_a_replayed_snapshot_run_with_bounded_peak_memory(tmp_path: Path) -> None:
    """A backup of 256 MiB to S3 stays under 110 MiB, and each cloud identity case within 130 MiB.

    These limits are possible because a run holds only a few parts of a snapshot and one cloud's library.
    """
    found = measured(tmp_path, "replayed")
    assert targets(found["catalogue"]) == [None, 1.5, 100]
    assert targets(found["memory"]) == [100] * 4
    assert found["memory"]["rows"]["S3, 256 MiB"]["value"] < 110
    assert [row["value"] <= row["target"] == 130 for row in found["identities"]["rows"].values()] == [
        True
    ] * 3


def test_fleet_and_recovery_benchmarks_run_and_recover_stays_under_150_mib(tmp_path: Path) -> None:
    found = measured(tmp_path, "files")
    assert targets(found["fleet"]) == [5, 25]
    assert targets(found["recover"]) == [0.1, 150]
    assert targets(found["pki"]) == [None, 3, 150]
    assert targets(found["revoked"]) == [15, None, 100]
    assert 0 < found["recover"]["rows"]["peak memory"]["value"] < 150


def test_in_its_benchmark_the_operator_misses_no_scheduled_run_and_starts_none_twice(tmp_path: Path) -> None:
    """The other measured values are not checked, since a stall here may cost the operator its Lease."""
    section = measured(tmp_path, "operator")["operator"]
    assert section["rows"]["slots lost or started twice"]["value"] == 0
    assert targets(section).count(0) == 3


def test_target_benchmarks_run_and_a_manager_needs_no_more_requests_than_cron(tmp_path: Path) -> None:
    """With four stored backups, a manager's backup and copy runs send no more requests than cron's run.

    The exception is the search for the newest good backup, with which its copy ends.
    """
    found = measured(tmp_path, "targets")
    assert targets(found["targets"]) == [180, 180, 180, 180]
    requests = {what: row["value"] for what, row in found["copies"]["rows"].items()}
    search = 3
    assert 0 < requests["a manager's two runs, 4 backups"] <= requests["cron, 4 backups"] + search


def test_every_benchmark_case_belongs_to_a_test_group() -> None:
    """A new case must be added to `GROUPS`, or no test would run it."""
    assert sorted(name for group in GROUPS.values() for name in group) == sorted(CASES)


def test_a_failed_benchmark_case_exits_1_but_the_other_case_is_recorded(tmp_path: Path) -> None:
    """The error names the failed case, and only the figures of the measured case change on the page."""
    # A tenth of one cluster rounds to zero clusters, and `health` refuses an empty file.
    done = updated(tmp_path, "--clusters", "1", "fleet", "opening")
    assert (done.returncode, done.stderr.splitlines()[-1]) == (1, "bench: no figures of fleet")
    before, after = stored(), stored(tmp_path)
    assert [name for name in after if after[name] != before.get(name)] == ["opening"]
    assert [row.target for row in after["opening"].rows] == [None, 120]
    assert (tmp_path / PAGE).read_text() == document(after)


def test_the_benchmark_page_equals_the_page_generated_from_the_stored_figures() -> None:
    """No figure on the page may be typed in by hand."""
    assert (TREE / PAGE).read_text() == document(stored())


def test_the_benchmark_page_names_the_version_measured_in_each_section() -> None:
    """An old figure must not be mistaken for a figure of the newest release."""
    sections = {
        title: Section(title, "", [Row("time", "2 s", "1 s", 2.0)], conditions=Conditions(version=version))
        for title, version in (("Backups", "0.3.0"), ("Restores", "0.6.0"))
    }
    page = document(sections)
    assert "bao-backup 0.3.0 (Backups)" in page
    assert "bao-backup 0.6.0 (Restores)" in page


def test_benchmark_contenders_alternate_between_rounds_and_results_keep_their_order() -> None:
    order: list[str] = []
    contenders = [lambda name=name: order.append(name) or name for name in "ab"]
    assert [in_turn(number, *contenders) for number in range(2)] == [["a", "b"]] * 2
    assert order == list("abba")


def test_a_benchmark_rows_ratio_is_the_ratio_of_the_two_medians_that_it_shows() -> None:
    """The median of the per-round ratios would be 0.9 here, not 1.2."""
    times = [(6, 3), (4.5, 5), (9, 10)]
    row = timed("", timed_pairs(times))
    assert (row.ours, row.peer, row.value) == ("6.00 s (4.50 to 9.00)", "5.00 s (3.00 to 10.00)", 1.2)


def test_the_benchmark_verdict_counts_met_targets_and_names_each_missed_one() -> None:
    """A figure that equals its target meets it."""
    rows = [
        Row("equal", "2 s", "1 s", 2.0, 2.0),
        Row("slow", "3 s", "1 s", 3.0, 2.0),
        Row("large", "91 MiB", "", 91, 90, " MiB"),
        Row("free", "9 s", "1 s", 9.0),
    ]
    count, slow, large = verdict({"one": Section("The case", "", rows)}).splitlines()
    assert count.startswith("1 of 3 ")
    assert "slow: ratio 3.00, target 2" in slow
    assert "large: 91 MiB, target 90 MiB" in large


def test_the_benchmark_rejects_a_truncated_snapshot_even_if_one_byte_short() -> None:
    packed = gzip.compress(bytes(4096), compresslevel=0)
    check_whole("peer", len(packed), packed[-4:], 3000)
    for cut in (packed[:-1], packed[:-12], packed[:2000]):
        with pytest.raises(ContenderError, match="not the whole snapshot"):
            check_whole("peer", len(cut), cut[-4:], 3000)


@pytest.mark.parametrize("words", [["--quick"], ["--runs", "4"]])
def test_updating_the_benchmark_page_with_fewer_than_5_rounds_exits_2(words: list[str]) -> None:
    done = bench(*words, "--update", "start")
    assert (done.returncode, "at least 5 rounds" in done.stderr) == (2, True)


def test_an_unknown_benchmark_case_exits_2_and_lists_the_known_cases() -> None:
    done = bench("nonsense")
    assert done.returncode == 2
    assert f"there are {', '.join(CASES)}" in done.stderr
