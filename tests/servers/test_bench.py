"""The benchmarks run, and results that do not depend on the machine's speed are right."""

from __future__ import annotations

import gzip
import json
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
from bench.backup.rounds import check_whole
from bench.backup.speed import has_sha_extensions
from bench.cases import CASES
from bench.document import document
from bench.report import Row, Run, Section
from bench.usage.figures import ContenderError

pytestmark = pytest.mark.servers

TREE = Path(__file__).resolve().parents[2]
#: The cases of each test. All in one test could exceed its time limit on a busy machine.
GROUPS = {
    "real": ("backup", "restore"),
    "replayed": ("catalogue", "requests", "memory", "identities", "start", "verify"),
    "files": ("page", "secrets", "recover"),
    "operator": ("operator",),
    "beside a failure": ("opening",),
}


def bench(*words: str | Path) -> subprocess.CompletedProcess[str]:
    """`python -m bench`."""
    command = [sys.executable, "-m", "bench", *map(str, words)]
    return subprocess.run(command, cwd=TREE, capture_output=True, text=True, check=False)


def measured(folder: Path, group: str) -> dict[str, Any]:
    """The sections of these cases at small sizes, each with its rows by name. The page shows them all."""
    figures, page = folder / "figures.json", folder / "page.md"
    done = bench("--quick", "--json", figures, "--write", page, *GROUPS[group])
    assert done.returncode == 0, done.stderr
    sections = json.loads(figures.read_bytes())["sections"]
    assert tuple(sections) == GROUPS[group]
    for section in sections.values():
        section["rows"] = {row["what"]: row for row in section["rows"]}
        assert all(f"| {what} " in page.read_text() for what in section["rows"])
    return sections


def targets(section: dict[str, Any]) -> list[float | None]:
    """Of its rows."""
    return [row["target"] for row in section["rows"].values()]


def test_backups_and_restores_of_real_servers(tmp_path: Path) -> None:
    """The cases themselves check that each contender stored a whole snapshot, and that the data is back."""
    found = measured(tmp_path, "real")
    modes = ["yes", "no"] if has_sha_extensions() else ["no"]
    loads = ("OpenBao, 12 MiB, 64 KiB", "Vault, 2 MiB, 1 KiB")
    assert [line[:2] for line in found["backup"]["grid"][1:]] == [[x, mode] for x in loads for mode in modes]
    with_sha = [0.75, 1.1, 1.25] if has_sha_extensions() else []
    assert targets(found["backup"]) == [*with_sha, 1.1, 1.1, 1.25, *[1.1] * len(modes), 90]
    assert targets(found["restore"]) == [1.1, 1.5, 90]
    assert found["restore"]["rows"]["OpenBao, 4 MiB: confirmed, against data back"]["least"] > 1


def test_cases_with_a_replayed_snapshot(tmp_path: Path) -> None:
    """Memory has a bound: a run holds only a few parts of a snapshot, and one cloud's library."""
    found = measured(tmp_path, "replayed")
    assert targets(found["catalogue"]) == [None, 1.5, 90]
    listings, mean, most = (row["value"] for row in found["requests"]["rows"].values())
    assert 0 < listings < mean <= most
    assert targets(found["memory"]) == [90] * 4
    assert found["memory"]["rows"]["S3, 256 MiB"]["value"] < 110
    assert [row["value"] <= row["target"] == 130 for row in found["identities"]["rows"].values()] == [
        True
    ] * 3


def test_secrets_and_the_status_page(tmp_path: Path) -> None:
    """The cases themselves check each answer, and what the server has afterwards."""
    found = measured(tmp_path, "files")
    assert targets(found["page"]) == [None, 300, 300, 300]
    assert targets(found["secrets"]) == [None, None, 1.2, 1.2, 1.2, 150]
    assert targets(found["recover"]) == [0.1, 150]
    assert 0 < found["secrets"]["rows"]["peak memory"]["value"] < 150


def test_the_operator_at_scale(tmp_path: Path) -> None:
    """No slot is lost or started twice. A stall may cost the Lease: tests/cluster checks the rest."""
    section = measured(tmp_path, "operator")["operator"]
    assert section["rows"]["slots lost or started twice"]["value"] == 0
    assert targets(section).count(0) == 4
    assert bool(section["rows"]["restart, until it rests"]["peer"]) != ("no peer" in str(section["notes"]))


def test_every_case_is_tested() -> None:
    """A new case needs a group."""
    assert sorted(name for group in GROUPS.values() for name in group) == sorted(CASES)


def test_a_failed_case_loses_no_other(tmp_path: Path) -> None:
    """It is named, the exit status is 1, and the figures give the same page again."""
    figures, page, again = (tmp_path / name for name in ("figures.json", "page.md", "again.md"))
    # Too few clusters for the one that the case asks for.
    done = bench("--quick", "--clusters", "1", "--json", figures, "--write", page, "page", "opening")
    assert (done.returncode, done.stderr.splitlines()[-1]) == (1, "bench: no figures of page")
    assert "**Failed, so without figures: `page`.**" in page.read_text()
    assert "## Opening with keys" in page.read_text()
    rows = json.loads(figures.read_bytes())["sections"]["opening"]["rows"]
    assert [row["target"] for row in rows] == [1.3, 120]
    assert bench("--from", figures, "--write", again).returncode == 1
    assert again.read_text() == page.read_text()


def test_the_summary_names_what_is_missed() -> None:
    """A figure at its target meets it. A case that never ended is named, too."""
    rows = [
        Row("equal", "2 s", "1 s", 2.0, 2.0),
        Row("slow", "3 s", "1 s", 3.0, 2.0, least=2.5),
        Row("large", "91 MiB", "", 91, 90, " MiB"),
        Row("free", "9 s", "1 s", 9.0),
    ]
    run = Run("", "", "", "", ["one", "two"], {"one": Section("The case", "", rows)})
    assert document(run).partition("## Method")[0].split("\n\n")[1:4] == [
        "**Not finished, so without figures: `two`.**",
        "1 of 3 targets are met. Missed:",
        (
            "- [The case](#the-case), slow: ratio 3.00, target 2, least 2.50.\n"
            "- [The case](#the-case), large: 91 MiB, target 90 MiB."
        ),
    ]


def test_a_cut_snapshot_does_not_count() -> None:
    """Not even if only its last byte is missing."""
    packed = gzip.compress(bytes(4096), compresslevel=0)
    check_whole("peer", len(packed), packed[-4:], 3000)
    for cut in (packed[:-1], packed[:-12], packed[:2000]):
        with pytest.raises(ContenderError, match="not the whole snapshot"):
            check_whole("peer", len(cut), cut[-4:], 3000)


def test_unknown_case() -> None:
    """An unknown case is reported before anything is started."""
    done = bench("nonsense")
    assert done.returncode == 2
    assert f"there are {', '.join(CASES)}" in done.stderr
