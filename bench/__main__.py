"""Run the benchmarks and print their tables. With --update, also rewrite the benchmarks page."""

import argparse
import dataclasses
import os
import platform
import re
import subprocess
import sys
import tempfile
import time
import traceback
from datetime import date
from importlib.metadata import version
from pathlib import Path

import msgspec
from msgspec.structs import replace
from tests.harness import build
from tests.harness.openbao.server_program import OPENBAO

from bao_backup.cli.commit import commit
from bench.backup.speed import has_sha_extensions
from bench.cases import CASES, HEADLINE
from bench.document import document, section_text, verdict
from bench.plan import FULL, GIB, QUICK, Load, Plan
from bench.report import Conditions, Section
from bench.stage import staged
from bench.usage.figures import processors_busy

TREE = Path(__file__).parents[1]
#: The stored figures, and the page that is generated from them.
FIGURES, PAGE = Path("bench/figures.json"), Path("docs/explanation/benchmarks.md")
#: The fewest rounds for figures on the page.
ENOUGH = 5
#: The options that change the plan, with their help.
SIZES = {
    "runs": f"rounds of each comparison ({FULL.runs}; {FULL.long_runs} of long ones)",
    "times": "so many times the data in the cases backup, restore, disaster, verify, link and opening (1)",
    "clusters": f"of the cases operator and fleet ({FULL.clusters:,})",
    "due": "how many of the operator's clusters are due at once (1 of 10)",
    "rest": f"seconds that the operator is watched at rest ({FULL.operator.rest:g})",
    "secrets": f"restored in the case recover; also the revocations of pki ({FULL.recovered:,})",
}


def main(arguments: list[str] | None = None) -> int:
    """Run the selected cases, and return exit code 1 if one of them produced no figures."""
    options = _options(arguments)
    measured = _measure(options)
    print(verdict(measured))
    lacking = [name for name in _cases(options) if name not in measured]
    if lacking:
        print(f"bench: no figures of {', '.join(lacking)}", file=sys.stderr)
    return 1 if lacking else 0


def stored(tree: Path = TREE) -> dict[str, Section]:
    """Return the stored figures of the page, by case."""
    return msgspec.json.decode((tree / FIGURES).read_bytes(), type=dict[str, Section])


def update(measured: dict[str, Section], tree: Path = TREE) -> None:
    """Replace the stored figures of these cases, keep the others, and write the page."""
    merged = stored(tree) | measured
    sections = {name: merged[name] for name in CASES if name in merged}
    (tree / FIGURES).write_bytes(_json(sections))
    (tree / PAGE).write_text(document(sections), encoding="utf-8")


def _options(arguments: list[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m bench", description=__doc__)
    names = f"of {', '.join(CASES)} (all); headline means {', '.join(HEADLINE)}"
    parser.add_argument("cases", nargs="*", metavar="CASE", help=names)
    parser.add_argument("--quick", action="store_true", help="small sizes: shows that it runs, not how fast")
    for name, words in SIZES.items():
        parser.add_argument(f"--{name}", type=_positive, metavar="N", help=words)
    parser.add_argument("--update", action="store_true", help=f"put each case's figures into {PAGE}")
    parser.add_argument("--tree", type=Path, default=TREE, help="the work tree that --update writes to")
    parser.add_argument("--json", type=Path, metavar="FILE", help="write the figures, after each case")
    options = parser.parse_args(arguments)
    if unknown := [name for name in _cases(options) if name not in CASES]:
        parser.error(f"unknown: {', '.join(unknown)}; there are {', '.join(CASES)}")
    if options.update and options.tree == TREE and _plan(options).runs < ENOUGH:
        parser.error(f"the page needs at least {ENOUGH} rounds")
    return options


def _cases(options: argparse.Namespace) -> list[str]:
    return [name for word in options.cases or CASES for name in (HEADLINE if word == "headline" else [word])]


def _positive(text: str) -> int:
    if not text.isdecimal() or not int(text):
        raise argparse.ArgumentTypeError(f"expected a number of 1 or more, not {text}")
    return int(text)


def _given(options: argparse.Namespace) -> list[str]:
    """Return the command-line arguments that determine what is measured."""
    sizes = [f"--{name} {getattr(options, name)}" for name in SIZES if getattr(options, name)]
    return [*(["--quick"] if options.quick else []), *sizes, *options.cases]


def _plan(options: argparse.Namespace) -> Plan:
    plan, times = QUICK if options.quick else FULL, options.times or 1
    clusters = options.clusters or plan.operator.clusters
    due = options.due or (max(clusters // 10, 1) if options.clusters else plan.operator.due)

    def larger(loads: tuple[Load, ...]) -> tuple[Load, ...]:
        return tuple(replace(load, size=load.size * times) for load in loads)

    restarts = options.runs or plan.operator.restarts
    scale = replace(plan.operator, clusters=clusters, due=due, restarts=restarts)
    return replace(
        plan,
        runs=options.runs or plan.runs,
        long_runs=options.runs or plan.long_runs,
        backups=larger(plan.backups),
        restores=larger(plan.restores),
        lost_clusters=larger(plan.lost_clusters),
        verify=plan.verify * times,
        operator=replace(scale, rest=options.rest or scale.rest),
        clusters=options.clusters or plan.clusters,
        recovered=options.secrets or plan.recovered,
    )


def _measure(options: argparse.Namespace) -> dict[str, Section]:
    plan, command = _plan(options), " ".join(["python -m bench", *_given(options)])
    today = date.today().isoformat()  # noqa: DTZ011 - the local date is intended
    # Between two releases, the version alone would name the earlier one.
    measured_version = f"{version('bao-backup')} at commit {commit() or 'unknown'}"
    conditions = Conditions(today, command, _machine(), measured_version, _versions())
    measured: dict[str, Section] = {}
    for name in _cases(options):
        begun, busy = time.monotonic(), processors_busy(0.1 if options.quick else 1)
        try:
            with (
                tempfile.TemporaryDirectory(prefix="bench-") as folder,
                staged(Path(folder) / "case", _say) as stage,
            ):
                section = dataclasses.replace(CASES[name](stage, plan), busy=busy, conditions=conditions)
        except Exception:  # noqa: BLE001 - report the failure, and run the other cases
            traceback.print_exc()
            _say(f"{name} FAILED after {time.monotonic() - begun:.0f} s")
            continue
        measured[name] = section
        print(f"{section_text(section)}\n", flush=True)
        if options.json:
            options.json.write_bytes(_json(measured))
        if options.update:
            update(measured, options.tree)
        _say(f"{name} took {time.monotonic() - begun:.0f} s")
    return measured


def _json(sections: dict[str, Section]) -> bytes:
    return msgspec.json.format(msgspec.json.encode(sections), indent=1) + b"\n"


def _machine() -> str:
    model = re.search(r"^model name\s*: (.+)$", Path("/proc/cpuinfo").read_text("utf-8"), re.MULTILINE)
    memory = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / GIB
    name, kernel = model[1] if model else platform.machine(), platform.release().partition("-")[0]
    sha = f"{'with' if has_sha_extensions() else 'without'} SHA extensions"
    return f"{len(os.sched_getaffinity(0))} cores ({name}, {sha}), {memory:.0f} GiB of memory, Linux {kernel}"


def _versions() -> str:
    curl = subprocess.run(["curl", "--version"], capture_output=True, text=True, check=True).stdout
    versions = {
        "Python": platform.python_version(),
        "OpenBao": OPENBAO.split()[1],
        "Vault": build.PROGRAMS.version_of("vault"),
        "MinIO": build.MINIO.version_of("minio-server"),
        "rclone": build.PROGRAMS.version_of("rclone"),
        "Kubernetes": build.PROGRAMS.version_of("kubernetes-server"),
        "curl": curl.split()[1],
    }
    return ", ".join(f"{name} {number}" for name, number in versions.items())


def _say(words: str) -> None:
    print(f"  {words}", file=sys.stderr, flush=True)


if __name__ == "__main__":
    sys.exit(main())
